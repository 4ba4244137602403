/* packs_pace.c - when the encoder rests. */
#include "packs.h"

#include <walrus/walrus_consume.h>

#include "store/retain/pack_pace.h"

#define FRAME_BYTES 100000U

static _Atomic unsigned rests;

/* Replaces the C library's, so that a test can count rests without a clock. */
int nanosleep(const struct timespec *duration, struct timespec *left) /* NOLINT(readability-inconsistent-*) */
{
    rests++;
    return clock_nanosleep(CLOCK_MONOTONIC, 0, duration, left) == 0 ? 0 : -1;
}

/* The frame also has keys and headers, which must not pay for what was appended. */
static uint64_t rest_ns(struct pack_pace *pace, uint32_t stream_bytes)
{
    return pack_pace_rest_ns(
        pace, &(struct pack_progress){.plain_bytes = 9 * stream_bytes, .entry_count = 1, .stream_bytes = stream_bytes});
}

static void the_encoder_rests_only_while_the_log_is_in_use(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_without_threads(temp);
    const struct walrus_consistency strict = {.mode = WALRUS_STRICTLY_AT_ONCE};
    struct walrus_entries entries = {0};
    struct walrus_cursor *cursor;
    struct pack_pace pace;
    append_texts(topic, TEXT_BYTES, 2);
    OK(walrus_cursor_open(topic, NULL, &strict, &cursor, &failure));

    pack_pace_begin(&pace, temp->log);
    assert_int_equal(rest_ns(&pace, FRAME_BYTES), 0);
    append_texts(topic, TEXT_BYTES, 1);
    assert_int_not_equal(rest_ns(&pace, FRAME_BYTES), 0);
    assert_int_equal(rest_ns(&pace, FRAME_BYTES), 0);
    OK(walrus_cursor_take(cursor, &(struct walrus_read_limits){.max_entries = 1}, 0, 60000, &entries, &failure));
    OK(walrus_cursor_acknowledge(cursor, 0, 1, &failure));
    assert_int_not_equal(rest_ns(&pace, FRAME_BYTES), 0);

    walrus_entries_free(&entries);
    OK(walrus_cursor_close(cursor, &failure));
    close_compressed(temp, topic);
}

static void the_encoder_rests_only_while_it_is_ahead_of_the_writers(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_without_threads(temp);
    struct pack_pace pace;
    append_texts(topic, TEXT_BYTES, 2000);

    /* The trim frees as much as arrives, which must not hide the arrivals. */
    pack_pace_begin(&pace, temp->log);
    append_texts(topic, TEXT_BYTES, 2000);
    OK(walrus_topic_trim(topic, 2000, &failure));
    assert_int_equal(rest_ns(&pace, 6 * FRAME_BYTES), 0);
    append_texts(topic, 1, 1);
    assert_int_equal(rest_ns(&pace, 3 * FRAME_BYTES), 0);
    append_texts(topic, 1, 1);
    assert_int_not_equal(rest_ns(&pace, 5 * FRAME_BYTES), 0);

    /* A lead is not saved up, and short entries count with their headers. */
    append_texts(topic, 1, 2000);
    assert_int_equal(rest_ns(&pace, FRAME_BYTES), 0);
    close_compressed(temp, topic);
}

static void only_the_thread_rests(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_compressed(temp);
    rests = 0;
    append_texts(topic, TEXT_BYTES, 2000);
    pack_all(temp);
    assert_int_equal(rests, 0);

    walrus_compression_set_delay(temp->log, 1);
    while (rests == 0) {
        if (compression_of(temp).space.waiting_bytes == 0)
            append_texts(topic, TEXT_BYTES, 2000);
        atomic_fetch_add(&temp->log->checkpoints, 1); /* as a consumer does */
        usleep(1000);
    }
    close_compressed(temp, topic);
}

int run_pace_tests(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(the_encoder_rests_only_while_the_log_is_in_use),
        LOG_TEST(the_encoder_rests_only_while_it_is_ahead_of_the_writers),
        LOG_TEST(only_the_thread_rests),
    };
    return cmocka_run_group_tests_name("pace", tests, NULL, NULL);
}
