/*
 * repair_parts.c - saves what is left of a topic's part of a durable batch over several topics.
 *
 * If the part lacks its mark or an entry, the topic's own records cannot tell that from a crash, and its walk ends
 * before the part. Another topic proves that the batch was durable. The repair therefore walks the topic again with
 * that proof, so that only the records that are really missing count as gone.
 */
#include <inttypes.h>

#include "base/bytes.h"
#include "base/error.h"
#include "store/check/repair.h"

/*
 * Raises *end to the sequence after the part's last valid record in the block. All records of a batch have the same
 * time, which tells them from the remains of a dropped batch. 1: the part ends here; 0: it may go on; below 0: errno.
 */
static int search_block(struct recovery *recovery, const struct found_node *node, const struct found_block *block,
                        uint64_t *end)
{
    struct block_scan scan;
    struct record_header header;
    uint64_t place = block->first_place, first = node->lost_part_end - 1;
    int rc;
    recovery_scan(recovery, &scan, block);
    while ((rc = block_scan_search(&scan, place, 0, &place, &header)) > 0) {
        uint64_t sequence = block->first_sequence + header.index;
        bool is_entry = header.kind == RECORD_ENTRY;
        place += record_total_bytes(&header);
        if (sequence < first + !is_entry)
            continue;
        if (header.time_ns != node->lost_part_ns)
            return 1;
        *end = max_u64(*end, sequence + is_entry);
        if (!is_entry)
            return 1;
    }
    return rc;
}

static enum walrus_code walk_again(struct recovery *recovery, struct found_node *node, struct walrus_error *error)
{
    uint64_t end = node->lost_part_end - 1;
    int rc = 0;
    for (size_t i = node->end.at.block; rc == 0 && i < node->block_count; i++)
        rc = search_block(recovery, node, &node->blocks[i], &end);
    if (rc < 0)
        return error_system(error, rc, "look for entry %" PRIu64 " of '%s'", end, node->record.name);
    if (end <= node->end.at.sequence)
        return WALRUS_OK;
    node->proven_end = end;
    return recovery_walk(recovery, node, error);
}

enum walrus_code repair_find_lost_parts(struct repair *repair, struct walrus_error *error)
{
    struct recovery *recovery = &repair->inspection->recovery;
    enum walrus_code code = WALRUS_OK;
    for (struct found_node *node = recovery->nodes.first; code == WALRUS_OK && node; node = node->next) {
        if (node->topic && !node->end.empty && node->lost_part_end > recovery_end(node).sequence)
            code = walk_again(recovery, node, error);
    }
    return code;
}
