/* Unlinking, restoring and purging partitioned topics, with interruptions and beside other topics of the same name. */
#include <string.h>

#include "service/consumer/partitions_rig.h"

typedef int deleted_visitor(const struct walrus_deleted_topic *topic, void *context);

static deleted_visitor *visitor;
static uint64_t clock_step_ns; /* the clock was set back by this much before all deletions */
static bool is_old_daemon;     /* it sends no details */

static int visit_with_step(const struct walrus_deleted_topic *topic, void *context)
{
    struct walrus_deleted_topic shown = *topic;

    if (is_old_daemon)
        shown.named_ns = shown.namespace_ns = shown.partitions = 0;
    shown.deleted_ns -= clock_step_ns;
    return visitor(&shown, context);
}

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
__typeof__(service_deleted_list) __real_service_deleted_list, __wrap_service_deleted_list;

enum walrus_code __wrap_service_deleted_list(struct service *service, deleted_visitor *visit, void *context,
                                             struct walrus_error *failure)
{
    visitor = visit;
    return __real_service_deleted_list(service, visit_with_step, context, failure);
}

/* The disk is low, so a topic above the byte limit is not kept. */
bool __wrap_undo_has_room_for(struct walrus_log *log, uint64_t bytes);

bool __wrap_undo_has_room_for(struct walrus_log *log, uint64_t bytes)
{
    struct walrus_undo_info undo;

    return walrus_undo_info(log, &undo, NULL) == WALRUS_OK && undo.settings.time_ms > 0 && bytes <= undo.settings.bytes;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static enum walrus_code open_to_produce(const char *name)
{
    struct service_topic *topic = NULL;
    enum walrus_code code = service_topic_open(rig_log, name, WALRUS_CREATE, NULL, &topic, &error);

    service_topic_close(topic);
    return code;
}

static void test_interrupted_unlink_and_restore(void **state)
{
    bool interrupted = true;
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_filled("o", 6); /* an older and larger topic of the name must not get in the way */
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    create_filled("o", 3);
    for (int steps = 2; interrupted; steps++) {
        steps_left = steps;
        interrupted = ends_early(partitions_unlink(rig_log, "o", NULL, &error));
        if (interrupted) {
            struct partitions found;

            OK(partitions_find(rig_log, "o", &found, &error));
            assert_int_equal(partitions_open(&found, 0, WALRUS_CREATE, &(struct service_topic *){NULL}, &error),
                             WALRUS_E_DELETED);
            assert_int_equal(open_to_produce("o/0"), WALRUS_E_DELETED);
            OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
            assert_whole("o", 3, true);
            OK(partitions_unlink(rig_log, "o", NULL, &error));
        }
        assert_false(exists("o"));
        steps_left = steps - 2;
        if (ends_early(partitions_restore(rig_log, "o", NULL, &lost, &error)))
            OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
        assert_whole("o", 3, true);
        assert_int_equal(lost, 0);
    }
    assert_int_equal(partitions_restore(rig_log, "o", NULL, &lost, &error), WALRUS_E_EXISTS);
    OK(partitions_restore(rig_log, "o", "x/old", &lost, &error));
    assert_whole("x/old", 6, true);
}

/* A `count` of 0 means a plain topic. Only `filled` gets an entry, if it is not NULL. */
static void create_and_unlink(uint32_t count, const char *filled)
{
    struct service_topic *topic = NULL;

    if (count == 0)
        OK(service_topic_open(rig_log, "o", WALRUS_CREATE, &settings, &topic, &error));
    else
        OK(partitions_create(rig_log, "o", count, &settings, &error));
    service_topic_close(topic);
    if (filled != NULL)
        append(filled, 1, 1);
    OK(partitions_unlink(rig_log, "o", NULL, &error));
}

/* Restores and deletes a topic, which must be what create_and_unlink() makes of these arguments. */
static void assert_restores(uint32_t count, const char *filled)
{
    char name[WALRUS_NAME_MAX + 1];
    struct partitions found;
    uint32_t lost;

    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    assert_int_equal(lost, 0);
    OK(partitions_find(rig_log, "o", &found, &error));
    assert_int_equal(found.is_directory ? found.count : 0, count);
    for (uint32_t i = 0; i < found.count; i++)
        assert_int_equal(info_of("o", i, 0).next_sequence,
                         filled != NULL && strcmp(partitions_name(&found, i, name), filled) == 0);
    OK(partitions_delete(rig_log, "o", &error));
}

static void test_a_restore_prefers_a_topic_with_entries(void **state)
{
    (void)state;
    keep_for_undo(1U << 30);
    create_and_unlink(0, "o");
    create_and_unlink(4, NULL);
    create_and_unlink(3, "o/1");
    create_and_unlink(0, "o");
    create_and_unlink(2, "o/0");
    create_and_unlink(0, NULL);

    assert_restores(2, "o/0");
    assert_restores(0, "o");
    assert_restores(3, "o/1");
    assert_restores(0, "o");
    assert_restores(0, NULL);
    assert_restores(4, NULL);
}

static void test_an_interrupted_restore_mixes_no_topics(void **state)
{
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_and_unlink(4, "o/2");
    create_and_unlink(0, "o");
    for (int steps = 0;; steps++) {
        create_and_unlink(3, "o/0");
        create_and_unlink(0, NULL);
        steps_left = steps;
        if (!ends_early(partitions_restore(rig_log, "o", NULL, &lost, &error)))
            break;
        assert_restores(3, "o/0");
    }
    assert_int_equal(info_of("o", 0, 0).next_sequence, 1);
    OK(partitions_delete(rig_log, "o", &error));
    assert_restores(0, "o");
    assert_restores(4, "o/2");
}

static void test_an_interrupted_unlink_gets_its_empty_partition_back(void **state)
{
    (void)state;
    keep_for_undo(1U << 30);
    create_and_unlink(2, "o/0");
    create_and_unlink(0, "o");
    OK(partitions_create(rig_log, "o", 2, &settings, &error));
    append("o/1", 1, 1);
    steps_left = 2;
    assert_true(ends_early(partitions_unlink(rig_log, "o", NULL, &error)));
    assert_true(!exists("o/0") && exists("o/1"));
    assert_restores(2, "o/1");
}

/* Tries a restore when the deletion of a new topic has ended after `gone` of its three partitions. */
static void assert_gaps_stay(int gone)
{
    uint32_t lost;

    create_filled("o", 3);
    steps_left = 1 + gone;
    assert_true(ends_early(partitions_delete(rig_log, "o", &error)));
    assert_int_equal(partitions_restore(rig_log, "o", NULL, &lost, &error), WALRUS_E_EXISTS);
    assert_false(exists("o/0"));
    OK(partitions_delete(rig_log, "o", &error));
}

static void test_a_restore_fills_no_gaps_of_an_interrupted_deletion(void **state)
{
    (void)state;
    keep_for_undo(1U << 30);
    for (uint32_t count = 2; count <= 4; count++) {
        /* An empty directory with room for all partitions may be the kept topic's own. */
        for (int gone = 1; gone <= (count <= 3 ? 2 : 3); gone++) {
            create_and_unlink(count, "o/0");
            assert_gaps_stay(gone);
            assert_restores(count, "o/0");
        }
    }

    create_and_unlink(3, "o/2");
    create_and_unlink(2, "o/0");
    assert_gaps_stay(3);

    keep_for_undo(4U << 20);
    for (int gone = 1; gone <= 2; gone++) {
        create_filled("o", 3);
        append(gone == 1 ? "o/0" : "o/2", 6, 1 << 20); /* too large to be kept */
        OK(partitions_unlink(rig_log, "o", NULL, &error));
        assert_gaps_stay(gone);
    }
}

static void test_a_restore_fills_no_gaps_of_an_interrupted_creation(void **state)
{
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_filled("o", 3);
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    steps_left = 2;
    assert_true(ends_early(partitions_create(rig_log, "o", 3, &settings, &error)));
    assert_int_equal(partitions_restore(rig_log, "o", NULL, &lost, &error), WALRUS_E_EXISTS);
    assert_true(exists("o/0") && !exists("o/1"));

    steps_left = 2;
    assert_true(ends_early(partitions_restore(rig_log, "o", "old", &lost, &error)));
    assert_true(exists("old/0") != exists("old/1"));
    OK(partitions_restore(rig_log, "o", "old", &lost, &error));
    assert_whole("old", 3, true);
}

static void test_an_interrupted_restore_replaces_no_lost_partition_with_an_older_one(void **state)
{
    bool interrupted = true;
    uint32_t lost;

    (void)state;
    keep_for_undo(4U << 20);
    for (int steps = 0; interrupted; steps++) {
        create_and_unlink(2, "o/0");
        create_filled("o", 2);
        append("o/0", 6, 1 << 20);
        OK(partitions_unlink(rig_log, "o", NULL, &error));
        steps_left = steps;
        interrupted = ends_early(partitions_restore(rig_log, "o", NULL, &lost, &error));
        if (interrupted && !exists("o/0"))
            OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
        assert_int_equal(info_of("o", 0, 0).next_sequence, 0);
        assert_int_equal(info_of("o", 1, 0).next_sequence, 2);
        assert_settings("o", 0);
        OK(partitions_delete(rig_log, "o", &error));
        OK(partitions_purge(rig_log, "o", &(uint64_t){0}, &error));
    }
}

static void test_interruptions_with_partitions_that_undo_cannot_keep(void **state)
{
    bool interrupted = true;
    uint32_t lost;

    (void)state;
    keep_for_undo(4U << 20);
    for (int steps = 2; interrupted; steps++) {
        create_filled("o", 2);
        append("o/1", 6, 1 << 20);
        steps_left = steps;
        interrupted = ends_early(partitions_unlink(rig_log, "o", NULL, &error));
        OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
        assert_int_equal(info_of("o", 0, 0).next_sequence, 1);
        assert_settings("o", 1);
        OK(partitions_delete(rig_log, "o", &error));
    }

    create_filled("o", 2);
    append("o/0", 6, 1 << 20);
    append("o/1", 6, 1 << 20);
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    steps_left = 2;
    assert_true(ends_early(partitions_restore(rig_log, "o", NULL, &lost, &error)));
    assert_true(exists("o/0") && !exists("o/1"));
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    assert_true(exists("o/1"));
}

static void test_a_partition_that_undo_cannot_keep(void **state)
{
    bool restorable = true;
    uint32_t lost;

    (void)state;
    keep_for_undo(4U << 20);
    create_and_unlink(3, "o/2");
    create_filled("o", 3);
    append("o/2", 6, 1 << 20);
    OK(partitions_unlink(rig_log, "o", &restorable, &error));
    assert_false(restorable);
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    assert_int_equal(lost, 1);
    assert_int_equal(info_of("o", 1, 0).next_sequence, 2);
    assert_int_equal(info_of("o", 2, 0).next_sequence, 0);
    assert_settings("o", 2);
    OK(partitions_delete(rig_log, "o", &error));
    assert_restores(3, "o/2");
}

static void test_a_restore_gives_no_more_access(void **state)
{
    struct walrus_node node;
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_filled("o", 2);
    OK(service_set_attributes(rig_log, "o", &(struct walrus_attributes){.mode = 0700}, &error));
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    OK(service_lookup(rig_log, "o", &node, &error));
    assert_int_equal(node.attributes.mode, 0700);
}

static void test_purge_spares_an_ordinary_namespace(void **state)
{
    struct service_topic *topic = NULL;
    uint64_t purged;

    (void)state;
    keep_for_undo(1U << 30);
    create_and_unlink(4, NULL);
    create_and_unlink(3, NULL);
    OK(service_topic_open(rig_log, "n/0", WALRUS_CREATE | WALRUS_CREATE_PARENTS, NULL, &topic, &error));
    service_topic_close(topic);
    OK(partitions_unlink(rig_log, "n/0", NULL, &error));
    assert_int_equal(partitions_purge(rig_log, "n", &purged, &error), WALRUS_E_NOT_FOUND);
    OK(partitions_purge(rig_log, "o", &purged, &error));
    assert_int_equal(purged, 7);
}

static void test_a_step_of_the_clock_stops_no_restore(void **state)
{
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_filled("o", 3);
    clock_step_ns = UINT64_C(3600000000000);
    steps_left = 2;
    assert_true(ends_early(partitions_unlink(rig_log, "o", NULL, &error)));
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    steps_left = 2;
    assert_true(ends_early(partitions_restore(rig_log, "o", NULL, &lost, &error)));
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));

    clock_step_ns = -clock_step_ns; /* as if it was set back after the deletion */
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    steps_left = 2;
    assert_true(ends_early(partitions_restore(rig_log, "o", "new", &lost, &error)));
    OK(partitions_restore(rig_log, "o", "new", &lost, &error));
    clock_step_ns = 0;
    assert_whole("new", 3, true);
}

