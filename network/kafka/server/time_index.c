#include "network/kafka/server/time_index.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>
#include <utlist.h>

#include <walrus/walrus_metadata.h>

#include "service/base/array.h"
#include "network/kafka/wire/records.h"

#define READ_BYTES ((size_t)256 << 10)
#define ENTRY_BYTES 64 /* about what reading an entry costs beside its payload */

/* It starts where the span before it ends. */
struct span {
    uint64_t end;
    uint64_t bytes;
    int64_t largest_ms;
    uint64_t largest_at; /* the first entry with that time */
};

struct topic_key {
    uint64_t id;
    uint64_t created_ns;
};

struct time_index {
    /* The table's mutex guards these. */
    struct topic_key key;
    UT_hash_handle hh;
    struct time_index *prev, *next;
    unsigned users;
    size_t counted_bytes;

    pthread_mutex_t turn; /* held during a search, so that two searches do not both read the topic; guards the rest */
    uint64_t first;       /* where the first span starts */
    uint64_t last_ns;     /* the time of the append of the last entry in the spans */
    uint64_t span_bytes;
    struct span *spans;
    size_t count;
    size_t capacity;
};

/* One search. */
struct walk {
    const struct time_limits *limits;
    const struct time_search *search;
    struct time_index *index;
    struct walrus_position position;
    bool has_position;
    struct walrus_error *error;
};

/* Reads some entries from `first` on. It gives none if none is left before `end`. */
static enum walrus_code read_some(struct walk *walk, uint64_t first, uint64_t end)
{
    const struct time_search *search = walk->search;
    const struct walrus_read_limits limits = {.max_bytes = READ_BYTES,
                                              .max_entries = MIN(end - first, WALRUS_BATCH_ENTRIES_MAX)};
    struct walrus_entries *entries = search->entries;
    enum walrus_code code = WALRUS_OK;
    if (!search->goes_on(search->context))
        return service_fail(walk->error, WALRUS_E_TIMED_OUT, ETIMEDOUT, "a search by time was interrupted");
    if (!walk->has_position || walk->position.sequence != first)
        code = service_seek_sequence(search->topic, first, &walk->position, walk->error);
    if (code == WALRUS_OK)
        code = service_read_entries(search->topic, &walk->position, &limits, entries, walk->error);
    walk->has_position = code == WALRUS_OK;
    /* A repair leaves gaps in the sequences. */
    while (code == WALRUS_OK && entries->count > 0 && entries->items[entries->count - 1].sequence >= end)
        entries->count--;
    return code;
}

/* ---- building ---- */

static uint64_t start_of(const struct time_index *index, size_t span)
{
    return span > 0 ? index->spans[span - 1].end : index->first;
}

static void join(struct span *span, const struct span *later)
{
    span->end = later->end;
    span->bytes += later->bytes;
    if (later->largest_ms > span->largest_ms) {
        span->largest_ms = later->largest_ms;
        span->largest_at = later->largest_at;
    }
}

static struct span span_of(const struct walrus_entry *entry)
{
    uint64_t bytes = ENTRY_BYTES + entry->length + walrus_entry_metadata(entry).length;
    return (struct span){entry->sequence + 1, bytes, kafka_entry_time(entry), entry->sequence};
}

static void coarsen(struct time_index *index)
{
    size_t last = 0;
    index->span_bytes *= 2;
    for (size_t i = 1; i < index->count; i++) {
        if (index->spans[last].bytes < index->span_bytes)
            join(&index->spans[last], &index->spans[i]);
        else
            index->spans[++last] = index->spans[i];
    }
    index->count = last + 1;
}

static bool add_entry(struct walk *walk, const struct walrus_entry *entry)
{
    struct time_index *index = walk->index;
    const struct span own = span_of(entry);
    if (index->count > 0 && index->spans[index->count - 1].bytes < index->span_bytes) {
        join(&index->spans[index->count - 1], &own);
    } else {
        while (index->count == walk->limits->spans_max)
            coarsen(index);
        if (!ARRAY_RESERVE(&index->spans, &index->capacity, index->count + 1))
            return false;
        index->spans[index->count++] = own;
    }
    index->last_ns = entry->time_ns;
    return true;
}

