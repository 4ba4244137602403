/*
 * test_kept.c - reading with WALRUS_KEEP: what could not be passed on is given back, though the cursor was durable
 * behind it; nobody else of the group notices, and nothing is kept longer than until the next call.
 */
#include "acknowledging.h"

static void keep_expect(struct walrus_cursor *cursor, size_t most, uint64_t first, size_t count)
{
    struct walrus_entries entries = {0};
    struct walrus_read_limits limits = {.max_entries = most, .max_bytes = SIZE_MAX};
    OK(walrus_cursor_read(cursor, &limits, WALRUS_KEEP, &entries, &failure));
    assert_int_equal(entries.count, count);
    for (size_t i = 0; i < count; i++)
        assert_int_equal(entries.items[i].sequence, first + i);
    walrus_entries_free(&entries);
}

/* Blocks are freed as soon as all in them was consumed, and each has a few entries. */
#define BLOCK_ENTRIES 8u
#define FREED_UP_TO(topic, end)                                                                                        \
    do {                                                                                                               \
        EVENTUALLY(info_of(topic).first_sequence + BLOCK_ENTRIES > (end));                                             \
        assert_true(info_of(topic).first_sequence <= (end));                                                           \
    } while (0)

static struct walrus_topic *fill(struct temp_log *temp)
{
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 500, 100);
    return topic;
}

static struct walrus_topic *open_small(struct temp_log *temp)
{
    temp->options.block_bytes_max = 4096;
    temp->options.segment_bytes = 256 << 10;
    temp->options.retention.mode = WALRUS_RETAIN_CONSUMED;
    temp_log_open(temp);
    return fill(temp);
}

static void what_was_kept_is_given_back(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_consistency modes[] = {strict, at_least_once(1), at_least_once(1000)};
    for (size_t i = 0; i < 3; i++) {
        struct walrus_topic *topic = open_small(temp);
        struct walrus_cursor *a = open_cursor(topic, &modes[i]), *b = open_cursor(topic, &modes[i]);
        size_t each = i == 1 ? 1 : 40;
        keep_expect(a, each, 0, each);
        read_expect(b, each, each, each);
        FAILS(WALRUS_E_RANGE, walrus_cursor_give_back(b, each, 1, &failure));
        run_janitor(temp);
        assert_int_equal(info_of(topic).first_sequence, 0);
        OK(walrus_cursor_give_back(a, each / 2, each - each / 2, &failure));
        FAILS(WALRUS_E_RANGE, walrus_cursor_give_back(a, each / 2, 1, &failure));
        assert_true(durable(topic) <= each / 2);
        read_expect(b, each, each / 2, each - each / 2);
        read_expect(b, 1, 2 * each, 1);
        close_cursor(a);
        close_cursor(b);
        walrus_topic_close(topic);
        temp_log_close(temp);
        temp_log_erase(temp);
    }
}

