/* The router of `near` works with copies that lag or are unavailable. It must fail rather than answer wrongly. */
#include <errno.h>
#include <string.h>

#include "races.h"
#include "network/cluster/shards/directory.h"
#include "service/core/broker.h"

#define HOUR_MS 3600000U
#define HOUR_NS (UINT64_C(1000000) * HOUR_MS)

static int count_node(const struct walrus_node *node, void *count)
{
    (void)node;
    ++*(unsigned *)count;
    return 0;
}

static unsigned count_children(const char *name)
{
    unsigned count = 0;
    OK(service_list(near->router, name, count_node, &count, &error));
    return count;
}

/* ---- names ---- */

void test_a_listing_has_what_another_node_has_created(void **state)
{
    unsigned count = 0;
    (void)state;
    lagging_old_shard_count = 1;
    assert_true(put_letter(far, "n/t", 'x'));
    assert_int_equal(count_children(""), 1);
    assert_true(put_letter(far, "n/u", 'x'));
    assert_int_equal(count_children("n"), 2);

    OK(service_partitions_create(near->router, "orders", NULL, 2, &error));
    assert_true(put_letter(far, "orders/1", 'x'));
    assert_int_equal(count_children("orders"), 1);
    assert_true(put_letter(far, "t", 'x'));
    OK(service_list_topics(near->router, count_node, &count, &error));
    assert_int_equal(count, 4);
}

void test_a_change_finds_what_another_node_has_created(void **state)
{
    struct walrus_node found;
    (void)state;
    lagging_old_shard_count = 1;
    assert_true(put_letter(far, "a", 'a'));
    OK(service_topic_delete(near->router, "a", &error));

    assert_true(put_letter(far, "b", 'b'));
    unlink_topic(far->router, "b");
    OK(service_topic_restore(near->router, "b", 0, NULL, &error));

    OK(service_lookup(far->router, "b", &found, &error));
    unlink_topic(far->router, "b");
    OK(service_topic_restore(near->router, NULL, found.id, NULL, &error));

    OK(service_namespace_create(far->router, "n", NULL, &error));
    OK(service_namespace_create(near->router, "n/m", NULL, &error));
    FAILS(WALRUS_E_NOT_FOUND, service_namespace_create(near->router, "none/m", NULL, &error));
}

/* Leaves a deleted "orders/0" on the shard, which has an entry unless the letter is 0. */
static void delete_partition_on(uint64_t shard, char letter, unsigned hours_ago)
{
    struct service_topic *empty = NULL;
    struct service *copy = copy_of(far, shard);
    struct mutation create = {MUTATION_TOPIC_CREATE, .name = "orders/0", .flags = WALRUS_CREATE,
                              .ticket = TICKET_MAX - 1, .result.topic = &empty};
    lagging_age_ns = hours_ago * HOUR_NS;
    if (letter != 0)
        plant_topic(copy, "orders/0", letter);
    else
        OK(service_submit(copy, &create, &error));
    service_topic_close(empty);
    unlink_topic(copy, "orders/0");
    lagging_age_ns = 0;
}

/* The home is on shard 1, and the partition's assignment names shard 2. */
static void set_up_two_owners(void)
{
    OK(service_partitions_create(near->router, "orders", NULL, 2, &error));
    assign_unit("orders/0", 2);
    plant_namespace(copy_of(far, 2), "orders", 2);
}

void test_a_restore_takes_the_last_topic_with_entries(void **state)
{
    (void)state;
    set_up_two_owners();
    delete_partition_on(2, 'o', 3);
    delete_partition_on(1, 'n', 2);
    delete_partition_on(2, 0, 1);
    lagging_hide_shard(near, 1);
    FAILS(WALRUS_E_IO, service_topic_restore(near->router, "orders/0", 0, "back", &error));
    lagging_show_shard(near, 1);

    OK(service_topic_restore(near->router, "orders/0", 0, "back", &error));
    assert_string_equal(read_letters(near->router, "back"), "n");
}

void test_a_purge_that_succeeds_has_reached_every_owner(void **state)
{
    uint64_t purged = 0;
    (void)state;
    set_up_two_owners();
    delete_partition_on(1, 'a', 0);
    delete_partition_on(2, 'b', 0);
    near->copies[1].is_cut_off = true;
    FAILS(WALRUS_E_TIMED_OUT, service_topic_purge(near->router, "orders/0", 0, &purged, &error));
    FAILS(WALRUS_E_TIMED_OUT, service_topic_purge(near->router, NULL, 0, &purged, &error));
    near->copies[1].is_cut_off = false;

    OK(service_topic_purge(near->router, "orders/0", 0, &purged, &error));
    assert_int_equal(purged, 1);
    FAILS(WALRUS_E_NOT_FOUND, service_topic_purge(near->router, "orders/0", 0, &purged, &error));
}