/* Adds entries until one has `time_ms` or a later time, and sets `*found` to that one. */
static enum walrus_code extend(struct walk *walk, int64_t time_ms, struct timed_offset *found)
{
    const struct walrus_entries *entries = walk->search->entries;
    uint64_t end = walk->search->info->next_sequence;
    for (uint64_t at; found->offset < 0 && (at = start_of(walk->index, walk->index->count)) < end;) {
        enum walrus_code code = read_some(walk, at, end);
        if (code != WALRUS_OK || entries->count == 0)
            return code;
        for (const struct walrus_entry *entry = entries->items; entry < entries->items + entries->count; entry++) {
            if (!add_entry(walk, entry))
                return service_fail_memory(walk->error, "search by time");
            if (found->offset < 0 && time_ms != TIME_INDEX_LARGEST && kafka_entry_time(entry) >= time_ms)
                *found = (struct timed_offset){(int64_t)entry->sequence, kafka_entry_time(entry)};
        }
    }
    return WALRUS_OK;
}

/* ---- following the topic ---- */

static void clear(struct walk *walk)
{
    walk->index->count = 0;
    walk->index->first = walk->search->info->first_sequence;
    walk->index->span_bytes = walk->limits->span_bytes;
}

/* A recovered shard gives the sequences of the entries that it has lost to other ones. */
static enum walrus_code check_last_entry(struct walk *walk)
{
    const struct walrus_entries *entries = walk->search->entries;
    uint64_t end = start_of(walk->index, walk->index->count);
    enum walrus_code code = read_some(walk, end - 1, end);
    if (code == WALRUS_OK && (entries->count == 0 || entries->items->time_ns != walk->index->last_ns))
        clear(walk);
    return code;
}

/* Drops what retention has freed. The first span is read again if its largest time is gone. */
static enum walrus_code drop_freed(struct walk *walk, uint64_t first)
{
    const struct walrus_entries *entries = walk->search->entries;
    struct time_index *index = walk->index;
    size_t gone = 0;
    while (index->spans[gone].end <= first)
        gone++;
    index->count -= gone;
    memmove(index->spans, index->spans + gone, index->count * sizeof *index->spans);
    index->first = first;
    if (gone > 0 && index->count < walk->limits->spans_max / 4)
        index->span_bytes = MAX(index->span_bytes / 2, walk->limits->span_bytes);
    if (index->spans->largest_at >= first)
        return WALRUS_OK;
    struct span rest = {.end = first, .largest_ms = -1};
    do {
        enum walrus_code code = read_some(walk, rest.end, index->spans->end);
        if (code != WALRUS_OK)
            return code;
        for (size_t i = 0; i < entries->count; i++) {
            const struct span own = span_of(&entries->items[i]);
            join(&rest, &own);
        }
    } while (entries->count > 0 && rest.end < index->spans->end);
    rest.end = index->spans->end;
    *index->spans = rest;
    return WALRUS_OK;
}

static enum walrus_code follow(struct walk *walk)
{
    const struct walrus_topic_info *info = walk->search->info;
    struct time_index *index = walk->index;
    uint64_t end = start_of(index, index->count);
    if (index->count == 0 || info->first_sequence < index->first || info->first_sequence >= end ||
        info->next_sequence < end) {
        clear(walk);
        return WALRUS_OK;
    }
    enum walrus_code code = check_last_entry(walk);
    return code == WALRUS_OK && index->count > 0 ? drop_freed(walk, info->first_sequence) : code;
}

/* ---- searching ---- */

/* The span has such an entry, at the latest at largest_at. */
static enum walrus_code search_span(struct walk *walk, size_t number, int64_t time_ms, struct timed_offset *found)
{
    const struct walrus_entries *entries = walk->search->entries;
    const struct span *span = &walk->index->spans[number];
    for (uint64_t at = start_of(walk->index, number); at < span->largest_at;) {
        enum walrus_code code = read_some(walk, at, span->largest_at);
        if (code != WALRUS_OK)
            return code;
        for (const struct walrus_entry *entry = entries->items; entry < entries->items + entries->count; entry++) {
            if (kafka_entry_time(entry) >= time_ms) {
                *found = (struct timed_offset){(int64_t)entry->sequence, kafka_entry_time(entry)};
                return WALRUS_OK;
            }
        }
        at = entries->count > 0 ? entries->items[entries->count - 1].sequence + 1 : span->largest_at;
    }
    *found = (struct timed_offset){(int64_t)span->largest_at, span->largest_ms};
    return WALRUS_OK;
}

