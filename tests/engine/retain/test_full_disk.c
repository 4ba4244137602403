/*
 * test_full_disk.c - on a disk without a free page, space can be given back: topics are trimmed and deleted, entries
 * consumed and freed, and the log can be opened. On the simulated disk, which can be exactly full;
 * tests/fs/full_disk.sh does it on real file systems.
 */
#include "checking.h"
#include "consuming.h"
#include "grouping.h"

#include "store/consume/worker_mark.h"
#include "store/state/log_state.h"

#define ENTRY_BYTES 999u
#define MANY 200u

static void fill(struct temp_log *temp)
{
    temp_limit_disk(temp, log_disk_bytes(temp));
}

static void name_of(size_t i, char name[16])
{
    snprintf(name, 16, "topic%zu", i);
}

/* `count` topics of 30 entries in blocks of 4 KiB, nothing ever trimmed or consumed, and a disk that is full. */
static void full_log(struct temp_log *temp, size_t count, enum walrus_retention_mode retention)
{
    char name[16];
    temp->options.block_bytes_max = 4096;
    temp->options.retention.mode = retention;
    temp_log_open(temp);
    for (size_t i = 0; i < count; i++) {
        name_of(i, name);
        struct walrus_topic *topic = line_topic(temp, name);
        append_keyed(topic, ENTRY_BYTES, 30);
        walrus_topic_close(topic);
    }
    fill(temp);
}

static bool is_full(struct temp_log *temp)
{
    struct walrus_topic *topic = NULL;
    enum walrus_code code = walrus_topic_open(temp->log, "one more", WALRUS_CREATE, NULL, &topic, &failure);
    if (code == WALRUS_OK)
        code = walrus_append(topic, "x", 1, 0, NULL, &failure);
    walrus_topic_close(topic);
    return code == WALRUS_E_NO_SPACE;
}

static void a_topic_can_be_trimmed(void **state)
{
    struct temp_log *temp = *state;
    full_log(temp, 12, WALRUS_RETAIN_ALL);
    assert_true(is_full(temp));
    for (size_t i = 0; i < 12; i++) {
        char name[16];
        name_of(i, name);
        struct walrus_topic *topic = line_topic(temp, name);
        uint64_t before = log_disk_bytes(temp);
        OK(walrus_topic_trim(topic, 30, &failure));
        EVENTUALLY(log_disk_bytes(temp) < before);
        assert_int_equal(info_of(topic).first_sequence, 30);
        walrus_topic_close(topic);
        EVENTUALLY(log_info_of(temp).freed_blocks >= 9 * (i + 1));
        fill(temp);
    }
    temp_log_close(temp);
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    temp_log_close(temp);
}

/* The ballast takes the first space that becomes free. */
static uint64_t bytes_without_ballast(struct temp_log *temp)
{
    return log_disk_bytes(temp) - (file_exists(temp, ".ballast") ? file_size(temp, ".ballast") : 0);
}

static void consuming_gives_space_back(void **state)
{
    struct temp_log *temp = *state;
    full_log(temp, 8, WALRUS_RETAIN_CONSUMED);
    assert_true(is_full(temp));
    for (size_t i = 0; i < 8; i++) {
        char name[16];
        name_of(i, name);
        struct walrus_topic *topic = line_topic(temp, name);
        struct walrus_cursor *cursor = open_cursor(topic, NULL);
        uint64_t before = bytes_without_ballast(temp);
        read_expect(cursor, 0, 30);
        EVENTUALLY(bytes_without_ballast(temp) < before);
        close_cursor(cursor);
        walrus_topic_close(topic);
    }
    temp_log_close(temp);
}

static void take_first_jobs_on_a_full_disk(struct temp_log *temp, void *context)
{
    (void)context;
    for (size_t i = 0; i < MANY; i++) {
        char name[16];
        name_of(i, name);
        struct walrus_cursor *cursor = open_cursor(line_topic(temp, name), "g");
        struct walrus_entries entries = {};
        REQUIRE(walrus_cursor_take_jobs(cursor, &(struct walrus_read_limits){.max_entries = 1}, 0, nullptr, &entries,
                                        nullptr, &failure) == WALRUS_OK);
        walrus_entries_free(&entries);
        if (i == 0)
            fill(temp);
    }
}

static bool has_mark(struct temp_log *temp, size_t number)
{
    char name[16];
    name_of(number, name);
    struct walrus_topic *topic = line_topic(temp, name);
    const bool is_marked = topic->cursors && worker_mark_has_jobs(topic->cursors);
    walrus_topic_close(topic);
    return is_marked;
}

