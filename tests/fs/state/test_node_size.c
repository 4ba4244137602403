/* When an answer with a size must wait for a delivery. Each test is one order of the threads' steps. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/process/notify_process.h"
#include "fs/state/node_size.h"

enum { FIRST = 1, SECOND = 2 };

static struct node_table table;
static uint64_t node_id;
static int touch_status;
static uint64_t size_found_by_touch;
static uint64_t size_told_during_touch; /* by the second thread; 0 is none */

static enum size_answer tell(pid_t thread, uint64_t size)
{
    return node_size_tell(&table, node_id, size, thread, true);
}

/* NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses this name */
__typeof__(notify_process_touch) __wrap_notify_process_touch;

int __wrap_notify_process_touch(uint64_t touched_id, int stop_fd, int timeout_ms)
{
    (void)stop_fd;
    (void)timeout_ms;
    assert_int_equal(touched_id, node_id);
    (void)node_size_for_touch(&table, node_id, size_found_by_touch);
    if (size_told_during_touch != 0) {
        assert_int_equal(tell(SECOND, size_told_during_touch), SIZE_MAY_BE_LOST);
        size_told_during_touch = 0;
    }
    return touch_status;
}

/* A file of 100 bytes, which the first thread has read through the page cache. */
static int open_file(void **state)
{
    (void)state;
    const struct node_place place = {.kind = WALRUS_NODE_TOPIC, .id = 7, .name = "topic", .size = 100};
    assert_int_equal(node_table_init(&table), 0);
    node_id = node_table_look_up(&table, &place, FIRST)->node_id;
    node_table_add_opener(&table, node_id, NODE_READS);
    assert_int_equal(node_size_use_cache(&table, node_id), 100);
    assert_int_equal(tell(FIRST, 100), SIZE_ARRIVES);
    touch_status = 0;
    size_found_by_touch = 0;
    return 0;
}

static int close_file(void **state)
{
    (void)state;
    node_table_fini(&table);
    return 0;
}

static void test_one_thread_does_not_wait_without_a_touch(void **state)
{
    (void)state;
    assert_int_equal(tell(FIRST, 110), SIZE_ARRIVES);
    assert_int_equal(tell(FIRST, 110), SIZE_ARRIVES);
    assert_int_equal(tell(FIRST, 120), SIZE_ARRIVES);
}

/* A touch raises the size only of a file that has not been read through the cache. */
static void test_a_touch_that_raises_the_size_delivers_it(void **state)
{
    (void)state;
    node_table_remove_opener(&table, node_id, NODE_READS);
    node_table_add_opener(&table, node_id, NODE_READS);
    assert_int_equal(tell(FIRST, 110), SIZE_ARRIVES);
    size_found_by_touch = 120;
    assert_int_equal(node_size_touch(&table, node_id, -1), 0);
    assert_int_equal(tell(FIRST, 120), SIZE_ARRIVES);
    assert_int_equal(node_size_touch(&table, node_id, -1), 0);
    assert_int_equal(tell(FIRST, 130), SIZE_MAY_BE_LOST);
}

static void test_a_new_reader_starts_with_a_sure_size(void **state)
{
    (void)state;
    assert_int_equal(tell(FIRST, 110), SIZE_ARRIVES);
    node_table_remove_opener(&table, node_id, NODE_READS);
    assert_int_equal(tell(FIRST, 120), SIZE_ARRIVES);
    node_table_add_opener(&table, node_id, NODE_READS);
    assert_int_equal(tell(FIRST, 120), SIZE_ARRIVES);
    assert_int_equal(tell(SECOND, 120), SIZE_ARRIVES);
}

/* The other topic takes this one's place in the list of cached topics. A restart empties that list too. */
static void test_another_topic_in_the_cache_changes_nothing(void **state)
{
    (void)state;
    const struct node_place other = {.kind = WALRUS_NODE_TOPIC, .id = 7 + NODE_CACHED_TOPICS, .name = "other"};
    (void)node_size_use_cache(&table, node_table_look_up(&table, &other, FIRST)->node_id);
    assert_int_equal(tell(SECOND, 110), SIZE_MAY_BE_LOST);
}

