#include "store/consume/consumer_snapshot.h"

#include <inttypes.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/error.h"
#include "store/consume/checkpoint.h"
#include "store/consume/kept.h"
#include "store/consume/queue_state.h"
#include "store/state/log_state.h"

/* The snapshot is a sequence of 64-bit words. These are their indexes in a cursor, a range and a keeper. */
enum { TOPIC, GROUP, POSITION, OVERTAKEN, REDELIVERIES, DEAD_LETTERS, MISSED, RANGES, KEEPERS, CURSOR_WORDS };
enum { FIRST, END, HOLDER, KEEPER_WORDS, LEASE_END = KEEPER_WORDS, TAKEN, DELIVERIES, FLAGS, RANGE_WORDS };
enum { FLAG_AVAILABLE = 1, FLAG_REVOCABLE = 2, FLAG_DELAYED = 4, FLAG_LATER = 8, FLAG_KEY = 16, FLAG_RESCHEDULED = 32 };
enum { BACKOFF_SHIFT = 32 };

/* In a cursor's count of ranges: one more word follows the cursor, which says how far the keys are known. */
#define HAS_KEYED_END (UINT64_C(1) << 63)

#define MAGIC UINT64_C(0x31437375726c6177) /* "walrusC1" */
#define WORD_BYTES sizeof(uint64_t)

/* In a cursor's count of keepers: the number of lost jobs and their words follow the keepers. */
#define HAS_LOST_JOBS (UINT64_C(1) << 63)
enum { LOST_SEQUENCE, LOST_KEY, LOST_LEASE_END, LOST_HOLDER, LOST_WORDS };

void consumer_snapshot_identify(struct walrus_cursor *handle, uint64_t holder_id)
{
    struct group_cursor *cursor = handle->shared;
    pthread_mutex_lock(&cursor->lock);
    if (handle->holder_id != 0)
        DL_DELETE2(cursor->identified, handle, identified_prev, identified_next);
    handle->holder_id = holder_id;
    if (holder_id != 0)
        DL_APPEND2(cursor->identified, handle, identified_prev, identified_next);
    pthread_mutex_unlock(&cursor->lock);
}

/* ---- the cursors of a log ---- */

struct cursor_list {
    struct group_cursor **items; /* sorted by key, each with a reference to it and to its topic */
    size_t count;
};

static int compare_keys(const void *key, const void *item)
{
    const struct cursor_key *a = key, *b = &(*(struct group_cursor *const *)item)->link.key;
    if (a->topic_id != b->topic_id)
        return a->topic_id < b->topic_id ? -1 : 1;
    return (a->group_id > b->group_id) - (a->group_id < b->group_id);
}

static int compare_cursors(const void *a, const void *b)
{
    return compare_keys(&(*(struct group_cursor *const *)a)->link.key, b);
}

static bool list_cursors(struct walrus_log *log, struct cursor_list *list)
{
    struct group_table *groups = log_groups(log);
    pthread_mutex_lock(&groups->cursors_lock);
    *list = (struct cursor_list){.items = calloc(HASH_COUNT(groups->cursors) + 1, sizeof(*list->items))};
    for (struct cursor_link *link = groups->cursors; list->items && link; link = link->hh.next) {
        struct group_cursor *cursor = (struct group_cursor *)link;
        if (!topic_try_acquire(cursor->topic))
            continue;
        group_cursor_acquire(cursor);
        list->items[list->count++] = cursor;
    }
    pthread_mutex_unlock(&groups->cursors_lock);
    if (list->items)
        qsort(list->items, list->count, sizeof(*list->items), compare_cursors);
    return list->items != NULL;
}

static void release_cursors(struct cursor_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        struct walrus_topic *topic = list->items[i]->topic;
        group_cursor_release(list->items[i]);
        topic_release(topic);
    }
    free(list->items);
}

