#include "store/read/logged_index.h"

#include <walrus/walrus_logged.h>

#include "base/bytes.h"
#include "base/error.h"
#include "store/files/must.h"
#include "store/read/read.h"
#include "store/state/log_state.h"

constexpr uint64_t NO_PAGE = UINT64_MAX; /* in the key of the note that only says that the topic has logged times */
constexpr uint64_t PAGE_ENTRIES = SPAN_ENTRIES * SPANS_PER_PAGE;
constexpr size_t READ_BYTES = 256 << 10;

/* The text of a page has these fields for each span. */
enum { AT_STATE = 0, AT_OLDEST = 1, AT_NEWEST = 5, SPAN_BYTES = 9 };
enum span_state : uint8_t { SPAN_UNKNOWN, SPAN_IN_ORDER, SPAN_STEPS_BACK };

constexpr size_t PAGE_TEXT_BYTES = SPANS_PER_PAGE * SPAN_BYTES;
static_assert(PAGE_TEXT_BYTES <= NOTE_TEXT_MAX);

static struct note_key key_of(const struct walrus_topic *topic, uint64_t page)
{
    return (struct note_key){NOTE_LOGGED, topic->id, page};
}

/* A note may be left from another topic with this id. */
static bool get_note(struct walrus_topic *topic, uint64_t page, struct note *note, char text[NOTE_TEXT_MAX + 1])
{
    return notes_get(&topic->log->notes, key_of(topic, page), note, text) && note->numbers[0] == topic->created_ns;
}

static enum walrus_code put_note(struct walrus_topic *topic, uint64_t page, struct walrus_slice text,
                                 struct walrus_error *error)
{
    const struct note note = {key_of(topic, page), 1, {topic->created_ns}, text};
    return notes_put(&topic->log->notes, &note, error);
}

/* ---- pages ---- */

static uint8_t *find_span(struct logged_index *index, uint64_t span)
{
    if (!index->has_page || index->page != span / SPANS_PER_PAGE) {
        struct note note;
        index->has_page = true;
        index->page = span / SPANS_PER_PAGE;
        const size_t stored = get_note(index->topic, index->page, &note, index->text) ? note.text.length : 0;
        memset(index->text + stored, SPAN_UNKNOWN, PAGE_TEXT_BYTES - min_u64(stored, PAGE_TEXT_BYTES));
    }
    return (uint8_t *)index->text + span % SPANS_PER_PAGE * SPAN_BYTES;
}

static enum walrus_code put_page(const struct logged_index *index, struct walrus_error *error)
{
    size_t bytes = PAGE_TEXT_BYTES;
    while (bytes > 0 && index->text[bytes - SPAN_BYTES + AT_STATE] == SPAN_UNKNOWN)
        bytes -= SPAN_BYTES;
    return put_note(index->topic, index->page, (struct walrus_slice){index->text, bytes}, error);
}

struct span_bounds logged_index_get(struct logged_index *index, uint64_t span)
{
    const uint8_t *at = find_span(index, span);
    if (at[AT_STATE] != SPAN_IN_ORDER && at[AT_STATE] != SPAN_STEPS_BACK)
        return (struct span_bounds){};
    return (struct span_bounds){SPAN_ENTRIES, load_le32(at + AT_OLDEST), load_le32(at + AT_NEWEST),
                                at[AT_STATE] == SPAN_STEPS_BACK};
}

/* False if the bounds cannot be stored. */
static bool set_span(struct logged_index *index, uint64_t span, const struct span_bounds *bounds)
{
    if (!span_is_known(bounds) || bounds->newest_s > UINT32_MAX)
        return false;
    MUST(bounds->oldest_s <= bounds->newest_s);
    uint8_t *at = find_span(index, span);
    at[AT_STATE] = bounds->steps_back ? SPAN_STEPS_BACK : SPAN_IN_ORDER;
    store_le32(at + AT_OLDEST, (uint32_t)bounds->oldest_s);
    store_le32(at + AT_NEWEST, (uint32_t)bounds->newest_s);
    return true;
}

void logged_index_put(struct logged_index *index, uint64_t span, const struct span_bounds *bounds)
{
    if (set_span(index, span, bounds))
        (void)put_page(index, nullptr);
}

/* ---- appends ---- */

enum walrus_code logged_index_begin(struct walrus_topic *topic, struct walrus_error *error)
{
    if (atomic_load(&topic->has_logged_times))
        return WALRUS_OK;
    enum walrus_code code = catalog_require(&topic->log->catalog, FORMAT_LOGGED_TIMES, error);
    pthread_mutex_lock(&topic->append_lock);
    if (code == WALRUS_OK && (code = put_note(topic, NO_PAGE, (struct walrus_slice){}, error)) == WALRUS_OK) {
        topic->writer.has_unsaved_place = true;
        atomic_store(&topic->has_logged_times, true);
    }
    pthread_mutex_unlock(&topic->append_lock);
    return code;
}

struct span_bounds logged_index_get_begun(struct walrus_topic *topic, uint64_t span)
{
    pthread_mutex_lock(&topic->lock);
    const struct begun_span begun = topic->begun_span;
    pthread_mutex_unlock(&topic->lock);
    return begun.span == span ? begun.bounds : (struct span_bounds){};
}