static void test_a_restore_fills_no_gaps_under_another_name(void **state)
{
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_filled("o", 2);
    steps_left = 2;
    assert_true(ends_early(partitions_create(rig_log, "other", 2, &settings, &error)));
    steps_left = 1;
    assert_true(ends_early(partitions_grow(rig_log, "t", 2, &error)));
    assert_true(exists("t/0") && !exists("t/1"));
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    assert_int_equal(partitions_restore(rig_log, "o", "t", &lost, &error), WALRUS_E_EXISTS);
    assert_int_equal(partitions_restore(rig_log, "o", "other", &lost, &error), WALRUS_E_EXISTS);
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    assert_whole("o", 2, true);
}

static int find_last_id(const struct walrus_deleted_topic *topic, void *context)
{
    struct walrus_deleted_topic *wanted = context;

    if (strcmp(topic->name, wanted->name) == 0)
        wanted->id = topic->id;
    return 0;
}

/* Frees one partition of the last topic "o", as its shard could. */
static void lose(uint32_t index)
{
    char name[WALRUS_NAME_MAX + 1];
    struct walrus_deleted_topic wanted = {
        .name = partitions_name(&(struct partitions){.name = "o", .is_directory = true}, index, name)};

    OK(service_deleted_list(rig_log, find_last_id, &wanted, &error));
    OK(service_topic_purge(rig_log, name, wanted.id, NULL, &error));
}

