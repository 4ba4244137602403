/*
 * recovery_topic.c - one topic's blocks in order, and where the topic ends.
 *
 * Only what may not have been durable is walked: from the block that holds the durable horizon which the newest block
 * noted. The end is where the records stop being valid, unless something valid follows. Then either
 *   - the gap lies below a durable horizon that a later record tells: bytes changed after they were safe: damage. What
 *     follows is kept, and reading the gap reports it; or
 *   - it does not, and bytes may be missing that a power cut took: a torn tail. Nothing behind it was acknowledged as
 *     durable, and a topic is a prefix without gaps after a crash: what follows is dropped; or
 *   - it does not, and certainly no byte is missing, only wrong: damage as well.
 * A batch at the end without its commit mark is dropped whole, unless an entry of it was durable: then all of it was.
 *
 * What is dropped stays on disk: the next append begins a new block, which supersedes everything from its first
 * sequence on, and may then erase it (remains.h).
 */
#include "store/log/recovery_walk.h"
#include "store/topic/topic_faults.h"

#include <errno.h>
#include <inttypes.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/error.h"
#include "store/block/block_scan.h"
#include "store/files/sabotage.h"

void walk_enter_block(struct walk *walk, size_t i)
{
    const struct found_block *block = walk_block(walk, i);
    recovery_scan(walk->recovery, &walk->scan, block);
    walk->at = (struct record_place){i, block->first_place, block->first_sequence, block->first_offset};
}

/* The sequence at which the block after this one goes on. */
static uint64_t limit_of(const struct walk *walk)
{
    size_t next = walk->at.block + 1;
    return next < walk->node->block_count ? walk_block(walk, next)->first_sequence : UINT64_MAX;
}

enum walrus_code walk_read_error(const struct walk *walk, int rc, struct walrus_error *error)
{
    const struct found_block *block = walk_block(walk, walk->at.block);
    enum walrus_code code = error_system(error, rc, "recover '%s': read segment %" PRIu64 " at %" PRIu64,
                                         walk->topic->name, block->segment->id, found_block_disk_offset(block, walk->at.place));
    error_place(error, block->segment->id, found_block_disk_offset(block, walk->at.place), walk->at.sequence);
    return code;
}

/* ---- damage ---- */

/* What the records behind the current place say about the durable horizon. */
int walk_learn_horizon(struct walk *walk)
{
    if (walk->horizon_known)
        return 0;
    for (size_t i = walk->at.block; i < walk->node->block_count; i++) {
        const struct found_block *block = walk_block(walk, i);
        struct block_scan scan;
        struct record_header header;
        uint64_t place = i == walk->at.block ? walk->at.place : block->first_place;
        walk->horizon = max_u64(walk->horizon, block->durable_sequence);
        recovery_scan(walk->recovery, &scan, block);
        for (;;) {
            int rc = block_scan_search(&scan, place, 0, &place, &header);
            if (rc < 0)
                return rc;
            if (rc == 0)
                break;
            uint64_t sequence = block->first_sequence + header.index;
            walk->horizon = max_u64(walk->horizon, record_lag_decode(sequence, header.durable_lag));
            place += record_total_bytes(&header);
        }
    }
    walk->horizon_known = true;
    return 0;
}

/* Entries from the current place up to `next` are damaged. */
static void note_damage(struct walk *walk, uint64_t next)
{
    const struct found_block *block = walk_block(walk, walk->at.block);
    if (next <= walk->node->begin.sequence)
        return; /* they were trimmed: nobody will miss them */
    walk->damages++;
    (void)topic_learn_damage(walk->topic, walk->at.sequence);
    walk->batch_damaged = true;
    recovery_note(walk->recovery, &walk->recovery->log->findings.damages,
                  "'%s': entry %" PRIu64 " is damaged at byte %" PRIu64 " of segment %" PRIu64, walk->topic->name,
                  walk->at.sequence, found_block_disk_offset(block, walk->at.place), block->segment->id);
}

/* ---- records ---- */

/* Whether entries wait for a mark that was written: a batch is durable as a whole. */
static bool in_durable_batch(const struct walk *walk)
{
    return walk->in_batch &&
           (walk->batch_began_durable || max_u64(walk->horizon, walk->proven) > walk->batch_begin.sequence);
}