/* ---- partitions ---- */

static void create_spread_topic(uint32_t partitions)
{
    OK(service_partitions_create(near->router, "orders", NULL, partitions, &error));
    assert_true(put_letter(far, "orders/0", 'x'));
}

void test_a_copy_catches_up_with_its_home(void **state)
{
    struct walrus_node found;
    (void)state;
    create_spread_topic(1);
    near->copies[2].is_cut_off = true;
    OK(service_partitions_grow(near->router, "orders", 3, &error));
    OK(service_change_attributes(near->router, "orders", 0, &(struct walrus_attributes){0700}, WALRUS_SET_MODE,
                                 &error));
    near->copies[2].is_cut_off = false;

    /* The outdated copy may stand in for the home, but not in a read that must be current. */
    lagging_hide_shard(near, 1);
    OK(service_lookup(near->router, "orders", &found, &error));
    FAILS(WALRUS_E_IO, service_lookup_current(near->router, "orders", &found, &error));
    lagging_show_shard(near, 1);
    OK(service_lookup(near->router, "orders", &found, &error));
    assert_int_equal(found.partitions, 3);

    assert_true(put_letter(far, "orders/2", 'x'));
    OK(service_lookup(copy_of(far, 2), "orders", &found, &error));
    assert_int_equal(found.attributes.mode, 0700);
}

void test_a_new_copy_is_as_private_as_its_home(void **state)
{
    struct walrus_node found;
    (void)state;
    OK(service_partitions_create(near->router, "orders", &(struct walrus_attributes){0710, 5, 6}, 2, &error));
    assert_true(put_letter(far, "orders/0", 'x'));
    OK(service_lookup(copy_of(far, 2), "orders", &found, &error));
    assert_true(found.attributes.mode == 0710 && found.attributes.uid == 5 && found.attributes.gid == 6);
}

void test_a_topic_stays_while_a_partition_may_exist(void **state)
{
    (void)state;
    create_spread_topic(2);
    lagging_hide_shard(near, 2);
    FAILS(WALRUS_E_IO, service_namespace_remove(near->router, "orders", &error));
    lagging_show_shard(near, 2);
    FAILS(WALRUS_E_NOT_EMPTY, service_namespace_remove(near->router, "orders", &error));

    unlink_topic(far->router, "orders/0");
    lagging_catch_up(near);
    near->copies[2].is_cut_off = true;
    FAILS(WALRUS_E_TIMED_OUT, service_namespace_remove(near->router, "orders", &error));
    assert_true(has_name(copy_of(far, 1), "orders"));
}

void test_only_a_partition_gets_a_shard_of_its_own(void **state)
{
    static const char *const names[] = {"orders/2", "orders/01", "orders/1x", "orders/x", "orders/4294967297"};
    (void)state;
    create_spread_topic(2);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        assert_false(put_letter(far, names[i], 'x'));
        assert_int_equal(assigned_shard(names[i]), 0);
    }
    FAILS(WALRUS_E_INVALID, service_namespace_create(far->router, "orders/1", NULL, &error));
}

void test_partitions_are_kept_together_with_other_names(void **state)
{
    (void)state;
    create_spread_topic(3);
    OK(service_keep_together(near->router, (char *[]){"new", "orders/1", "orders/0"}, 3, &error));
    assert_true(assigned_shard("new") == 2 && assigned_shard("orders/1") == 2);

    /* A refusal places nothing. */
    assert_true(put_letter(near, "first", 'x') && put_letter(far, "second", 'x'));
    FAILS(WALRUS_E_INVALID, service_keep_together(near->router, (char *[]){"other", "first", "second"}, 3, &error));
    assert_int_equal(assigned_shard("other"), 0);
}

/* ---- groups ---- */

static bool has_group(uint64_t shard, const char *name)
{
    struct walrus_group_info group;
    return service_group_find(copy_of(far, shard), name, &group, NULL) == WALRUS_OK;
}

