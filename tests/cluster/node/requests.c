/* requests.c - the operator's commands cost no copy and no majority unless they say so. */
#include <errno.h>

#include "network/cluster/shards/census.h"
#include "network/cluster/shards/node_calls.h"
#include "tests/cluster/node/mock_node.h"

#define REMOVAL "cluster.remove 0"

static struct mock_copy *const directory = &mock.copies[DIRECTORY_SHARD];
static struct fence *const fence = &mock.copies[FIRST_SHARD].replica.machine.fence;

static void put_shard(uint64_t shard, const char *nodes)
{
    mock.shards[shard].voters = nodes;
    mock.shards[shard].leader = (uint64_t)(nodes[0] - '0');
    mock_want(shard, nodes);
}

static void begin_with_three_copies(void)
{
    mock_begin_sharded();
    mock.layout.copies = 3;
    put_shard(1, "234");
    put_shard(2, "234");
}

/* ---- shards and drains ---- */

static void the_number_of_shards_only_grows_and_the_copies_fit_the_nodes(void **state)
{
    static const char *const refused[] = {"1 0", "0 0", "100000 0", "2 8", "2 4", "4294967298 0", "2 4294967298", "x"};
    (void)state;
    mock_begin_sharded();
    mock.layout.nodes[0].duty = DUTY_DRAINING;
    for (size_t i = 0; i < COUNT_OF(refused); i++)
        FAILS(mock_request(CLUSTER_SHARDS_REQUEST, refused[i]));
    assert_int_equal(mock.layout.version, 1);
    OK(mock_request(CLUSTER_SHARDS_REQUEST, "2 3"));
    OK(mock_request(CLUSTER_SHARDS_REQUEST, "3 0"));
    assert_true(mock.layout.shard_count == 3 && mock.layout.copies == 3);

    mock_begin_unsharded();
    assert_int_equal(mock_request(CLUSTER_SHARDS_REQUEST, "2 4"), WALRUS_E_INVALID);
    assert_int_equal(mock_request(CLUSTER_DRAIN_REQUEST, "2"), WALRUS_E_INVALID);
    assert_int_equal(mock_request(CLUSTER_ABANDON_REQUEST, "1"), WALRUS_E_INVALID);
    fence->floor = 1;
    assert_int_equal(mock_request(CLUSTER_SHARDS_REQUEST, "2 0"), WALRUS_E_TIMED_OUT);
}

static void a_drain_leaves_enough_nodes_for_the_copies(void **state)
{
    (void)state;
    begin_with_three_copies();
    assert_int_equal(mock_request(CLUSTER_DRAIN_REQUEST, "9"), WALRUS_E_NOT_FOUND);
    OK(mock_request(CLUSTER_DRAIN_REQUEST, "2"));
    assert_int_equal(mock_request(CLUSTER_DRAIN_REQUEST, "3"), WALRUS_E_INVALID);
    assert_true(mock.layout.nodes[1].duty == DUTY_DRAINING && mock.layout.nodes[2].duty == DUTY_SERVING);
    mock.layout.copies = 5;
    OK(mock_request(CLUSTER_REFILL_REQUEST, "2"));
    assert_int_equal(mock.layout.nodes[1].duty, DUTY_SERVING);
}

static void a_request_counts_a_new_member_before_the_balancer_lists_it(void **state)
{
    static const char *const requests[][2] = {{CLUSTER_DRAIN_REQUEST, "2"},
                                              {CLUSTER_DRAIN_REQUEST, "4"},
                                              {CLUSTER_REMOVE_REQUEST, "2"},
                                              {CLUSTER_REMOVE_REQUEST, "4"},
                                              {CLUSTER_SHARDS_REQUEST, "2 4"}};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(requests); i++) {
        begin_with_three_copies();
        mock.layout.node_count--;
        directory->replica.reports[4] = (struct report){0}; /* the monitor has not asked it yet */
        if (strcmp(requests[i][0], CLUSTER_REMOVE_REQUEST) == 0)
            mock_set_members(DIRECTORY_SHARD, "1234");
        OK(mock_request(requests[i][0], requests[i][1]));
        assert_non_null(layout_find_node(&mock.layout, 4));
        assert_true(mock_count("update layout") == 1 && mock_count(REMOVAL) == 0);
    }

    /* With the new member, the others can take the copies of a node that has stopped. */
    begin_with_three_copies();
    mock.layout.node_count--;
    mock_stop_peer(3);
    OK(mock_request(CLUSTER_REMOVE_REQUEST, "3"));
    assert_null(strstr(mock_reply(), "degraded"));
}

