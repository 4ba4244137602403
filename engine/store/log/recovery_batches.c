/*
 * recovery_batches.c - which batches over several topics count.
 *
 * A batch counts if every one of its parts is there. A part that the walk of its topic has met is there, whole, until
 * its topic is cut before it. A part that was not met is judged where the mark before it in the ring says it should be:
 *   - its topic was deleted, or no longer retains it: the batch was durable before that became durable;
 *   - its place is below its topic's durable horizon, and what stands there does not say otherwise (it lies before the
 *     part that had to be walked, or it is damaged): the batch was durable, too. The records are looked at and not only
 *     counted, because after a failed or dropped batch a topic goes on with the same sequences;
 *   - its place lies in the topic and is damaged, in a way that no crash can leave: it is there;
 *   - else it is missing.
 * What was durable counts, whatever is missing; that is damage then. (Once anything at or behind a batch is called
 * durable in one topic, all of it is: shared_batch.h.) Any other batch with a missing part does not count: each topic
 * that has a part of it ends before that part. That may take parts from other batches, so it is repeated until nothing
 * changes; topics only ever get shorter, so it ends.
 *
 * The verdict is final. It depends on bytes that are on the disk for good: a cut in the middle of a recovery changes
 * none of them but for marks of parts that do not count, and what is damaged there, which are overwritten, durably,
 * before the open returns. So a batch that was dropped is never found whole again, whatever its topics append
 * meanwhile.
 *
 * What can fail: memory, reads; and the overwriting of marks, which fails the open, since without it a later recovery
 * might decide otherwise.
 */
#include "store/log/recovery.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "io/drawing.h"
#include "store/block/block_scan.h"
#include "store/files/must.h"
#include "store/files/sabotage.h"

static enum walrus_code no_memory(struct walrus_error *error)
{
    return error_set(error, WALRUS_E_NO_MEMORY, 0, "recovery: out of memory");
}

bool recovery_keep_part(struct recovery *recovery, const struct found_part *part)
{
    if (!ARRAY_RESERVE(&recovery->parts, &recovery->part_capacity, recovery->part_count + 1))
        return false;
    recovery->parts[recovery->part_count++] = *part;
    /* A topic that only this mark tells of had its number all the same. */
    recovery->highest_id = max_u64(recovery->highest_id, part->commit.next_topic_id);
    return true;
}

static int by_batch(const void *a, const void *b)
{
    const struct found_part *x = a, *y = b;
    if (x->commit.batch_id != y->commit.batch_id)
        return x->commit.batch_id < y->commit.batch_id ? -1 : 1;
    return (x->commit.part > y->commit.part) - (x->commit.part < y->commit.part);
}

/* The parts of one batch, which stand together. */
struct ring {
    struct found_part *parts;
    size_t count;
};

static bool next_ring(const struct recovery *recovery, struct ring *ring)
{
    struct found_part *end = recovery->parts + recovery->part_count;
    struct found_part *first = ring->parts ? ring->parts + ring->count : recovery->parts;
    if (first == end)
        return false;
    *ring = (struct ring){.parts = first};
    while (first + ring->count < end && first[ring->count].commit.batch_id == first->commit.batch_id)
        ring->count++;
    return true;
}

static bool is_present(const struct found_part *part)
{
    return part->first_sequence < part->node->cut_sequence;
}

static bool is_proven(const struct found_part *part)
{
    return part->first_sequence < part->node->horizon;
}

/* How many different parts are present. */
static size_t count_present(const struct ring *ring)
{
    size_t count = 0;
    for (size_t i = 0; i < ring->count; i++) {
        bool again = i > 0 && ring->parts[i].commit.part == ring->parts[i - 1].commit.part;
        count += is_present(&ring->parts[i]) && !again;
    }
    return count;
}

static bool is_complete(const struct ring *ring)
{
    return count_present(ring) >= ring->parts[0].commit.part_count;
}

/* ---- parts that were not met ---- */

/* What can be said of the part's next one without looking; NEXT_UNKNOWN: nothing. `node`: its topic, or NULL. */
static enum next_part judge_by_topic(const struct recovery *recovery, const struct found_node *node,
                                     const struct shared_commit *commit)
{
    uint64_t sequence = commit->next_sequence;
    if (!node)
        return commit->next_topic_id <= recovery->settled_id ? NEXT_PROVEN : NEXT_MISSING;
    if (!node->is_topic)
        return NEXT_MISSING;
    if (node->deleted)
        return NEXT_PROVEN;
    if (sequence < node->begin.sequence)
        return NEXT_PROVEN;
    if (node->end.empty || sequence >= node->end.at.sequence)
        return sequence < node->horizon ? NEXT_PROVEN : NEXT_MISSING;
    return NEXT_UNKNOWN;
}