static void test_a_size_is_unsure_until_its_delivery_ends(void **state)
{
    (void)state;
    assert_int_equal(tell(SECOND, 100), SIZE_ARRIVES);
    assert_int_equal(tell(FIRST, 110), SIZE_MAY_BE_LOST);
    assert_int_equal(node_size_tell(&table, node_id, 110, SECOND, false), SIZE_MUST_WAIT);
    assert_int_equal(tell(SECOND, 110), SIZE_MAY_BE_LOST);
    node_size_deliver(&table, node_id);
    assert_int_equal(tell(SECOND, 110), SIZE_ARRIVES);
}

/* The first thread's answer is still on its way, and the older size would overtake it. */
static void test_a_new_thread_with_an_older_size_delivers_the_newest(void **state)
{
    (void)state;
    assert_int_equal(tell(FIRST, 110), SIZE_ARRIVES);
    assert_int_equal(tell(SECOND, 100), SIZE_MAY_BE_LOST);
    assert_int_equal(node_size_for_touch(&table, node_id, 120), 110);
}

static void test_a_seek_with_an_older_size_delivers_the_newest(void **state)
{
    (void)state;
    assert_int_equal(tell(FIRST, 110), SIZE_ARRIVES);
    assert_int_equal(tell(SECOND, 100), SIZE_MAY_BE_LOST);
    assert_int_equal(node_size_to_deliver(&table, node_id, 100), 110);
}

static void test_a_touch_does_not_deliver_a_size_that_came_after_its_start(void **state)
{
    (void)state;
    assert_int_equal(tell(SECOND, 110), SIZE_MAY_BE_LOST);
    size_told_during_touch = 120;
    node_size_deliver(&table, node_id);
    assert_int_equal(tell(FIRST, 120), SIZE_MAY_BE_LOST);
}

static void test_a_seek_does_not_deliver_a_size_that_came_after_its_start(void **state)
{
    (void)state;
    assert_int_equal(tell(SECOND, 110), SIZE_MAY_BE_LOST);
    assert_int_equal(tell(FIRST, 120), SIZE_MAY_BE_LOST);
    node_size_end_delivery(&table, node_id, 110);
    assert_int_equal(tell(SECOND, 120), SIZE_MAY_BE_LOST);
    node_size_end_delivery(&table, node_id, 120);
    assert_int_equal(tell(SECOND, 120), SIZE_ARRIVES);
}

static void test_a_failed_delivery_is_not_repeated(void **state)
{
    (void)state;
    assert_int_equal(tell(SECOND, 110), SIZE_MAY_BE_LOST);
    touch_status = ECANCELED;
    node_size_deliver(&table, node_id);
    assert_int_equal(tell(FIRST, 110), SIZE_ARRIVES);
}

#define WITH_FILE(test) cmocka_unit_test_setup_teardown(test, open_file, close_file)

int main(void)
{
    const struct CMUnitTest tests[] = {
        WITH_FILE(test_one_thread_does_not_wait_without_a_touch),
        WITH_FILE(test_a_touch_that_raises_the_size_delivers_it),
        WITH_FILE(test_a_new_reader_starts_with_a_sure_size),
        WITH_FILE(test_another_topic_in_the_cache_changes_nothing),
        WITH_FILE(test_a_seek_with_an_older_size_delivers_the_newest),
        WITH_FILE(test_a_size_is_unsure_until_its_delivery_ends),
        WITH_FILE(test_a_new_thread_with_an_older_size_delivers_the_newest),
        WITH_FILE(test_a_touch_does_not_deliver_a_size_that_came_after_its_start),
        WITH_FILE(test_a_seek_does_not_deliver_a_size_that_came_after_its_start),
        WITH_FILE(test_a_failed_delivery_is_not_repeated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
