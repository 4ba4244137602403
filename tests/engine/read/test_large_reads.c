/*
 * test_large_reads.c - reads of large pieces that each wait for a checkpoint: whatever comes between two of them, each
 * gets what a read by position gets, and the cursor never lags more than it may.
 */
#include "consuming.h"

#include <pthread.h>

#include "store/consume/group_cursor.h"

#define STEPS 150u
#define INTERVAL 70u /* less than a large read would get */

static const struct walrus_consistency sometimes = {.mode = WALRUS_AT_LEAST_ONCE, .interval_entries = INTERVAL};

static const struct walrus_read_limits kinds[] = {
    {.max_bytes = 20000},
    {.max_bytes = 20000, .count_delimiters = true},
    {.max_bytes = 30000, .max_entries = 90},
    {.max_bytes = 0},
};

struct consumer {
    const struct walrus_consistency *consistency;
    struct walrus_topic *topic;
    struct walrus_cursor *cursor;
    struct walrus_entries entries; /* the same for all calls, as a consumer has it */
    uint64_t next;
};

static void read_and_compare(struct consumer *consumer, const struct walrus_read_limits *limits, unsigned flags)
{
    struct walrus_entries expected = {0}, *got = &consumer->entries;
    struct walrus_read_limits bounded = *limits;
    bool relaxed = consumer->consistency->mode == WALRUS_AT_LEAST_ONCE;
    if (relaxed && !(flags & WALRUS_PEEK) && limits->max_bytes > 0 &&
        (limits->max_entries == 0 || limits->max_entries > INTERVAL))
        bounded.max_entries = INTERVAL;
    struct walrus_position position;
    OK(walrus_seek_sequence(consumer->topic, consumer->next, &position, &failure));
    OK(walrus_read_entries(consumer->topic, &position, &bounded, &expected, &failure));
    OK(walrus_cursor_read(consumer->cursor, limits, flags, got, &failure));
    assert_int_equal(got->count, expected.count);
    for (size_t i = 0; i < got->count; i++) {
        const struct walrus_entry *entry = &got->items[i], *same = &expected.items[i];
        assert_true(entry->sequence == same->sequence && entry->offset == same->offset);
        assert_true(entry->length == same->length && entry->time_ns == same->time_ns);
        assert_true(payload_is(entry->data, entry->length, entry->sequence));
    }
    if (!(flags & WALRUS_PEEK))
        consumer->next += got->count;
    assert_int_equal(cursor_position(consumer->cursor), consumer->next);
    uint64_t durable = atomic_load(&consumer->cursor->shared->durable_sequence);
    assert_true(durable <= consumer->next && consumer->next - durable <= (relaxed ? INTERVAL : 0));
    walrus_entries_free(&expected);
}

static void whatever_comes_between(struct temp_log *temp, const struct walrus_consistency *consistency)
{
    uint64_t random = random_seed("large reads");
    temp_log_open(temp);
    struct consumer consumer = {.consistency = consistency, .topic = line_topic(temp, "t")};
    const struct walrus_read_limits *limits = &kinds[0];
    assert_int_equal(append_even_batch(consumer.topic, 200, 2000), WALRUS_OK);
    consumer.cursor = cursor_on(consumer.topic, consistency);
    for (unsigned step = 0; step < STEPS; step++) {
        unsigned choice = (unsigned)(random_next(&random) % 24);
        if (choice < 4)
            limits = &kinds[choice];
        if (choice == 4)
            read_and_compare(&consumer, limits, WALRUS_PEEK);
        if (choice == 5)
            assert_int_equal(append_even_batch(consumer.topic, 200, 120), WALRUS_OK);
        if (choice == 6) {
            consumer.next = random_next(&random) % info_of(consumer.topic).next_sequence;
            OK(walrus_cursor_set(consumer.cursor, consumer.next, &failure));
        }
        if (choice == 7) {
            OK(walrus_cursor_close(consumer.cursor, &failure));
            consumer.cursor = cursor_on(consumer.topic, consistency);
        }
        read_and_compare(&consumer, limits, 0);
    }
    walrus_entries_free(&consumer.entries);
    OK(walrus_cursor_close(consumer.cursor, &failure));
    walrus_topic_close(consumer.topic);
    temp_log_close(temp);
}

static void whatever_comes_between_nothing_is_lost_or_repeated(void **state)
{
    whatever_comes_between(*state, &strictly);
}

static void whatever_comes_between_no_more_is_repeated_than_may_be(void **state)
{
    whatever_comes_between(*state, &sometimes);
}

/* ---- several consumers ---- */

struct steady {
    struct walrus_topic *topic;
    char group[8];
    pthread_t thread;
};

static void *read_all(void *argument)
{
    struct steady *steady = argument;
    struct walrus_error error;
    struct walrus_cursor *cursor;
    struct walrus_entries entries = {0};
    REQUIRE(walrus_cursor_open(steady->topic, steady->group, &strictly, &cursor, &error) == WALRUS_OK);
    for (uint64_t next = 0; next < 2000; next += entries.count) {
        const struct walrus_read_limits limits = {.max_bytes =
                                                      next % 3 == 0 ? 30000 : 20000}; /* others than foreseen */
        REQUIRE(walrus_cursor_read(cursor, &limits, 0, &entries, &error) == WALRUS_OK && entries.count > 0);
        REQUIRE(entries.items[0].sequence == next);
        for (size_t i = 0; i < entries.count; i++)
            REQUIRE(payload_is(entries.items[i].data, entries.items[i].length, next + i));
    }
    walrus_entries_free(&entries);
    REQUIRE(walrus_cursor_close(cursor, &error) == WALRUS_OK);
    return NULL;
}

static void several_consumers_get_what_is_theirs(void **state)
{
    struct temp_log *temp = *state;
    struct steady steady[4];
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    assert_int_equal(append_even_batch(topic, 200, 2000), WALRUS_OK);
    for (size_t i = 0; i < 4; i++) {
        steady[i].topic = topic;
        snprintf(steady[i].group, sizeof(steady[i].group), "g%zu", i);
        OK(walrus_group_create(temp->log, steady[i].group, NULL, &failure));
        assert_int_equal(pthread_create(&steady[i].thread, NULL, read_all, &steady[i]), 0);
    }
    for (size_t i = 0; i < 4; i++)
        pthread_join(steady[i].thread, NULL);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(whatever_comes_between_nothing_is_lost_or_repeated),
        LOG_TEST(whatever_comes_between_no_more_is_repeated_than_may_be),
        LOG_TEST(several_consumers_get_what_is_theirs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
