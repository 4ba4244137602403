/*
 * recovery_parts.c - keeps what is left of a topic's part of a durable batch over several topics.
 *
 * If the part lacks its mark or an entry, the topic's own records cannot tell that from a crash, and its walk ends
 * before the part. Another topic may prove that the batch was durable. Recovery then walks the topic again with that
 * proof, so that only the records that are really missing count as damage.
 */
#include "store/log/recovery.h"

#include <inttypes.h>

#include "base/bytes.h"
#include "base/error.h"

static enum walrus_code read_failed(const struct found_node *node, int rc, struct walrus_error *error)
{
    return error_system(error, rc, "recover '%s': read after entry %" PRIu64, node->record.name, node->end.at.sequence);
}

static bool is_of_part(const struct record_header *header)
{
    if (header->kind == RECORD_ENTRY)
        return (header->flags & RECORD_IN_SHARED_BATCH) != 0;
    return header->kind == RECORD_SHARED_COMMIT;
}

/* The parts are kept again by the new walk. */
static enum walrus_code walk_anew(struct recovery *recovery, struct found_node *node, struct walrus_error *error)
{
    size_t kept = 0;
    for (size_t i = 0; i < recovery->part_count; i++) {
        if (recovery->parts[i].node != node)
            recovery->parts[kept++] = recovery->parts[i];
    }
    recovery->part_count = kept;
    return recovery_walk_again(recovery, node, error);
}

/* ---- finding the other parts ---- */

/*
 * Sets node->remains_ns and node->remains_sequence, and lowers *since_ns to the time of the records after the topic's
 * end. A batch of that time or later may prove that they were durable. 0 or a negated errno.
 *
 * An open ignores plain entries here, because any crash can leave some and the longer walk would slow it down. It may
 * still meet their proof by chance. So a check counts them, or a repair would drop entries that an open has shown.
 */
static int find_remains(struct recovery *recovery, struct found_node *node, uint64_t *since_ns)
{
    const struct topic_end *end = &node->end;
    if (!node->topic || end->from_mark || end->clear_behind)
        return 0;
    for (size_t i = end->at.block; i < node->block_count; i++) {
        struct block_scan scan;
        struct record_header header;
        uint64_t place = max_u64(node->blocks[i].first_place, i == end->at.block ? end->at.place : 0);
        int rc;
        recovery_scan(recovery, &scan, &node->blocks[i]);
        while ((rc = block_scan_search(&scan, place, 0, &place, &header)) > 0 && !is_of_part(&header)) {
            if (recovery->read_only && header.kind == RECORD_ENTRY)
                *since_ns = min_u64(*since_ns, header.time_ns);
            place += record_total_bytes(&header);
        }
        if (rc > 0) {
            *since_ns = min_u64(*since_ns, header.time_ns);
            node->remains_ns = header.time_ns;
            node->remains_sequence = node->blocks[i].first_sequence + header.index - (header.kind != RECORD_ENTRY);
        }
        if (rc != 0)
            return rc < 0 ? rc : 0;
    }
    return 0;
}

enum walrus_code recovery_find_other_parts(struct recovery *recovery, struct walrus_error *error)
{
    uint64_t since_ns = UINT64_MAX;
    enum walrus_code code = WALRUS_OK;
    for (struct found_node *node = recovery->nodes.first; node; node = node->next) {
        int rc = find_remains(recovery, node, &since_ns);
        if (rc < 0)
            return read_failed(node, rc, error);
    }
    for (struct found_node *node = recovery->nodes.first; code == WALRUS_OK && node; node = node->next) {
        /* A block's entries are not newer than the next block. */
        size_t first = node->end.first_walked;
        while (first > 0 && node->blocks[first].created_ns >= since_ns)
            first--;
        if (first == node->end.first_walked)
            continue;
        node->extra_blocks = node->end.first_walked - first;
        code = walk_anew(recovery, node, error);
    }
    return code;
}

/* ---- keeping a part ---- */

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
        if (sequence + header.more_entries < first + !is_entry)
            continue;
        if (header.time_ns != node->lost_part_ns || !is_of_part(&header))
            return 1;
        *end = max_u64(*end, sequence + record_entry_count(&header));
        if (!is_entry)
            return 1;
    }
    return rc;
}

enum walrus_code recovery_keep_lost_parts(struct recovery *recovery, bool *has_walked, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    *has_walked = false;
    for (struct found_node *node = recovery->nodes.first; code == WALRUS_OK && node; node = node->next) {
        if (!node->topic || node->lost_part_end <= recovery_end(node).sequence)
            continue;
        uint64_t end = node->lost_part_end - 1;
        int rc = 0;
        for (size_t i = node->end.at.block; rc == 0 && i < node->block_count; i++)
            rc = search_block(recovery, node, &node->blocks[i], &end);
        if (rc < 0)
            return read_failed(node, rc, error);
        if (end <= max_u64(node->end.at.sequence, node->proven_end))
            continue;
        node->proven_end = end;
        *has_walked = true;
        code = walk_anew(recovery, node, error);
    }
    return code;
}