static struct found_node *next_node(const struct recovery *recovery, const struct found_part *part)
{
    struct found_node *node = recovery_find_node(recovery, part->commit.next_topic_id);
    return node;
}

static bool has_part(const struct ring *ring, uint32_t number)
{
    for (size_t i = 0; i < ring->count; i++) {
        if (ring->parts[i].commit.part == number)
            return true;
    }
    return false;
}

/* Which parts have a next one that only a look can judge; the others' are judged. */
static size_t gather_questions(struct recovery *recovery, struct found_part **questions)
{
    size_t count = 0;
    struct ring ring = {0};
    while (next_ring(recovery, &ring)) {
        if (is_complete(&ring))
            continue;
        for (size_t i = 0; i < ring.count; i++) {
            struct found_part *part = &ring.parts[i];
            struct found_node *node = next_node(recovery, part);
            if (has_part(&ring, (part->commit.part + 1) % part->commit.part_count))
                continue;
            part->next = judge_by_topic(recovery, node, &part->commit);
            if (part->next == NEXT_UNKNOWN)
                questions[count++] = part;
            if (node && node->deleted)
                node->deletion_needed = true;
        }
    }
    return count;
}

static enum walrus_code look_for_unmet(struct recovery *recovery, struct walrus_error *error)
{
    struct found_part **questions = malloc(recovery->part_count * sizeof(struct found_part *));
    if (!questions)
        return no_memory(error);
    size_t count = gather_questions(recovery, questions);
    enum walrus_code code = recovery_search_parts(recovery, questions, count, error);
    free(questions);
    return code;
}

/* ---- verdicts ---- */

static bool was_durable(const struct ring *ring)
{
    for (size_t i = 0; i < ring->count; i++) {
        if (is_proven(&ring->parts[i]) || ring->parts[i].next == NEXT_PROVEN)
            return true;
    }
    return false;
}

static bool raise_horizon(struct found_node *node, uint64_t sequence)
{
    bool is_higher = sequence > node->horizon;
    node->horizon = max_u64(node->horizon, sequence);
    return is_higher;
}

/* The topic of the next part, if that part was neither met nor proven. */
static struct found_node *doubted_node(const struct recovery *recovery, const struct found_part *part)
{
    struct found_node *node = part->next == NEXT_MISSING || part->next == NEXT_THERE ? next_node(recovery, part) : NULL;
    return node && node->is_topic && !node->end.empty ? node : NULL;
}

/* A batch that was durable was so in all its topics, with all that they had before. True: a horizon has risen. */
static bool spread_proofs(struct recovery *recovery)
{
    bool has_raised = false;
    for (bool changed = true; changed; has_raised |= changed) {
        struct ring ring = {0};
        changed = false;
        while (next_ring(recovery, &ring)) {
            if (!was_durable(&ring))
                continue;
            for (size_t i = 0; i < ring.count; i++) {
                const struct found_part *part = &ring.parts[i];
                struct found_node *next = doubted_node(recovery, part);
                changed |= raise_horizon(part->node, part->first_sequence + part->entry_count);
                if (next)
                    changed |= raise_horizon(next, min_u64(part->commit.next_sequence, next->end.at.sequence));
            }
        }
    }
    return has_raised;
}

static bool has_doubts_below_horizon(const struct recovery *recovery)
{
    for (size_t i = 0; i < recovery->part_count; i++) {
        const struct found_node *next = doubted_node(recovery, &recovery->parts[i]);
        if (next && recovery->parts[i].commit.next_sequence < next->horizon)
            return true;
    }
    return false;
}

static void note_lost_part(struct found_node *node, uint64_t sequence, uint64_t time_ns)
{
    if (node && node->is_topic && sequence >= node->lost_part_end) {
        node->lost_part_end = sequence + 1;
        node->lost_part_ns = time_ns;
    }
}

/* Only a lost mark names the part after it, so that part is known by its time alone. */
static void note_unnamed_parts(struct recovery *recovery, uint64_t time_ns)
{
    for (struct found_node *node = recovery->nodes.first; node; node = node->next) {
        if (node->remains_ns != 0 && node->remains_ns == time_ns)
            note_lost_part(node, node->remains_sequence, time_ns);
    }
}

