/* cases_rename.c - conformance of renaming, and of finding a topic after it. */
#include "cases.h"

#include <stdatomic.h>

#include "service/core/broker.h"
#include "support/comes_true.h"

#define HOUR_MS 3600000U

static void note_wake(void *is_woken)
{
    *(atomic_bool *)is_woken = true;
}

static void expect_stream_at(const char *name, const char *wanted)
{
    struct service_topic *opened = open_topic(name, 0);
    expect_stream(opened, wanted);
    service_topic_close(opened);
}

void test_rename(void **state)
{
    static atomic_bool is_woken;
    const struct walrus_read_limits one = {.max_entries = 1};
    struct walrus_entries entries = {0};
    struct service_cursor *cursor = NULL;
    struct service_watch *watch = NULL;
    struct walrus_node node;
    (void)state;
    append_letters(topic, "ab");
    OK(service_cursor_open(topic, NULL, NULL, &cursor, &error));
    OK(service_cursor_take(cursor, &one, 0, 0, &entries, &error));
    OK(service_namespace_create(service, "n", NULL, &error));
    OK(service_topic_rename(service, "t", "n/u", &error));
    FAILS(WALRUS_E_NOT_FOUND, service_lookup(service, "t", &node, &error));
    struct service_topic *successor = open_topic("t", WALRUS_CREATE);
    append_letters(successor, "x");

    is_woken = false;
    OK(service_watch_create(topic, note_wake, &is_woken, &watch, &error));
    append_letters(topic, "c");
    assert_true(COMES_TRUE(is_woken));
    service_watch_destroy(watch);
    OK(service_cursor_acknowledge(cursor, 0, 1, &error));
    OK(service_cursor_close(cursor, &error));
    OK(service_cursor_open(topic, NULL, NULL, &cursor, &error));

    /* The end of the old name's new topic closes no handle of the renamed one. */
    service_topic_close(successor);
    expect_stream_at("t", "x\n");
    OK(service_topic_delete(service, "t", &error));
    OK(service_cursor_read(cursor, &one, 0, &entries, &error));
    expect_entries(&entries, "b");
    OK(service_cursor_close(cursor, &error));
    walrus_entries_free(&entries);
    expect_stream_at("n/u", "a\nb\nc\n");
}

/* In one namespace, so that both topics are on one shard. */
void test_replace(void **state)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    struct walrus_entries entries = {0};
    struct service_cursor *cursor = NULL;
    struct walrus_node node;
    bool restorable = false;
    (void)state;
    OK(service_undo_configure(service, &(struct walrus_undo_settings){HOUR_MS, 1 << 30}, &error));
    struct service_topic *older = open_topic("n/older", WALRUS_CREATE | WALRUS_CREATE_PARENTS);
    struct service_topic *newer = open_topic("n/newer", WALRUS_CREATE);
    append_letters(older, "ab");
    append_letters(newer, "x");
    OK(service_cursor_open(older, NULL, NULL, &cursor, &error));
    OK(service_cursor_read(cursor, &one, 0, &entries, &error));
    OK(service_cursor_close(cursor, &error));
    FAILS(WALRUS_E_EXISTS, service_topic_replace(service, "n/newer", "n/newer", NULL, &error));
    FAILS(WALRUS_E_EXISTS, service_topic_replace(service, "n/newer", "n", NULL, &error));
    FAILS(WALRUS_E_NOT_FOUND, service_topic_replace(service, "n/missing", "n/older", NULL, &error));

    OK(service_topic_replace(service, "n/newer", "n/older", &restorable, &error));
    assert_true(restorable);
    FAILS(WALRUS_E_NOT_FOUND, service_lookup(service, "n/newer", &node, &error));
    FAILS(WALRUS_E_DELETED, service_append(older, "c", 1, 0, NULL, &error));
    append_letters(newer, "y");
    expect_stream_at("n/older", "x\ny\n");
    service_topic_close(older);
    service_topic_close(newer);

    OK(service_topic_restore(service, "n/older", 0, "n/back", &error));
    older = open_topic("n/back", 0);
    OK(service_cursor_open(older, NULL, NULL, &cursor, &error));
    OK(service_cursor_read(cursor, &one, 0, &entries, &error));
    expect_entries(&entries, "b");
    OK(service_cursor_close(cursor, &error));
    walrus_entries_free(&entries);
    service_topic_close(older);
    OK(service_topic_replace(service, "n/back", "n/free", &restorable, &error));
    assert_false(restorable);
}

void test_refused_renames(void **state)
{
    (void)state;
    append_letters(topic, "a");
    service_topic_close(open_topic("other", WALRUS_CREATE));
    service_topic_close(open_topic("parts", WALRUS_CREATE));
    OK(service_topic_split(service, "parts", 2, &error));
    OK(service_namespace_create(service, "n", NULL, &error));
    FAILS(WALRUS_E_NOT_FOUND, service_topic_rename(service, "missing", "u", &error));
    FAILS(WALRUS_E_NOT_FOUND, service_topic_rename(service, "t", "missing/u", &error));
    FAILS(WALRUS_E_EXISTS, service_topic_rename(service, "t", "other", &error));
    FAILS(WALRUS_E_EXISTS, service_topic_rename(service, "t", "n", &error));
    FAILS(WALRUS_E_NOT_TOPIC, service_topic_rename(service, "n", "u", &error));
    FAILS(WALRUS_E_NOT_TOPIC, service_topic_rename(service, "parts", "u", &error));
    FAILS(WALRUS_E_INVALID, service_topic_rename(service, "parts/0", "u", &error));
    FAILS(WALRUS_E_INVALID, service_topic_rename(service, "t", "parts/1", &error));
    FAILS(WALRUS_E_INVALID, service_topic_rename(service, "t", ".u", &error));
    FAILS(WALRUS_E_INVALID, service_topic_rename(service, "t", NULL, &error));
    OK(service_group_reserve(service, "kafka", 0, HOUR_MS, &error));
    OK(service_offsets_commit(service, "kafka", 0, &(struct service_commit){topic, 1, ""}, 1, &error));
    FAILS(WALRUS_E_BUSY, service_topic_rename(service, "t", "u", &error));
    expect_stream_at("t", "a\n");
}

void test_finding_a_renamed_topic(void **state)
{
    const struct walrus_topic_info info = info_of(topic);
    struct topic_identity wanted = {info.id, info.created_ns, "t"};
    struct service_topic *again = NULL;
    char name[WALRUS_NAME_MAX + 1];
    (void)state;
    OK(service_topic_rename(service, "t", "u", &error));
    service_topic_close(open_topic("t", WALRUS_CREATE));
    OK(service_topic_locate(service, &wanted, name, READ_FRESH, &error));
    assert_string_equal(name, "u");
    OK(service_topic_reopen(holder_service(), &wanted, &again, READ_FRESH, &error));
    assert_string_equal(service_topic_name(again), "u");
    assert_false(service_topic_has_lost_name(again));
    OK(service_topic_rename(service, "u", "v", &error));
    assert_true(service_topic_has_lost_name(again));
    service_topic_close(again);

    wanted.created_ns++; /* as if a restored log had given the id out again */
    FAILS(WALRUS_E_DELETED, service_topic_locate(service, &wanted, name, READ_FRESH, &error));
    FAILS(WALRUS_E_DELETED, service_topic_reopen(holder_service(), &wanted, &again, READ_FRESH, &error));
    wanted.created_ns--;
    OK(service_topic_delete(service, "v", &error));
    FAILS(WALRUS_E_DELETED, service_topic_locate(service, &wanted, name, READ_FRESH, &error));
}