static void a_request_does_not_count_a_new_member_that_is_down(void **state)
{
    (void)state;
    begin_with_three_copies();
    mock.layout.node_count--;
    mock_stop_peer(4);
    assert_int_equal(mock_request(CLUSTER_DRAIN_REQUEST, "2"), WALRUS_E_INVALID);
    assert_int_equal(mock_count("update layout"), 1);
}

/* ---- removals ---- */

static void a_running_node_is_emptied_before_it_goes(void **state)
{
    (void)state;
    begin_with_three_copies();
    mock_fail("update layout");
    FAILS(mock_request(CLUSTER_REMOVE_REQUEST, "3"));
    mock_fail(NULL);
    OK(mock_request(CLUSTER_REMOVE_REQUEST, "3 force"));
    assert_true(mock.layout.nodes[2].duty == DUTY_LEAVING && mock_count(REMOVAL) == 0);

    /* The monitor has not noticed yet that the node has stopped. */
    begin_with_three_copies();
    mock_stop_peer(3);
    OK(mock_request(CLUSTER_REMOVE_REQUEST, "3"));
    assert_true(mock.layout.nodes[2].duty == DUTY_SERVING && mock_count(REMOVAL) == 1);
}

static void a_running_node_takes_copies_along_only_by_force(void **state)
{
    (void)state;
    begin_with_three_copies();
    mock.layout.nodes[0].duty = DUTY_DRAINING;
    assert_int_equal(mock_request(CLUSTER_REMOVE_REQUEST, "3"), WALRUS_E_INVALID);
    assert_int_equal(mock_count(REMOVAL), 0);
    OK(mock_request(CLUSTER_REMOVE_REQUEST, "3 force"));
    assert_true(mock_count(REMOVAL) == 1 && strstr(mock_reply(), "degraded") != NULL);
    assert_int_equal(mock.layout.version, 1);
}

static void a_removal_leaves_every_shard_a_majority(void **state)
{
    (void)state;
    for (uint64_t shard = FIRST_SHARD; shard <= MOCK_SHARDS; shard++) {
        begin_with_three_copies();
        mock.stale_layout = mock.layout;
        mock.stale_layout.shard_count = 0;
        put_shard(shard, "23");
        mock.layout.nodes[0].duty = DUTY_DRAINING;
        assert_int_equal(mock_request(CLUSTER_REMOVE_REQUEST, "3 force"), WALRUS_E_INVALID);
        mock_stop_peer(3);
        assert_int_equal(mock_request(CLUSTER_REMOVE_REQUEST, "3"), WALRUS_E_INVALID);
        mock_fail("read layout");
        FAILS(mock_request(CLUSTER_REMOVE_REQUEST, "3 force"));
        assert_int_equal(mock_count(REMOVAL), 0);
    }
}

static void begin_with_lost_node(void)
{
    mock_begin_sharded();
    put_shard(2, "3");
    mock_stop_peer(3);
}

static void a_node_with_another_key_or_version_is_not_lost(void **state)
{
    static const struct {
        enum walrus_code code;
        int system_errno;
        bool is_lost;
    } cases[] = {{WALRUS_E_VERSION, EPROTONOSUPPORT, false},
                 {WALRUS_E_PERMISSION, EACCES, false},
                 {WALRUS_E_PERMISSION, EPERM, true},
                 {WALRUS_E_IO, ECONNREFUSED, true}};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin_with_lost_node();
        mock.peers[3].refusal = (struct walrus_error){.code = cases[i].code, .system_errno = cases[i].system_errno};
        assert_int_equal(mock_request(CLUSTER_REMOVE_REQUEST, "3 force") == WALRUS_OK, cases[i].is_lost);
        assert_int_equal(mock_count(REMOVAL), cases[i].is_lost);
        assert_int_equal(mock.layout.shards[2].awaits_restore, cases[i].is_lost);
        assert_int_equal(strstr(mock_reply(), "shard 2 has no copies") != NULL, cases[i].is_lost);
        assert_false(mock.layout.shards[1].awaits_restore);
    }
}

