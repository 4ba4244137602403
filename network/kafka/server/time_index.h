/*
 * time_index.h - finds records by their own time, which can be in any order.
 *
 * A partition's index divides its entries into spans, and has the largest time of each. Searches build it in memory, as
 * far as they need it. So each entry is read once, and a later search reads about one span. Thread-safe.
 */
#ifndef WALRUS_KAFKA_TIME_INDEX_H
#define WALRUS_KAFKA_TIME_INDEX_H

#include <pthread.h>

#include "service/core/service.h"

#define TIME_INDEX_LARGEST (-1)

struct time_limits {
    uint64_t span_bytes; /* at first; it doubles when a partition has spans_max spans */
    size_t spans_max;    /* a power of two, and at least 4 */
    size_t memory_bytes; /* beyond this, the indexes that were used longest ago are dropped */
};

struct time_indexes {
    struct time_limits limits;
    pthread_mutex_t mutex; /* guards the rest, and is never held during a read */
    struct time_index *table;
    struct time_index *by_use; /* the one that was used longest ago comes first */
    size_t bytes;
};

struct time_search {
    struct service_topic *topic;
    const struct walrus_topic_info *info; /* names the topic */
    struct walrus_entries *entries;       /* a buffer for the reads */
    bool (*goes_on)(void *context);       /* called before each read; false gives WALRUS_E_TIMED_OUT */
    void *context;
};

/* Both are -1 if there is no such record. */
struct timed_offset {
    int64_t offset;
    int64_t time_ms;
};

void time_indexes_init(struct time_indexes *indexes, const struct time_limits *limits);
void time_indexes_fini(struct time_indexes *indexes);

/*
 * Finds the first record with `time_ms` or a later time. With TIME_INDEX_LARGEST, it finds the first one with the
 * largest time. WALRUS_E_RANGE if retention overtakes the search.
 */
enum walrus_code time_index_find(struct time_indexes *indexes, const struct time_search *search, int64_t time_ms,
                                 struct timed_offset *found, struct walrus_error *error);

#endif
