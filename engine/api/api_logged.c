/* api_logged.c - searches by logged time. It takes or skips each span as a whole if the index allows, or else reads it.
 */
#include <walrus/walrus_logged.h>

#include "base/bytes.h"
#include "store/read/logged_index.h"
#include "store/read/read.h"
#include "store/read/read_packed.h"
#include "store/read/seek.h"
#include "store/topic/topic_faults.h"

constexpr size_t READ_BYTES = 256 << 10;

/* One call ends after the span in which it reaches either limit. */
constexpr uint64_t CALL_READ_BYTES = 32 << 20;
constexpr uint64_t CALL_PIECES = 8192;

struct finder {
    struct walrus_logged_search search;
    int (*visit)(const void *piece, void *context);
    void *context;
    struct logged_index index;
    struct walrus_position position; /* of the next entry to judge */
    struct walrus_entries entries;
    struct walrus_piece piece; /* the last one, which was not visited yet; it may have no entries */
    uint64_t read_bytes;
    uint64_t piece_count;
    bool is_stopped;
};

bool walrus_piece_join(struct walrus_piece *piece, const struct walrus_piece *next, unsigned flags)
{
    if (piece->first == piece->end || piece->end != next->first ||
        ((flags & WALRUS_PIECES_IN_ORDER) && logged_steps_back(piece->newest_s, next->oldest_s)))
        return false;
    *piece = (struct walrus_piece){piece->first, next->end, min_u64(piece->oldest_s, next->oldest_s),
                                   max_u64(piece->newest_s, next->newest_s)};
    return true;
}

static void visit_piece(struct finder *finder)
{
    if (finder->piece.first < finder->piece.end && !finder->is_stopped)
        finder->is_stopped = finder->visit(&finder->piece, finder->context) != 0;
    finder->piece_count++;
}

static void add_piece(struct finder *finder, struct walrus_piece next)
{
    if (walrus_piece_join(&finder->piece, &next, finder->search.flags))
        return;
    visit_piece(finder);
    finder->piece = next;
    if (finder->search.flags & WALRUS_PIECES_FIRST) {
        visit_piece(finder);
        finder->is_stopped = true;
    }
}

static bool is_wanted(const struct finder *finder, uint64_t time_ns)
{
    return time_ns >= finder->search.since_ns && time_ns < finder->search.until_ns;
}

/* Returns false if the bounds do not settle which of the entries before `end` are wanted, and in which pieces. */
static bool judge_by_bounds(struct finder *finder, const struct span_bounds *bounds, uint64_t end)
{
    const uint64_t oldest_ns = bounds->oldest_s * LOGGED_SECOND_NS;
    const uint64_t newest_ns = (bounds->newest_s + 1) * LOGGED_SECOND_NS - 1;
    const struct walrus_piece whole = {finder->position.sequence, end, bounds->oldest_s, bounds->newest_s};
    const bool follows_piece = finder->piece.first < finder->piece.end && finder->piece.end == whole.first;
    const bool may_step_back =
        bounds->steps_back || (follows_piece && logged_steps_back(finder->piece.newest_s, whole.oldest_s));
    if (newest_ns >= finder->search.since_ns && oldest_ns < finder->search.until_ns) {
        if (!is_wanted(finder, oldest_ns) || !is_wanted(finder, newest_ns) ||
            (may_step_back && (finder->search.flags & WALRUS_PIECES_IN_ORDER)))
            return false;
        add_piece(finder, whole);
    }
    finder->position = (struct walrus_position){.sequence = end};
    return true;
}

/* The caller's own read then reports the damage, or skips it. */
static enum walrus_code take_damage(struct finder *finder, struct walrus_error *error)
{
    const uint64_t first = finder->position.sequence;
    const uint64_t time_s = finder->piece.newest_s;
    const enum walrus_code code = topic_skip_damage(finder->index.topic, &finder->position, &(uint64_t){}, error);
    if (code == WALRUS_OK && finder->position.sequence <= first)
        finder->position = (struct walrus_position){.sequence = first + 1};
    if (code == WALRUS_OK)
        add_piece(finder, (struct walrus_piece){first, finder->position.sequence, time_s, time_s});
    return code;
}

static void judge_time(struct finder *finder, uint64_t sequence, uint64_t time_ns)
{
    const uint64_t time_s = time_ns / LOGGED_SECOND_NS;
    if (is_wanted(finder, time_ns))
        add_piece(finder, (struct walrus_piece){sequence, sequence + 1, time_s, time_s});
}