/* `lost_bits` has a bit for each of the three partitions that undo loses. */
static void restore_a_part(uint32_t older_count, unsigned lost_bits, int steps, const char *name)
{
    struct partitions found;
    uint32_t lost;

    create_filled("o", older_count);
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    create_filled("o", 3);
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    for (uint32_t i = 0; i < 3; i++) {
        if (lost_bits & 1U << i)
            lose(i);
    }
    steps_left = steps;
    if (!ends_early(partitions_restore(rig_log, "o", name, &lost, &error)))
        assert_int_equal(lost, __builtin_popcount(lost_bits));
    else if (partitions_restore(rig_log, "o", name, &lost, &error) != WALRUS_OK)
        assert_non_null(strstr(error.message, "'new' exists, and its interrupted restore is now finished"));
    OK(partitions_find(rig_log, name, &found, &error));
    assert_int_equal(found.count, 3);
    for (uint32_t i = 0; i < 3; i++)
        assert_int_equal(info_of(name, i, 0).next_sequence, lost_bits & 1U << i ? 0 : i + 1);
    OK(partitions_delete(rig_log, name, &error));
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    assert_whole("o", older_count, true);
    OK(partitions_delete(rig_log, "o", &error));
}

static void test_a_partly_kept_topic_has_its_count_and_only_its_entries(void **state)
{
    (void)state;
    keep_for_undo(1U << 30);
    for (uint32_t older_count = 2; older_count <= 4; older_count++) {
        for (unsigned lost_bits = 0; lost_bits < 7; lost_bits++) {
            for (int steps = 1; steps <= 4; steps++) {
                restore_a_part(older_count, lost_bits, steps, "o");
                restore_a_part(older_count, lost_bits, steps, "new");
            }
        }
    }
}

