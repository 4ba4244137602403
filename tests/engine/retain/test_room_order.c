/* test_room_order.c - what a log gives up for room, in which order, and what it keeps for its readers. */
#include <walrus/walrus_broker.h>
#include <walrus/walrus_retention.h>

#include "undoing.h"

static constexpr uint64_t KIB = 1024;

static char noticed[200];

static void note(const char *topic, bool is_deleted)
{
    const size_t length = strlen(noticed);
    (void)snprintf(noticed + length, sizeof(noticed) - length, "%s%s ", is_deleted ? "deleted:" : "", topic);
}

static void move_group(struct walrus_topic *topic, const char *group, uint64_t sequence)
{
    struct walrus_cursor *cursor;
    OK(walrus_cursor_open(topic, group, nullptr, &cursor, &failure));
    OK(walrus_cursor_set(cursor, sequence, &failure));
    OK(walrus_cursor_close(cursor, &failure));
}

static void set_reader(struct temp_log *temp, const char *group, bool is_reader)
{
    const struct walrus_group_settings settings = {.is_reader = is_reader};
    OK(walrus_group_configure(temp->log, group, &settings, WALRUS_SET_READER, &failure));
}

static bool is_reader(struct temp_log *temp, const char *group)
{
    struct walrus_group_settings settings;
    OK(walrus_group_find(temp->log, group, nullptr, &settings, &failure));
    return settings.is_reader;
}

/* As for an append that lacks so much. */
static void make_room(struct temp_log *temp, uint64_t bytes)
{
    const struct janitor_errand errand = {.undo_bytes = bytes, .releases = temp->log->undo.releases};
    janitor_free_now(&temp->log->janitor, &errand);
}

static void the_kind_outlasts_a_rewrite_of_the_catalog(void **state)
{
    struct temp_log *temp = undo_log(state, 1024 * KIB);
    static const char *const groups[] = {"pipe:a:b", "copy:hub", "shipper", "pipeline"};
    for (size_t i = 0; i < 4; i++) {
        OK(walrus_group_create(temp->log, groups[i], nullptr, &failure));
        assert_int_equal(is_reader(temp, groups[i]), i < 2);
    }
    set_reader(temp, "copy:hub", false);
    set_reader(temp, "shipper", true);
    set_reader(temp, "default", true);
    add_obsolete_records(temp);
    for (int round = 0; round < 2; round++) {
        reopen(temp);
        for (size_t i = 0; i < 4; i++)
            assert_int_equal(is_reader(temp, groups[i]), i % 2 == 0);
        assert_true(is_reader(temp, "default"));
    }
    temp_log_close(temp);
}

