/*
 * test_read_only.c - a log that is opened read-only shows all, takes nothing, and leaves its files as they are. That it
 * shows the same as an open for writing, whatever a crash has left, is asked by the crash explorer.
 */
#include "consuming.h"
#include "grouping.h"

#include <limits.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include "../../support/short_calls.h"

#define COUNT 60u

static void fill_and_consume(struct temp_log *temp, void *context)
{
    (void)context;
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 999, COUNT);
    create_group(temp, "g");
    OK(walrus_namespace_create(temp->log, "empty", NULL, &failure));
    struct walrus_cursor *cursor = open_cursor(topic, "g");
    read_expect(cursor, 0, 7);
    close_cursor(cursor);
    walrus_topic_close(topic);
}

#define REFUSED(call) FAILS(WALRUS_E_READ_ONLY, call)

static void try_to_change(struct walrus_log *log, struct walrus_topic *topic, struct walrus_cursor *cursor)
{
    const struct walrus_slice slices[] = {{"a", 1}, {"b", 1}};
    const struct walrus_batch_entry batch[] = {{topic, "a", 1}, {topic, "b", 1}};
    const struct walrus_topic_settings settings = {.retention = {WALRUS_RETAIN_BYTES, 2}};
    const struct walrus_read_limits limits = {.max_bytes = 1};
    const struct walrus_consistency relaxed = at_least_once(5);
    struct walrus_entries entries = {0};
    struct walrus_topic *made;
    REFUSED(walrus_append(topic, "a", 1, 0, NULL, &failure));
    REFUSED(walrus_append_batch(topic, slices, 2, 0, NULL, &failure));
    REFUSED(walrus_append_batch_topics(log, batch, 2, 0, NULL, &failure));
    REFUSED(walrus_topic_open(log, "new", WALRUS_CREATE, NULL, &made, &failure));
    REFUSED(walrus_topic_configure(topic, &settings, WALRUS_SET_RETENTION, &failure));
    REFUSED(walrus_topic_trim(topic, 30, &failure));
    REFUSED(walrus_topic_delete(log, "t", &failure));
    REFUSED(walrus_set_attributes(log, "t", &settings.attributes, WALRUS_SET_ALL_ATTRIBUTES, &failure));
    REFUSED(walrus_namespace_create(log, "new", NULL, &failure));
    REFUSED(walrus_namespace_remove(log, "empty", &failure));
    REFUSED(walrus_log_configure(log, NULL, &settings.retention, &failure));
    REFUSED(walrus_group_create(log, "new", NULL, &failure));
    REFUSED(group_set_consistency(log, "g", &relaxed, &failure));
    REFUSED(walrus_group_delete(log, "g", &failure));
    REFUSED(walrus_cursor_read(cursor, &limits, 0, &entries, &failure));
    REFUSED(walrus_cursor_take(cursor, &limits, 0, 0, &entries, &failure));
    REFUSED(walrus_cursor_acknowledge(cursor, 7, 1, &failure));
    REFUSED(walrus_cursor_skip_damage(cursor, NULL, &failure));
    REFUSED(walrus_cursor_set(cursor, 0, &failure));
    REFUSED(walrus_cursor_delete(topic, "g", &failure));
    REFUSED(walrus_cursors_forget_damaged(log, NULL, &failure));
    walrus_entries_free(&entries);
}

/* Frees `before`. */
static void assert_unchanged(struct temp_log *temp, struct image *before)
{
    struct image after;
    image_take(temp, &after);
    assert_int_equal(after.count, before->count);
    for (size_t i = 0; i < before->count; i++) {
        assert_string_equal(after.names[i], before->names[i]);
        assert_int_equal(after.sizes[i], before->sizes[i]);
        assert_memory_equal(after.bytes[i], before->bytes[i], before->sizes[i]);
    }
    image_free(before);
    image_free(&after);
}

static void use_read_only(struct temp_log *temp)
{
    struct image before;
    image_take(temp, &before);
    temp->options.access = WALRUS_READ_ONLY;
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_BYTES, 1};
    temp->options.consistency = at_least_once(1000); /* which would hand out entries before it writes */
    temp_log_open(temp);
    assert_true(log_info_of(temp).read_only);
    struct walrus_topic *topic = line_topic(temp, "t");
    struct walrus_cursor *cursor = open_cursor(topic, "g");
    try_to_change(temp->log, topic, cursor);
    uint64_t next = 7;
    assert_int_equal(take_keyed(cursor, 1u << 20, WALRUS_PEEK, &next), COUNT - 7);
    assert_keyed(topic, 0, COUNT);
    OK(walrus_sync(temp->log, &failure));
    close_cursor(cursor);
    walrus_topic_close(topic);
    temp_log_close(temp);
    assert_unchanged(temp, &before);
}