static void test_a_half_restored_topic_that_is_unlinked_again_comes_back_whole(void **state)
{
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_filled("o", 3);
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    steps_left = 2;
    assert_true(ends_early(partitions_restore(rig_log, "o", NULL, &lost, &error)));
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    assert_whole("o", 3, true);
}

static void test_a_restore_fills_no_gaps_that_happen_to_fit(void **state)
{
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_filled("o", 2);
    steps_left = 2;
    assert_true(ends_early(partitions_create(rig_log, "other", 2, &settings, &error)));
    steps_left = 1;
    assert_true(ends_early(partitions_grow(rig_log, "t", 2, &error)));
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    lose(0);
    assert_int_equal(partitions_restore(rig_log, "o", "t", &lost, &error), WALRUS_E_EXISTS);
    assert_int_equal(partitions_restore(rig_log, "o", "other", &lost, &error), WALRUS_E_EXISTS);
}

static void test_a_restore_finishes_when_undo_keeps_nothing_more(void **state)
{
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_and_unlink(2, "o/1");
    lose(0);
    steps_left = 2;
    assert_true(ends_early(partitions_restore(rig_log, "o", NULL, &lost, &error)));
    assert_true(exists("o/1"));
    if (is_old_daemon) {
        assert_int_equal(partitions_restore(rig_log, "typo", "o", &lost, &error), WALRUS_E_NOT_FOUND);
        assert_non_null(strstr(error.message, "topic grow"));
    }
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    assert_int_equal(lost, 1);
    assert_settings("o", 0);
    assert_int_equal(partitions_restore(rig_log, "o", NULL, &lost, &error), WALRUS_E_NOT_FOUND);

    OK(partitions_unlink(rig_log, "o", NULL, &error));
    steps_left = 2;
    assert_true(ends_early(partitions_restore(rig_log, "o", "new", &lost, &error)));
    assert_int_equal(partitions_restore(rig_log, "new", NULL, &lost, &error), WALRUS_E_NOT_FOUND);
}

