/* test_replace.c - a rename onto an existing topic: what other threads see, and what a crash or a failure leaves. */
#include <walrus/walrus_broker.h>

#include "format/catalog_record.h"
#include "undoing.h"

static uint64_t id_of(struct walrus_log *log, const char *name)
{
    struct walrus_node node;
    return walrus_lookup(log, name, &node, NULL) == WALRUS_OK ? node.id : 0;
}

struct pair {
    uint64_t newer;
    uint64_t older;
};

/* The newer topic has the lower id, so the rule for two topics with one name would choose the wrong one. */
static struct pair create_pair(struct temp_log *temp)
{
    walrus_topic_close(filled_topic(temp, "newer", 2));
    struct walrus_topic *older = filled_topic(temp, "dir/older", 5);
    consume_to(older, 3);
    walrus_topic_close(older);
    OK(walrus_sync(temp->log, &failure));
    return (struct pair){id_of(temp->log, "newer"), id_of(temp->log, "dir/older")};
}

static void expect_replaced(struct temp_log *temp, struct pair pair)
{
    struct walrus_topic *topic = NULL;
    assert_int_equal(id_of(temp->log, "newer"), 0);
    assert_int_equal(id_of(temp->log, "dir/older"), pair.newer);
    FAILS(WALRUS_E_NOT_FOUND, walrus_topic_open_by_id(temp->log, pair.older, &topic, &failure));
    OK(walrus_topic_open_by_id(temp->log, pair.newer, &topic, &failure));
    assert_string_equal(walrus_topic_name(topic), "dir/older");
    assert_keyed(topic, 0, 2);
    walrus_topic_close(topic);
}

static void expect_restorable(struct temp_log *temp)
{
    struct walrus_cursor_info cursor;
    OK(walrus_topic_restore(temp->log, "dir/older", 0, "back", &failure));
    struct walrus_topic *topic = line_topic(temp, "back");
    assert_keyed(topic, 0, 5);
    OK(walrus_cursor_find(topic, NULL, &cursor, NULL, &failure));
    assert_int_equal(cursor.sequence, 3);
    walrus_topic_close(topic);
}

static void the_replaced_topic_can_be_restored_with_its_cursors(void **state)
{
    struct temp_log *temp = undo_log(state, 1 << 20);
    struct pair pair = create_pair(temp);
    struct walrus_topic *older = NULL;
    bool restorable = false;
    OK(walrus_topic_open_by_id(temp->log, pair.older, &older, &failure));
    OK(walrus_topic_rename(temp->log, "newer", "dir/older", WALRUS_REPLACE, &restorable, &failure));
    assert_true(restorable);
    FAILS(WALRUS_E_DELETED, walrus_append(older, "x", 1, 0, NULL, &failure));
    walrus_topic_close(older);
    expect_replaced(temp, pair);
    reopen(temp);
    expect_replaced(temp, pair);
    expect_restorable(temp);
    temp_log_close(temp);
}

static void a_topic_that_undo_cannot_keep_is_deleted_for_good(void **state)
{
    struct temp_log *temp = undo_log(state, 0);
    struct pair pair = create_pair(temp);
    bool restorable = true;
    OK(walrus_topic_rename(temp->log, "newer", "dir/older", WALRUS_REPLACE, &restorable, &failure));
    assert_false(restorable);
    reopen(temp);
    expect_replaced(temp, pair);
    FAILS(WALRUS_E_NOT_FOUND, walrus_topic_restore(temp->log, NULL, pair.older, "back", &failure));
    temp_log_close(temp);
}