static void a_reader_holds_entries_back_and_frees_none(void **state)
{
    struct temp_log *temp = undo_log(state, 1024 * KIB);
    struct walrus_topic *topic = filled_topic(temp, "t", 30);
    OK(walrus_group_create(temp->log, "pipe:t:u", nullptr, &failure));
    move_group(topic, "pipe:t:u", 12);
    take_room_from_undo(temp);
    assert_keyed(topic, 0, 30);
    set_undo(temp, 0, 0);
    take_room_from_undo(temp);
    assert_keyed(topic, 0, 30);

    consume_to(topic, 30);
    take_room_from_undo(temp);
    assert_int_equal(info_of(topic).first_sequence, 12);

    /* The retention `consumed` counts both kinds. */
    const struct walrus_topic_settings consumed = {.retention.mode = WALRUS_RETAIN_CONSUMED};
    OK(walrus_cursor_delete(topic, "default", &failure));
    move_group(topic, "pipe:t:u", 21);
    OK(walrus_topic_configure(topic, &consumed, WALRUS_SET_RETENTION, &failure));
    run_janitor(temp);
    assert_int_equal(info_of(topic).first_sequence, 21);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static struct temp_log *log_of_large_blocks(void **state)
{
    struct temp_log *temp = undo_log(state, 1024 * 1024 * KIB);
    temp->options.block_bytes_max = 64 * KIB;
    reopen(temp);
    noticed[0] = '\0';
    walrus_undo_set_notice(temp->log, note);
    return temp;
}

static void finished_jobs_go_to_the_last_before_a_deleted_topic(void **state)
{
    struct temp_log *temp = log_of_large_blocks(state);
    walrus_topic_close(filled_topic(temp, "old", 10));
    assert_true(unlink_topic(temp, "old"));
    struct walrus_topic *done = filled_topic(temp, "done", 200);
    struct walrus_topic *busy = filled_topic(temp, "busy", 20);
    consume_to(done, 200);
    consume_to(busy, 19);
    for (int round = 0; round < 100 && undo_of(temp).deleted_topics > 0; round++)
        make_room(temp, 4 * KIB);
    assert_int_equal(undo_of(temp).deleted_topics, 0);
    assert_int_equal(info_of(done).first_sequence, 200);
    assert_true(info_of(busy).first_sequence <= 19);
    assert_non_null(strstr(noticed, "done "));
    assert_string_equal(strstr(noticed, "deleted:"), "deleted:old ");

    append_keyed(done, ENTRY_BYTES, 2);
    walrus_topic_close(done);
    walrus_topic_close(busy);
    reopen(temp);
    done = line_topic(temp, "done");
    assert_keyed(done, 200, 202);
    walrus_topic_close(done);
    temp_log_close(temp);
}

static void appends_get_the_last_blocks_of_finished_queues(void **state)
{
    static const char entry[ENTRY_BYTES] = "x";
    temp_limit_disk(*state, 1024 * KIB);
    struct temp_log *temp = log_of_large_blocks(state);
    set_undo(temp, 0, 0);
    for (int i = 0; i < 40; i++) {
        char name[16];
        (void)snprintf(name, sizeof(name), "q%d", i);
        struct walrus_topic *topic = line_topic(temp, name);
        for (int job = 0; job < 70; job++)
            OK(walrus_append(topic, entry, sizeof(entry), 0, nullptr, &failure));
        consume_to(topic, 70);
        walrus_topic_close(topic);
    }
    temp_log_close(temp);
}

/* Reads 3 of 9 entries, and deletes the topic under the new name. */
static void delete_half_read(struct temp_log *temp, const char *name, const char *new_name, const char *group)
{
    struct walrus_topic *topic = filled_topic(temp, name, 9);
    move_group(topic, group, 3);
    walrus_topic_close(topic);
    if (new_name != nullptr)
        OK(walrus_topic_rename(temp->log, name, new_name, 0, nullptr, &failure));
    assert_true(unlink_topic(temp, new_name != nullptr ? new_name : name));
}

static void unfinished_rotations_and_unsent_lines_outlast_the_undo_time(void **state)
{
    struct temp_log *temp = log_of_large_blocks(state);
    OK(walrus_group_create(temp->log, "ship", nullptr, &failure));
    OK(walrus_group_create(temp->log, "copy:hub", nullptr, &failure));
    delete_half_read(temp, "app", "app.1", "ship");
    delete_half_read(temp, "sent", nullptr, "copy:hub");
    delete_half_read(temp, "plain", nullptr, "ship");
    delete_half_read(temp, "jobs", "aside", "ship");
    look_after_hours(temp, 2);
    assert_int_equal(undo_of(temp).deleted_topics, 2);
    reopen(temp);
    walrus_undo_set_notice(temp->log, note);
    look_after_hours(temp, 2);
    assert_int_equal(undo_of(temp).deleted_topics, 2);

    /* For room they go last, although they are older. */
    delete_half_read(temp, "late", nullptr, "ship");
    make_room(temp, 1);
    make_room(temp, 1);
    assert_string_equal(noticed, "deleted:late deleted:app.1 ");

    OK(walrus_group_delete(temp->log, "copy:hub", &failure));
    look_after_hours(temp, 2);
    assert_int_equal(undo_of(temp).deleted_topics, 0);
    temp_log_close(temp);
}

static void a_deleted_topic_goes_once_its_copy_has_committed_the_end(void **state)
{
    struct temp_log *temp = log_of_large_blocks(state);
    struct walrus_commit commit = {.topic = filled_topic(temp, "t", 9), .offset = 3};
    OK(walrus_offsets_commit(temp->log, "copy:hub", 0, &commit, 1, &(bool){false}, &failure));
    assert_true(is_reader(temp, "copy:hub"));
    assert_true(unlink_topic(temp, "t"));
    for (commit.offset = 8; commit.offset <= 9; commit.offset++) {
        OK(walrus_offsets_commit(temp->log, "copy:hub", 0, &commit, 1, &(bool){false}, &failure));
        look_after_hours(temp, 2);
        assert_int_equal(undo_of(temp).deleted_topics, commit.offset < 9);
    }
    FAILS(WALRUS_E_DELETED, walrus_offsets_commit(temp->log, "copy:hub", 0, &commit, 1, &(bool){false}, &failure));
    walrus_topic_close(commit.topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(the_kind_outlasts_a_rewrite_of_the_catalog),
        LOG_TEST(a_reader_holds_entries_back_and_frees_none),
        LOG_TEST(finished_jobs_go_to_the_last_before_a_deleted_topic),
        LOG_TEST(appends_get_the_last_blocks_of_finished_queues),
        LOG_TEST(unfinished_rotations_and_unsent_lines_outlast_the_undo_time),
        LOG_TEST(a_deleted_topic_goes_once_its_copy_has_committed_the_end),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