static void begin_or_extend_batch(struct walk *walk, const struct record_header *header)
{
    uint8_t crc_bytes[4];
    bool shared = (header->flags & RECORD_IN_SHARED_BATCH) != 0;
    /* All records of a batch have one time. The next batch must not pass for the rest of a durable one. */
    if (header->time_ns != walk->last_ns) {
        walk->in_batch = walk->in_batch && !in_durable_batch(walk);
        walk->batch_began_durable = false;
    }
    if (!walk->in_batch || walk->batch_shared != shared) {
        /* What a later block knew to be durable belongs to a batch that is complete; its mark may lie far ahead. */
        if (walk->at.sequence < walk->newest_durable) {
            walk->batch_began_durable = true;
            return;
        }
        walk->in_batch = true;
        walk->batch_shared = shared;
        walk->batch_begin = walk->at;
        walk->batch_headers_crc = 0;
        walk->batch_damaged = false;
    }
    store_le32(crc_bytes, header->header_crc);
    walk->batch_headers_crc = crc32c(walk->batch_headers_crc, crc_bytes, sizeof(crc_bytes));
}

/*
 * The record at the current place shows that the topic went on behind the entries that wait for a mark, and no gap is
 * here that might have been it. A batch of one topic is complete then, since appends follow only what was written. Of a
 * batch over several topics other parts may be missing, and only the mark says where they are. 1: the topic goes on
 * (the entries were durable, or a damaged place among them was judged before); 0: it ends before them; below 0: errno.
 */
static int goes_on_without_mark(struct walk *walk)
{
    if (!walk->in_batch || !walk->batch_shared || walk->batch_damaged)
        return 1;
    int rc = walk_learn_horizon(walk);
    if (rc < 0)
        return rc;
    return in_durable_batch(walk);
}

/* Remembers the part of a batch over several topics whose mark stands at the current place. 1 or -ENOMEM. */
static int keep_part(struct walk *walk, const uint8_t bytes[SHARED_COMMIT_BYTES], const struct batch_commit *commit,
                     uint64_t time_ns)
{
    struct found_part part = {.node = walk->node,
                              .first_sequence = commit->first_sequence,
                              .entry_count = commit->entry_count,
                              .block = (uint32_t)walk->at.block,
                              .place = walk->at.place,
                              .time_ns = time_ns};
    shared_commit_decode(bytes, &part.commit);
    if (part.commit.part_count < 2 || walk->node->cut_sequence != UINT64_MAX)
        return 1;
    return recovery_keep_part(walk->recovery, &part) ? 1 : -ENOMEM;
}

/*
 * Whether the mark at the current place commits the entries that wait for one, by itself. Exactly these, normally. The
 * batch may have begun before the walk did (then its beginning is durable, so all of it was written), or entries may
 * wait since an earlier batch whose mark is damaged (that one was complete, or this one would not follow).
 */
static bool mark_holds(const struct walk *walk, const struct batch_commit *commit)
{
    if (!walk->in_batch)
        return true;
    if (commit->first_sequence + commit->entry_count != walk->at.sequence)
        return false;
    bool has_seen_all = commit->first_sequence == walk->batch_begin.sequence && !walk->batch_damaged;
    return !has_seen_all || commit->headers_crc == walk->batch_headers_crc;
}

/* As take_record(); *holds: what waits for a mark counts. */
static int take_mark(struct walk *walk, const struct record_header *header, bool *holds)
{
    uint8_t bytes[SHARED_COMMIT_BYTES];
    struct batch_commit commit;
    int rc = block_scan_copy(&walk->scan, walk->at.place + RECORD_HEADER_BYTES, bytes, header->payload_bytes);
    if (rc < 0)
        return rc;
    batch_commit_decode(bytes, &commit);
    rc = 1;
    if (commit.first_sequence > walk->batch_begin.sequence)
        rc = goes_on_without_mark(walk); /* the mark of the batch before this one */
    if (rc <= 0)
        return rc;
    walk->commit_ns = header->time_ns;
    *holds = mark_holds(walk, &commit);
    if (*holds && header->kind == RECORD_SHARED_COMMIT)
        rc = keep_part(walk, bytes, &commit, header->time_ns);
    return rc;
}

