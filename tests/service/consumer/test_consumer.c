/* What the readers of a group share, where something else changes the topic between two calls of the library. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <pthread.h>
#include <semaphore.h>
#include <time.h>
#include <string.h>

#include <cmocka.h>

#include "service/control/control_rig.h"

static struct service_topic *topic;
static bool trims; /* the first entry, right after it was looked at */

enum walrus_code __real_walrus_cursor_read(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                           unsigned flags, struct walrus_entries *entries, struct walrus_error *error);
enum walrus_code __wrap_walrus_cursor_read(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                           unsigned flags, struct walrus_entries *entries, struct walrus_error *error);

enum walrus_code __wrap_walrus_cursor_read(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                           unsigned flags, struct walrus_entries *entries, struct walrus_error *error)
{
    enum walrus_code code = __real_walrus_cursor_read(cursor, limits, flags, entries, error);
    if (trims && (flags & WALRUS_PEEK) != 0) {
        trims = false;
        assert_int_equal(service_topic_trim(topic, 1, NULL), WALRUS_OK);
    }
    return code;
}

/* Else it would be written behind the reader's memory. */
static void test_larger_than_what_was_looked_at(void **state)
{
    (void)state;
    static const char large[1000];
    struct walrus_error error;
    struct walrus_topic_info info;
    struct consumer *consumer = NULL;
    struct walrus_entries entries = {0};
    bool taken;
    bool too_large;
    assert_int_equal(service_topic_open(rig_log, "topic", WALRUS_CREATE, NULL, &topic, &error), WALRUS_OK);
    assert_int_equal(service_append(topic, "small", 5, 0, NULL, &error), WALRUS_OK);
    assert_int_equal(service_append(topic, large, sizeof large, 0, NULL, &error), WALRUS_OK);
    assert_int_equal(service_topic_info(topic, &info, &error), WALRUS_OK);
    const struct consumer_place place = {.topic = "topic", .topic_id = info.id};
    assert_int_equal(consumer_open(&rig_consumers, rig_log, &place, &consumer, &error), WALRUS_OK);

    trims = true;
    const struct consumer_reader reader = {.bytes = 100, .delimiter_length = 1};
    assert_int_equal(consumer_take_fitting(consumer, &reader, &entries, &taken, &too_large, &error), WALRUS_OK);
    assert_false(trims);
    assert_int_equal(entries.count, 1);
    assert_int_equal(entries.items[0].length, sizeof large);
    assert_true(too_large);
    assert_true(taken);
    consumer_unlock_answered(consumer);

    walrus_entries_free(&entries);
    assert_int_equal(consumer_close(&rig_consumers, consumer, NULL, &error), WALRUS_OK);
    service_topic_close(topic);
}

static bool close_is_slow;
static sem_t close_began;
static sem_t close_may_end;
static bool close_was_let_go;

enum walrus_code __real_walrus_cursor_close(struct walrus_cursor *cursor, struct walrus_error *error);
enum walrus_code __wrap_walrus_cursor_close(struct walrus_cursor *cursor, struct walrus_error *error);

enum walrus_code __wrap_walrus_cursor_close(struct walrus_cursor *cursor, struct walrus_error *error)
{
    if (close_is_slow) {
        struct timespec limit = {.tv_sec = time(NULL) + 60};
        close_is_slow = false;
        sem_post(&close_began);
        close_was_let_go = sem_timedwait(&close_may_end, &limit) == 0;
    }
    return __real_walrus_cursor_close(cursor, error);
}

static struct consumer *open_consumer(const char *name)
{
    struct service_topic *handle;
    struct consumer *consumer = NULL;
    struct walrus_error error;
    assert_int_equal(service_topic_open(rig_log, name, WALRUS_CREATE, NULL, &handle, &error), WALRUS_OK);
    const struct consumer_place place = {.topic = name, .topic_id = service_topic_id(handle)};
    assert_int_equal(consumer_open(&rig_consumers, rig_log, &place, &consumer, &error), WALRUS_OK);
    service_topic_close(handle);
    return consumer;
}

static void *close_consumer(void *consumer)
{
    (void)consumer_close(&rig_consumers, consumer, NULL, NULL);
    return NULL;
}

static void test_slow_close_does_not_block_other_topics(void **state)
{
    (void)state;
    pthread_t thread;
    struct consumer *slow = open_consumer("slow");
    sem_init(&close_began, 0, 0);
    sem_init(&close_may_end, 0, 0);
    close_is_slow = true;
    assert_int_equal(pthread_create(&thread, NULL, close_consumer, slow), 0);
    sem_wait(&close_began);
    close_consumer(open_consumer("other"));
    sem_post(&close_may_end);
    close_consumer(open_consumer("slow"));
    pthread_join(thread, NULL);
    assert_true(close_was_let_go);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_larger_than_what_was_looked_at, rig_start, rig_stop),
        cmocka_unit_test_setup_teardown(test_slow_close_does_not_block_other_topics, rig_start, rig_stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