static void a_lost_node_is_forgotten_only_when_it_is_no_member(void **state)
{
    (void)state;
    begin_with_lost_node();
    mock_fail(REMOVAL);
    FAILS(mock_request(CLUSTER_REMOVE_REQUEST, "3 force"));
    assert_int_equal(mock.layout.version, 1);

    /* A recovery of the directory has dropped it. */
    mock_set_members(DIRECTORY_SHARD, "124");
    OK(mock_request(CLUSTER_REMOVE_REQUEST, "3 force"));
    assert_true(mock.layout.shards[2].awaits_restore && layout_find_node(&mock.layout, 3) == NULL);
    assert_int_equal(mock_request(CLUSTER_REMOVE_REQUEST, "3 force"), WALRUS_E_NOT_FOUND);
}

/* ---- changes of members during a conversion ---- */

static void begin_conversion(void)
{
    fence->directory_id = GROUP_OF(DIRECTORY_SHARD);
    directory->is_open = true;
}

static void a_change_of_members_also_reaches_a_directory_that_has_just_begun(void **state)
{
    static const char *const failures[] = {"cluster.move 1", "barrier 0", "cluster.move 0", NULL};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(failures); i++) {
        mock_begin_unsharded();
        mock_before("barrier 1", begin_conversion);
        if (i == 0)
            begin_conversion();
        mock_fail(failures[i]);
        assert_int_equal(mock_request(CLUSTER_MOVE_REQUEST, "3 node3:2") == WALRUS_OK, failures[i] == NULL);
        assert_int_equal(mock_in_order("barrier 0", "cluster.move 0"), i >= 2);
    }
}

static void a_repeated_removal_completes_an_interrupted_one(void **state)
{
    (void)state;
    mock_begin_unsharded();
    begin_conversion();
    mock_stop_peer(3);
    mock_fail_with("cluster.remove 1", WALRUS_E_NOT_FOUND, ENOENT);
    OK(mock_request(CLUSTER_REMOVE_REQUEST, "3"));
    assert_int_equal(mock_count(REMOVAL), 1);

    /* The node had not joined the directory yet. */
    mock_fail_with(REMOVAL, WALRUS_E_NOT_FOUND, ENOENT);
    OK(mock_request(CLUSTER_REMOVE_REQUEST, "3"));
}

static void a_conversion_refuses_removals_that_it_could_undo(void **state)
{
    (void)state;
    mock_begin_unsharded();
    begin_conversion();
    assert_int_equal(mock_request(CLUSTER_REMOVE_REQUEST, "3"), WALRUS_E_WOULD_BLOCK);

    /* Behind the fence, only a marked node knows which copies the node has. */
    fence->floor = 1;
    assert_int_equal(mock_request(CLUSTER_REMOVE_REQUEST, "3"), WALRUS_E_TIMED_OUT);
    assert_int_equal(mock_count("cluster.remove 1") + mock_count(REMOVAL), 0);
}

static void mark_node(void)
{
    fence->floor = 1;
    mock.node->is_marked = true;
}

static void a_removal_that_the_conversion_overtakes_drains_the_node(void **state)
{
    (void)state;
    mock_begin_sharded();
    mock.node->is_marked = false;
    mock.copies[FIRST_SHARD].is_open = true;
    begin_conversion();
    fence->floor = 1;
    mock_before("wait", mark_node);
    OK(mock_request(CLUSTER_REMOVE_REQUEST, "3"));
    assert_true(mock.layout.nodes[2].duty == DUTY_LEAVING && mock_count(REMOVAL) == 0);
}

/* ---- lost shards ---- */

