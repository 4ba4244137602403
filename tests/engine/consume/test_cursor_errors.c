/*
 * test_cursor_errors.c - cursors on a disk that fails: what was handed out and is not on record comes again, nothing is
 * passed over, and what could not be deleted is still there.
 */
#include "acknowledging.h"

#define GROUPS 3u

static const char *const groups[GROUPS] = {"a", "b", "c"};

/* Made at the first use. */
static struct walrus_cursor *cursor_of(struct temp_log *temp, struct walrus_topic *topic, const char *group,
                                       const struct walrus_consistency *consistency)
{
    struct walrus_cursor *cursor = NULL;
    (void)walrus_group_create(temp->log, group, NULL, &failure);
    OK(walrus_cursor_open(topic, group, consistency, &cursor, &failure));
    return cursor;
}

static void what_could_not_be_noted_at_close_comes_again(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_consistency hundred = at_least_once(100);
    struct walrus_cursor *cursors[GROUPS];
    NEEDS_FAULTS(temp);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 10, 20);
    for (unsigned i = 0; i < GROUPS; i++) {
        struct walrus_cursor *cursor = cursor_of(temp, topic, groups[i], &strict);
        read_expect(cursor, i + 1, 0, i + 1);
        close_cursor(cursor);
        cursors[i] = cursor_of(temp, topic, groups[i], &hundred);
        read_expect(cursors[i], 5, i + 1, 5);
    }
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_FOR_GOOD);
    for (unsigned i = 0; i < GROUPS; i++)
        FAILS(WALRUS_E_IO, walrus_cursor_close(cursors[i], &failure));
    walrus_topic_close(topic);
    FAILS(WALRUS_E_IO, walrus_close(temp->log, &failure));
    memory_disk_clear_faults(temp->disk);
    temp_log_open(temp);
    topic = line_topic(temp, "t");
    for (unsigned i = 0; i < GROUPS; i++) {
        struct walrus_cursor *cursor = cursor_of(temp, topic, groups[i], &strict);
        read_expect(cursor, 20, i + 1, 19 - i);
        close_cursor(cursor);
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_cursor_that_cannot_be_deleted_is_there(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 10, 20);
    struct walrus_cursor *cursor = open_cursor(topic, &strict);
    read_expect(cursor, 7, 0, 7);
    close_cursor(cursor);
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_IO, walrus_cursor_delete(topic, "default", &failure));
    memory_disk_clear_faults(temp->disk);
    assert_int_equal(durable(topic), 7);
    walrus_topic_close(topic);
    temp_log_close(temp);
    temp_log_open(temp);
    topic = line_topic(temp, "t");
    assert_int_equal(durable(topic), 7);
    OK(walrus_cursor_delete(topic, "default", &failure));
    FAILS(WALRUS_E_NOT_FOUND, walrus_cursor_delete(topic, "default", &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
}

enum meanwhile { NOTHING, WAS_NEW, TOPIC_DELETED, GROUP_DELETED, MEANWHILES };

/*
 * Neither the new position nor, after that, the old one could be written. Closing the cursor does it, unless there is
 * nobody left whose it would be.
 */
static void what_could_not_be_put_back_is_put_back_at_close(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    NEEDS_FAULTS(temp);
    for (enum meanwhile meanwhile = NOTHING; meanwhile < MEANWHILES; meanwhile++) {
        temp_log_open(temp);
        struct walrus_topic *topic = line_topic(temp, "t");
        append_keyed(topic, 10, 20);
        struct walrus_cursor *cursor = cursor_of(temp, topic, "a", &strict);
        read_expect(cursor, 3, 0, 3);
        if (meanwhile == WAS_NEW) { /* in the slot of this one */
            close_cursor(cursor);
            OK(walrus_cursor_delete(topic, "a", &failure));
            cursor = cursor_of(temp, topic, "a", &strict);
        }
        memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_FOR_GOOD);
        FAILS(WALRUS_E_IO, walrus_cursor_read(cursor, &one, 0, &entries, &failure));
        memory_disk_clear_faults(temp->disk);
        if (meanwhile == TOPIC_DELETED)
            OK(walrus_topic_delete(temp->log, "t", &failure));
        if (meanwhile == GROUP_DELETED)
            OK(walrus_group_delete(temp->log, "a", &failure));
        uint64_t before = memory_disk_operations(temp->disk, MEMORY_DISK_WRITE);
        close_cursor(cursor);
        assert_int_equal(memory_disk_operations(temp->disk, MEMORY_DISK_WRITE) - before, meanwhile <= WAS_NEW);
        walrus_topic_close(topic);
        temp_log_close(temp);

        temp_log_open(temp);
        assert_int_equal(log_info_of(temp).recovered_damages, 0);
        topic = line_topic(temp, "t");
        assert_int_equal(state_of(topic).group != NULL, meanwhile == NOTHING);
        assert_int_equal(durable(topic), meanwhile == NOTHING ? 3 : 0);
        walrus_topic_close(topic);
        temp_log_close(temp);
        temp_log_erase(temp);
    }
    walrus_entries_free(&entries);
}

