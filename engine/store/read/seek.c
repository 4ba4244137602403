#include "store/read/seek.h"

#include <errno.h>
#include <inttypes.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "format/line_run.h"
#include "store/read/block_walk.h"
#include "store/topic/eras.h"

/* An entry that a walk has found. */
struct found_entry {
    uint64_t place;
    struct record_header header; /* of a run: clipped to the line, or whole if the target is after the run */
};

/*
 * Clips the header of a run to the line that the target means. The lines of a damaged run have no known offsets, so
 * each gets that of the run. Returns as block_scan_run().
 */
static int find_line(struct block_walk *walk, const struct block_target *target, uint64_t place,
                     struct record_header *run)
{
    const uint8_t *payload = nullptr;
    const int rc = block_scan_run(&walk->scan, place, run, &payload);
    uint64_t index = run->index;
    if (target->key == BLOCK_BY_SEQUENCE) {
        index = target->value - walk->block->first_sequence;
    } else if (rc > 0) {
        const uint64_t before = target->value - walk->block->first_offset - run->stream_offset;
        index += count_delimiters(payload, min_u64(before, run->payload_bytes), '\n');
    }
    if (rc > 0)
        (void)line_run_clip(run, payload, index, index + 1);
    else
        run->index = (uint32_t)index;
    return rc;
}

static bool may_be_in_run(const struct block *block, const struct record_header *header,
                          const struct block_target *target)
{
    return header->more_entries > 0 &&
           (target->key == BLOCK_BY_OFFSET ||
            (target->key == BLOCK_BY_SEQUENCE && record_has_entry(header, target->value - block->first_sequence)));
}

/*
 * The last entry of the block that is not behind the target. 0, -ENOENT when there is none, or a negated errno. Damage
 * is passed over.
 */
static int find_entry(struct walrus_topic *topic, struct block *block, const struct block_target *target,
                      struct found_entry *entry)
{
    struct block_walk walk;
    struct record_header header;
    uint64_t place, end = atomic_load(&block->end_place);
    int found = -ENOENT;
    int rc = block_walk_begin(&walk, topic, block);
    if (rc < 0)
        return rc;
    rc = block_walk_near(&walk, target, end);
    while (rc >= 0 && walk.expected.place < end) {
        rc = block_walk_next(&walk, &place, &header);
        if (rc <= 0 || place >= end || block_is_behind(block, &header, target))
            break;
        if (header.kind == RECORD_ENTRY) {
            *entry = (struct found_entry){place, header};
            found = 0;
        }
    }
    if (rc >= 0 && found == 0 && may_be_in_run(block, &entry->header, target))
        rc = find_line(&walk, target, entry->place, &entry->header);
    block_walk_end(&walk);
    return rc < 0 ? rc : found;
}

static struct walrus_position position_of(const struct block *block, const struct found_entry *entry)
{
    return (struct walrus_position){.sequence = block->first_sequence + entry->header.index,
                                    .offset = block->first_offset + entry->header.stream_offset,
                                    .hint_block = block->index,
                                    .hint_place = entry->place,
                                    .hint_sequence = block->first_sequence + entry->header.index};
}

static struct walrus_position position_behind(const struct walrus_topic *topic, const struct block *block,
                                              const struct found_entry *entry)
{
    return (struct walrus_position){.sequence = block->first_sequence + record_end_index(&entry->header),
                                    .offset = block->first_offset + entry->header.stream_offset +
                                              (uint64_t)entry->header.payload_bytes + topic->delimiter_bytes};
}

static enum walrus_code out_of_range(struct walrus_topic *topic, const char *what, uint64_t value, uint64_t first,
                                     uint64_t end, struct walrus_error *error)
{
    return error_set(error, WALRUS_E_RANGE, 0,
                     "seek in '%s': %s %" PRIu64 " is outside the retained range %" PRIu64 "..%" PRIu64, topic->name,
                     what, value, first, end);
}

