/*
 * The model that the crash explorer compares with: it must allow all that the engine may do, and no more.
 */
#include "temp_log.h"

#include "crash/crash_model.h"

struct model_with_a_cursor {
    struct model model;
    struct model_topic *topic;
    struct model_cursor *cursor;
};

/* Ten entries; the cursor stands at the first one. */
static void begin(struct model_with_a_cursor *with)
{
    model_init(&with->model, 1);
    with->topic = &with->model.topics[0];
    with->cursor = &with->topic->cursors[0];
    model_topic_creating(&with->model, with->topic, WALRUS_SYNC_EACH, 0644);
    model_topic_created(&with->model, with->topic);
    for (int i = 0; i < 10; i++)
        model_add_pending(&with->model, with->topic, 10, true);
    model_pending_succeeded(&with->model, with->topic, true);
    model_cursor_moved(with->cursor, 0);
}

static void take(struct model_cursor *cursor, size_t count)
{
    for (size_t i = 0; i < count; i++)
        cursor->taken[cursor->taken_count++] = (struct model_taken){cursor->next++, false};
}

static void acknowledge(struct model_cursor *cursor, size_t at, size_t count)
{
    model_cursor_acknowledging(cursor, at, count);
    model_cursor_acknowledged(cursor, at, count);
}

static void trim(struct model_topic *topic, uint64_t sequence)
{
    model_topic_trimming(topic, sequence);
    model_topic_trimmed(topic, sequence);
}

/* The engine does: what_is_trimmed_holds_no_cursor_back() of test_acknowledge.c. */
static void what_is_trimmed_holds_no_cursor_back(void **state)
{
    (void)state;
    struct model_with_a_cursor with;
    begin(&with);
    take(with.cursor, 8);
    acknowledge(with.cursor, 2, 3);
    assert_int_equal(with.cursor->high, 0);
    trim(with.topic, 1); /* 1 is still held */
    assert_int_equal(with.cursor->high, 1);
    trim(with.topic, 2);
    assert_int_equal(with.cursor->low, 2);
    assert_int_equal(with.cursor->high, 5); /* 2, 3 and 4 are acknowledged, 5 is held */
    model_fini(&with.model);
}

static void a_trim_takes_the_cursor_no_further_than_it_must(void **state)
{
    (void)state;
    struct model_with_a_cursor with;
    begin(&with);
    take(with.cursor, 4);
    trim(with.topic, 2);
    assert_int_equal(with.cursor->low, 2);
    assert_int_equal(with.cursor->high, 2); /* held */
    trim(with.topic, 7);                    /* over all that was taken */
    assert_int_equal(with.cursor->low, 7);
    assert_int_equal(with.cursor->high, 7);
    assert_int_equal(with.cursor->next, 7);
    assert_int_equal(with.cursor->taken_count, 0);
    model_fini(&with.model);
}

/* The engine does: a clean close keeps what was acknowledged out of turn. */
static void a_close_keeps_what_is_done_behind_a_held_entry(void **state)
{
    (void)state;
    struct model_with_a_cursor with;
    begin(&with);
    take(with.cursor, 6);
    acknowledge(with.cursor, 2, 2); /* 0, 1, 4 and 5 are held */
    model_all_durable(&with.model, true);
    assert_int_equal(with.cursor->low, 0);
    assert_int_equal(with.cursor->next, 6);
    assert_int_equal(with.cursor->taken_count, 4);
    assert_true(with.cursor->taken[0].given_back);
    acknowledge(with.cursor, 0, 2);
    assert_int_equal(with.cursor->high, 4);
    acknowledge(with.cursor, 0, 2);
    take(with.cursor, 3); /* nothing behind them is done, but their delivery counts are kept */
    model_all_durable(&with.model, true);
    assert_int_equal(with.cursor->high, 6);
    assert_int_equal(with.cursor->next, 9);
    assert_int_equal(with.cursor->taken_count, 3);
    assert_true(with.cursor->taken[2].given_back);
    model_fini(&with.model);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_trimmed_holds_no_cursor_back),
        cmocka_unit_test(a_trim_takes_the_cursor_no_further_than_it_must),
        cmocka_unit_test(a_close_keeps_what_is_done_behind_a_held_entry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