/* Ahead of time, by a thread: the call that has to wait for it meets the error, and so does one that may not wait. */
static void read_until_it_fails(struct temp_log *temp, unsigned flags)
{
    const struct walrus_consistency ten = at_least_once(10);
    struct walrus_entries entries = {0};
    enum walrus_code code = WALRUS_OK;
    uint64_t next = 10;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 10, 100);
    struct walrus_cursor *cursor = open_cursor(topic, &ten);
    read_expect(cursor, 10, 0, 10);
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_FOR_GOOD);
    while (code == WALRUS_OK && next < 100) {
        EVENTUALLY((code = walrus_cursor_read(cursor, &one, flags, &entries, &failure)) != WALRUS_E_WOULD_BLOCK);
        next += entries.count;
    }
    assert_int_equal(code, WALRUS_E_IO);
    assert_true(next <= 30);
    memory_disk_clear_faults(temp->disk);
    assert_true(durable(topic) + 10 >= next);
    read_expect(cursor, 5, next, 5);
    walrus_entries_free(&entries);
    close_cursor(cursor);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void who_reads_on_is_told_that_nothing_is_noted(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    read_until_it_fails(temp, 0);
    temp_log_erase(temp);
    read_until_it_fails(temp, WALRUS_NONBLOCK);
}

static void damage_entry(struct temp_log *temp, uint64_t sequence)
{
    uint8_t payload[200];
    payload_fill(payload, sizeof(payload), sequence);
    uint64_t place = file_find(temp, "segment-0000000000000001", payload, sizeof(payload));
    file_flip(temp, "segment-0000000000000001", place + 20, 1);
}

/* Damage stays in the way as long as it cannot be noted that it was passed. */
static void assert_skipped_once_noted(struct temp_log *temp, struct walrus_cursor *cursor)
{
    struct walrus_entries entries = {0};
    uint64_t skipped = 0;
    for (int again = 0; again < 2; again++) {
        FAILS(WALRUS_E_DAMAGED, walrus_cursor_take(cursor, &one, 0, 0, &entries, &failure));
        memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_ONCE);
        FAILS(WALRUS_E_IO, walrus_cursor_skip_damage(cursor, &skipped, &failure));
        assert_int_equal(skipped, 0);
        memory_disk_clear_faults(temp->disk);
    }
    OK(walrus_cursor_skip_damage(cursor, &skipped, &failure));
    assert_int_equal(skipped, 1);
    walrus_entries_free(&entries);
}

static void a_skip_that_cannot_be_noted_is_none(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 200, 20);
    struct walrus_cursor *cursor = open_cursor(topic, &strict);
    damage_entry(temp, 3);
    read_expect(cursor, 20, 0, 3);
    assert_skipped_once_noted(temp, cursor);
    /* Now among what was given back. */
    take_expect(cursor, 4, 0, 4, 4);
    damage_entry(temp, 4);
    OK(walrus_cursor_give_back(cursor, 4, 4, &failure));
    assert_skipped_once_noted(temp, cursor);
    take_expect(cursor, 20, 0, 5, 3);
    take_expect(cursor, 20, 0, 8, 12);
    acknowledge(cursor, 5, 15);
    assert_int_equal(durable(topic), 20);
    close_cursor(cursor);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void the_slots_of_deleted_cursors_are_used_again(void **state)
{
    enum { TOPICS = 70 };
    struct temp_log *temp = *state;
    struct walrus_topic *topics[TOPICS];
    uint64_t size = 0;
    temp->options.retention.mode = WALRUS_RETAIN_ALL;
    temp_log_open(temp);
    for (unsigned i = 0; i < TOPICS; i++) {
        char name[20];
        snprintf(name, sizeof(name), "t%u", i);
        topics[i] = line_topic(temp, name);
        append_keyed(topics[i], 10, 2);
    }
    for (unsigned round = 0; round < 3; round++) {
        for (unsigned i = 0; i < TOPICS; i++) {
            struct walrus_cursor *cursor = open_cursor(topics[i], &strict);
            read_expect(cursor, 1, 0, 1);
            close_cursor(cursor);
        }
        if (round == 0)
            size = file_size(temp, "cursors");
        assert_int_equal(file_size(temp, "cursors"), size);
        for (unsigned i = 0; i < TOPICS; i++)
            OK(walrus_cursor_delete(topics[i], "default", &failure));
    }
    for (unsigned i = 0; i < TOPICS; i++)
        walrus_topic_close(topics[i]);
    temp_log_close(temp);
}

static int count_and_stop(const struct walrus_cursor_info *info, void *context)
{
    (void)info;
    return ++*(unsigned *)context == 2;
}

static void a_listing_ends_where_it_is_told(void **state)
{
    struct temp_log *temp = *state;
    unsigned count = 0;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 10, 5);
    for (unsigned i = 0; i < GROUPS; i++) {
        struct walrus_cursor *cursor = cursor_of(temp, topic, groups[i], &strict);
        read_expect(cursor, 1, 0, 1);
        close_cursor(cursor);
    }
    OK(walrus_cursor_list(topic, count_and_stop, &count, &failure));
    assert_int_equal(count, 2);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(what_could_not_be_noted_at_close_comes_again),
        LOG_TEST(a_cursor_that_cannot_be_deleted_is_there),
        LOG_TEST(what_could_not_be_put_back_is_put_back_at_close),
        LOG_TEST(who_reads_on_is_told_that_nothing_is_noted),
        LOG_TEST(a_skip_that_cannot_be_noted_is_none),
        LOG_TEST(the_slots_of_deleted_cursors_are_used_again),
        LOG_TEST(a_listing_ends_where_it_is_told),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