static enum walrus_code no_memory(struct walrus_error *error)
{
    return error_set(error, WALRUS_E_NO_MEMORY, 0, "consumer state: out of memory");
}

/* ---- export ---- */

struct writer {
    uint8_t *bytes;
    size_t size, capacity;
    bool failed;
    uint64_t clock_offset_ns;
};

static void put_words(struct writer *writer, const uint64_t *words, size_t count)
{
    if (!ARRAY_RESERVE(&writer->bytes, &writer->capacity, writer->size + count * WORD_BYTES)) {
        writer->failed = true;
        return;
    }
    for (size_t i = 0; i < count; i++, writer->size += WORD_BYTES)
        store_le64(writer->bytes + writer->size, words[i]);
}

static void put_range(struct outstanding_range *range, void *context)
{
    struct writer *writer = context;
    uint64_t words[RANGE_WORDS] = {[FIRST] = range->first, [END] = range->end, [DELIVERIES] = range->deliveries};
    if (range->holder)
        words[HOLDER] = cursor_of_holder(range->holder)->holder_id;
    if (words[HOLDER] != 0) {
        words[LEASE_END] = range->lease_end_ns == NO_LEASE ? 0 : range->lease_end_ns + writer->clock_offset_ns;
        words[TAKEN] = range->taken_ns + writer->clock_offset_ns;
        words[FLAGS] = (range->available ? FLAG_AVAILABLE : 0) | (range->revocable ? FLAG_REVOCABLE : 0) |
                       (uint64_t)range->backoff_ms << BACKOFF_SHIFT;
    } else if (outstanding_is_delayed(range)) {
        words[LEASE_END] = range->lease_end_ns + writer->clock_offset_ns;
        words[FLAGS] = FLAG_DELAYED | (range->is_later ? FLAG_LATER : 0);
    }
    words[FLAGS] |= range->key != NO_KEY ? FLAG_KEY : 0;
    words[FLAGS] |= range->is_rescheduled ? FLAG_RESCHEDULED : 0;
    put_words(writer, words, RANGE_WORDS);
    put_words(writer, &range->key, range->key != NO_KEY);
}

static void put_lost_jobs(struct writer *writer, const struct lost_jobs *lost)
{
    put_words(writer, &(uint64_t){lost->count}, lost->count > 0);
    for (size_t i = 0; i < lost->count; i++) {
        const struct lost_job *job = &lost->items[i];
        uint64_t end_ns = job->lease_end_ns == NO_LEASE ? 0 : job->lease_end_ns + writer->clock_offset_ns;
        uint64_t holder_id = cursor_of_holder(job->holder)->holder_id;
        put_words(writer, (uint64_t[]){job->sequence, job->key, end_ns, holder_id}, LOST_WORDS);
    }
}

static void put_cursor_locked(struct writer *writer, struct group_cursor *cursor)
{
    const struct walrus_cursor *keeper;
    group_cursor_settle_locked(cursor);
    uint64_t keyed_end = cursor->claims.outstanding.keyed_end;
    uint64_t words[CURSOR_WORDS] = {
        [TOPIC] = cursor->topic->id,
        [GROUP] = cursor->group->id,
        [POSITION] = cursor->claims.position.sequence,
        [OVERTAKEN] = cursor->overtaken_entries,
        [REDELIVERIES] = cursor->queue.redeliveries,
        [DEAD_LETTERS] = cursor->queue.dead_letters,
        [MISSED] = cursor->queue.missed,
        [RANGES] = cursor->claims.outstanding.range_count | (keyed_end != 0 ? HAS_KEYED_END : 0),
    };
    DL_COUNT2(cursor->keepers, keeper, words[KEEPERS], kept_next);
    words[KEEPERS] |= cursor->lost_jobs.count > 0 ? HAS_LOST_JOBS : 0;
    put_words(writer, words, CURSOR_WORDS);
    put_words(writer, &keyed_end, keyed_end != 0);
    outstanding_each(&cursor->claims.outstanding, put_range, writer);
    for (keeper = cursor->keepers; keeper; keeper = keeper->kept_next)
        put_words(writer, (uint64_t[]){keeper->kept_first, keeper->kept_end, keeper->holder_id}, KEEPER_WORDS);
    put_lost_jobs(writer, &cursor->lost_jobs);
}

