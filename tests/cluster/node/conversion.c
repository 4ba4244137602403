/* conversion.c - a cluster gets one directory with all its members, and no node deletes a directory that counts. */
#include "network/cluster/shards/conversion.h"

#include "network/cluster/replica/replica_files.h"
#include "tests/cluster/node/mock_node.h"

#define DIRECTORY_ID GROUP_OF(DIRECTORY_SHARD)
#define SET_ASIDE ".shard-0.0000000000000100"

static struct mock_copy *const directory = &mock.copies[DIRECTORY_SHARD];
static struct mock_copy *const first = &mock.copies[FIRST_SHARD];
static struct fence *const fence = &mock.copies[FIRST_SHARD].replica.machine.fence;

static void begin_with_choice(void)
{
    mock_begin_unsharded();
    fence->directory_id = DIRECTORY_ID;
}

/* This node runs the chosen directory. */
static void begin_in_directory(void)
{
    begin_with_choice();
    mock_make_member(DIRECTORY_SHARD, DIRECTORY_ID);
    directory->is_open = true;
    mock.node->has_directory = true;
    mock.node->directory = &directory->replica;
}

/* ---- closing the fence ---- */

static void the_fence_waits_until_every_member_votes_in_the_directory(void **state)
{
    enum { ALL_VOTE, ONE_IS_MISSING, ONE_LEARNS, UNSETTLED, NO_MEMBER_IS_KNOWN, NO_MAJORITY, CASE_COUNT };
    (void)state;
    for (unsigned i = 0; i < CASE_COUNT; i++) {
        begin_in_directory();
        mock_lead(DIRECTORY_SHARD);
        mock_set_members(DIRECTORY_SHARD, i == ONE_IS_MISSING ? "13" : "123");
        mock_set_members(FIRST_SHARD, i == NO_MEMBER_IS_KNOWN ? "" : "123");
        directory->replica.view.members[1].is_voter = i != ONE_LEARNS;
        directory->replica.view.membership_settled = i != UNSETTLED;
        mock_fail(i == NO_MAJORITY ? "barrier 1" : NULL);
        conversion_step(mock.node);
        conversion_step(mock.node);
        assert_int_equal(fence->floor, i == ALL_VOTE);
        assert_int_equal(mock.node->is_marked, i == ALL_VOTE);
        assert_int_equal(replica_files_are_marked(mock.dir), i == ALL_VOTE);
        assert_int_equal(mock_count("remove 1 from 0"), 0);
    }
}

static void remove_third_node(void)
{
    mock_set_members(FIRST_SHARD, "12");
}

static void a_removed_node_leaves_the_directory_before_the_fence_closes(void **state)
{
    (void)state;
    begin_in_directory();
    mock_lead(DIRECTORY_SHARD);
    mock_before("barrier 1", remove_third_node);
    conversion_step(mock.node);
    assert_int_equal(mock_count("remove 3 from 0"), 1);
    assert_int_equal(fence->floor, 0);
}

static void add_fourth_node_to_directory(void)
{
    mock_set_members(DIRECTORY_SHARD, "1234");
}

static void close_fence_and_move_shard(void)
{
    fence->floor = 1;
    remove_third_node();
}

static void only_a_node_that_has_left_the_cluster_leaves_the_directory(void **state)
{
    (void)state;
    begin_in_directory();
    mock_lead(DIRECTORY_SHARD);
    mock_before("barrier 1", add_fourth_node_to_directory);
    conversion_step(mock.node);
    assert_int_equal(mock_count("remove 4 from 0"), 0);

    /* Behind the fence, a node that leaves the first shard stays in the cluster. */
    begin_in_directory();
    mock_lead(DIRECTORY_SHARD);
    mock_before("barrier 1", close_fence_and_move_shard);
    conversion_step(mock.node);
    assert_int_equal(mock_count("remove 3 from 0"), 0);
}

static void a_node_uses_the_directory_only_with_a_stored_mark(void **state)
{
    (void)state;
    begin_in_directory();
    fence->floor = 1;
    assert_true(node_is_sharded(mock.node));
    assert_null(node_directory(mock.node));
    mock_fail("fsync");
    conversion_step(mock.node);
    assert_false(mock.node->is_marked || directory->is_attached || directory->is_served);
    mock_fail(NULL);
    conversion_step(mock.node);
    assert_true(mock.node->is_marked && directory->is_attached && directory->is_served && mock.node->has_new_layout);
}