static void what_cannot_be_replaced(void **state)
{
    struct temp_log *temp = undo_log(state, 1 << 20);
    struct pair pair = create_pair(temp);
    walrus_topic_close(line_topic(temp, "parts"));
    OK(walrus_topic_split(temp->log, "parts", 2, &failure));
    FAILS(WALRUS_E_EXISTS, walrus_topic_rename(temp->log, "newer", "newer", WALRUS_REPLACE, NULL, &failure));
    FAILS(WALRUS_E_EXISTS, walrus_topic_rename(temp->log, "newer", "dir", WALRUS_REPLACE, NULL, &failure));
    FAILS(WALRUS_E_EXISTS, walrus_topic_rename(temp->log, "newer", "parts", WALRUS_REPLACE, NULL, &failure));
    FAILS(WALRUS_E_INVALID, walrus_topic_rename(temp->log, "newer", "parts/0", WALRUS_REPLACE, NULL, &failure));
    FAILS(WALRUS_E_NOT_FOUND, walrus_topic_rename(temp->log, "missing", "dir/older", WALRUS_REPLACE, NULL, &failure));

    struct walrus_topic *older = line_topic(temp, "dir/older");
    OK(walrus_group_reserve(temp->log, "kafka", 0, HOUR_MS, &failure));
    OK(walrus_offsets_commit(temp->log, "kafka", 0, &(struct walrus_commit){older, 1}, 1, NULL, &failure));
    FAILS(WALRUS_E_BUSY, walrus_topic_rename(temp->log, "newer", "dir/older", WALRUS_REPLACE, NULL, &failure));
    walrus_topic_close(older);
    assert_int_equal(id_of(temp->log, "newer"), pair.newer);
    assert_int_equal(id_of(temp->log, "dir/older"), pair.older);
    temp_log_close(temp);
}

struct onlooker {
    struct walrus_log *log;
    uint64_t older;
    unsigned syncs;
    unsigned wrong;
};

static void look_up_at_sync(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct onlooker *onlooker = context;
    (void)disk;
    if (kind == MEMORY_DISK_SYNC) {
        onlooker->syncs++;
        onlooker->wrong += id_of(onlooker->log, "dir/older") != onlooker->older;
    }
}

static void the_name_keeps_its_topic_until_the_change_is_durable(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
    knobs->threads = false;
    temp_log_open(temp);
    struct pair pair = create_pair(temp);
    struct onlooker onlooker = {temp->log, pair.older};
    knobs->on_operation_context = &onlooker;
    knobs->on_operation = look_up_at_sync;
    OK(walrus_topic_rename(temp->log, "newer", "dir/older", WALRUS_REPLACE, NULL, &failure));
    knobs->on_operation = NULL;
    assert_true(onlooker.syncs > 0 && onlooker.wrong == 0);
    temp_log_close(temp);
}

static void a_replacement_outlasts_a_power_cut(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_node before;
    struct walrus_node after;
    NEEDS_FAULTS(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    undo_log(state, 1 << 20);
    struct pair pair = create_pair(temp);
    OK(walrus_topic_rename(temp->log, "newer", "dir/older", WALRUS_REPLACE, NULL, &failure));
    OK(walrus_lookup(temp->log, "dir/older", &before, &failure));
    struct memory_disk *cut = memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_LOSES_ALL);
    temp_log_close(temp);
    memory_disk_destroy(temp->disk);
    temp->disk = cut;

    temp_log_open(temp);
    expect_replaced(temp, pair);
    OK(walrus_lookup(temp->log, "dir/older", &after, &failure));
    assert_int_equal(after.changed_ns, before.changed_ns);
    expect_restorable(temp);
    temp_log_close(temp);
}

static void a_failed_write_leaves_both_topics(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    undo_log(state, 1 << 20);
    struct pair pair = create_pair(temp);
    OK(walrus_topic_rename(temp->log, "newer", "first", 0, NULL, &failure));
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_IO, walrus_topic_rename(temp->log, "first", "dir/older", WALRUS_REPLACE, NULL, &failure));
    assert_int_equal(id_of(temp->log, "dir/older"), pair.older);
    reopen(temp);
    assert_int_equal(id_of(temp->log, "first"), pair.newer);
    assert_int_equal(id_of(temp->log, "dir/older"), pair.older);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(the_replaced_topic_can_be_restored_with_its_cursors),
        LOG_TEST(a_topic_that_undo_cannot_keep_is_deleted_for_good),
        LOG_TEST(what_cannot_be_replaced),
        LOG_TEST(the_name_keeps_its_topic_until_the_change_is_durable),
        LOG_TEST(a_replacement_outlasts_a_power_cut),
        LOG_TEST(a_failed_write_leaves_both_topics),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