static int take_entry(struct walk *walk, const struct record_header *header)
{
    bool in_shared = (header->flags & RECORD_IN_BATCH) && (header->flags & RECORD_IN_SHARED_BATCH);
    int rc = in_shared ? 1 : goes_on_without_mark(walk);
    if (rc <= 0)
        return rc;
    if (header->flags & RECORD_IN_BATCH)
        begin_or_extend_batch(walk, header);
    else
        walk->in_batch = false; /* appends follow only a batch that is complete */
    /* The next block may supersede the last lines of a run. */
    walk->at.sequence = min_u64(walk->at.sequence + record_entry_count(header), limit_of(walk));
    walk->at.offset += header->payload_bytes + walk->topic->delimiter_bytes;
    walk->last_ns = header->time_ns;
    return 1;
}

/* Takes the valid record at the current place and steps behind it. 1: done; 0: the topic ends before; below 0: errno.
 */
static int take_record(struct walk *walk, const struct record_header *header)
{
    const struct found_block *block = walk_block(walk, walk->at.block);
    bool holds = true;
    int rc = 1;
    walk->proven = max_u64(walk->proven, record_lag_decode(block->first_sequence + header->index, header->durable_lag));
    switch (header->kind) {
    case RECORD_ENTRY:
        walk->at.sequence = block->first_sequence + header->index;
        walk->at.offset = block->first_offset + header->stream_offset;
        rc = take_entry(walk, header);
        break;
    case RECORD_BATCH_COMMIT:
    case RECORD_SHARED_COMMIT:
        rc = take_mark(walk, header, &holds);
        if (rc > 0 && holds)
            walk->in_batch = false;
        break;
    default:
        rc = goes_on_without_mark(walk);
        if (rc > 0)
            walk->in_batch = false;
        break;
    }
    if (rc > 0) {
        walk->batch_began_durable &= header->kind == RECORD_ENTRY && (header->flags & RECORD_IN_BATCH);
        walk->at.place += record_total_bytes(header);
        walk->recovery->log->findings.walked_bytes += record_total_bytes(header);
    }
    return rc;
}

/* 1: a whole valid record of this walk stands at the current place; 0: not. *claimed: the payload bytes that a valid
 * header tells. */
static int valid_here(struct walk *walk, struct record_header *header, uint64_t *claimed)
{
    *claimed = 0;
    int rc = block_scan_header(&walk->scan, walk->at.place, header);
    if (rc <= 0)
        return rc;
    *claimed = (uint64_t)header->extension_words * 8 + header->payload_bytes;
    uint64_t sequence = walk_block(walk, walk->at.block)->first_sequence + header->index;
    if (sequence != walk->at.sequence)
        return 0;
    return block_scan_payload(&walk->scan, walk->at.place, header);
}

/* ---- gaps ---- */

static struct expected_record expected_here(const struct walk *walk)
{
    const struct found_block *block = walk_block(walk, walk->at.block);
    return (struct expected_record){walk->at.place, (uint32_t)(walk->at.sequence - block->first_sequence),
                                    walk->at.offset - block->first_offset};
}

/*
 * What stands at the current place is on record as gone. 1: the walk goes on behind it; 0: what comes next is not where
 * the record says, and is to be judged (the walk's sequence is that of what is missing then); below 0: negated errno.
 */
