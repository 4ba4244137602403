/* locate.c - finds where an entry stands on disk, and words the errors of all reads. */
#include <inttypes.h>

#include "base/error.h"
#include "store/block/block_scan.h"
#include "store/block/pack_view.h"
#include "store/read/block_walk.h"
#include "store/read/read.h"
#include "store/state/log_state.h"

enum walrus_code read_damaged(struct walrus_topic *topic, const struct block *block, uint64_t place, uint64_t sequence,
                              const char *what, struct walrus_error *error)
{
    enum walrus_code code =
        error_set(error, WALRUS_E_DAMAGED, 0,
                  "read of '%s': entry %" PRIu64 " is damaged at byte %" PRIu64 " of segment %" PRIu64 ": %s",
                  topic->name, sequence, block_disk_offset(block, place), block->segment->id, what);
    error_place(error, block->segment->id, block_disk_offset(block, place), sequence);
    return code;
}

enum walrus_code read_failed(struct walrus_topic *topic, const struct block *block, uint64_t place, uint64_t sequence,
                             int rc, struct walrus_error *error)
{
    enum walrus_code code = error_system(error, rc, "read of '%s': at byte %" PRIu64 " of segment %" PRIu64,
                                         topic->name, block_disk_offset(block, place), block->segment->id);
    error_place(error, block->segment->id, block_disk_offset(block, place), sequence);
    return code;
}

/* Walks the block's headers from a known record to the wanted one. What is damaged on the way is passed over. */
static int walk_to(struct walrus_topic *topic, struct entry_place *at, uint64_t sequence)
{
    struct block *block = at->block;
    struct block_walk walk;
    struct record_header header;
    uint32_t wanted = (uint32_t)(sequence - block->first_sequence);
    const struct block_target target = {BLOCK_BY_SEQUENCE, sequence};
    int rc = block_walk_begin(&walk, topic, block);
    if (rc < 0)
        return rc;
    rc = block_walk_from(&walk, at->place);
    if (rc == 0)
        rc = block_walk_near(&walk, &target, atomic_load(&block->end_place));
    while (rc >= 0) {
        uint64_t place;
        at->place = walk.expected.place; /* if nothing valid comes any more, or only what is further than wanted */
        rc = block_walk_next(&walk, &place, &header);
        if (rc <= 0 || header.index > wanted) {
            at->misplaced = rc >= 0 && block_scan_header(&walk.scan, at->place, &header) > 0 &&
                            block_scan_payload(&walk.scan, at->place, &header) > 0;
            break;
        }
        if (record_has_entry(&header, wanted)) {
            at->place = place;
            break;
        }
    }
    block_walk_end(&walk);
    return rc < 0 ? rc : 0;
}

void read_leave(struct walrus_topic *topic, struct entry_place *at)
{
    if (at->block)
        topic_block_release(topic, at->block);
    at->block = NULL;
}

void read_note_progress(const struct entry_place *at, const struct topic_view *view, uint64_t sequence)
{
    if (at->block && at->block->pack && sequence >= min_u64(at->block_end, view->end_sequence))
        pack_view_finish(at->block->pack);
}

enum walrus_code read_out_of_range(struct walrus_topic *topic, uint64_t sequence, const struct topic_view *view,
                                   struct walrus_error *error)
{
    return error_set(error, WALRUS_E_RANGE, 0,
                     "read of '%s': entry %" PRIu64 " is outside the retained range %" PRIu64 "..%" PRIu64, topic->name,
                     sequence, view->first_sequence, view->end_sequence);
}

/* No block holds the entry. */
static enum walrus_code not_found(struct walrus_topic *topic, uint64_t sequence, struct walrus_error *error)
{
    struct topic_view view;
    topic_view(topic, &view); /* as it is now: retention may have overtaken the reader since it looked */
    if (sequence < view.first_sequence)
        return read_out_of_range(topic, sequence, &view, error);
    enum walrus_code code = error_set(error, WALRUS_E_DAMAGED, 0,
                                      "read of '%s': the block of entry %" PRIu64 " is missing", topic->name, sequence);
    error_place(error, WALRUS_NOWHERE, WALRUS_NOWHERE, sequence);
    return code;
}

/* Sets at->place to the nearest known record before the entry: true if it is the entry's. */
static bool is_known(const struct walrus_position *position, struct entry_place *at)
{
    const struct block *block = at->block;
    uint64_t known = block->first_sequence;
    at->place = block->first_place;
    at->misplaced = false;
    if (position->hint_place != 0 && position->hint_block == block->index && position->hint_place < block->bytes &&
        position->hint_sequence >= known && position->hint_sequence <= position->sequence) {
        known = position->hint_sequence;
        at->place = position->hint_place;
    }
    return known == position->sequence;
}

enum walrus_code read_locate(struct walrus_topic *topic, const struct walrus_position *position, struct entry_place *at,
                             struct walrus_error *error)
{
    read_leave(topic, at);
    if (!topic_find_block(topic, position->sequence, &at->block, &at->block_end))
        return not_found(topic, position->sequence, error);
    if (is_known(position, at))
        return WALRUS_OK;
    int rc = walk_to(topic, at, position->sequence);
    return rc < 0 ? read_failed(topic, at->block, at->place, position->sequence, rc, error) : WALRUS_OK;
}

bool read_locate_known(struct walrus_topic *topic, const struct walrus_position *position, struct entry_place *at)
{
    read_leave(topic, at);
    return topic_find_block(topic, position->sequence, &at->block, &at->block_end) && is_known(position, at);
}