/* The disk failed where the block was searched. */
static enum walrus_code search_failed(struct walrus_topic *topic, const struct block *block, int rc,
                                      struct walrus_error *error)
{
    uint64_t segment = block->segment->id;
    enum walrus_code code =
        error_system(error, rc, "seek in '%s': in the block at byte %" PRIu64 " of segment %" PRIu64, topic->name,
                     block->segment_offset, segment);
    error_place(error, segment, block->segment_offset, WALRUS_NOWHERE);
    return code;
}

enum walrus_code topic_seek_sequence(struct walrus_topic *topic, uint64_t sequence, struct walrus_position *position,
                                     struct walrus_error *error)
{
    struct topic_view view;
    struct block *block;
    uint64_t block_end;
    topic_view(topic, &view);
    if (sequence < view.first_sequence || sequence > view.end_sequence)
        return out_of_range(topic, "entry", sequence, view.first_sequence, view.end_sequence, error);
    if (sequence == view.end_sequence) {
        *position = (struct walrus_position){.sequence = sequence, .offset = view.end_offset};
        return WALRUS_OK;
    }
    enum walrus_code code = WALRUS_OK;
    /* An entry that is damaged or gone has a place in the order all the same, behind what is left before it: reading
     * there reports it, or goes on behind. */
    struct walrus_position found = {.sequence = sequence};
    if (topic_find_block(topic, sequence, &block, &block_end)) {
        struct found_entry entry;
        int rc = find_entry(topic, block, &(struct block_target){BLOCK_BY_SEQUENCE, sequence}, &entry);
        found.offset = block->first_offset;
        if (rc == 0 && block->first_sequence + entry.header.index == sequence)
            found = position_of(block, &entry);
        else if (rc == 0)
            found.offset = position_behind(topic, block, &entry).offset;
        else if (rc != -ENOENT)
            code = search_failed(topic, block, rc, error);
        topic_block_release(topic, block);
    } else {
        topic_view(topic, &view); /* its block is missing, or was freed a moment ago */
        if (sequence < view.first_sequence)
            code = out_of_range(topic, "entry", sequence, view.first_sequence, view.end_sequence, error);
    }
    if (code != WALRUS_OK)
        return code;
    found.offset = max_u64(found.offset, view.first_offset);
    *position = found;
    return WALRUS_OK;
}

enum walrus_code topic_seek_offset(struct walrus_topic *topic, uint64_t offset, bool with_lingering,
                                   struct walrus_position *position, struct walrus_error *error)
{
    struct topic_view view;
    struct block *block;
    topic_view_as(topic, with_lingering, &view);
    if (offset < view.first_offset || offset > view.end_offset)
        return out_of_range(topic, "offset", offset, view.first_offset, view.end_offset, error);
    if (offset == view.end_offset) {
        *position = (struct walrus_position){.sequence = view.end_sequence, .offset = view.end_offset};
        return WALRUS_OK;
    }
    const struct entry_gap *gap = topic->gaps.count > 0 ? gaps_at_offset(&topic->gaps, offset) : NULL;
    if (gap) {
        *position = (struct walrus_position){.sequence = gap->next_sequence, .offset = gap->next_offset};
        return WALRUS_OK;
    }
    int rc = -ENOENT;
    enum walrus_code code = WALRUS_OK;
    struct walrus_position found = {0};
    if (topic_find_block_by_offset(topic, offset, &block)) {
        struct found_entry entry;
        rc = find_entry(topic, block, &(struct block_target){BLOCK_BY_OFFSET, offset}, &entry);
        if (rc == 0)
            found = position_of(block, &entry);
        else if (rc != -ENOENT)
            code = search_failed(topic, block, rc, error);
        topic_block_release(topic, block);
    }
    if (rc == -ENOENT) {
        /* What was retained a moment ago may be gone by now: then it is not damaged. */
        topic_view_as(topic, with_lingering, &view);
        if (offset < view.first_offset)
            return out_of_range(topic, "offset", offset, view.first_offset, view.end_offset, error);
        return error_set(error, WALRUS_E_DAMAGED, 0, "seek in '%s': the entry at offset %" PRIu64 " is damaged",
                         topic->name, offset);
    }
    /* The topic may begin in the middle of a damaged run. */
    if (found.sequence < view.first_sequence)
        found = (struct walrus_position){.sequence = view.first_sequence, .offset = view.first_offset};
    if (code == WALRUS_OK)
        *position = found;
    return code;
}