static enum walrus_code export_with(struct walrus_log *log, uint64_t clock_offset_ns, void **bytes, size_t *size,
                                    struct walrus_error *error)
{
    struct writer writer = {.clock_offset_ns = clock_offset_ns};
    struct cursor_list list;
    if (!list_cursors(log, &list))
        return no_memory(error);
    put_words(&writer, &(uint64_t){MAGIC}, 1);
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < list.count; i++) {
        struct group_cursor *cursor = list.items[i];
        pthread_mutex_lock(&cursor->lock);
        checkpoint_await_locked(cursor); /* until every holder is a handle again */
        code = group_cursor_check_loaded_locked(cursor, error);
        if (code == WALRUS_OK && atomic_load(&cursor->exists))
            put_cursor_locked(&writer, cursor);
        pthread_mutex_unlock(&cursor->lock);
    }
    release_cursors(&list);
    put_words(&writer, &(uint64_t){crc32c(0, writer.bytes, writer.size)}, 1);
    if (code == WALRUS_OK && writer.failed)
        code = no_memory(error);
    if (code != WALRUS_OK) {
        free(writer.bytes);
        return code;
    }
    *bytes = writer.bytes;
    *size = writer.size;
    return WALRUS_OK;
}

enum walrus_code consumer_snapshot_export(struct walrus_log *log, void **bytes, size_t *size,
                                          struct walrus_error *error)
{
    return export_with(log, group_cursor_clock_offset_ns(log), bytes, size, error);
}

enum walrus_code consumer_snapshot_step_back(struct walrus_log *log, uint64_t step_ns, struct walrus_error *error)
{
    void *bytes = NULL;
    size_t size = 0;
    enum walrus_code code = export_with(log, group_cursor_clock_offset_ns(log) - step_ns, &bytes, &size, error);
    if (code == WALRUS_OK)
        code = consumer_snapshot_import(log, bytes, size, error);
    free(bytes);
    return code;
}

/* ---- import ---- */

struct reader {
    const uint8_t *next, *end;
};

static bool get_words(struct reader *reader, uint64_t *words, size_t count)
{
    if ((size_t)(reader->end - reader->next) < count * WORD_BYTES)
        return false;
    for (size_t i = 0; i < count; i++, reader->next += WORD_BYTES)
        words[i] = load_le64(reader->next);
    return true;
}

/* Reads past the ranges and keepers of a cursor. False: they are invalid. */
static bool skip_cursor(struct reader *reader, const uint64_t cursor[CURSOR_WORDS])
{
    uint64_t words[RANGE_WORDS], previous_end = 0, extra = 0;
    if (!get_words(reader, &extra, (cursor[RANGES] & HAS_KEYED_END) != 0) || extra > cursor[POSITION])
        return false;
    for (uint64_t i = 0; i < (cursor[RANGES] & ~HAS_KEYED_END); i++) {
        if (!get_words(reader, words, RANGE_WORDS) || words[FIRST] < previous_end || words[FIRST] >= words[END] ||
            words[END] > cursor[POSITION] || words[DELIVERIES] > UINT32_MAX ||
            !get_words(reader, &extra, (words[FLAGS] & FLAG_KEY) != 0))
            return false;
        previous_end = words[END];
    }
    for (uint64_t i = 0; i < (cursor[KEEPERS] & ~HAS_LOST_JOBS); i++)
        if (!get_words(reader, words, KEEPER_WORDS) || words[FIRST] >= words[END] || words[END] > cursor[POSITION])
            return false;
    uint64_t lost_count = 0;
    if (!get_words(reader, &lost_count, (cursor[KEEPERS] & HAS_LOST_JOBS) != 0))
        return false;
    for (uint64_t i = 0; i < lost_count; i++)
        if (!get_words(reader, words, LOST_WORDS) || words[LOST_KEY] == NO_KEY)
            return false;
    return true;
}