static int pass_recorded(struct walk *walk, const struct entry_gap *gap)
{
    struct record_header header;
    const struct found_block *block = walk_block(walk, walk->at.block);
    uint64_t limit = limit_of(walk), next = 0;
    uint64_t least_index = gap->next_sequence - block->first_sequence;
    const struct expected_record expected = expected_here(walk);
    int found = 0;
    walk->batch_damaged = true; /* perhaps a mark was there */
    walk->batch_began_durable = false;
    if (gap->next_sequence <= limit && least_index <= UINT32_MAX)
        found = block_scan_search_behind(&walk->scan, &expected, (uint32_t)least_index, &next, &header);
    if (found < 0)
        return found;
    /* The search also finds the entry that the walk has just refused, because the next block supersedes it. */
    const bool moves_on = next > walk->at.place || gap->next_sequence > walk->at.sequence;
    if (found > 0 && header.index == least_index && moves_on) {
        walk->in_batch = walk->in_batch && gap->next_sequence > walk->at.sequence; /* else only its mark is gone */
        walk->at.place = next;
        walk->at.sequence = gap->next_sequence;
        walk->at.offset = block->first_offset + header.stream_offset;
        return 1;
    }
    if (limit <= gap->next_sequence) {
        walk_enter_block(walk, walk->at.block + 1);
        return 1;
    }
    walk->at.sequence = gap->next_sequence;
    walk->at.offset = gap->next_offset;
    return 0;
}

/*
 * By the clean mark the topic ends farther on, and no entry is missing before that: its last record was a mark. Where
 * the topic had no block to go on in, the clean mark names the end of the last one, and not of what is in it.
 */
static bool pass_lost_mark(struct walk *walk)
{
    const struct marked_topic *marked = walk->node->marked;
    const struct found_block *block = walk_block(walk, walk->at.block);
    if (!marked || !marked->record.tail_open)
        return false;
    if (marked->record.end_block_index != block->index || marked->record.end_sequence != walk->at.sequence)
        return false;
    if (marked->record.end_place <= walk->at.place || marked->record.end_place > block->bytes)
        return false;
    if (!gaps_at(&walk->node->gaps, walk->at.sequence))
        note_damage(walk, walk->at.sequence);
    walk->at.place = marked->record.end_place;
    return true;
}

/*
 * No valid record stands at the current place. 1: the walk goes on (from a later place, now current); 0: the topic ends
 * here; below 0: negated errno.
 */
static int meet_gap(struct walk *walk, uint64_t claimed)
{
    struct record_header header;
    const struct found_block *block = walk_block(walk, walk->at.block);
    uint64_t limit = limit_of(walk);
    bool linked = limit != UINT64_MAX && walk_block(walk, walk->at.block + 1)->previous_index == block->index;
    if (walk->at.sequence == limit && linked) {
        walk_enter_block(walk, walk->at.block + 1);
        return 1;
    }
    int rc = limit == UINT64_MAX ? block_scan_is_zero(&walk->scan, walk->at.place) : 0;
    walk->node->end.clear_behind = rc > 0;
    if (rc < 0)
        return rc;
    if (rc > 0)
        return pass_lost_mark(walk); /* nothing follows, and so nothing tells of a horizon */
    const struct expected_record expected = expected_here(walk); /* what is on record may move the walk on */
    /* What is broken may have begun before the topic does. */
    const struct entry_gap *gap = gaps_at(&walk->node->gaps, max_u64(walk->at.sequence, walk->node->begin.sequence));
    rc = gap ? pass_recorded(walk, gap) : 0;
    if (rc != 0)
        return rc;
    /* Where the clean mark has the topic's end no batch is half there; what comes behind it is judged by itself. */
    if (pass_lost_mark(walk)) {
        walk->in_batch = false;
        return 1;
    }
    claimed = gap ? 0 : claimed;
    rc = walk_learn_horizon(walk);
    if (rc < 0)
        return rc;
    if (walk->at.sequence == limit) {
        /* The block that the next one follows is gone. It may have superseded what stands here, which then never
         * counted. */
        if (walk->horizon <= (walk->in_batch ? walk->batch_begin.sequence : walk->at.sequence))
            return 0;
        note_damage(walk, limit + 1);
        walk_enter_block(walk, walk->at.block + 1);
        return 1;
    }
    uint64_t next = 0;
    uint32_t least_index = (uint32_t)(walk->at.sequence - block->first_sequence);
    int found = block_scan_search_behind(&walk->scan, &expected, least_index, &next, &header);
    if (found < 0)
        return found;
    if (found > 0 && block->first_sequence + header.index > limit)
        found = 0;
    if (!found && limit == UINT64_MAX)
        return pass_lost_mark(walk); /* nothing valid follows */

    /* Where no entry is missing, only a mark is: it was durable with what is before it, and so was the batch. */
    bool only_mark = found > 0 && header.index == least_index;
    bool batch_ends = only_mark && walk->at.sequence <= walk->horizon;
    uint64_t next_ns = found > 0 ? header.time_ns : walk_block(walk, walk->at.block + 1)->created_ns;
    bool was_durable = walk->batch_began_durable || in_durable_batch(walk);
    bool batch_goes_on = was_durable && !only_mark && next_ns == walk->last_ns;
    if (!batch_ends && !batch_goes_on && walk->at.sequence >= walk->horizon) {
        int lost = block_scan_may_be_lost(&walk->scan, walk->at.place, claimed);
        if (lost < 0)
            return lost;
        if (lost > 0)
            return 0;
    }
    note_damage(walk, found > 0 ? block->first_sequence + header.index : limit);
    walk->in_batch = walk->in_batch && !batch_ends;
    walk->batch_began_durable &= !only_mark;
    if (found > 0) {
        walk->at.place = next;
        walk->at.sequence = block->first_sequence + header.index;
        walk->at.offset = block->first_offset + header.stream_offset;
    } else {
        walk_enter_block(walk, walk->at.block + 1);
    }
    return 1;
}