/* The caller may mean a topic that is still in undo, so the call must not succeed. */
static void test_finishing_a_restore_under_another_name_is_no_success(void **state)
{
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_filled("other", 2);
    OK(partitions_unlink(rig_log, "other", NULL, &error));
    create_and_unlink(2, "o/1");
    lose(0);
    steps_left = 2;
    assert_true(ends_early(partitions_restore(rig_log, "o", "new", &lost, &error)));
    assert_int_equal(partitions_restore(rig_log, "other", "new", &lost, &error), WALRUS_E_EXISTS);
    assert_int_equal(info_of("new", 0, 0).next_sequence, 0);
    OK(partitions_restore(rig_log, "other", NULL, &lost, &error));
    assert_whole("other", 2, true);
}

static void rename_and_begin_to_grow(const char *name, const char *new_name)
{
    OK(service_topic_rename(rig_log, name, new_name, &error));
    steps_left = 1;
    assert_true(ends_early(partitions_grow(rig_log, new_name, 2, &error)));
}

static void test_a_restore_fills_no_renamed_and_half_grown_topic(void **state)
{
    struct service_topic *topic = NULL;
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    OK(service_topic_open(rig_log, "u", WALRUS_CREATE, NULL, &topic, &error));
    service_topic_close(topic);
    create_filled("o", 2);
    rename_and_begin_to_grow("t", "before");
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    rename_and_begin_to_grow("u", "after");
    assert_int_equal(partitions_restore(rig_log, "o", "after", &lost, &error), WALRUS_E_EXISTS);
    lose(0);
    assert_int_equal(partitions_restore(rig_log, "o", "before", &lost, &error), WALRUS_E_EXISTS);
    assert_int_equal(partitions_restore(rig_log, "o", "after", &lost, &error), WALRUS_E_EXISTS);

    OK(service_topic_open(rig_log, "u", WALRUS_CREATE, NULL, &topic, &error));
    service_topic_close(topic);
    OK(partitions_purge(rig_log, "o", &(uint64_t){0}, &error));
    create_and_unlink(2, "o/0");
    lose(1);
    rename_and_begin_to_grow("u", "last");
    assert_int_equal(partitions_restore(rig_log, "o", "last", &lost, &error), WALRUS_E_EXISTS);
}

