/* manager.c - runners act only on a current layout of this cluster, and the reconciler's notes follow its work. */
#include "network/cluster/runner/manager.h"

#include "network/cluster/shards/registration.h"
#include "network/cluster/runner/reconciler_rounds.h"
#include "network/cluster/runner/own_copies.h"
#include "tests/cluster/node/mock_node.h"

#define DIRECTORY_NOTE "create registered/2-0000000000000007"
#define SHARD_NOTE "create registered/2-0000000000000009"

static struct mock_copy *const directory = &mock.copies[DIRECTORY_SHARD];

static void begin_without_layout(void)
{
    mock_begin_sharded();
    mock_want(2, "12");
    mock.node->layout = (struct layout){0};
    mock.node->layout_is_current = false;
    mock.node->is_ready = false;
}

static void manage(void)
{
    mock.node->has_new_layout = true;
    mock_run(manager_run, mock.node, 3);
}

static bool has_current_layout(void)
{
    struct layout_shard place;
    return node_place(mock.node, 2, &place);
}

/* ---- the layout ---- */

static void only_a_current_layout_of_this_directory_starts_a_copy(void **state)
{
    enum { CURRENT, REPLAYS, OF_OTHER_DIRECTORY, UNREADABLE, CASE_COUNT };
    (void)state;
    for (unsigned i = 0; i < CASE_COUNT; i++) {
        begin_without_layout();
        directory->has_begun = i != REPLAYS;
        mock.layout.directory_id += i == OF_OTHER_DIRECTORY;
        mock_fail(i == UNREADABLE ? "read layout" : NULL);
        manage();
        assert_int_equal(has_current_layout(), i == CURRENT);
        assert_int_equal(mock.node->runners[2] != NULL, i == CURRENT);
        assert_int_equal(mock_count("save image"), i == CURRENT);
        assert_null(mock.node->runners[1]);
        assert_int_equal(mock_count("update layout"), 0);
    }
}

static void finish_replay(void)
{
    directory->has_begun = true;
    mock.stale_layout.version = 0;
}

static void a_replayed_layout_never_counts_as_current(void **state)
{
    (void)state;
    begin_without_layout();
    directory->has_begun = false;
    mock.stale_layout = mock.layout;
    mock.layout.version++;
    mock_before("has begun 0", finish_replay);
    manage();
    assert_true(has_current_layout() && mock.node->is_ready);
    assert_int_equal(mock.node->layout.version, mock.layout.version);
}

static void a_layout_becomes_current_without_a_further_change(void **state)
{
    (void)state;
    begin_without_layout();
    directory->has_begun = false;
    mock_before("wait", finish_replay);
    manage();
    assert_true(has_current_layout());
}

/* A repair can take the copy of the directory back to its last image. */
static void the_layout_never_goes_back(void **state)
{
    (void)state;
    begin_without_layout();
    mock.stale_layout = mock.layout;
    mock.layout.version++;
    mock.node->layout = mock.layout;
    manage();
    assert_int_equal(mock.node->layout.version, mock.layout.version);
    assert_false(has_current_layout());
}

static void end_failure(void)
{
    mock_fail(NULL);
}

static void a_runner_that_could_not_start_is_started_again(void **state)
{
    (void)state;
    begin_without_layout();
    mock_fail("start walrus-steward");
    mock_before("wait", end_failure);
    manage();
    assert_int_equal(mock_count("start walrus-steward"), 2);
    manage();
    assert_int_equal(mock_count("start walrus-steward"), 2);
}

static void each_folder_is_listed_and_gets_a_runner_without_a_layout(void **state)
{
    struct own_copy own;
    (void)state;
    begin_without_layout();
    directory->has_begun = false;
    mock_make_member(1, GROUP_OF(1));
    OK(manager_prepare(mock.node, &mock.error));
    assert_non_null(mock.node->runners[1]);

    /* A folder that appears later is not the node's own. */
    mock_make_member(2, OTHER_GROUP);
    OK(own_copies_begin(mock.dir, &mock.error));
    for (uint64_t id = FIRST_SHARD; id <= MOCK_SHARDS; id++) {
        OK(own_copies_read(mock.dir, id, &own, &mock.error));
        assert_true(own.has_list);
        assert_int_equal(own.group_id, id == 1 ? GROUP_OF(1) : 0);
    }
}

/* ---- a directory with a new Raft group ---- */

static void begin_as_founder(uint64_t former_id)
{
    begin_without_layout();
    directory->replica.group_id = NEW_GROUP;
    directory->replica.identity.group_id = NEW_GROUP;
    directory->replica.identity.former_id = former_id;
    directory->replica.identity.is_founder = true;
    mock.layout.shards[1].bytes = 1000;
    mock.layout.shards[2].takes_names = false;
    mock_write_file(".backup-id", "00000000000000ab\n");
}

static void a_restored_directory_waits_for_the_parts_of_its_backup(void **state)
{
    const struct layout_shard *places = mock.layout.shards;
    (void)state;
    begin_as_founder(0);
    manage();
    assert_true(has_current_layout() && mock.layout.node_count == 0);
    assert_true(places[1].awaits_restore && places[1].backup_id == 0xab && places[1].bytes == 1000);
    assert_true(places[1].group_id == 0 && places[1].wanted_count == 0 && places[1].takes_names);
    assert_true(!places[2].awaits_restore && places[2].backup_id == 0 && places[2].group_id == 0);
}