/*
 * The topic ends here, before a batch that was dropped, and no valid record stands here. Where that batch's first entry
 * does behind it, the last mark of what counts is missing: if that was durable, it is damaged, as it will be for an
 * open that finds nothing of the dropped batch's own marks. 0 or a negated errno.
 */
static int meet_lost_mark_at_cut(struct walk *walk)
{
    struct record_header header;
    uint64_t next = 0;
    const struct expected_record expected = expected_here(walk);
    if (walk->at.sequence == limit_of(walk))
        return 0; /* the topic goes on in the next block */
    int rc = walk_learn_horizon(walk);
    if (rc < 0 || walk->at.sequence > walk->horizon)
        return rc;
    rc = block_scan_search_behind(&walk->scan, &expected, expected.index, &next, &header);
    if (rc <= 0 || header.index != expected.index)
        return rc;
    if (!gaps_at(&walk->node->gaps, walk->at.sequence))
        note_damage(walk, walk->at.sequence);
    walk->at.place = next;
    return 0;
}

/* Walks to the end of the topic. *empty: no block holds anything of it. */
static enum walrus_code walk_records(struct walk *walk, bool *empty, struct walrus_error *error)
{
    bool done = false;
    /* The catalogue may not have what the entries were written with: a change of it is durable later than they. */
    topic_set_framing(walk->topic, walk_block(walk, 0)->framing);
    enum walrus_code code = walk_begin(walk, &done, empty, error);
    if (code != WALRUS_OK || done)
        return code;
    for (;;) {
        struct record_header header;
        uint64_t claimed;
        int rc = valid_here(walk, &header, &claimed);
        if (rc < 0)
            return walk_read_error(walk, rc, error);
        bool is_mark = rc > 0 && header.kind != RECORD_ENTRY;
        if (!is_mark && walk->at.sequence >= limit_of(walk))
            rc = 0; /* an entry here is superseded by the next block */
        if (!is_mark && walk->at.sequence >= walk->node->cut_sequence) {
            walk->in_batch = false; /* what is before was complete, or the batch that begins here would not follow */
            rc = rc == 0 ? meet_lost_mark_at_cut(walk) : 0;
            return rc < 0 ? walk_read_error(walk, rc, error) : WALRUS_OK;
        }
        if (rc > 0)
            rc = take_record(walk, &header);
        else
            rc = meet_gap(walk, claimed);
        if (rc < 0)
            return walk_read_error(walk, rc, error);
        if (rc == 0)
            return WALRUS_OK;
    }
}

/*
 * The topic ends in a durable batch, whose mark is lost, perhaps with its last entries. The end moves past the place of
 * the mark, so that appends leave the gap and every check reports it until a repair.
 */