static void test_a_renamed_topic_gets_no_partition_of_its_predecessor(void **state)
{
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_and_unlink(3, "o/2");
    OK(service_topic_rename(rig_log, "t", "o", &error));
    OK(partitions_grow(rig_log, "o", 3, &error));
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    lose(2);
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    assert_int_equal(lost, 1);
    assert_int_equal(info_of("o", 2, 0).next_sequence, 0);
}

static void test_a_partition_that_was_restored_alone_finds_its_topic_again(void **state)
{
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_and_unlink(4, "o/1");
    create_and_unlink(3, "o/2");
    lose(1);
    OK(partitions_restore(rig_log, "o/0", NULL, &lost, &error));
    OK(partitions_unlink(rig_log, "o/0", NULL, &error));
    OK(service_namespace_remove(rig_log, "o", &error));
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    assert_int_equal(info_of("o", 1, 0).next_sequence, 0);
    assert_int_equal(info_of("o", 2, 0).next_sequence, 1);
    assert_false(exists("o/3"));
}

static uint32_t mode_of(const char *name)
{
    struct walrus_node node;

    OK(service_lookup(rig_log, name, &node, &error));
    return node.attributes.mode;
}

/* The steps are the directory, each of three partitions, and the directory's mode. */
static void begin_restore_as_new(int steps)
{
    keep_for_undo(1U << 30);
    create_filled("o", 3);
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    steps_left = steps;
    assert_int_equal(ends_early(partitions_restore(rig_log, "o", "new", &(uint32_t){0}, &error)), steps < 4);
}

static void test_no_producer_takes_the_place_of_a_kept_partition(void **state)
{
    struct partitions found;

    (void)state;
    for (int steps = 1; steps <= 3; steps++) {
        begin_restore_as_new(steps);
        OK(partitions_find(rig_log, "new", &found, &error));
        assert_int_equal(partitions_open(&found, 2, WALRUS_CREATE, &(struct service_topic *){NULL}, &error),
                         WALRUS_E_DELETED);
        assert_int_equal(open_to_produce("new/2"), WALRUS_E_DELETED);
        assert_int_equal(partitions_create(rig_log, "new", 3, &settings, &error), WALRUS_E_EXISTS);
        OK(partitions_restore(rig_log, "o", "new", &(uint32_t){0}, &error));
        assert_whole("new", 3, true);
        assert_int_equal(mode_of("new"), 0750);
        OK(partitions_delete(rig_log, "new", &error));
    }
}

static void test_a_repeat_continues_its_topic_after_a_newer_one_was_deleted(void **state)
{
    (void)state;
    begin_restore_as_new(2);
    create_and_unlink(2, "o/1");
    OK(partitions_restore(rig_log, "o", "new", &(uint32_t){0}, &error));
    assert_whole("new", 3, true);
    assert_restores(2, "o/1");
}

