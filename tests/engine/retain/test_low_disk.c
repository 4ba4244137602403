/* test_low_disk.c - what undo frees when less than 15 % of the disk is free. */
#include <walrus/walrus_retention.h>

#include "store/retain/undo.h"
#include "undoing.h"

#define BLOCK UINT64_C(4096)

static atomic_uint notices;

static void count_notice(const char *topic, bool is_deleted)
{
    notices += !is_deleted && strcmp(topic, "first") == 0;
}

static struct temp_log *open_log(void **state, uint64_t undo_blocks)
{
    temp_limit_disk(*state, UINT64_C(64) << 20);
    struct temp_log *temp = undo_log(state, undo_blocks * BLOCK);
    notices = 0;
    walrus_undo_set_notice(temp->log, count_notice);
    return temp;
}

/* Shrinks the disk until about 12 % of it are free. */
static void make_disk_low(struct temp_log *temp)
{
    struct io *io = temp->log->io;
    uint64_t free_bytes = 0;
    assert_int_equal(io->ops->free_bytes(io, &free_bytes), 0);
    const uint64_t used_bytes = (UINT64_C(64) << 20) - free_bytes;
    temp_limit_disk(temp, used_bytes * 100 / 88 / BLOCK * BLOCK);
}

/* Beside this topic, the others are too small to end the shortage. */
static void add_bulk(struct temp_log *temp)
{
    walrus_topic_close(filled_topic(temp, "bulk", 6000));
}

static void consumed_entries_go_oldest_first_down_to_the_byte_limit(void **state)
{
    struct temp_log *temp = open_log(state, 8);
    add_bulk(temp);
    struct walrus_topic *first = filled_topic(temp, "first", 15);
    struct walrus_topic *last = filled_topic(temp, "last", 21);
    walrus_topic_close(filled_topic(temp, "deleted", 12));
    assert_true(unlink_topic(temp, "deleted"));
    consume_to(first, 15);
    look_after_hours(temp, 0);
    consume_to(last, 21);
    look_after_hours(temp, 0);
    assert_int_equal(undo_of(temp).consumed_bytes, 10 * BLOCK);
    assert_int_equal(notices, 0);

    make_disk_low(temp); /* as another program would: the janitor must notice by itself */
    EVENTUALLY(undo_of(temp).consumed_bytes <= 8 * BLOCK);
    look_after_hours(temp, 0);
    assert_int_equal(info_of(first).first_sequence, 2 * BLOCK_ENTRIES);
    assert_keyed(last, 0, 21);
    assert_int_equal(undo_of(temp).deleted_topics, 1);
    append_keyed(last, ENTRY_BYTES, 3);
    consume_to(last, 24);
    look_after_hours(temp, 0);
    assert_int_equal(info_of(first).first_sequence, 3 * BLOCK_ENTRIES);
    assert_int_not_equal(notices, 0);
    walrus_topic_close(first);
    walrus_topic_close(last);
    temp_log_close(temp);
}

static void a_low_disk_takes_only_what_it_lacks(void **state)
{
    struct temp_log *temp = open_log(state, 1);
    struct walrus_topic *topic = filled_topic(temp, "t", 6000);
    consume_to(topic, 6000);
    make_disk_low(temp);
    for (unsigned round = 0; round < 20; round++)
        look_after_hours(temp, 0);
    assert_in_range(info_of(topic).first_sequence, 100, 1000);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* A reader or a backup can hold blocks that were given up. Each round would otherwise free as much again. */
static void blocks_that_are_leaving_count_as_free(void **state)
{
    struct temp_log *temp = open_log(state, 1);
    struct walrus_topic *topic = filled_topic(temp, "t", 6000);
    consume_to(topic, 6000);
    look_after_hours(temp, 0);
    janitor_pause(&temp->log->janitor, true);
    make_disk_low(temp);
    assert_int_not_equal(undo_plan(temp->log, 0).consumed_ns, 0);
    atomic_fetch_add(&temp->log->undo.leaving_bytes, 300 * BLOCK);
    assert_int_equal(undo_plan(temp->log, 0).consumed_ns, 0);
    atomic_fetch_sub(&temp->log->undo.leaving_bytes, 300 * BLOCK);
    janitor_pause(&temp->log->janitor, false);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_large_topic_is_restorable_until_the_disk_is_low(void **state)
{
    struct temp_log *temp = open_log(state, 8);
    add_bulk(temp);
    walrus_topic_close(filled_topic(temp, "small", 12));
    walrus_topic_close(filled_topic(temp, "large", 60));
    walrus_topic_close(filled_topic(temp, "late", 60));
    assert_true(unlink_topic(temp, "small"));
    assert_true(unlink_topic(temp, "large"));
    look_after_hours(temp, 0);
    assert_int_equal(undo_of(temp).deleted_topics, 2);
    make_disk_low(temp);
    EVENTUALLY(undo_of(temp).deleted_topics < 2);
    assert_false(unlink_topic(temp, "late"));
    look_after_hours(temp, 0);
    OK(walrus_topic_restore(temp->log, "small", 0, NULL, &failure));
    temp_log_close(temp);
}

static void a_queue_waits_for_a_new_group_while_there_is_room(void **state)
{
    const struct walrus_topic_settings consumed = {.retention.mode = WALRUS_RETAIN_CONSUMED};
    struct temp_log *temp = open_log(state, 8);
    add_bulk(temp);
    struct walrus_topic *topic = filled_topic(temp, "t", 33);
    OK(walrus_topic_configure(topic, &consumed, WALRUS_SET_RETENTION, &failure));
    OK(walrus_group_create(temp->log, "new", NULL, &failure));
    consume_to(topic, 33);
    look_after_hours(temp, 1000);
    assert_keyed(topic, 0, 33);
    make_disk_low(temp);
    look_after_hours(temp, 0);
    assert_int_equal(info_of(topic).first_sequence, 2 * BLOCK_ENTRIES);
    OK(walrus_group_delete(temp->log, "new", &failure));
    look_after_hours(temp, 0);
    assert_int_equal(info_of(topic).first_sequence, 33 - BLOCK_ENTRIES);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(consumed_entries_go_oldest_first_down_to_the_byte_limit),
        LOG_TEST(a_low_disk_takes_only_what_it_lacks),
        LOG_TEST(blocks_that_are_leaving_count_as_free),
        LOG_TEST(a_large_topic_is_restorable_until_the_disk_is_low),
        LOG_TEST(a_queue_waits_for_a_new_group_while_there_is_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