/*
 * The first whole entry of the block whose sequence is at least `sequence`. 1: found, at->place is its place and
 * *header its header; 0: the block has none; below 0: negated errno.
 */
static int next_valid(struct walrus_topic *topic, struct entry_place *at, uint64_t sequence,
                      struct record_header *header)
{
    const uint64_t index = sequence - min_u64(sequence, at->block->first_sequence);
    struct block_walk walk;
    int rc = block_walk_begin(&walk, topic, at->block);
    if (rc < 0)
        return rc;
    for (;;) {
        rc = block_walk_next(&walk, &at->place, header);
        if (rc > 0 && (header->kind != RECORD_ENTRY || record_end_index(header) <= index))
            continue;
        if (rc <= 0 || (rc = block_scan_payload(&walk.scan, at->place, header)) != 0)
            break;
    }
    if (rc > 0 && header->index < index)
        rc = find_line(&walk, &(struct block_target){BLOCK_BY_SEQUENCE, sequence}, at->place, header);
    block_walk_end(&walk);
    return rc;
}

enum walrus_code topic_skip_damage(struct walrus_topic *topic, struct walrus_position *position,
                                   uint64_t *skipped_entries, struct walrus_error *error)
{
    struct topic_view view;
    struct entry_place at = {0};
    struct record_header header;
    topic_view(topic, &view);
    uint64_t sequence = max_u64(position->sequence, view.first_sequence);
    struct walrus_position to = {.sequence = view.end_sequence, .offset = view.end_offset};
    if (sequence >= view.end_sequence) {
        *skipped_entries = 0;
        return WALRUS_OK;
    }
    enum walrus_code code = WALRUS_OK;
    while (sequence < view.end_sequence) {
        uint64_t first = topic_first_in_blocks(topic);
        if (sequence < first) {
            sequence = first; /* the blocks before the first that is left are missing, or freed by now */
            continue;
        }
        struct walrus_position from = *position;
        from.sequence = sequence;
        code = read_locate(topic, &from, &at, error);
        if (code == WALRUS_E_RANGE) {
            code = WALRUS_OK;
            continue;
        }
        if (code != WALRUS_OK)
            break;
        uint64_t place = at.place;
        int rc = next_valid(topic, &at, sequence, &header);
        if (rc < 0) {
            code = read_failed(topic, at.block, place, sequence, rc, error);
            break;
        }
        /* What stands behind the block's end is in no read. */
        if (rc > 0 && at.place + record_total_bytes(&header) > atomic_load(&at.block->end_place))
            rc = 0;
        uint64_t next = rc > 0 ? at.block->first_sequence + header.index : at.block_end;
        if (rc > 0 && next < min_u64(at.block_end, view.end_sequence)) {
            to = (struct walrus_position){.sequence = next,
                                          .offset = at.block->first_offset + header.stream_offset,
                                          .hint_block = at.block->index,
                                          .hint_place = at.place,
                                          .hint_sequence = next};
            break;
        }
        sequence = at.block_end; /* the rest of this block is lost; the next one may begin well */
    }
    read_leave(topic, &at);
    if (code != WALRUS_OK)
        return code;
    *skipped_entries = to.sequence - position->sequence;
    *position = to;
    return WALRUS_OK;
}