static bool is_valid(const uint8_t *bytes, size_t size)
{
    uint64_t cursor[CURSOR_WORDS];
    if (size < 2 * WORD_BYTES || load_le64(bytes) != MAGIC ||
        load_le64(bytes + size - WORD_BYTES) != crc32c(0, bytes, size - WORD_BYTES))
        return false;
    struct reader reader = {bytes + WORD_BYTES, bytes + size - WORD_BYTES};
    while (reader.next < reader.end)
        if (!get_words(&reader, cursor, CURSOR_WORDS) || !skip_cursor(&reader, cursor))
            return false;
    return true;
}

static struct walrus_cursor *find_handle_locked(const struct group_cursor *cursor, uint64_t holder_id)
{
    struct walrus_cursor *handle = holder_id != 0 ? cursor->identified : NULL;
    while (handle && handle->holder_id != holder_id)
        handle = handle->identified_next;
    return handle;
}

static bool get_range_locked(struct reader *reader, struct group_cursor *cursor, struct outstanding *into)
{
    uint64_t words[RANGE_WORDS] = {0}, offset_ns = group_cursor_clock_offset_ns(cursor->topic->log);
    (void)get_words(reader, words, RANGE_WORDS);
    struct outstanding_range range = {.first = words[FIRST],
                                      .end = words[END],
                                      .deliveries = (uint32_t)words[DELIVERIES],
                                      .lease_end_ns = NO_LEASE,
                                      .available = true,
                                      .is_rescheduled = (words[FLAGS] & FLAG_RESCHEDULED) != 0};
    (void)get_words(reader, &range.key, (words[FLAGS] & FLAG_KEY) != 0);
    struct walrus_cursor *handle = find_handle_locked(cursor, words[HOLDER]);
    if (handle) {
        range.holder = &handle->holder;
        range.lease_end_ns = words[LEASE_END] == 0 ? NO_LEASE : group_cursor_local_time(words[LEASE_END], offset_ns);
        range.taken_ns = group_cursor_local_time(words[TAKEN], offset_ns);
        range.available = (words[FLAGS] & FLAG_AVAILABLE) != 0;
        range.revocable = (words[FLAGS] & FLAG_REVOCABLE) != 0;
        range.backoff_ms = (uint32_t)(words[FLAGS] >> BACKOFF_SHIFT);
    } else if (words[FLAGS] & FLAG_DELAYED) {
        range.lease_end_ns = group_cursor_local_time(min_u64(words[LEASE_END], INT64_MAX), offset_ns);
        range.available = false;
        range.is_later = (words[FLAGS] & FLAG_LATER) != 0;
    }
    return outstanding_restore(into, &range);
}

/* False when out of memory. */
static bool get_lost_jobs_locked(struct reader *reader, struct group_cursor *cursor, bool has_some)
{
    uint64_t offset_ns = group_cursor_clock_offset_ns(cursor->topic->log), count = 0, words[LOST_WORDS];
    lost_jobs_clear(&cursor->lost_jobs);
    (void)get_words(reader, &count, has_some);
    for (uint64_t i = 0; i < count && get_words(reader, words, LOST_WORDS); i++) {
        const struct walrus_cursor *handle = find_handle_locked(cursor, words[LOST_HOLDER]);
        struct lost_job job = {words[LOST_SEQUENCE], words[LOST_KEY], NO_LEASE,
                               handle ? handle->key_keeper.holder : NULL};
        if (words[LOST_LEASE_END] != 0)
            job.lease_end_ns = group_cursor_local_time(words[LOST_LEASE_END], offset_ns);
        if (job.holder && !lost_jobs_add(&cursor->lost_jobs, &job))
            return false;
    }
    cursor_worker_note_leases(cursor);
    return true;
}