static enum walrus_code open_and_close_cursor(const char *name, const char *group)
{
    struct service_topic *opened = NULL;
    struct service_cursor *cursor = NULL;
    OK(service_topic_open(near->router, name, 0, NULL, &opened, &error));
    enum walrus_code code = service_cursor_open(opened, group, NULL, &cursor, &error);
    if (code == WALRUS_OK)
        OK(service_cursor_close(cursor, &error));
    service_topic_close(opened);
    return code;
}

static enum walrus_code commit_to_second(const char *group, uint64_t epoch)
{
    struct service_commit commit = {.offset = 1};
    OK(service_topic_open(far->router, "second", 0, NULL, &commit.topic, &error));
    enum walrus_code code = service_offsets_commit(far->router, group, epoch, &commit, 1, &error);
    service_topic_close(commit.topic);
    return code;
}

static void create_topic_on_each_shard(void)
{
    assert_true(put_letter(near, "first", 'x') && put_letter(far, "second", 'x'));
}

void test_a_new_shard_gets_the_changes_of_groups(void **state)
{
    (void)state;
    lagging_old_shard_count = 1;
    OK(service_group_create(near->router, "g", NULL, &error));
    assert_true(has_group(2, "g"));
    OK(service_group_delete(near->router, "g", &error));
    assert_false(has_group(2, "g"));
}

void test_a_setting_makes_a_temporary_group_last(void **state)
{
    const struct group_rules paused = {.is_paused = true};
    struct group_rules rules;
    (void)state;
    create_topic_on_each_shard();
    OK(commit_to_second("kafka", 0));
    OK(service_group_set_rules(near->router, "kafka", &paused, RULE_BIT(GROUP_PAUSED), &error));
    for (uint64_t shard = DIRECTORY_SHARD; shard <= LAGGING_SHARDS; shard++) {
        OK(service_group_get_rules(copy_of(far, shard), "kafka", GROUP_RULES_ALL, &rules, READ_FRESH, &error));
        assert_true(rules.is_paused);
    }
}

void test_a_temporary_group_lacks_only_its_cursor_on_other_shards(void **state)
{
    struct service_topic *first = NULL;
    (void)state;
    create_topic_on_each_shard();
    OK(commit_to_second("kafka", 0));
    OK(service_topic_open(near->router, "first", 0, NULL, &first, &error));
    assert_int_equal(service_cursor_delete(first, "kafka", &error), WALRUS_E_NOT_FOUND);
    assert_non_null(strstr(error.message, "group 'kafka' has no cursor on 'first'"));
    assert_int_equal(error.system_errno, ENOENT);
    assert_false(has_group(1, "kafka"));
    assert_int_equal(service_cursor_delete(first, "none", &error), WALRUS_E_NOT_FOUND);
    assert_non_null(strstr(error.message, "no group 'none'"));
    service_topic_close(first);
}

void test_a_change_that_the_directory_lacks_reaches_no_shard(void **state)
{
    (void)state;
    near->copies[DIRECTORY_SHARD].is_cut_off = true;
    FAILS(WALRUS_E_TIMED_OUT, service_group_create(near->router, "g", NULL, &error));
    assert_false(has_group(1, "g") || has_group(2, "g"));
}

void test_a_group_is_reserved_on_all_shards_or_on_none(void **state)
{
    struct service_topic *second = NULL;
    struct service_cursor *cursor = NULL;
    (void)state;
    create_topic_on_each_shard();
    OK(service_topic_open(near->router, "second", 0, NULL, &second, &error));
    OK(service_cursor_open(second, "default", NULL, &cursor, &error));
    FAILS(WALRUS_E_BUSY, service_group_reserve(near->router, "default", 0, HOUR_MS, &error));
    OK(open_and_close_cursor("first", "default"));
    OK(service_cursor_close(cursor, &error));
    service_topic_close(second);

    OK(service_group_reserve(near->router, "default", 0, HOUR_MS, &error));
    FAILS(WALRUS_E_BUSY, open_and_close_cursor("first", "default"));
    FAILS(WALRUS_E_BUSY, open_and_close_cursor("second", "default"));
    near->copies[2].is_cut_off = true;
    OK(service_group_reserve(near->router, "default", 0, HOUR_MS, &error));
}