static enum walrus_code find(struct walk *walk, int64_t time_ms, struct timed_offset *found)
{
    const struct time_index *index = walk->index;
    enum walrus_code code = follow(walk);
    for (size_t i = 0; code == WALRUS_OK && time_ms != TIME_INDEX_LARGEST && i < index->count; i++) {
        if (index->spans[i].largest_ms >= time_ms)
            return search_span(walk, i, time_ms, found);
    }
    if (code == WALRUS_OK)
        code = extend(walk, time_ms, found);
    for (size_t i = 0; code == WALRUS_OK && time_ms == TIME_INDEX_LARGEST && i < index->count; i++) {
        if (index->spans[i].largest_ms > found->time_ms)
            *found = (struct timed_offset){(int64_t)index->spans[i].largest_at, index->spans[i].largest_ms};
    }
    return code;
}

/* ---- the table ---- */

static void drop_locked(struct time_indexes *indexes, struct time_index *index)
{
    indexes->bytes -= index->counted_bytes;
    HASH_DEL(indexes->table, index); /* NOLINT(clang-analyzer-*): it does not know that the table has the index */
    DL_DELETE(indexes->by_use, index);
    pthread_mutex_destroy(&index->turn);
    free(index->spans);
    free(index);
}

static struct time_index *add_locked(struct time_indexes *indexes, struct topic_key key)
{
    struct time_index *index = malloc(sizeof *index);
    if (index == NULL)
        return NULL;
    *index = (struct time_index){.key = key, .turn = PTHREAD_MUTEX_INITIALIZER};
    HASH_ADD(hh, indexes->table, key, sizeof key, index);
    if (index->hh.tbl == NULL) {
        free(index);
        return NULL;
    }
    DL_APPEND(indexes->by_use, index);
    return index;
}

static struct time_index *enter(struct time_indexes *indexes, struct topic_key key)
{
    struct time_index *index = NULL;
    pthread_mutex_lock(&indexes->mutex);
    /* NOLINTNEXTLINE(clang-analyzer-core.UndefinedBinaryOperatorResult): the hash reads the whole key by bytes */
    HASH_FIND(hh, indexes->table, &key, sizeof key, index);
    if (index == NULL)
        index = add_locked(indexes, key);
    if (index != NULL)
        index->users++;
    pthread_mutex_unlock(&indexes->mutex);
    return index;
}

static void leave(struct time_indexes *indexes, struct time_index *index, size_t bytes)
{
    pthread_mutex_lock(&indexes->mutex);
    index->users--;
    if (bytes > index->counted_bytes) {
        indexes->bytes += bytes - index->counted_bytes;
        index->counted_bytes = bytes;
    }
    DL_DELETE(indexes->by_use, index);
    DL_APPEND(indexes->by_use, index);
    for (struct time_index *oldest = indexes->by_use, *next = NULL;
         oldest != NULL && indexes->bytes > indexes->limits.memory_bytes; oldest = next) {
        next = oldest->next;
        if (oldest->users == 0)
            drop_locked(indexes, oldest);
    }
    pthread_mutex_unlock(&indexes->mutex);
}

void time_indexes_init(struct time_indexes *indexes, const struct time_limits *limits)
{
    *indexes = (struct time_indexes){.limits = *limits, .mutex = PTHREAD_MUTEX_INITIALIZER};
}

void time_indexes_fini(struct time_indexes *indexes)
{
    while (indexes->by_use != NULL)
        drop_locked(indexes, indexes->by_use);
    pthread_mutex_destroy(&indexes->mutex);
}

enum walrus_code time_index_find(struct time_indexes *indexes, const struct time_search *search, int64_t time_ms,
                                 struct timed_offset *found, struct walrus_error *error)
{
    struct walrus_topic_info info;
    struct time_search own = *search;
    struct time_index *index = enter(indexes, (struct topic_key){search->info->id, search->info->created_ns});
    *found = (struct timed_offset){-1, -1};
    if (index == NULL)
        return service_fail_memory(error, "search by time");
    struct walk walk = {.limits = &indexes->limits, .search = &own, .index = index, .error = error};
    pthread_mutex_lock(&index->turn);
    /* The ends must not be older than those that the search before this one has seen. */
    own.info = &info;
    enum walrus_code code = service_topic_info(search->topic, &info, error);
    if (code == WALRUS_OK)
        code = find(&walk, time_ms, found);
    size_t bytes = sizeof *index + index->capacity * sizeof *index->spans;
    pthread_mutex_unlock(&index->turn);
    leave(indexes, index, bytes);
    return code;
}