/* An older version has opened the log since the interruption, or holds it now. */
static void test_a_repeat_finds_partitions_that_have_lost_their_details(void **state)
{
    uint32_t lost = 0;

    (void)state;
    begin_restore_as_new(2);
    is_old_daemon = true;
    const enum walrus_code of_wrong_name = partitions_restore(rig_log, "new", NULL, &lost, &error);
    const enum walrus_code code = partitions_restore(rig_log, "o", "new", &lost, &error);
    is_old_daemon = false;
    assert_int_equal(of_wrong_name, WALRUS_E_NOT_FOUND);
    OK(code);
    assert_whole("new", 3, true);

    OK(partitions_unlink(rig_log, "new", NULL, &error));
    steps_left = 2;
    assert_true(ends_early(partitions_restore(rig_log, "new", NULL, &lost, &error)));
    is_old_daemon = true;
    (void)partitions_restore(rig_log, "new", NULL, &lost, &error);
    is_old_daemon = false;
    assert_whole("new", 3, true);
}

/* The topics of an ordinary namespace have records like those of an older version. */
static void test_records_without_details_do_not_continue_another_restore(void **state)
{
    struct service_topic *topic = NULL;

    (void)state;
    keep_for_undo(1U << 30);
    create_filled("other", 2);
    OK(service_topic_open(rig_log, "o/1", WALRUS_CREATE | WALRUS_CREATE_PARENTS, &settings, &topic, &error));
    service_topic_close(topic);
    OK(service_topic_unlink(rig_log, "o/1", NULL, &error));
    OK(service_namespace_remove(rig_log, "o", &error));
    OK(partitions_unlink(rig_log, "other", NULL, &error));
    steps_left = 2;
    assert_true(ends_early(partitions_restore(rig_log, "other", "o", &(uint32_t){0}, &error)));
    assert_int_equal(partitions_restore(rig_log, "o", NULL, &(uint32_t){0}, &error), WALRUS_E_EXISTS);
    assert_false(exists("o/1"));
}

static void test_a_complete_topic_loses_the_mark_of_its_restore(void **state)
{
    (void)state;
    begin_restore_as_new(4);
    assert_int_equal(mode_of("new"), is_old_daemon ? 04750 : 05750);
    assert_int_equal(partitions_restore(rig_log, "o", "new", &(uint32_t){0}, &error), WALRUS_E_NOT_FOUND);
    assert_int_equal(mode_of("new"), 0750);
    OK(partitions_delete(rig_log, "new", &error));

    begin_restore_as_new(2);
    OK(partitions_grow(rig_log, "new", 3, &error));
    assert_int_equal(mode_of("new"), 0750);
}

static void test_a_finished_restore_fills_no_later_gaps(void **state)
{
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_and_unlink(2, "o/1");
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    steps_left = 1;
    assert_true(ends_early(partitions_grow(rig_log, "o", 3, &error)));
    assert_int_equal(partitions_restore(rig_log, "o", NULL, &lost, &error), WALRUS_E_NOT_FOUND);
    OK(open_to_produce("o/2"));
    steps_left = 2;
    assert_true(ends_early(partitions_delete(rig_log, "o", &error)));
    assert_int_equal(partitions_restore(rig_log, "o", NULL, &lost, &error), WALRUS_E_NOT_FOUND);
    assert_false(exists("o/0"));
}

static void test_a_restore_does_not_continue_that_of_another_topic(void **state)
{
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_and_unlink(3, "o/0");
    create_filled("o", 3);
    create_filled("other", 3);
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    OK(partitions_unlink(rig_log, "other", NULL, &error));
    steps_left = 2;
    assert_true(ends_early(partitions_restore(rig_log, "o", "new", &lost, &error)));
    assert_int_equal(partitions_restore(rig_log, "other", "new", &lost, &error), WALRUS_E_EXISTS);
    assert_false(exists("new/1"));
    OK(partitions_restore(rig_log, "o", "new", &lost, &error));
    assert_whole("new", 3, true);
}