void test_a_new_coordinator_shuts_the_old_one_out_of_every_shard(void **state)
{
    uint64_t old_epoch = 0;
    uint64_t new_epoch = 0;
    (void)state;
    create_topic_on_each_shard();
    OK(service_broker_announce(far->router, 2, "far:9092", HOUR_MS, &old_epoch, &error));
    OK(commit_to_second("kafka", old_epoch));
    OK(service_broker_announce(far->router, 2, "far:9092", 0, &new_epoch, &error));
    OK(service_broker_announce(near->router, 1, "near:9092", HOUR_MS, &new_epoch, &error));
    assert_true(new_epoch > old_epoch);
    assert_int_not_equal(commit_to_second("kafka", old_epoch), WALRUS_OK);
}

static int count_offset(const struct service_offset *offset, void *count)
{
    (void)offset;
    ++*(unsigned *)count;
    return 0;
}

/* A client that finds no offset starts from the beginning or from the end. */
void test_a_list_of_offsets_is_complete_or_fails(void **state)
{
    unsigned count = 0;
    (void)state;
    create_topic_on_each_shard();
    OK(commit_to_second("kafka", 0));
    lagging_old_shard_count = 1;
    near->copies[2].is_cut_off = true;
    FAILS(WALRUS_E_IO, service_offsets_list(near->router, "kafka", NULL, count_offset, &count, &error));
    near->copies[2].is_cut_off = false;
    OK(service_offsets_list(near->router, "kafka", NULL, count_offset, &count, &error));
    assert_int_equal(count, 1);
}

void test_reports_and_repairs_admit_an_unavailable_shard(void **state)
{
    char *const names[] = {"second", "first"};
    const struct service_report_reader reader = {0};
    uint64_t forgotten = 0;
    (void)state;
    create_topic_on_each_shard();
    lagging_hide_shard(near, 2);
    for (size_t count = 1; count <= 2; count++)
        assert_int_equal(service_topic_reports(near->router, names, count, &reader, &error), WALRUS_E_IO);
    assert_int_equal(error.system_errno, SERVICE_INCOMPLETE);
    FAILS(WALRUS_E_IO, service_cursors_forget_damaged(near->router, &forgotten, &error));
}

/* ---- handles of a shard that is away for a while ---- */

static void count_wake(void *count)
{
    ++*(unsigned *)count;
}

static void count_reload(const struct mutation *reload, void *count)
{
    (void)reload;
    ++*(unsigned *)count;
}

void test_handles_and_watches_outlast_the_absence_of_their_shard(void **state)
{
    struct service_topic *first = NULL;
    struct service_watch *watch = NULL;
    struct walrus_topic_info info;
    unsigned wake_count = 0;
    unsigned reload_count = 0;
    (void)state;
    create_topic_on_each_shard();
    OK(service_topic_open(near->router, "first", 0, NULL, &first, &error));
    OK(service_watch_create(first, count_wake, &wake_count, &watch, &error));
    OK(service_listen(near->router, CHANGE_RELOAD, count_reload, &reload_count, &error));
    lagging_hide_shard(near, 1);
    assert_true(wake_count > 0 && reload_count > 0);
    FAILS(WALRUS_E_IO, service_topic_info(first, &info, &error));

    /* The handle must find its topic under the new name, in a copy that has not heard of that yet. */
    assert_true(put_letter(far, "first", 'y'));
    OK(service_topic_split(far->router, "first", 2, &error));
    wake_count = 0;
    lagging_show_shard(near, 1);
    assert_true(wake_count > 0);
    assert_int_equal(info_of(first).next_sequence, 2);

    wake_count = 0;
    append_letters(first, "z");
    assert_true(wake_count > 0);
    service_unlisten(near->router, count_reload, &reload_count);
    service_watch_destroy(watch);
    service_topic_close(first);
}

/* Another replica has other blocks, so the place of one entry may be that of the next one there. */
void test_a_position_loses_its_hints_when_its_shard_moves(void **state)
{
    struct service_topic *moving = NULL;
    struct walrus_entries entries = {0};
    struct walrus_position position;
    struct walrus_position next;
    (void)state;
    OK(service_topic_open(near->router, "moving", WALRUS_CREATE, NULL, &moving, &error));
    append_letters(moving, "abc");
    OK(service_seek_sequence(moving, 1, &position, &error));
    OK(service_seek_sequence(moving, 2, &next, &error));
    assert_int_not_equal(position.hint_place, next.hint_place);
    position.hint_place = next.hint_place;

    lagging_hide_shard(near, 1);
    lagging_show_shard(near, 1);
    OK(service_read_entries(moving, &position, &(struct walrus_read_limits){.max_bytes = 100}, &entries, &error));
    expect_entries(&entries, "bc");
    walrus_entries_free(&entries);
    service_topic_close(moving);
}