/* The first shard has moved on without this node, which therefore never sees its fence. */
static void a_ready_directory_of_the_same_cluster_marks_a_late_node(void **state)
{
    (void)state;
    begin_in_directory();
    first->has_begun = false;
    mock.layout.is_ready = true;
    mock.layout.cluster_id = OTHER_GROUP;
    conversion_step(mock.node);
    assert_false(mock.node->is_marked);
    mock.layout.cluster_id = GROUP_OF(FIRST_SHARD);
    conversion_step(mock.node);
    assert_true(mock.node->is_marked);
}

/* ---- discarding a directory ---- */

static void finish_replay(void)
{
    fence->directory_id = DIRECTORY_ID;
    first->has_begun = true;
}

static void the_replay_of_an_earlier_choice_deletes_no_directory(void **state)
{
    (void)state;
    begin_in_directory();
    fence->directory_id = OTHER_GROUP;
    first->has_begun = false;
    conversion_step(mock.node);
    assert_true(directory->is_open && mock_has_file(".shard-0"));
    mock_before("has begun 1", finish_replay);
    conversion_step(mock.node);
    assert_true(directory->is_open && mock_has_file(".shard-0"));
}

static void a_recovered_directory_stays_although_its_id_differs(void **state)
{
    (void)state;
    begin_in_directory();
    fence->directory_id = OTHER_GROUP;
    fence->floor = 1;
    conversion_step(mock.node);
    assert_true(mock.node->is_marked && directory->is_open && mock_has_file(".shard-0"));
}

static void only_an_unused_directory_of_this_cluster_is_deleted(void **state)
{
    enum { UNUSED, OF_OTHER_CLUSTER, HAS_NAMES, UNREADABLE, CLOSED, CASE_COUNT };
    (void)state;
    for (unsigned i = 0; i < CASE_COUNT; i++) {
        begin_in_directory();
        fence->directory_id = OTHER_GROUP;
        mock.layout.cluster_id = i == OF_OTHER_CLUSTER ? OTHER_GROUP : GROUP_OF(FIRST_SHARD);
        mock.layout.is_ready = i == HAS_NAMES;
        mock_fail(i == UNREADABLE ? "read layout" : NULL);
        if (i == CLOSED)
            conversion_close_directory(mock.node);
        conversion_step(mock.node);
        assert_false(directory->is_open || mock.node->has_directory || mock_has_file(".shard-0"));
        assert_int_equal(mock_has_file(SET_ASIDE "/log/catalog"), i != UNUSED);
    }
}

static void each_part_of_a_backup_is_kept_under_its_own_name(void **state)
{
    (void)state;
    begin_with_choice();
    for (unsigned i = 0; i < 2; i++) {
        mock_make_folder(DIRECTORY_SHARD, NULL);
        conversion_step(mock.node);
    }
    assert_int_equal(mock_count("open 0"), 0);
    assert_true(mock_has_file(".shard-0.0000000000000000/log/catalog"));
    assert_true(mock_has_file(".shard-0.0000000000000001/log/catalog"));
}

/* ---- joining ---- */

static void remove_this_node(void)
{
    mock_set_members(FIRST_SHARD, "23");
}

static void withdraw_choice(void)
{
    fence->directory_id = 0;
}

static void only_a_current_member_joins_the_directory(void **state)
{
    enum { MEMBER, REPLAYS, REMOVED, NO_MAJORITY, WITHDRAWN, CASE_COUNT };
    (void)state;
    for (unsigned i = 0; i < CASE_COUNT; i++) {
        begin_with_choice();
        first->has_begun = i != REPLAYS;
        mock_before(i == REMOVED ? "barrier 1" : NULL, remove_this_node);
        if (i == WITHDRAWN)
            mock_before("barrier 1", withdraw_choice);
        mock_fail(i == NO_MAJORITY ? "barrier 1" : NULL);
        conversion_step(mock.node);
        assert_int_equal(mock_count("open 0"), i == MEMBER);
        assert_int_equal(directory->config.order.group_id, i == MEMBER ? DIRECTORY_ID : 0);
        assert_int_equal(directory->config.seed_count, i == MEMBER ? 2 : 0);
        assert_false(directory->config.order.founds);
    }
}

