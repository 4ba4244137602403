/* recovery_search.c - looks at the place in a topic where a part of a batch should be, for recovery_batches.c. */
#include "store/log/recovery.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/error.h"
#include "store/block/block_scan.h"
#include "store/files/must.h"

/* Goes through the blocks of one topic, for places that only grow. */
struct sweep {
    struct recovery *recovery;
    const struct found_node *node; /* NULL: nowhere yet */
    size_t block;
    uint64_t place;
    struct block_scan scan;
};

static void enter_block(struct sweep *sweep, const struct found_node *node, size_t block)
{
    MUST(block <= node->end.at.block);
    sweep->node = node;
    sweep->block = block;
    sweep->place = node->blocks[block].first_place;
    recovery_scan(sweep->recovery, &sweep->scan, &node->blocks[block]);
}

/* What is sought, and what was met on the way. */
struct search {
    uint64_t batch_id;
    uint64_t time_ns;       /* of all records of the batch */
    uint64_t sequence;      /* of the part's first entry */
    uint64_t next_sequence; /* where the records passed so far end */
    bool broken;            /* something at the part's place, or behind it, is no valid record */
    bool has_begun;         /* the part's first entry is there and was durable, so its mark was written */
};

enum found { FOUND_GOES_ON, FOUND_PART, FOUND_BROKEN, FOUND_OTHERS };

/*
 * Something else stands where the part should end. What is broken before it may have been the part. A mark that is lost
 * at the end of a block leaves no gap between records, so only the part's entries show that loss.
 */
static enum found others(const struct search *search)
{
    return search->broken || search->has_begun ? FOUND_BROKEN : FOUND_OTHERS;
}

static int judge_mark(struct sweep *sweep, const struct search *search, const struct record_header *header,
                      enum found *found)
{
    uint8_t bytes[SHARED_COMMIT_BYTES];
    struct batch_commit commit;
    struct shared_commit shared = {0};
    *found = others(search);
    if (header->kind == RECORD_DURABLE_MARK)
        return 0;
    int rc = block_scan_copy(&sweep->scan, sweep->place + RECORD_HEADER_BYTES, bytes, header->payload_bytes);
    if (rc < 0)
        return rc;
    batch_commit_decode(bytes, &commit);
    if (header->kind == RECORD_SHARED_COMMIT)
        shared_commit_decode(bytes, &shared);
    if (commit.first_sequence == search->sequence && shared.batch_id == search->batch_id)
        *found = FOUND_PART;
    else if (commit.first_sequence <= search->sequence)
        *found = FOUND_OTHERS; /* a mark stands behind its entries: this one covers the place */
    return 0;
}

/* Takes the record at the current place. */
static int judge_record(struct sweep *sweep, struct search *search, const struct record_header *header,
                        enum found *found)
{
    uint64_t sequence = sweep->node->blocks[sweep->block].first_sequence + header->index;
    *found = FOUND_GOES_ON;
    if (header->kind != RECORD_ENTRY)
        return sequence > search->sequence ? judge_mark(sweep, search, header, found) : 0;
    if (sequence == search->sequence && sequence < sweep->node->horizon)
        search->has_begun = (header->flags & RECORD_IN_SHARED_BATCH) && header->time_ns == search->time_ns;
    if (sequence + header->more_entries >= search->sequence && !(header->flags & RECORD_IN_BATCH))
        *found = others(search);
    search->next_sequence = sequence + record_entry_count(header);
    return 0;
}

/* To the next valid record of the block; what is passed over may be the part. 1, 0 at the block's end, or an errno. */
static int next_record(struct sweep *sweep, struct search *search, struct record_header *header)
{
    int rc = block_scan_header(&sweep->scan, sweep->place, header);
    if (rc > 0 && header->kind != RECORD_ENTRY)
        rc = block_scan_payload(&sweep->scan, sweep->place, header);
    if (rc != 0)
        return rc;
    rc = block_scan_search(&sweep->scan, sweep->place + RECORD_ALIGNMENT, 0, &sweep->place, header);
    if (rc > 0)
        search->broken |= sweep->node->blocks[sweep->block].first_sequence + header->index > search->sequence;
    return rc;
}

/* What stands in the topic at the place of a part, which is before the topic's end. 0 or a negated errno. */
static int look_at(struct sweep *sweep, const struct found_node *node, struct search *search, enum found *found)
{
    size_t block = node->block_count;
    while (block > 0 && node->blocks[block - 1].first_sequence > search->sequence)
        block--;
    *found = FOUND_BROKEN;
    if (block == 0)
        return 0; /* the topic's first blocks are lost */
    if (sweep->node != node || sweep->block != block - 1)
        enter_block(sweep, node, block - 1);
    bool reached = false;
    struct sweep start = *sweep;
    search->next_sequence = node->blocks[sweep->block].first_sequence;
    int rc = 0;
    *found = FOUND_GOES_ON;
    while (*found == FOUND_GOES_ON) {
        struct record_header header;
        size_t next = sweep->block + 1;
        bool last = sweep->block == node->end.at.block;
        uint64_t limit = last ? node->end.at.sequence : node->blocks[next].first_sequence;
        rc = next_record(sweep, search, &header);
        if (rc < 0)
            break;
        uint64_t sequence = node->blocks[sweep->block].first_sequence + header.index;
        if (rc > 0 && (header.kind != RECORD_ENTRY || sequence < limit)) {
            if (!reached && sequence >= search->sequence) {
                reached = true;
                start = *sweep;
                /* The search for an earlier part may have passed the gap that this part lies in, too. */
                search->broken |= sequence > search->sequence;
            }
            rc = judge_record(sweep, search, &header, found);
            if (rc < 0)
                break;
            sweep->place += record_total_bytes(&header);
            continue;
        }
        search->broken |= search->next_sequence < limit && limit > search->sequence;
        if (last)
            *found = others(search);
        else
            enter_block(sweep, node, next);
    }
    *sweep = start;
    return rc < 0 ? rc : 0;
}

static enum next_part judge_found(const struct found_node *node, uint64_t sequence, enum found found)
{
    if (found == FOUND_OTHERS)
        return NEXT_MISSING;
    return sequence < node->horizon ? NEXT_PROVEN : NEXT_THERE;
}

static int by_next_place(const void *a, const void *b)
{
    const struct found_part *x = *(struct found_part *const *)a, *y = *(struct found_part *const *)b;
    if (x->commit.next_topic_id != y->commit.next_topic_id)
        return x->commit.next_topic_id < y->commit.next_topic_id ? -1 : 1;
    return (x->commit.next_sequence > y->commit.next_sequence) - (x->commit.next_sequence < y->commit.next_sequence);
}

enum walrus_code recovery_search_parts(struct recovery *recovery, struct found_part **parts, size_t count,
                                       struct walrus_error *error)
{
    struct sweep sweep = {.recovery = recovery};
    if (count > 1)
        qsort(parts, count, sizeof(struct found_part *), by_next_place);
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < count; i++) {
        struct found_part *part = parts[i];
        struct found_node *node = recovery_find_node(recovery, part->commit.next_topic_id);
        struct search search = {
            .batch_id = part->commit.batch_id, .time_ns = part->time_ns, .sequence = part->commit.next_sequence};
        enum found found;
        rc = look_at(&sweep, node, &search, &found);
        if (rc == 0)
            part->next = judge_found(node, part->commit.next_sequence, found);
        else
            (void)error_system(error, rc, "recover '%s': look for entry %" PRIu64, node->record.name,
                               part->commit.next_sequence);
    }
    return rc < 0 ? WALRUS_E_IO : WALRUS_OK;
}