/* No crash takes a part from a durable batch. Damage can, and so can a copy of a log that was being written. */
static void note_lost_parts(struct recovery *recovery)
{
    struct ring ring = {0};
    while (next_ring(recovery, &ring)) {
        bool durable = was_durable(&ring);
        for (size_t i = 0; durable && i < ring.count; i++) {
            const struct found_part *part = &ring.parts[i];
            struct found_node *node = part->next != NEXT_UNKNOWN ? next_node(recovery, part) : NULL;
            if (part->next == NEXT_MISSING)
                note_lost_part(node, part->commit.next_sequence, part->time_ns);
            bool is_broken = part->next == NEXT_MISSING || (node && node->end.damages > 0);
            if (is_broken && ring.count + 1 < part->commit.part_count)
                note_unnamed_parts(recovery, part->time_ns);
        }
    }
}

/* Whether the next part was not met and is there all the same. */
static bool next_is_there(const struct recovery *recovery, const struct found_part *part)
{
    return part->next == NEXT_THERE && part->commit.next_sequence < next_node(recovery, part)->cut_sequence;
}

static size_t count_damaged(const struct recovery *recovery, const struct ring *ring)
{
    size_t count = 0;
    for (size_t i = 0; i < ring->count; i++)
        count += next_is_there(recovery, &ring->parts[i]);
    return count;
}

static bool counts(const struct recovery *recovery, const struct ring *ring)
{
    size_t present = count_present(ring) + count_damaged(recovery, ring);
    return present == 0 || was_durable(ring) || present >= ring->parts[0].commit.part_count;
}

static void cut(struct found_node *node, uint64_t sequence, uint64_t end)
{
    node->cut_sequence = sequence;
    node->cut_end = end;
}

/* Ends the topics before the parts of batches that do not count. */
static void cut_topics(struct recovery *recovery)
{
    bool changed = true;
    while (changed) {
        struct ring ring = {0};
        changed = false;
        while (next_ring(recovery, &ring)) {
            if (counts(recovery, &ring))
                continue;
            changed = true;
            for (size_t i = 0; i < ring.count; i++) {
                const struct found_part *part = &ring.parts[i];
                uint64_t next = part->commit.next_sequence;
                if (is_present(part))
                    cut(part->node, part->first_sequence, part->first_sequence + part->entry_count);
                if (next_is_there(recovery, part))
                    cut(next_node(recovery, part), next, next); /* how many entries it has only its mark said */
            }
        }
    }
}

/* A topic that is walked again may show further parts and proofs. Topics only get longer, so this ends. */
static enum walrus_code find_durable_batches(struct recovery *recovery, struct walrus_error *error)
{
    enum walrus_code code = recovery_find_other_parts(recovery, error);
    for (bool has_walked = true; code == WALRUS_OK && has_walked && recovery->part_count > 0;) {
        qsort(recovery->parts, recovery->part_count, sizeof(*recovery->parts), by_batch);
        for (size_t i = 0; i < recovery->part_count; i++)
            recovery->parts[i].next = NEXT_UNKNOWN;
        code = look_for_unmet(recovery, error);
        if (code != WALRUS_OK)
            return code;
        if (spread_proofs(recovery) && has_doubts_below_horizon(recovery))
            continue; /* those parts were judged by a lower horizon */
        note_lost_parts(recovery);
        code = recovery_keep_lost_parts(recovery, &has_walked, error);
    }
    return code;
}

enum walrus_code recovery_settle_batches(struct recovery *recovery, struct walrus_error *error)
{
    if (SABOTAGED(no_ring_check))
        return WALRUS_OK;
    enum walrus_code code = find_durable_batches(recovery, error);
    if (code != WALRUS_OK || recovery->part_count == 0)
        return code;
    cut_topics(recovery);
    for (struct found_node *node = recovery->nodes.first; code == WALRUS_OK && node; node = node->next) {
        if (node->cut_sequence != UINT64_MAX)
            code = recovery_walk_again(recovery, node, error);
    }
    return code;
}

/* ---- what must not be undone ---- */

static enum walrus_code blot(struct io *io, const struct found_node *node, const struct found_block *block,
                             uint64_t place, struct walrus_error *error)
{
    static const uint8_t nothing[RECORD_HEADER_BYTES];
    uint64_t at = block->segment_offset + place;
    if (place + sizeof(nothing) > block->bytes)
        return WALRUS_OK; /* there is no record */
    if (block->is_pack)
        return WALRUS_OK; /* all its batches were durable, and its records have no place in the file */
    MUST(place >= block->first_place && node->cut_sequence != UINT64_MAX);
    int rc = drawing_write(io, block->segment->file, nothing, sizeof(nothing), at);
    if (rc < 0)
        return error_system(error, rc, "drop a batch of '%s': write segment %" PRIu64 " at %" PRIu64, node->record.name,
                            block->segment->id, at);
    sync_point_note_write(&block->segment->sync);
    return WALRUS_OK;
}