static void a_node_behind_the_fence_joins_whichever_directory_runs(void **state)
{
    (void)state;
    begin_with_choice();
    fence->floor = 1;
    first->has_begun = false;
    mock_fail("barrier 1");
    conversion_step(mock.node);
    assert_true(mock.node->is_marked);
    assert_int_equal(directory->config.order.group_id, 0);
}

static void a_member_of_the_directory_votes_without_the_first_shard(void **state)
{
    (void)state;
    begin_in_directory();
    directory->replica.state.phase = PHASE_FAILED;
    conversion_step(mock.node);
    assert_false(directory->is_open);
    directory->replica.state.phase = PHASE_RUNNING;
    first->has_begun = false;
    mock_fail("barrier 1");
    conversion_step(mock.node);
    assert_true(directory->is_open);
}

static bool is_join_cancelled(void)
{
    return directory->config.is_cancelled(directory->config.context);
}

static void check_reasons_to_cancel(void)
{
    assert_false(is_join_cancelled());
    mock.node->conversion_waiters = 1;
    assert_true(is_join_cancelled());
    mock.node->conversion_waiters = 0;
    mock.node->stopping = true;
    assert_true(is_join_cancelled());
    mock.node->stopping = false;
    fence->directory_id = OTHER_GROUP;
    assert_true(is_join_cancelled());
    first->has_begun = false;
    assert_false(is_join_cancelled());
}

static void no_node_waits_for_a_directory_that_was_given_up(void **state)
{
    (void)state;
    for (int has_copy = 0; has_copy <= 1; has_copy++) {
        begin_with_choice();
        if (has_copy)
            mock_make_member(DIRECTORY_SHARD, DIRECTORY_ID);
        mock_before("open 0", check_reasons_to_cancel);
        conversion_step(mock.node);
        assert_int_equal(mock_count("open 0"), 1);
        first->has_begun = true;
        assert_false(is_join_cancelled());
    }
}

static void a_node_stops_with_its_directory_only_once_it_is_marked(void **state)
{
    (void)state;
    begin_with_choice();
    conversion_step(mock.node);
    directory->config.failed(directory->config.context, &mock.error);
    assert_false(mock.node->stopping || mock.node->has_left_directory || mock_count("node fails") > 0);
    mock.node->is_marked = true;
    directory->config.failed(directory->config.context, NULL);
    assert_true(mock.node->has_left_directory && mock_count("node leaves") == 1);
    directory->config.failed(directory->config.context, &mock.error);
    assert_true(mock.node->stopping && mock_count("node fails") == 1);
}

/* ---- the request ---- */

static void a_conversion_needs_every_member(void **state)
{
    (void)state;
    mock_begin_unsharded();
    first->replica.reports[3].answers = false;
    /* A second request is waiting, and must still cancel a join after this one has failed. */
    mock.node->conversion_waiters = 1;
    assert_int_equal(conversion_begin(mock.node, 4, 2, &mock.error), WALRUS_E_WOULD_BLOCK);
    assert_int_equal(mock.node->conversion_waiters, 1);
    assert_int_equal(mock_count("choose none") + mock_count("open 0"), 0);
}

static void a_directory_is_chosen_only_with_its_layout(void **state)
{
    static const char *const steps[] = {"barrier 1", "choose none", "open 0", "update layout", "choose directory"};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        mock_begin_unsharded();
        mock_fail(steps[i]);
        FAILS(conversion_begin(mock.node, 4, 2, &mock.error));
        assert_int_equal(fence->directory_id, 0);
    }
    mock_begin_unsharded();
    first->replica.machine.level = LEVEL_2;
    OK(conversion_begin(mock.node, 4, 3, &mock.error));
    assert_true(fence->directory_id == NEW_GROUP && mock.layout.directory_id == NEW_GROUP);
    assert_true(mock.layout.cluster_id == GROUP_OF(FIRST_SHARD) && !mock.layout.is_ready);
    assert_true(mock.layout.shard_count == 4 && mock.layout.copies == 3);
    assert_true(mock.layout.shards[1].group_id == GROUP_OF(FIRST_SHARD) && mock.layout.shards[1].takes_names);
    assert_int_equal(directory->config.level, LEVEL_2);
}

