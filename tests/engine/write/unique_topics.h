/* unique_topics.h - what the tests of unique topics share. */
#ifndef WALRUS_TESTS_UNIQUE_TOPICS_H
#define WALRUS_TESTS_UNIQUE_TOPICS_H

#include <walrus/walrus_once.h>
#include <walrus/walrus_replica.h>

#include "backing_up.h"
#include "base/bytes.h"
#include "store/write/unique.h"
#include "../../support/short_calls.h"

#define BATCH 1000U

static struct walrus_stamp stamp;

/* Stops the clock of this thread, so many minutes after a fixed time. */
static inline void set_clock(uint64_t minutes)
{
    stamp.time_ns = 400000 * HOUR_NS + minutes * (HOUR_NS / 60);
    (void)walrus_stamp_use(&stamp);
}

static inline struct walrus_topic *unique_topic(struct temp_log *temp, const char *name)
{
    if (!temp->log)
        temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, name);
    OK(walrus_topic_set_unique(topic, HOUR_MS, &failure));
    return topic;
}

static inline struct walrus_unique_info unique_of(struct walrus_topic *topic)
{
    struct walrus_unique_info info;
    info = topic_info_now(topic).unique;
    return info;
}

/* Appends the numbers from `first` on as one batch, each as a payload. */
static inline enum walrus_code offer(struct walrus_topic *topic, uint64_t first, size_t count,
                                     struct walrus_error *error)
{
    uint64_t numbers[BATCH];
    struct walrus_slice slices[BATCH];
    for (size_t i = 0; i < count; i++) {
        numbers[i] = first + i;
        slices[i] = (struct walrus_slice){&numbers[i], sizeof(*numbers)};
    }
    return count == 1 ? walrus_append(topic, numbers, sizeof(*numbers), 0, NULL, error)
                      : walrus_append_batch(topic, slices, count, 0, NULL, error);
}

/* Offers the numbers, and returns how many were stored. */
static inline uint64_t stored(struct walrus_topic *topic, uint64_t first, uint64_t count)
{
    const uint64_t before = info_of(topic).next_sequence;
    for (uint64_t done = 0; done < count; done += BATCH)
        OK(offer(topic, first + done, min_u64(BATCH, count - done), &failure));
    return info_of(topic).next_sequence - before;
}

static inline void finish(struct temp_log *temp, struct walrus_topic *topic)
{
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static inline int teardown(void **state)
{
    (void)walrus_stamp_use(NULL);
    unique_ids_max = WALRUS_UNIQUE_IDS_MAX;
    return temp_log_teardown(state);
}

#define UNIQUE_TEST(function) cmocka_unit_test_setup_teardown(function, temp_log_setup, teardown)

/* What a power cut at any operation must leave: the topic stores so many of the numbers below `count`. */
struct cuts {
    struct temp_log *temp;
    uint64_t count, wanted;
    uint64_t minutes;
};

static inline void cut_power(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    const struct cuts *cuts = context;
    const struct walrus_stamp before = stamp;
    (void)kind;
    set_clock(cuts->minutes);
    for (uint64_t seed = 0; seed < UINT64_C(2) * MEMORY_CRASH_MODES; seed++) {
        struct temp_log crashed = {.options = cuts->temp->options};
        crashed.disk = memory_disk_crash_as(disk, seed, (enum memory_crash_mode)(seed % MEMORY_CRASH_MODES));
        temp_log_open(&crashed);
        struct walrus_topic *topic = line_topic(&crashed, "t");
        assert_int_equal(stored(topic, 0, cuts->count), cuts->wanted);
        finish(&crashed, topic);
        memory_disk_destroy(crashed.disk);
    }
    stamp = before;
}

#endif