static void only_a_shard_without_any_copy_is_abandoned(void **state)
{
    enum { LOST, UNWANTED_COPY, OWN_PART, OWN_COPY, STARTING, CASE_COUNT };
    struct layout_shard *place = &mock.layout.shards[2];
    (void)state;
    for (unsigned i = 0; i < CASE_COUNT; i++) {
        mock_begin_sharded();
        mock.shards[2].voters = i == UNWANTED_COPY ? "4" : "";
        if (i == OWN_PART)
            mock_make_folder(2, NULL);
        if (i == OWN_COPY)
            mock_make_member(2, GROUP_OF(2));
        if (i == STARTING)
            place->group_id = 0;
        assert_int_equal(mock_request(CLUSTER_ABANDON_REQUEST, "2"), i == LOST ? WALRUS_OK : WALRUS_E_BUSY);
        assert_int_equal(place->awaits_restore && layout_wants(place, 1), i == LOST);
    }
    assert_int_equal(mock_request(CLUSTER_ABANDON_REQUEST, "0"), WALRUS_E_NOT_FOUND);
    assert_int_equal(mock_request(CLUSTER_ABANDON_REQUEST, "3"), WALRUS_E_NOT_FOUND);

    /* This copy has come back after the shard was given up. */
    layout_give_up_copies(place);
    mock_publish_layout();
    mock_make_member(2, GROUP_OF(2));
    assert_int_equal(mock_request(CLUSTER_ABANDON_REQUEST, "2"), WALRUS_E_BUSY);
}

static bool is_opening(uint64_t shard)
{
    struct node_report report;
    assert_true(node_report_read(census_describe_node(mock.node), &report));
    const bool is_listed = node_report_is_opening(&report, shard);
    node_report_free(&report);
    return is_listed;
}

static void a_node_reports_the_copies_that_it_has_not_opened_yet(void **state)
{
    (void)state;
    mock_begin_sharded();
    mock_make_member(1, GROUP_OF(1));
    mock_make_folder(2, &(struct identity){.group_id = GROUP_OF(2), .node_id = 1, .joined = true, .given_up_by = 7});
    assert_true(is_opening(1) && !is_opening(2));
    mock.node->has_tried_copy[1] = true;
    assert_false(is_opening(1));
}

static void a_census_shows_a_change_of_members_that_is_under_way(void **state)
{
    (void)state;
    mock_begin_sharded();
    mock.shards[2].is_unsettled = true;
    mock_stop_peer(4);
    struct census *census = census_take(mock.node, &mock.layout);
    assert_true(!census->facts.shards[1].is_changing && census->facts.shards[2].is_changing);
    assert_true(census->facts.nodes[2].answers && !census->facts.nodes[3].answers);
    census_free(census);
}

/* ---- calls of shards ---- */

static void only_a_running_copy_of_the_current_group_answers_for_a_shard(void **state)
{
    enum { SOUND, REPLACED, STARTING, NOT_LOADED, CASE_COUNT };
    struct replica *replica = &mock.copies[2].replica;
    (void)state;
    for (unsigned i = 0; i < CASE_COUNT; i++) {
        mock_begin_sharded();
        mock.copies[2].is_open = true;
        replica->group_id += i == REPLACED;
        replica->state.phase = i == STARTING ? PHASE_OPENING : PHASE_RUNNING;
        if (i == NOT_LOADED)
            replica->state.copy = COPY_ABSENT;
        OK(mock_request(CLUSTER_DIGEST_REQUEST, "shard 2"));
        assert_int_equal(mock_count("cluster.digest 2"), i == SOUND);
    }
}

static void a_call_finds_a_shard_that_is_still_on_its_old_node(void **state)
{
    (void)state;
    mock_begin_sharded();
    mock.shards[2].voters = "4";
    mock_stop_peer(2);
    OK(mock_request(CLUSTER_SCRUB_REQUEST, "shard 2"));
    assert_int_equal(mock_count("ask 2 on 4"), 1);
    mock_stop_peer(4);
    assert_int_equal(mock_request(CLUSTER_SCRUB_REQUEST, "shard 2"), WALRUS_E_IO);
}

static enum walrus_code dial(uint64_t attempt)
{
    struct link link;
    return mock.client.dial(mock.client.context, 2, attempt, &link, &mock.error);
}

/* The layout and the monitor may both be wrong about where the shard answers. */
static void a_client_tries_every_other_node_and_outlasts_any_refusal(void **state)
{
    (void)state;
    mock_begin_sharded();
    directory->replica.reports[4].answers = false;
    OK(node_connect(mock.node, 2, NULL, NULL));
    assert_true(mock.client.hears_changes && mock.client.renews_session && mock.client.timeout_ms != 0);
    for (uint64_t attempt = 0; attempt < 64; attempt++)
        OK(dial(attempt));
    assert_true(mock_count("dial 2") > 0 && mock_count("dial 3") > 0 && mock_count("dial 4") > 0);
    assert_int_equal(mock_count("dial 1"), 0);
    mock.peers[2].refusal.code = mock.peers[3].refusal.code = WALRUS_E_PERMISSION;
    assert_true(dial(0) == WALRUS_E_IO && mock.error.code == WALRUS_E_IO);
}