static void a_second_request_changes_a_conversion_until_it_has_ended(void **state)
{
    (void)state;
    begin_in_directory();
    OK(conversion_begin(mock.node, 4, 3, &mock.error));
    assert_true(mock.layout.shard_count == 4 && mock.layout.copies == 3 && fence->directory_id == DIRECTORY_ID);
    mock.layout.is_ready = true;
    assert_int_equal(conversion_begin(mock.node, 2, 1, &mock.error), WALRUS_E_EXISTS);
    assert_true(mock.layout.shard_count == 4 && mock_count("close 0") == 0);
}

static void close_fence(void)
{
    fence->floor = 1;
}

static void a_second_request_replaces_a_silent_directory_until_the_fence_closes(void **state)
{
    (void)state;
    begin_in_directory();
    mock_fail("update layout");
    mock_before("choose none", close_fence);
    assert_int_equal(conversion_begin(mock.node, 4, 3, &mock.error), WALRUS_E_EXISTS);
    assert_true(mock_count("close 0") == 0 && mock_has_file(".shard-0"));

    begin_in_directory();
    mock_fail("update layout");
    FAILS(conversion_begin(mock.node, 4, 3, &mock.error));
    assert_true(mock_in_order("choose none", "close 0") && directory->config.order.founds);

    /* This node's directory is not the chosen one, so a change of its layout would be lost. */
    begin_in_directory();
    fence->directory_id = OTHER_GROUP;
    OK(conversion_begin(mock.node, 4, 3, &mock.error));
    assert_int_equal(fence->directory_id, NEW_GROUP);
}

static void a_change_of_members_waits_for_the_directory_that_counts(void **state)
{
    enum { RUNS, REPLAYS, OUTVOTED, FENCED, CASE_COUNT };
    (void)state;
    for (unsigned i = 0; i < CASE_COUNT; i++) {
        begin_in_directory();
        directory->has_begun = i != REPLAYS;
        fence->directory_id = i == OUTVOTED ? OTHER_GROUP : DIRECTORY_ID;
        fence->floor = i == FENCED;
        assert_int_equal(conversion_await_directory(mock.node), i == RUNS);
    }
}

/* ---- a start with shards ---- */

static void a_start_recovers_only_the_directory_that_the_operator_has_named(void **state)
{
    (void)state;
    for (int is_named = 0; is_named <= 1; is_named++) {
        mock_begin();
        mock_make_member(DIRECTORY_SHARD, DIRECTORY_ID);
        mock.node->config.recover_from = is_named ? DIRECTORY_ID : OTHER_GROUP;
        OK(conversion_resume(mock.node, &mock.error));
        assert_int_equal(directory->config.recover_from, is_named ? DIRECTORY_ID : 0);
    }
}

int run_conversion_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_fence_waits_until_every_member_votes_in_the_directory),
        cmocka_unit_test(a_removed_node_leaves_the_directory_before_the_fence_closes),
        cmocka_unit_test(only_a_node_that_has_left_the_cluster_leaves_the_directory),
        cmocka_unit_test(a_node_uses_the_directory_only_with_a_stored_mark),
        cmocka_unit_test(a_ready_directory_of_the_same_cluster_marks_a_late_node),
        cmocka_unit_test(the_replay_of_an_earlier_choice_deletes_no_directory),
        cmocka_unit_test(a_recovered_directory_stays_although_its_id_differs),
        cmocka_unit_test(only_an_unused_directory_of_this_cluster_is_deleted),
        cmocka_unit_test(each_part_of_a_backup_is_kept_under_its_own_name),
        cmocka_unit_test(only_a_current_member_joins_the_directory),
        cmocka_unit_test(a_node_behind_the_fence_joins_whichever_directory_runs),
        cmocka_unit_test(a_member_of_the_directory_votes_without_the_first_shard),
        cmocka_unit_test(no_node_waits_for_a_directory_that_was_given_up),
        cmocka_unit_test(a_node_stops_with_its_directory_only_once_it_is_marked),
        cmocka_unit_test(a_conversion_needs_every_member),
        cmocka_unit_test(a_directory_is_chosen_only_with_its_layout),
        cmocka_unit_test(a_second_request_changes_a_conversion_until_it_has_ended),
        cmocka_unit_test(a_second_request_replaces_a_silent_directory_until_the_fence_closes),
        cmocka_unit_test(a_change_of_members_waits_for_the_directory_that_counts),
        cmocka_unit_test(a_start_recovers_only_the_directory_that_the_operator_has_named),
    };
    return cmocka_run_group_tests_name("conversion", tests, NULL, mock_end);
}