/* Adds the entries up to `end`, or as many as can be read without a gap. */
static void read_bounds(struct walrus_topic *topic, uint64_t from, uint64_t end, struct span_bounds *bounds)
{
    struct walrus_position position = {.sequence = from};
    struct walrus_entries entries = {};
    while (position.sequence < end) {
        const uint64_t next = position.sequence;
        const struct walrus_read_limits limits = {READ_BYTES, end - next};
        if (topic_read_entries(topic, &position, &limits, &entries, nullptr) != WALRUS_OK || entries.count == 0 ||
            entries.items[0].sequence != next)
            break;
        for (size_t i = 0; i < entries.count; i++)
            span_bounds_add(bounds, walrus_entry_logged_ns(&entries.items[i]));
    }
    walrus_entries_free(&entries);
}

/* Adds the entries that follow those of `bounds` in the span, as far as the request has their times. */
static void add_from_request(struct span_bounds *bounds, uint64_t span, struct walrus_run stored,
                             const struct walrus_slice *metadata)
{
    const uint64_t end = min_u64((span + 1) * SPAN_ENTRIES, stored.end);
    uint64_t time_ns;
    for (uint64_t sequence = span * SPAN_ENTRIES + bounds->entry_count;
         sequence >= stored.first && sequence < end &&
         walrus_logged_field_read(metadata[sequence - stored.first], &time_ns);
         sequence++)
        span_bounds_add(bounds, time_ns);
}

/* Reads back only the entries whose times neither this request nor earlier ones have shown, because that is slow. */
static struct span_bounds measure_span(struct walrus_topic *topic, uint64_t span, struct walrus_run stored,
                                       const struct walrus_slice *metadata)
{
    const uint64_t start = span * SPAN_ENTRIES;
    struct span_bounds bounds = logged_index_get_begun(topic, span);
    read_bounds(topic, start + bounds.entry_count, stored.first, &bounds);
    add_from_request(&bounds, span, stored, metadata);
    read_bounds(topic, start + bounds.entry_count, start + SPAN_ENTRIES, &bounds);
    return bounds;
}

static void note_begun_span(struct walrus_topic *topic, struct walrus_run stored, const struct walrus_slice *metadata)
{
    const uint64_t span = stored.end / SPAN_ENTRIES;
    struct begun_span begun = {span, logged_index_get_begun(topic, span)};
    add_from_request(&begun.bounds, span, stored, metadata);
    pthread_mutex_lock(&topic->lock);
    topic->begun_span = begun;
    pthread_mutex_unlock(&topic->lock);
}

/* An open removes any that this misses. */
static void remove_freed_pages(struct walrus_topic *topic)
{
    uint64_t page = atomic_load(&topic->first.sequence) / PAGE_ENTRIES;
    while (page > 0 && notes_remove(&topic->log->notes, key_of(topic, page - 1)))
        page--;
}

void logged_index_add(struct walrus_topic *topic, const struct walrus_copies *copies, size_t first)
{
    const uint64_t end_span = copies->stored.end / SPAN_ENTRIES;
    uint64_t span = copies->stored.first / SPAN_ENTRIES;
    if (copies->stored.first == copies->stored.end || !atomic_load(&topic->has_logged_times))
        return;
    MUST(first + (copies->stored.end - copies->stored.first) <= copies->count);
    struct logged_index index = {topic};
    for (bool is_changed = false; span < end_span; span++) {
        const struct span_bounds bounds = measure_span(topic, span, copies->stored, copies->metadata + first);
        is_changed |= set_span(&index, span, &bounds);
        if (is_changed && (span + 1 == end_span || (span + 1) % SPANS_PER_PAGE == 0)) {
            (void)put_page(&index, nullptr);
            is_changed = false;
        }
    }
    note_begun_span(topic, copies->stored, copies->metadata + first);
    if (copies->stored.first / SPAN_ENTRIES < end_span)
        remove_freed_pages(topic);
}

/* ---- opening ---- */

/* After a crash or a restore, other entries get the sequences beyond the end. The next append makes this durable. */
static enum walrus_code forget_lost_spans(struct walrus_topic *topic, uint64_t page, struct walrus_error *error)
{
    struct logged_index index = {topic};
    bool is_changed = false;
    for (uint64_t span = max_u64(topic->writer.next_sequence / SPAN_ENTRIES, page * SPANS_PER_PAGE);
         span / SPANS_PER_PAGE == page; span++) {
        uint8_t *at = find_span(&index, span);
        is_changed |= at[AT_STATE] != SPAN_UNKNOWN;
        memset(at, SPAN_UNKNOWN, SPAN_BYTES);
    }
    topic->writer.has_unsaved_place |= is_changed;
    return is_changed ? put_page(&index, error) : WALRUS_OK;
}

enum walrus_code logged_index_load(struct walrus_log *log, struct note_key key, struct walrus_topic *topic,
                                   struct walrus_error *error)
{
    struct note note;
    if (!topic || !get_note(topic, key.second, &note, nullptr)) {
        (void)notes_remove(&log->notes, key);
        return WALRUS_OK;
    }
    atomic_store(&topic->has_logged_times, true); /* a page tells that too, in case the other note is damaged */
    if (key.second >= UINT64_MAX / PAGE_ENTRIES)
        return WALRUS_OK;
    if (key.second >= topic->first.sequence / PAGE_ENTRIES)
        return forget_lost_spans(topic, key.second, error);
    (void)notes_remove(&log->notes, key);
    return WALRUS_OK;
}