int seek_newest_time(struct walrus_topic *topic, struct block *block, uint64_t end_sequence, uint64_t *newest_ns)
{
    struct found_entry entry;
    int rc = find_entry(topic, block, &(struct block_target){BLOCK_BY_SEQUENCE, UINT64_MAX}, &entry);
    if (rc < 0)
        return rc;
    if (block->first_sequence + record_end_index(&entry.header) < end_sequence)
        return -ENOENT;
    *newest_ns = entry.header.time_ns;
    return 0;
}

enum walrus_code topic_seek_time(struct walrus_topic *topic, uint64_t time_ns, struct walrus_position *position,
                                 struct walrus_error *error)
{
    struct topic_view view;
    struct block *block;
    struct topic_end_of_stream end;
    struct found_entry entry;
    bool has_older = topic_find_block_by_time(topic, time_ns, &block, &end);
    topic_view(topic, &view); /* only now: if no block is older, that may be because they were just freed */
    struct walrus_position to = {.sequence = view.first_sequence, .offset = view.first_offset};
    if (has_older) {
        /* Every entry before the block is older than the time; every one behind it is not. */
        int rc = find_entry(topic, block, &(struct block_target){BLOCK_BY_TIME, time_ns}, &entry);
        struct walrus_position behind = {.sequence = block->first_sequence, .offset = block->first_offset};
        if (rc == 0)
            behind = position_behind(topic, block, &entry);
        enum walrus_code code = rc < 0 && rc != -ENOENT ? search_failed(topic, block, rc, error) : WALRUS_OK;
        topic_block_release(topic, block);
        if (code != WALRUS_OK)
            return code;
        if (behind.sequence > end.sequence)
            behind = (struct walrus_position){.sequence = end.sequence, .offset = end.offset};
        if (behind.sequence > to.sequence)
            to = behind;
    }
    *position = to;
    return WALRUS_OK;
}

enum walrus_code topic_seek_clock(struct walrus_topic *topic, const uint64_t *sequence, uint64_t clock_ns,
                                  struct walrus_position *position, struct walrus_error *error)
{
    for (size_t era = 0;; era++) {
        pthread_mutex_lock(&topic->lock);
        const bool is_last = era == eras_last(topic);
        const uint64_t stored_ns = eras_to_stored_locked(topic, era, clock_ns);
        const uint64_t end_ns = is_last ? UINT64_MAX : eras_to_stored_locked(topic, era + 1, 0);
        /* Entries whose time has not come yet are known to be older than the step back that ended their era. */
        const uint64_t future_ns = is_last || sequence ? 0 : clock_realtime_ns() + ERA_STEP_NS;
        const uint64_t wrong_ns = clock_ns < future_ns && clock_ns > topic->eras.items[era].clock_ns
                                      ? eras_to_stored_locked(topic, era, future_ns)
                                      : end_ns;
        const uint64_t first = topic->first.sequence;
        const struct topic_end_of_stream visible = topic->visible;
        pthread_mutex_unlock(&topic->lock);
        if (is_last && sequence && clock_ns == UINT64_MAX) { /* a search would stop before damage */
            *position = (struct walrus_position){.sequence = visible.sequence, .offset = visible.offset};
            return WALRUS_OK;
        }
        /* The era's own sequence may be outdated after a crash, but its time is not. */
        struct walrus_position end = {0};
        enum walrus_code code = is_last ? WALRUS_OK : topic_seek_time(topic, min_u64(wrong_ns, end_ns), &end, error);
        if (code == WALRUS_OK && !is_last && end.sequence <= max_u64(first, sequence ? *sequence : 0))
            continue;
        if (code == WALRUS_OK)
            code = topic_seek_time(topic, min_u64(stored_ns, end_ns), position, error);
        if (code == WALRUS_OK && is_last && era != eras_last(topic))
            era--; /* it has ended meanwhile */
        else if (code != WALRUS_OK || is_last || sequence || position->sequence < end.sequence)
            return code;
    }
}