static void the_backups_of_a_shard_come_from_one_copy(void **state)
{
    (void)state;
    mock_begin_sharded();
    for (unsigned i = 0; i < 4; i++) {
        OK(node_connect_same(mock.node, 2, NULL, NULL));
        OK(dial(0));
    }
    assert_true(mock_count("dial 2") == 4 || mock_count("dial 3") == 4);
}

static void a_transfer_reports_a_shard_that_has_not_followed(void **state)
{
    (void)state;
    mock_begin_sharded();
    put_shard(1, "2");
    put_shard(2, "2");
    mock_fail_with("ask 1 on 2", WALRUS_E_INVALID, EINVAL);
    OK(mock_request(CLUSTER_TRANSFER_REQUEST, "2"));
    assert_int_equal(mock_count("ask 2 on 2"), 1);
    mock_fail("ask 1 on 2");
    FAILS(mock_request(CLUSTER_TRANSFER_REQUEST, "2"));
}

static void raise_second_shard(void)
{
    mock.shards[2].level = LEVEL_NEWEST;
}

static void an_upgrade_waits_for_the_shards_and_names_those_that_are_behind(void **state)
{
    (void)state;
    mock_begin_sharded();
    mock.stale_layout = mock.layout;
    mock.stale_layout.shard_count = 1;
    mock.shards[2].level = LEVEL_NEWEST - 1;
    OK(mock_request(CLUSTER_UPGRADE_REQUEST, ""));
    assert_non_null(strstr(mock_reply(), "[2]"));
    mock_before("wait", raise_second_shard);
    OK(mock_request(CLUSTER_UPGRADE_REQUEST, ""));
    assert_non_null(strstr(mock_reply(), "[]"));
    mock_fail("upgrade 0");
    FAILS(mock_request(CLUSTER_UPGRADE_REQUEST, ""));
}

int run_request_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_number_of_shards_only_grows_and_the_copies_fit_the_nodes),
        cmocka_unit_test(a_drain_leaves_enough_nodes_for_the_copies),
        cmocka_unit_test(a_request_counts_a_new_member_before_the_balancer_lists_it),
        cmocka_unit_test(a_request_does_not_count_a_new_member_that_is_down),
        cmocka_unit_test(a_running_node_is_emptied_before_it_goes),
        cmocka_unit_test(a_running_node_takes_copies_along_only_by_force),
        cmocka_unit_test(a_removal_leaves_every_shard_a_majority),
        cmocka_unit_test(a_node_with_another_key_or_version_is_not_lost),
        cmocka_unit_test(a_lost_node_is_forgotten_only_when_it_is_no_member),
        cmocka_unit_test(a_change_of_members_also_reaches_a_directory_that_has_just_begun),
        cmocka_unit_test(a_repeated_removal_completes_an_interrupted_one),
        cmocka_unit_test(a_conversion_refuses_removals_that_it_could_undo),
        cmocka_unit_test(a_removal_that_the_conversion_overtakes_drains_the_node),
        cmocka_unit_test(only_a_shard_without_any_copy_is_abandoned),
        cmocka_unit_test(a_node_reports_the_copies_that_it_has_not_opened_yet),
        cmocka_unit_test(a_census_shows_a_change_of_members_that_is_under_way),
        cmocka_unit_test(only_a_running_copy_of_the_current_group_answers_for_a_shard),
        cmocka_unit_test(a_call_finds_a_shard_that_is_still_on_its_old_node),
        cmocka_unit_test(a_client_tries_every_other_node_and_outlasts_any_refusal),
        cmocka_unit_test(the_backups_of_a_shard_come_from_one_copy),
        cmocka_unit_test(a_transfer_reports_a_shard_that_has_not_followed),
        cmocka_unit_test(an_upgrade_waits_for_the_shards_and_names_those_that_are_behind),
    };
    return cmocka_run_group_tests_name("requests", tests, NULL, mock_end);
}