static void a_restored_directory_gives_its_shards_up_only_once(void **state)
{
    (void)state;
    begin_as_founder(0);
    mock.stale_layout = mock.layout;
    mock.layout.directory_id = NEW_GROUP;
    manage();
    assert_int_equal(mock.layout.shards[1].group_id, GROUP_OF(1));
}

static void a_restored_directory_needs_a_sound_label_and_its_whole_log(void **state)
{
    (void)state;
    begin_as_founder(0);
    mock_write_file(".backup-id", "?\n");
    manage();
    assert_int_equal(mock_count("update layout"), 0);

    begin_as_founder(0);
    directory->has_begun = false;
    manage();
    assert_int_equal(mock_count("update layout"), 0);
}

static void a_recovered_directory_keeps_its_shards(void **state)
{
    (void)state;
    begin_as_founder(GROUP_OF(DIRECTORY_SHARD));
    manage();
    assert_true(has_current_layout() && mock.layout.node_count == MOCK_NODES);
    assert_true(mock.layout.shards[1].group_id == GROUP_OF(1) && mock.layout.shards[1].wanted_count == 2);
}

/* ---- the reconciler's rounds ---- */

static void a_conversion_ends_only_after_everything_is_copied(void **state)
{
    static const char *const steps[] = {"find name", "copy settings to 0", "copy revocations to 0", "convert names"};
    (void)state;
    for (size_t i = 0; i <= COUNT_OF(steps); i++) {
        uint64_t old_ticket = 0;
        mock_begin_sharded();
        mock.layout.is_ready = false;
        mock_fail(i < COUNT_OF(steps) ? steps[i] : NULL);
        (void)reconciler_end_conversion(mock.node, &mock.copies[FIRST_SHARD].replica, &old_ticket, &mock.error);
        assert_int_equal(mock.layout.is_ready, i == COUNT_OF(steps));
    }
}

/* Both the directory and the shard have been recovered. */
static enum walrus_code run_round(void)
{
    uint64_t old_ticket = 0;
    return reconciler_run_round(mock.node, &mock.copies[2].replica, (uint64_t[2]){7, 9}, &old_ticket, &mock.error);
}

static void a_failed_round_leaves_no_note_for_work_that_is_not_done(void **state)
{
    static const char *const steps[] = {"copy revocations to 0", "look up", "skip ids", "copy groups to 0"};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        mock_begin_sharded();
        mock_fail(steps[i]);
        FAILS(run_round());
        assert_int_equal(mock_count(DIRECTORY_NOTE) + mock_count(SHARD_NOTE), 0);
    }
}

static void repeated_rounds_skip_ids_only_once(void **state)
{
    (void)state;
    mock_begin_sharded();
    mock.lacks_notes = true;
    mock_fail("check names");
    FAILS(run_round());
    assert_int_equal(mock_count(DIRECTORY_NOTE), 0);
    mock_fail_with("create registered", WALRUS_E_EXISTS, 0);
    OK(run_round());
    assert_true(mock_count("skip ids") == 1 && mock_count(DIRECTORY_NOTE) == 1);

    /* A later round would bring back a group that a user is deleting. */
    const unsigned copy_count = mock_count("copy groups to 0");
    OK(run_round());
    assert_int_equal(mock_count("copy groups to 0"), copy_count);
}

static void a_recovered_directory_waits_for_the_note_of_each_running_shard(void **state)
{
    (void)state;
    for (uint64_t late = FIRST_SHARD; late <= MOCK_SHARDS; late++) {
        mock_begin_sharded();
        assert_true(registration_is_complete(mock.node));
        directory->replica.recovery.generation_id = 7;
        OK(registration_note(&directory->service, late, 6, &mock.error));
        OK(registration_note(&directory->service, FIRST_SHARD + MOCK_SHARDS - late, 7, &mock.error));
        FAILS(registration_await(mock.node, &mock.error));
        mock.node->layout.shards[late].group_id = 0;
        OK(registration_await(mock.node, &mock.error));
        mock_fail("look up");
        assert_false(registration_is_complete(mock.node));
    }
}

int run_manager_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_current_layout_of_this_directory_starts_a_copy),
        cmocka_unit_test(a_replayed_layout_never_counts_as_current),
        cmocka_unit_test(a_layout_becomes_current_without_a_further_change),
        cmocka_unit_test(the_layout_never_goes_back),
        cmocka_unit_test(a_runner_that_could_not_start_is_started_again),
        cmocka_unit_test(each_folder_is_listed_and_gets_a_runner_without_a_layout),
        cmocka_unit_test(a_restored_directory_waits_for_the_parts_of_its_backup),
        cmocka_unit_test(a_restored_directory_gives_its_shards_up_only_once),
        cmocka_unit_test(a_restored_directory_needs_a_sound_label_and_its_whole_log),
        cmocka_unit_test(a_recovered_directory_keeps_its_shards),
        cmocka_unit_test(a_conversion_ends_only_after_everything_is_copied),
        cmocka_unit_test(a_failed_round_leaves_no_note_for_work_that_is_not_done),
        cmocka_unit_test(repeated_rounds_skip_ids_only_once),
        cmocka_unit_test(a_recovered_directory_waits_for_the_note_of_each_running_shard),
    };
    return cmocka_run_group_tests_name("manager", tests, NULL, mock_end);
}