/* 1: the record at the place holds; 0: it does not; below 0: negated errno. */
static int holds(struct block_scan *scan, uint64_t place, struct record_header *header)
{
    int rc = block_scan_header(scan, place, header);
    return rc > 0 ? block_scan_payload(scan, place, header) : rc;
}

static bool is_before_mark(const struct record_place *at, const struct found_part *part)
{
    if (at->block != part->block)
        return at->block < part->block;
    return at->place < part->place;
}

/*
 * Where the topic ends before a part, nothing of it that is damaged must stand any more: it would count as such, with
 * all behind it, once the mark does not say that it was of a batch that was dropped. The first such record is enough:
 * without it the topic ends there. What holds is left: durable marks, of which other verdicts of this recovery may
 * come, and entries, which are of a batch without a mark from now on. `end`: the part's mark; NULL: that is what is
 * damaged.
 */
static enum walrus_code blot_first_damaged(struct recovery *recovery, const struct found_node *node,
                                           const struct found_part *end, bool *blotted, struct walrus_error *error)
{
    struct record_place at = node->end.at;
    struct block_scan scan;
    recovery_forget_windows(recovery);
    recovery_scan(recovery, &scan, &node->blocks[at.block]);
    while (!end || is_before_mark(&at, end)) {
        struct record_header header;
        if (at.block + 1 < node->block_count && node->blocks[at.block + 1].first_sequence == at.sequence) {
            at.place = node->blocks[++at.block].first_place;
            recovery_scan(recovery, &scan, &node->blocks[at.block]);
            continue;
        }
        int rc = holds(&scan, at.place, &header);
        if (rc < 0)
            return error_system(error, rc, "drop a batch of '%s': read segment %" PRIu64, node->record.name,
                                node->blocks[at.block].segment->id);
        if (rc == 0) {
            *blotted = true;
            return blot(recovery->log->io, node, &node->blocks[at.block], at.place, error);
        }
        at.sequence += record_entry_count(&header);
        at.place += record_total_bytes(&header);
    }
    return WALRUS_OK;
}

static bool ends_at(const struct found_node *node, uint64_t sequence)
{
    return sequence == node->end.at.sequence && !node->end.empty;
}

/* In all topics that end before a part that was dropped. */
static enum walrus_code blot_damaged(struct recovery *recovery, bool *blotted, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < recovery->part_count; i++) {
        const struct found_part *part = &recovery->parts[i];
        const struct found_node *next = part->next == NEXT_THERE ? next_node(recovery, part) : NULL;
        if (!is_present(part) && ends_at(part->node, part->first_sequence))
            code = blot_first_damaged(recovery, part->node, part, blotted, error);
        if (code == WALRUS_OK && next && !next_is_there(recovery, part) && ends_at(next, part->commit.next_sequence))
            code = blot_first_damaged(recovery, next, NULL, blotted, error);
    }
    return code;
}

enum walrus_code recovery_blot_parts(struct recovery *recovery, struct walrus_error *error)
{
    bool blotted = false;
    enum walrus_code code = blot_damaged(recovery, &blotted, error);
    /* Durably, before the marks go that say what it was of: whatever ends this open, the next one decides the same. */
    if (code == WALRUS_OK && blotted)
        code = segment_set_sync(&recovery->log->segments, error);
    for (size_t i = 0; code == WALRUS_OK && i < recovery->part_count; i++) {
        const struct found_part *part = &recovery->parts[i];
        if (!is_present(part))
            code = blot(recovery->log->io, part->node, &part->node->blocks[part->block], part->place, error);
    }
    recovery_forget_windows(recovery);
    return code;
}

enum walrus_code recovery_emit_deletions(struct recovery *recovery, struct catalog *into, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (struct found_node *node = recovery->nodes.first; node; node = node->next) {
        uint64_t ticket;
        struct catalog_record record = {
            .type = CATALOG_TOPIC_DELETED, .node_id = node->id, .time_ns = clock_realtime_ns()};
        if (code == WALRUS_OK && node->deletion_needed)
            code = catalog_append(into, &record, &ticket, error);
    }
    return code;
}