static enum walrus_code get_cursor_locked(struct reader reader, const uint64_t words[CURSOR_WORDS],
                                          struct group_cursor *cursor, struct walrus_error *error)
{
    struct claims claims = {.position.sequence = words[POSITION]};
    struct topic_view view;
    checkpoint_await_locked(cursor);
    enum walrus_code code = checkpoint_write_back_locked(cursor, error);
    if (code != WALRUS_OK)
        return code;
    topic_view(cursor->topic, &view);
    if (words[POSITION] > view.end_sequence)
        return error_set(error, WALRUS_E_RANGE, 0,
                         "restore group '%s' on '%s': it stands at %" PRIu64 ", but the topic ends at %" PRIu64,
                         cursor->group->name, cursor->topic->name, words[POSITION], view.end_sequence);
    (void)get_words(&reader, &claims.outstanding.keyed_end, (words[RANGES] & HAS_KEYED_END) != 0);
    for (uint64_t i = 0; i < (words[RANGES] & ~HAS_KEYED_END); i++) {
        if (!get_range_locked(&reader, cursor, &claims.outstanding)) {
            outstanding_clear(&claims.outstanding);
            return no_memory(error);
        }
    }
    outstanding_clear(&cursor->claims.outstanding);
    cursor->claims = claims;
    cursor->ahead_next = cursor->ahead.count = 0;
    cursor->overtaken_entries = words[OVERTAKEN];
    cursor->queue.redeliveries = words[REDELIVERIES];
    cursor->queue.dead_letters = words[DEAD_LETTERS];
    cursor->queue.missed = words[MISSED];
    cursor->opened_first = 0;
    cursor->settled_first = 0;
    group_cursor_settle_locked(cursor);
    cursor_worker_note_leases(cursor);
    cursor->wake_due = true;
    while (cursor->keepers)
        kept_end_locked(cursor->keepers);
    uint64_t kept[KEEPER_WORDS];
    for (uint64_t i = 0; i < (words[KEEPERS] & ~HAS_LOST_JOBS) && get_words(&reader, kept, KEEPER_WORDS); i++) {
        struct walrus_cursor *handle = find_handle_locked(cursor, kept[HOLDER]);
        if (handle)
            kept_begin_locked(handle, kept[FIRST], kept[END]);
    }
    if (!get_lost_jobs_locked(&reader, cursor, (words[KEEPERS] & HAS_LOST_JOBS) != 0))
        return no_memory(error);
    return queue_state_rewrite_locked(cursor, error);
}

enum walrus_code consumer_snapshot_import(struct walrus_log *log, const void *bytes, size_t size,
                                          struct walrus_error *error)
{
    uint64_t words[CURSOR_WORDS];
    struct cursor_list list;
    if (!is_valid(bytes, size))
        return error_set(error, WALRUS_E_DAMAGED, 0,
                         "the consumer state (%zu bytes) is damaged or from a newer version", size);
    if (!list_cursors(log, &list))
        return no_memory(error);
    struct reader reader = {(const uint8_t *)bytes + WORD_BYTES, (const uint8_t *)bytes + size - WORD_BYTES};
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK && get_words(&reader, words, CURSOR_WORDS)) {
        struct cursor_key key = {words[TOPIC], words[GROUP]};
        struct group_cursor **found = bsearch(&key, list.items, list.count, sizeof(*list.items), compare_keys);
        /* A cursor is missing if its topic was deleted and only open handles kept it. */
        if (found) {
            pthread_mutex_lock(&(*found)->lock);
            code = get_cursor_locked(reader, words, *found, error);
            group_cursor_unlock(*found);
        }
        (void)skip_cursor(&reader, words);
    }
    release_cursors(&list);
    return code;
}
