/*
 * logged_index.h - which topics have logged times (walrus_logged.h), and the bounds of those times in each *span* of
 * SPAN_ENTRIES sequences. Both are notes. See docs/internals/logged-times.md.
 *
 * The bounds follow from the entries, so any of them may be missing, and a search then reads that span. They must never
 * be wrong, so they exist only for a span whose entries have all been seen.
 */
#ifndef WALRUS_STORE_LOGGED_INDEX_H
#define WALRUS_STORE_LOGGED_INDEX_H

#include <walrus/walrus_copy.h>

#include "format/note_record.h"
#include "store/topic/eras.h"
#include "store/topic/topic.h"

constexpr uint64_t SPAN_ENTRIES = 2048;
constexpr uint64_t SPANS_PER_PAGE = 128; /* a page is one note */
constexpr uint64_t LOGGED_SECOND_NS = 1'000'000'000;

static inline bool logged_steps_back(uint64_t newest_s, uint64_t next_s)
{
    return next_s + ERA_STEP_NS / LOGGED_SECOND_NS < newest_s;
}

/* Call it for the entries in their order. */
static inline void span_bounds_add(struct span_bounds *bounds, uint64_t time_ns)
{
    const uint64_t time_s = time_ns / LOGGED_SECOND_NS;
    bounds->steps_back |= logged_steps_back(bounds->newest_s, time_s);
    if (bounds->entry_count++ == 0 || time_s < bounds->oldest_s)
        bounds->oldest_s = time_s;
    if (time_s > bounds->newest_s)
        bounds->newest_s = time_s;
}

static inline bool span_is_known(const struct span_bounds *bounds)
{
    return bounds->entry_count == SPAN_ENTRIES;
}

/* A copy of the page that was used last. Set only the topic. */
struct logged_index {
    struct walrus_topic *topic;
    bool has_page;
    uint64_t page;
    char text[NOTE_TEXT_MAX + 1];
};

struct span_bounds logged_index_get(struct logged_index *index, uint64_t span);

/* The bounds of the span's first entries, as far as copies have shown them since the open. They may have none. */
struct span_bounds logged_index_get_begun(struct walrus_topic *topic, uint64_t span);

/* Stores the bounds if they are those of the whole span. Two threads may undo each other's work, which costs only time.
 */
void logged_index_put(struct logged_index *index, uint64_t span, const struct span_bounds *bounds);

/* Gives the topic logged times. That is durable before its next entry. */
[[nodiscard]] enum walrus_code logged_index_begin(struct walrus_topic *topic, struct walrus_error *error);

/* Call it once copies->stored is visible. Its first entry is copies->entries[first]. */
void logged_index_add(struct walrus_topic *topic, const struct walrus_copies *copies, size_t first);

/* For each note of this kind at an open. `topic` is null if it was deleted for good. */
[[nodiscard]] enum walrus_code logged_index_load(struct walrus_log *log, struct note_key key,
                                                 struct walrus_topic *topic, struct walrus_error *error);

#endif