/* The ballast is for the writes that free space, so the marks of many first workers must not draw on it. */
static void marks_of_workers_outlast_a_kill(void **state)
{
    constexpr uint64_t NOTE_BYTES_MIN = 32;
    struct temp_log *temp = *state;
    full_log(temp, MANY, WALRUS_RETAIN_ALL);
    temp_limit_disk(temp, 2 * log_disk_bytes(temp));
    create_group(temp, "g");
    for (size_t i = 0; i < MANY; i += 2) { /* the others get their cursor from the worker */
        char name[16];
        name_of(i, name);
        struct walrus_topic *topic = line_topic(temp, name);
        struct walrus_cursor *cursor = open_cursor(topic, "g");
        read_expect(cursor, 0, 1);
        close_cursor(cursor);
        walrus_topic_close(topic);
    }
    temp_log_close(temp);
    in_child(temp, take_first_jobs_on_a_full_disk, nullptr);
    assert_true(file_size(temp, ".notes") < MANY * NOTE_BYTES_MIN);
    temp_limit_disk(temp, 0);
    temp_log_open(temp);
    for (size_t i = 0; i < MANY; i++)
        assert_true(has_mark(temp, i));

    /* A mark stays while its cursor moves, and ends with it. */
    struct walrus_topic *topic = line_topic(temp, "topic1");
    for (unsigned round = 0; round < 2; round++) {
        struct walrus_cursor *cursor = open_cursor(topic, "g");
        read_expect(cursor, 0, 3);
        close_cursor(cursor);
        walrus_topic_close(topic);
        temp_log_close(temp);
        temp_log_open(temp);
        assert_int_equal(has_mark(temp, 1), round == 0);
        topic = line_topic(temp, "topic1");
        OK(walrus_cursor_delete(topic, "g", &failure));
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Each is deleted on a disk that is full again: what the one before gave back is taken by others. */
static void topics_can_be_deleted(void **state)
{
    struct temp_log *temp = *state;
    char name[16];
    full_log(temp, 40, WALRUS_RETAIN_ALL);
    create_group(temp, "g");
    OK(walrus_namespace_create(temp->log, "ns", NULL, &failure));
    for (size_t i = 0; i < 40; i++) {
        name_of(i, name);
        uint64_t freed = log_info_of(temp).freed_blocks;
        OK(walrus_topic_delete(temp->log, name, &failure));
        EVENTUALLY(log_info_of(temp).freed_blocks >= freed + 10);
        fill(temp);
    }
    OK(walrus_group_delete(temp->log, "g", &failure));
    OK(walrus_namespace_remove(temp->log, "ns", &failure));
    temp_limit_disk(temp, 0);
    temp_log_close(temp);
}

/* What makes names takes nothing of the ballast, and settings leave the share that deletions need. */
static void names_leave_room_for_deletions(void **state)
{
    struct temp_log *temp = *state;
    char name[16];
    full_log(temp, 10, WALRUS_RETAIN_ALL);
    size_t made = 0, changed = 0;
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK && made < 1000) {
        snprintf(name, sizeof(name), "ns%zu", made++);
        code = walrus_namespace_create(temp->log, name, NULL, &failure);
    }
    assert_int_equal(code, WALRUS_E_NO_SPACE);
    for (code = WALRUS_OK; code == WALRUS_OK && changed < 1000; changed++) {
        const struct walrus_attributes attributes = {.mode = 0600 + changed % 8};
        code = walrus_set_attributes(temp->log, "topic0", &attributes, WALRUS_SET_ALL_ATTRIBUTES, &failure);
    }
    assert_int_equal(code, WALRUS_E_NO_SPACE);
    assert_true(changed > 10);
    /* Nor do cursors of those that heads need: the one or the other, what a disk has room for. */
    struct walrus_topic *topic = line_topic(temp, "topic1");
    OK(walrus_topic_trim(topic, 30, &failure));
    walrus_topic_close(topic);
    OK(walrus_topic_delete(temp->log, "topic0", &failure));
    temp_limit_disk(temp, 0);
    temp_log_close(temp);
}

static void cursors_leave_slots_for_heads(void **state)
{
    struct temp_log *temp = *state;
    char name[16];
    full_log(temp, 2, WALRUS_RETAIN_ALL);
    temp_limit_disk(temp, 0);
    for (size_t i = 0; i < MANY; i++) {
        snprintf(name, sizeof(name), "g%zu", i);
        create_group(temp, name);
    }
    /* As if earlier writes had used the consumers' share of the ballast. */
    struct ballast *ballast = &temp->log->room.ballast;
    file_truncate(temp, BALLAST_NAME, ballast->held_bytes - ballast_offers(ballast, BALLAST_FOR_CONSUMER));
    fill(temp);
    struct walrus_topic *topic = line_topic(temp, "topic0"), *other = line_topic(temp, "topic1");
    enum walrus_code code = WALRUS_OK;
    size_t used = 0;
    for (; code == WALRUS_OK && used < MANY; used++) {
        snprintf(name, sizeof(name), "g%zu", used);
        struct walrus_cursor *cursor = open_cursor(topic, name);
        code = walrus_cursor_set(cursor, 1, &failure);
        (void)walrus_cursor_close(cursor, &failure);
    }
    assert_int_equal(code, WALRUS_E_NO_SPACE);
    assert_true(used > 8);
    OK(walrus_topic_trim(other, 30, &failure));
    OK(walrus_topic_trim(topic, 30, &failure));
    temp_limit_disk(temp, 0);
    walrus_topic_close(topic);
    walrus_topic_close(other);
    temp_log_close(temp);
}

static void use_and_die(struct temp_log *temp, void *context)
{
    (void)context;
    struct walrus_topic *topic = NULL;
    REQUIRE(walrus_topic_open(temp->log, "topic0", 0, NULL, &topic, &failure) == WALRUS_OK);
    for (unsigned i = 0; i < 3000; i++)
        REQUIRE(walrus_topic_configure(topic, &(struct walrus_topic_settings){.sync = {WALRUS_SYNC_EVERY, 1 + i}},
                                       WALRUS_SET_SYNC, &failure) == WALRUS_OK);
}

/* With a catalogue that would be rewritten if there were space, and another retention to store. */
static void the_log_can_be_opened(void **state)
{
    struct temp_log *temp = *state;
    full_log(temp, 6, WALRUS_RETAIN_ALL);
    temp_log_close(temp);
    temp_limit_disk(temp, 0);
    in_child(temp, use_and_die, NULL);
    fill(temp);
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_BYTES, 5000};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "topic0");
    EVENTUALLY(info_of(topic).first_sequence > 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
    assert_false(file_exists(temp, "catalog.new"));
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    temp_log_close(temp);
}