static void a_closed_log_stays_as_it_is(void **state)
{
    struct temp_log *temp = *state;
    temp->options.access = WALRUS_READ_WRITE_IF_POSSIBLE;
    temp_log_open(temp);
    assert_false(log_info_of(temp).read_only);
    fill_and_consume(temp, NULL);
    temp_log_close(temp);
    use_read_only(temp);
}

static void a_killed_log_stays_as_it_is(void **state)
{
    in_child(*state, fill_and_consume, NULL);
    use_read_only(*state);
}

static void a_log_is_only_read_until_its_first_change(void **state)
{
    struct temp_log *temp = *state;
    struct image before;
    temp->options.block_bytes_max = 4096;
    temp->options.segment_bytes = 64 << 10;
    temp->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_EACH};
    in_child(temp, fill_and_consume, NULL);
    image_take(temp, &before);
    temp->options.access = WALRUS_READ_UNTIL_CHANGED;
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_BYTES, 10000};
    temp_log_open(temp);
    assert_false(log_info_of(temp).read_only);
    struct walrus_topic *topic = line_topic(temp, "t");
    assert_keyed(topic, 0, COUNT);
    walrus_topic_close(topic);
    temp_log_close(temp);
    assert_unchanged(temp, &before);

    temp_log_open(temp);
    topic = line_topic(temp, "t");
    struct walrus_cursor *cursor = open_cursor(topic, "g");
    walrus_log_pause_retention(temp->log, true);
    read_expect(cursor, 7, 3);
    append_keyed(topic, 999, COUNT);
    EVENTUALLY(other_threads_sleep()); /* a janitor that ignored the pause would be done now */
    assert_keyed(topic, 0, (uint64_t)2 * COUNT);
    walrus_log_pause_retention(temp->log, false);
    EVENTUALLY(!file_exists(temp, "segment-0000000000000001"));
    close_cursor(cursor);
    walrus_topic_close(topic);
    temp_log_close(temp);

    temp->options.access = WALRUS_READ_ONLY;
    temp->options.retention.mode = WALRUS_RETAIN_INHERIT;
    temp_log_open(temp);
    assert_string_equal(log_info_of(temp).recovery_note, "");
    assert_int_equal(log_info_of(temp).retention.limit, 10000);
    topic = line_topic(temp, "t");
    assert_keyed(topic, info_of(topic).first_sequence, (uint64_t)2 * COUNT);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void it_makes_no_log_and_shares_none(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_log *log;
    temp->options.access = WALRUS_READ_ONLY;
    FAILS(WALRUS_E_NOT_FOUND, temp_log_try_open(temp, &log, &failure));
    temp->options.access = WALRUS_READ_WRITE;
    temp_log_open(temp);
    temp->options.access = WALRUS_READ_ONLY;
    temp->options.lock_wait_ms = 0;
    FAILS(WALRUS_E_BUSY, temp_log_try_open(temp, &log, &failure));
    temp_log_close(temp);
}

/* As after a restore that left `lock` out and filled the disk: it is then that somebody wants to read, or to delete. */
static void no_room_for_a_lock_file_keeps_nobody_from_it_but_a_second(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_log *second;
    struct statvfs figures;
    char path[PATH_MAX], options[64];
    if (temp->disk)
        return; /* has no lock file */
    temp_limit_disk(temp, 0);
    temp_log_open(temp);
    fill_and_consume(temp, NULL);
    temp_log_close(temp);
    snprintf(path, sizeof(path), "%s/lock", temp->options.data_dir);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(statvfs(temp->dir, &figures), 0);
    snprintf(options, sizeof(options), "nr_inodes=%lu", (unsigned long)(figures.f_files - figures.f_ffree));
    assert_int_equal(mount("walrus-test", temp->dir, "tmpfs", MS_REMOUNT, options), 0);

    use_read_only(temp);
    temp_log_open(temp);
    assert_int_not_equal(access(path, F_OK), 0);
    temp->options.lock_wait_ms = 0;
    FAILS(WALRUS_E_BUSY, temp_log_try_open(temp, &second, &failure));
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_closed_log_stays_as_it_is),
        LOG_TEST(a_killed_log_stays_as_it_is),
        LOG_TEST(a_log_is_only_read_until_its_first_change),
        LOG_TEST(it_makes_no_log_and_shares_none),
        LOG_TEST(no_room_for_a_lock_file_keeps_nobody_from_it_but_a_second),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