static void it_is_kept_until_the_next_call(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_small(temp);
    struct walrus_cursor *a = open_cursor(topic, &strict), *b = open_cursor(topic, &strict);
    keep_expect(a, 30, 0, 30);
    keep_expect(b, 30, 30, 30);
    keep_expect(a, 10, 60, 10); /* the first thirty are free to go */
    FREED_UP_TO(topic, 30u);
    OK(walrus_cursor_give_back(b, 50, 10, &failure));
    FREED_UP_TO(topic, 50u);
    OK(walrus_cursor_set(b, 70, &failure)); /* whoever moves the cursor has the last word */
    FAILS(WALRUS_E_RANGE, walrus_cursor_give_back(b, 50, 1, &failure));
    close_cursor(b);
    close_cursor(a);
    FREED_UP_TO(topic, 70u);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* A new group on an empty topic: its cursor stands at 0, and is made by a read that finds nothing. */
static void nothing_is_kept_of_an_empty_read(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    struct walrus_cursor *a = open_cursor(topic, &strict), *b = open_cursor(topic, &strict);
    keep_expect(a, 1, 0, 0);
    keep_expect(b, 1, 0, 0);
    close_cursor(b);
    append_keyed(topic, 9, 6);
    b = open_cursor(topic, &strict);
    for (size_t i = 0; i < 6; i++)
        keep_expect(i % 2 == 0 ? b : a, 1, i, 1);
    OK(walrus_cursor_give_back(a, 5, 1, &failure));
    OK(walrus_cursor_give_back(b, 4, 1, &failure));
    keep_expect(a, 2, 4, 2);
    close_cursor(a);
    close_cursor(b);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Nor does a call in vain count as the next one: nothing was done. */
static void a_read_that_fails_lets_nothing_go(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_small(temp);
    struct walrus_cursor *a = open_cursor(topic, &strict);
    struct walrus_entries entries = {0};
    const struct walrus_read_limits ten = {.max_entries = 10, .max_bytes = SIZE_MAX};
    keep_expect(a, 30, 0, 30);
    for (unsigned flags = WALRUS_NONBLOCK; flags <= (WALRUS_NONBLOCK | WALRUS_KEEP); flags += WALRUS_KEEP) {
        FAILS(WALRUS_E_WOULD_BLOCK, walrus_cursor_read(a, &ten, flags, &entries, &failure));
        assert_int_equal(entries.count, 0);
    }
    run_janitor(temp);
    assert_int_equal(info_of(topic).first_sequence, 0);
    OK(walrus_cursor_give_back(a, 0, 30, &failure));
    keep_expect(a, 30, 0, 30);
    walrus_entries_free(&entries);
    close_cursor(a);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* What was not handed out, and what was before a read that found nothing, holds retention back no longer. */
static void nothing_is_kept_of_a_failed_read_or_behind_an_empty_one(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    const struct walrus_read_limits ten = {.max_entries = 10, .max_bytes = SIZE_MAX};
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_small(temp);
    struct walrus_cursor *a = open_cursor(topic, &strict), *b = open_cursor(topic, &strict);
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_FOR_GOOD);
    FAILS(WALRUS_E_IO, walrus_cursor_read(a, &ten, WALRUS_KEEP, &entries, &failure));
    memory_disk_clear_faults(temp->disk);
    assert_int_equal(entries.count, 0);
    FAILS(WALRUS_E_RANGE, walrus_cursor_give_back(a, 0, 1, &failure));
    read_expect(b, 60, 0, 60);
    FREED_UP_TO(topic, 60u);
    keep_expect(a, 40, 60, 40);
    keep_expect(a, 10, 100, 0);
    FAILS(WALRUS_E_RANGE, walrus_cursor_give_back(a, 60, 40, &failure));
    FREED_UP_TO(topic, 100u);
    walrus_entries_free(&entries);
    close_cursor(a);
    close_cursor(b);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void what_was_moved_is_nobodys_to_give_back(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_small(temp);
    struct walrus_cursor *a = open_cursor(topic, &strict), *b = open_cursor(topic, &strict);
    keep_expect(a, 30, 0, 30);
    OK(walrus_cursor_set(b, 10, &failure));
    FAILS(WALRUS_E_RANGE, walrus_cursor_give_back(a, 5, 10, &failure));
    read_expect(b, 5, 10, 5);
    keep_expect(a, 15, 15, 15);
    OK(walrus_cursor_set(b, 50, &failure)); /* past it: what was skipped does not come again either */
    FAILS(WALRUS_E_RANGE, walrus_cursor_give_back(a, 20, 5, &failure));
    FREED_UP_TO(topic, 50u);
    read_expect(b, 5, 50, 5);
    keep_expect(a, 5, 55, 5);
    OK(walrus_cursor_set(b, 55, &failure)); /* and what was read anew comes no third time */
    read_expect(b, 10, 55, 10);
    FAILS(WALRUS_E_RANGE, walrus_cursor_give_back(a, 55, 5, &failure));
    read_expect(b, 5, 65, 5);
    close_cursor(a);
    close_cursor(b);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void give_back_and_die(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = fill(temp);
    struct walrus_cursor *cursor = open_cursor(topic, &strict);
    (void)context;
    keep_expect(cursor, 30, 0, 30);
    OK(walrus_cursor_give_back(cursor, 20, 10, &failure));
}

static void it_is_given_back_for_good(void **state)
{
    struct temp_log *temp = *state;
    in_child(temp, give_back_and_die, NULL);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    assert_int_equal(durable(topic), 20);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(what_was_kept_is_given_back),
        LOG_TEST(it_is_kept_until_the_next_call),
        LOG_TEST(nothing_is_kept_of_an_empty_read),
        LOG_TEST(a_read_that_fails_lets_nothing_go),
        LOG_TEST(nothing_is_kept_of_a_failed_read_or_behind_an_empty_one),
        LOG_TEST(what_was_moved_is_nobodys_to_give_back),
        LOG_TEST(it_is_given_back_for_good),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