/* What is reserved for blocks to come, in the files of other topics, serves who needs it now. */
static void reserved_space_is_for_all(void **state)
{
    struct temp_log *temp = *state;
    temp->options.block_bytes_max = 4096;
    temp->options.retention.mode = WALRUS_RETAIN_ALL;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "one"), *other = line_topic(temp, "other");
    append_keyed(topic, ENTRY_BYTES, 2000);
    while (log_info_of(temp).reserved_bytes < 100000)
        append_keyed(topic, ENTRY_BYTES, 1);
    fill(temp);
    append_keyed(other, ENTRY_BYTES, 60);
    walrus_topic_close(topic);
    walrus_topic_close(other);
    temp_log_close(temp);
}

/* The catalogue that a repair writes has room, too. */
static void topics_can_be_deleted_after_a_repair(void **state)
{
    struct temp_log *temp = *state;
    const uint8_t damage[] = {1, 2, 3, 4, 5, 6, 7, 8};
    char name[16];
    NEEDS_FAULTS(temp);
    temp_log_open(temp);
    for (size_t i = 0; i < MANY; i++) {
        name_of(i, name);
        walrus_topic_close(line_topic(temp, name));
    }
    temp_log_close(temp);
    file_write(temp, "catalog", damage, sizeof(damage), 64 + 16); /* of the first record, which says which is topic0 */
    assert_true(repair_log(temp) > 0);
    fill(temp);
    temp_log_open(temp);
    for (size_t i = 1; i <= 80; i++) { /* none gives space back, with which the catalogue could grow */
        name_of(i, name);
        OK(walrus_topic_delete(temp->log, name, &failure));
    }
    temp_log_close(temp);
}

/* There is room for the file, and none for the record that says so: each append that is refused would leave one more.
 */
static void a_file_that_is_not_put_on_record_goes(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 2, ENOSPC, MEMORY_FAULT_FOR_GOOD); /* the first: its header */
    FAILS(WALRUS_E_NO_SPACE, walrus_append(topic, "x", 1, 0, NULL, &failure));
    memory_disk_clear_faults(temp->disk);
    EVENTUALLY(!file_exists(temp, "segment-0000000000000001"));
    append_keyed(topic, 100, 3);
    topic = reopen_topic(temp, topic, "t");
    assert_keyed(topic, 0, 3);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_topic_can_be_trimmed),
        LOG_TEST(consuming_gives_space_back),
        LOG_TEST(marks_of_workers_outlast_a_kill),
        LOG_TEST(topics_can_be_deleted),
        LOG_TEST(names_leave_room_for_deletions),
        LOG_TEST(cursors_leave_slots_for_heads),
        LOG_TEST(the_log_can_be_opened),
        LOG_TEST(a_file_that_is_not_put_on_record_goes),
        LOG_TEST(topics_can_be_deleted_after_a_repair),
        LOG_TEST(reserved_space_is_for_all),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