static void meet_unmarked_end(struct walk *walk)
{
    uint64_t room = walk_block(walk, walk->at.block)->bytes - walk->at.place;
    uint64_t mark_bytes = record_bytes(walk->batch_shared ? SHARED_COMMIT_BYTES : BATCH_COMMIT_BYTES);
    note_damage(walk, walk->at.sequence);
    walk->at.place += min_u64(mark_bytes, room - min_u64(room, RECORD_HEADER_BYTES));
}

/* All that says what was durable: the walk has met the records, or learnt from those that it did not come to. */
static void note_horizon(const struct walk *walk)
{
    struct found_node *node = walk->node;
    const struct found_cursor *farthest = recovery_farthest_cursor(node);
    uint64_t horizon = max_u64(walk->proven, walk->horizon);
    for (size_t i = 0; i < node->block_count; i++)
        horizon = max_u64(horizon, node->blocks[i].durable_sequence);
    /* A topic without blocks has had no walk to learn the following. */
    if (node->marked)
        horizon = max_u64(horizon, node->marked->record.end_sequence);
    if (node->gaps.count > 0)
        horizon = max_u64(horizon, node->gaps.items[node->gaps.count - 1].next_sequence);
    if (farthest)
        horizon = max_u64(horizon, farthest->record.sequence);
    node->horizon = max_u64(node->horizon, horizon);
}

struct walrus_position recovery_end(const struct found_node *node)
{
    struct walrus_position end = {.sequence = node->end.at.sequence, .offset = node->end.at.offset};
    const struct topic_begin *begin = &node->begin;
    /* What is missing before the head was trimmed, and what was behind it is on record. */
    if (end.sequence < begin->sequence && gaps_at(&node->gaps, begin->sequence))
        end = (struct walrus_position){.sequence = begin->sequence, .offset = begin->offset};
    if (node->gaps.count > 0)
        (void)gaps_pass(&node->gaps, &end.sequence, &end.offset);
    return end;
}

enum walrus_code recovery_walk(struct recovery *recovery, struct found_node *node, struct walrus_error *error)
{
    struct walk walk = {.recovery = recovery, .node = node, .topic = node->topic, .last_ns = node->topic->created_ns};
    struct topic_end *end = &node->end;
    uint64_t told_before = recovery->log->findings.damages;
    enum walrus_code code = walk_find_begin(&walk, error);
    if (code != WALRUS_OK)
        return code;
    *end = (struct topic_end){.empty = true,
                              .last_ns = walk.last_ns,
                              .damages = walk.damages,
                              .told_damages = recovery->log->findings.damages - told_before};
    end->at = end->walked = (struct record_place){.sequence = node->begin.sequence, .offset = node->begin.offset};
    if (node->block_count == 0) {
        note_horizon(&walk);
        return WALRUS_OK;
    }
    code = walk_records(&walk, &end->empty, error);
    if (code != WALRUS_OK)
        return code;
    /* Of a batch that had a durable entry all was there, though its mark is not. */
    end->batch_unmarked = in_durable_batch(&walk);
    if (end->batch_unmarked && walk.sure <= walk.batch_begin.sequence && !gaps_at(&node->gaps, walk.at.sequence))
        meet_unmarked_end(&walk);
    end->at = end->walked = walk.at;
    walk.in_batch = walk.in_batch && !end->batch_unmarked;
    end->last_ns = max_u64(walk.last_ns, walk.commit_ns);
    end->damages = walk.damages;
    end->told_damages = recovery->log->findings.damages - told_before;
    end->batch_uncommitted = walk.in_batch || node->cut_sequence != UINT64_MAX;
    end->uncommitted_end = walk.in_batch ? walk.at.sequence : node->cut_end;
    note_horizon(&walk);
    if (walk.in_batch && !SABOTAGED(no_commit_mark_check)) {
        end->at = walk.batch_begin;
        end->clear_behind = false;
    }
    return WALRUS_OK;
}

enum walrus_code recovery_walk_again(struct recovery *recovery, struct found_node *node, struct walrus_error *error)
{
    /* Blocks whose file is gone were left out by the first walk, and told with the file. */
    uint64_t lost = node->end.damages - node->end.told_damages;
    recovery->log->findings.damages -= node->end.told_damages;
    enum walrus_code code = recovery_walk(recovery, node, error);
    node->end.damages += lost;
    return code;
}