/* As judge_entries(), but a pack has the times apart from the lines. False if it has judged no entry. */
static bool judge_packed(struct finder *finder, uint64_t end, struct span_bounds *bounds)
{
    uint64_t times_ns[SPAN_ENTRIES];
    const uint64_t from = finder->position.sequence;
    const size_t count = read_packed_logged(finder->index.topic, from, min_u64(end - from, SPAN_ENTRIES), times_ns);
    if (count == 0)
        return false;
    for (size_t i = 0; i < count; i++) {
        span_bounds_add(bounds, times_ns[i]);
        judge_time(finder, from + i, times_ns[i]);
    }
    finder->position = (struct walrus_position){.sequence = from + count};
    finder->read_bytes += count * (RECORD_HEADER_BYTES + LOGGED_EXTENSION_BYTES);
    return true;
}

/* Reads some of the entries before `end`, and adds them to `bounds`. */
static enum walrus_code judge_entries(struct finder *finder, uint64_t end, struct span_bounds *bounds,
                                      struct walrus_error *error)
{
    struct walrus_topic *topic = finder->index.topic;
    const uint64_t from = finder->position.sequence;
    const struct walrus_read_limits limits = {READ_BYTES, end - from};
    const enum walrus_code code = topic_read_entries(topic, &finder->position, &limits, &finder->entries, error);
    if (code == WALRUS_E_RANGE && from < atomic_load(&topic->first.sequence)) {
        finder->position = (struct walrus_position){.sequence = atomic_load(&topic->first.sequence)};
        return WALRUS_OK;
    }
    if (code != WALRUS_OK)
        return code == WALRUS_E_DAMAGED ? take_damage(finder, error) : code;
    if (finder->position.sequence == from)
        finder->position = (struct walrus_position){.sequence = end};
    for (size_t i = 0; i < finder->entries.count; i++) {
        const struct walrus_entry *entry = &finder->entries.items[i];
        const uint64_t time_ns = walrus_entry_logged_ns(entry);
        if (entry->sequence < end) /* a read goes on after entries that are gone */
            span_bounds_add(bounds, time_ns);
        judge_time(finder, entry->sequence, time_ns);
        finder->read_bytes += RECORD_HEADER_BYTES + entry->length;
    }
    return WALRUS_OK;
}

static enum walrus_code judge_span(struct finder *finder, uint64_t topic_end, struct walrus_error *error)
{
    const uint64_t span = finder->position.sequence / SPAN_ENTRIES;
    const uint64_t end = min_u64((span + 1) * SPAN_ENTRIES, topic_end);
    const struct span_bounds stored = logged_index_get(&finder->index, span);
    struct span_bounds seen = {};
    enum walrus_code code = WALRUS_OK;
    if (span_is_known(&stored) && judge_by_bounds(finder, &stored, end))
        return WALRUS_OK;
    if (end % SPAN_ENTRIES != 0) {
        const struct span_bounds begun = logged_index_get_begun(finder->index.topic, span);
        if (begun.entry_count >= end % SPAN_ENTRIES && judge_by_bounds(finder, &begun, end))
            return WALRUS_OK;
    }
    while (code == WALRUS_OK && finder->position.sequence < end && !finder->is_stopped)
        code = judge_packed(finder, end, &seen) ? WALRUS_OK : judge_entries(finder, end, &seen, error);
    if (!span_is_known(&stored) && atomic_load(&finder->index.topic->has_logged_times))
        logged_index_put(&finder->index, span, &seen);
    return code;
}

enum walrus_code walrus_logged_find(struct walrus_topic *topic, struct walrus_logged_search search,
                                    int (*visit)(const void *piece, void *context), void *context,
                                    struct walrus_error *error)
{
    struct topic_view view;
    struct walrus_error own;
    enum walrus_code code = WALRUS_OK;
    topic_view(topic, &view);
    struct finder finder = {search, visit, context, {topic}, {.sequence = max_u64(search.from, view.first_sequence)}};
    while (code == WALRUS_OK && finder.position.sequence < view.end_sequence && !finder.is_stopped &&
           finder.read_bytes < CALL_READ_BYTES && finder.piece_count < CALL_PIECES)
        code = judge_span(&finder, view.end_sequence, &own);
    walrus_entries_free(&finder.entries);
    if (code == WALRUS_OK)
        visit_piece(&finder);
    if (code == WALRUS_OK && finder.position.sequence < view.end_sequence && !finder.is_stopped)
        (void)visit(&(struct walrus_piece){finder.position.sequence, finder.position.sequence}, context);
    return topic_note_fault(topic, code, &own, error);
}