static void test_a_restore_reports_a_partition_that_was_created_again(void **state)
{
    struct service_topic *topic = NULL;
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_and_unlink(3, "o/1");
    steps_left = 2;
    assert_true(ends_early(partitions_restore(rig_log, "o", NULL, &lost, &error)));
    OK(service_topic_open(rig_log, "o/1", WALRUS_CREATE | WALRUS_EXCLUSIVE, &settings, &topic, &error));
    service_topic_close(topic);
    assert_int_equal(partitions_restore(rig_log, "o", NULL, &lost, &error), WALRUS_E_EXISTS);
    assert_true(exists("o/2"));
    OK(partitions_restore(rig_log, "o/1", "old", &lost, &error));
    assert_int_equal(info_of("old", 0, 0).next_sequence, 1);
}

static void test_an_older_topic_in_undo_stops_no_producer(void **state)
{
    (void)state;
    keep_for_undo(1U << 30);
    create_and_unlink(2, "o/1");
    steps_left = 2;
    assert_true(ends_early(partitions_create(rig_log, "o", 2, &settings, &error)));
    OK(open_to_produce("o/1"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_interrupted_unlink_and_restore),
        RIG_TEST(test_a_restore_prefers_a_topic_with_entries),
        RIG_TEST(test_an_interrupted_restore_mixes_no_topics),
        RIG_TEST(test_an_interrupted_unlink_gets_its_empty_partition_back),
        RIG_TEST(test_a_restore_fills_no_gaps_of_an_interrupted_deletion),
        RIG_TEST(test_a_restore_fills_no_gaps_of_an_interrupted_creation),
        RIG_TEST(test_an_interrupted_restore_replaces_no_lost_partition_with_an_older_one),
        RIG_TEST(test_interruptions_with_partitions_that_undo_cannot_keep),
        RIG_TEST(test_a_partition_that_undo_cannot_keep),
        RIG_TEST(test_a_restore_gives_no_more_access),
        RIG_TEST(test_purge_spares_an_ordinary_namespace),
        RIG_TEST(test_a_restore_fills_no_gaps_under_another_name),
        RIG_TEST(test_a_step_of_the_clock_stops_no_restore),
        RIG_TEST(test_a_restore_fills_no_gaps_that_happen_to_fit),
        RIG_TEST(test_a_restore_finishes_when_undo_keeps_nothing_more),
        RIG_TEST(test_a_restore_fills_no_renamed_and_half_grown_topic),
        RIG_TEST(test_no_producer_takes_the_place_of_a_kept_partition),
        RIG_TEST(test_a_complete_topic_loses_the_mark_of_its_restore),
        RIG_TEST(test_a_finished_restore_fills_no_later_gaps),
        RIG_TEST(test_a_restore_reports_a_partition_that_was_created_again),
    };
    const struct CMUnitTest with_details[] = {
        RIG_TEST(test_a_partly_kept_topic_has_its_count_and_only_its_entries),
        RIG_TEST(test_a_half_restored_topic_that_is_unlinked_again_comes_back_whole),
        RIG_TEST(test_a_renamed_topic_gets_no_partition_of_its_predecessor),
        RIG_TEST(test_a_restore_does_not_continue_that_of_another_topic),
        RIG_TEST(test_an_older_topic_in_undo_stops_no_producer),
        RIG_TEST(test_a_repeat_continues_its_topic_after_a_newer_one_was_deleted),
        RIG_TEST(test_finishing_a_restore_under_another_name_is_no_success),
        RIG_TEST(test_a_repeat_finds_partitions_that_have_lost_their_details),
        RIG_TEST(test_records_without_details_do_not_continue_another_restore),
        RIG_TEST(test_a_partition_that_was_restored_alone_finds_its_topic_again),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL) + cmocka_run_group_tests(with_details, NULL, NULL);

    is_old_daemon = true;
    return failed + cmocka_run_group_tests_name("with an old daemon", tests, NULL, NULL);
}
