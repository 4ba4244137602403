/* placement.c - the balancer moves only what is safe to move, and the status calls no unfinished move finished. */
#include "network/cluster/placement/placement.h"

#include "network/cluster/node/shards_status.h"
#include "network/cluster/shards/node_calls.h"
#include "network/cluster/runner/balancer.h"
#include "service/core/rows.h"
#include "tests/cluster/node/mock_node.h"

#define WAITS_PER_SECOND 4

static struct mock_copy *const directory = &mock.copies[DIRECTORY_SHARD];

/* Each of the nodes 2 to 4 has a copy of a shard, and no move would even the load out. */
static void begin_balanced(void)
{
    mock_begin_sharded();
    mock_lead(DIRECTORY_SHARD);
    mock.layout.nodes[0].duty = DUTY_DRAINING;
    mock.shards[2].voters = "24";
    mock_want(2, "24");
}

static void balance(unsigned seconds)
{
    mock_run(balancer_run, mock.node, seconds * WAITS_PER_SECOND);
}

/* ---- the balancer ---- */

static void only_a_working_leader_removes_a_node_that_is_empty_for_sure(void **state)
{
    enum { EMPTY, STALLED, FOLLOWER, STILL_VOTES, NO_LEADER, ONLY_DRAINS, CASE_COUNT };
    (void)state;
    for (unsigned i = 0; i < CASE_COUNT; i++) {
        begin_balanced();
        mock.layout.nodes[0].duty = i == ONLY_DRAINS ? DUTY_DRAINING : DUTY_LEAVING;
        directory->is_stalled = i == STALLED;
        directory->replica.leading_term = i != FOLLOWER;
        mock.shards[2].voters = i == STILL_VOTES ? "124" : "24";
        mock.shards[2].leader = i == NO_LEADER ? 0 : 2;
        balance(2);
        assert_int_equal(mock_count("remove 1 from 0") > 0, i == EMPTY);
    }
}

static void no_copy_moves_before_the_conversion_has_ended(void **state)
{
    (void)state;
    mock_begin_sharded();
    mock_lead(DIRECTORY_SHARD);
    mock.layout.is_ready = false;
    mock.layout.nodes[1].duty = DUTY_DRAINING;
    balance(2);
    assert_int_equal(mock.layout.version, 1);
    mock.layout.is_ready = true;
    balance(2);
    assert_false(layout_wants(&mock.layout.shards[1], 2) && layout_wants(&mock.layout.shards[2], 2));
}

/* Both shards are on nodes 2 and 3, so one copy would go to node 4. */
static void only_a_shard_with_all_its_copies_moves_to_even_the_load(void **state)
{
    enum { SOUND, CHANGES_MEMBERS, HAS_EXTRA_VOTER, HAS_SILENT_NODE, CASE_COUNT };
    (void)state;
    for (unsigned i = 0; i < CASE_COUNT; i++) {
        mock_begin_sharded();
        mock_lead(DIRECTORY_SHARD);
        mock.layout.nodes[0].duty = DUTY_DRAINING;
        for (uint64_t id = FIRST_SHARD; id <= MOCK_SHARDS; id++) {
            mock.shards[id].is_unsettled = i == CHANGES_MEMBERS;
            mock.shards[id].voters = i == HAS_EXTRA_VOTER ? "123" : "23";
        }
        if (i == HAS_SILENT_NODE)
            mock_stop_peer(3);
        balance(20);
        assert_int_equal(mock.layout.version > 1, i == SOUND);
    }
}

static void stop_receiver(void)
{
    mock_stop_peer(4);
    mock.shards[2].voters = "2";
}

/* Node 3 has been down for long when node 4, which is receiving a copy, restarts. */
static void each_node_that_goes_silent_gets_its_own_time_to_return(void **state)
{
    (void)state;
    for (unsigned seconds = 20; seconds <= 40; seconds += 20) {
        begin_balanced();
        mock_stop_peer(3);
        mock_before("update layout", stop_receiver);
        balance(seconds);
        assert_int_equal(layout_wants(&mock.layout.shards[2], 4), seconds == 20);
    }
}

/* ---- the status ---- */

static bool is_balanced(void)
{
    json_t *status = shards_status(mock.node, false);
    const bool is_true = json_is_true(json_object_get(status, "balanced"));
    json_decref(status);
    return is_true;
}

static void check_health(const char *expected)
{
    json_t *status = shards_status(mock.node, false);
    const json_t *shard = json_array_get(json_object_get(status, "shards"), 1);
    assert_string_equal(json_string_value(json_object_get(shard, "health")), expected);
    json_decref(status);
}

static void a_cluster_is_balanced_only_when_nothing_is_left_to_do(void **state)
{
    enum { DONE, CONVERTS, STARTS, UNSETTLED, HAS_OLD_COPY, NODE_LEAVES, DRAIN_HAS_NO_ROOM, LACKS_COPY, CASE_COUNT };
    (void)state;
    for (unsigned i = 0; i < CASE_COUNT; i++) {
        begin_balanced();
        mock.stale_layout = mock.layout;
        mock.layout.is_ready = i != CONVERTS;
        mock.layout.shards[2].takes_names = i != STARTS;
        mock.shards[2].is_unsettled = i == UNSETTLED;
        mock.copies[2].is_open = i == HAS_OLD_COPY;
        mock.layout.nodes[0].duty = i == NODE_LEAVES ? DUTY_LEAVING : DUTY_DRAINING;
        if (i == DRAIN_HAS_NO_ROOM)
            mock.layout.nodes[2].duty = mock.layout.nodes[3].duty = DUTY_DRAINING;
        mock.layout.copies = i == LACKS_COPY ? 3 : 2;
        assert_int_equal(is_balanced(), i == DONE);
    }
}

static void a_shard_is_ok_only_with_all_its_copies_sound(void **state)
{
    struct mock_shard *shard = &mock.shards[2];
    (void)state;
    begin_balanced();
    check_health("ok");
    shard->is_unsettled = true;
    check_health("moving");
    shard->doubter = 4;
    check_health("degraded");
    shard->doubter = 0;
    shard->damaged = 4;
    check_health("degraded");

    /* A lost voter raises the majority, although the shard has two sound copies. */
    shard->damaged = 0;
    shard->voters = "124";
    check_health("degraded");
    shard->leader = 0;
    check_health("unavailable");
    layout_give_up_copies(&mock.layout.shards[2]);
    check_health("missing");
}

static void the_status_does_not_wait_for_a_directory_without_a_majority(void **state)
{
    (void)state;
    for (int has_leader = 0; has_leader <= 1; has_leader++) {
        begin_balanced();
        directory->replica.view.leader = has_leader;
        directory->replica.view.stale = has_leader;
        check_health("ok");
        assert_int_equal(mock_count("read layout"), 0);
    }
}

/* ---- where clients go ---- */

/* The address of each node is one letter. */
static const char *locate(uint64_t shard)
{
    static char letters[MOCK_NODES + 1];
    struct buffer addresses = {0};
    size_t count = 0;
    node_locate(mock.node, shard, &addresses);
    for (struct wire_reader from = {.at = addresses.bytes, .left = addresses.length}; from.left > 0;)
        letters[count++] = row_get_text(&from)[0];
    letters[count] = '\0';
    buffer_free(&addresses);
    return letters;
}

static void clients_are_spread_over_the_nodes_of_their_shard(void **state)
{
    (void)state;
    begin_balanced();
    for (unsigned i = 0; i < MOCK_NODES; i++)
        mock.layout.nodes[i].client_address[0] = (char)('a' + i);
    mock_want(1, "53"); /* node 5 has left */
    mock_publish_layout();
    assert_string_equal(locate(2), "bd");
    assert_string_equal(locate(2), "db");
    assert_string_equal(locate(1), "c");
    assert_string_equal(locate(DIRECTORY_SHARD), "abcd");
    assert_string_equal(locate(UINT64_MAX), "abcd");
}

int run_placement_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_working_leader_removes_a_node_that_is_empty_for_sure),
        cmocka_unit_test(no_copy_moves_before_the_conversion_has_ended),
        cmocka_unit_test(only_a_shard_with_all_its_copies_moves_to_even_the_load),
        cmocka_unit_test(each_node_that_goes_silent_gets_its_own_time_to_return),
        cmocka_unit_test(a_cluster_is_balanced_only_when_nothing_is_left_to_do),
        cmocka_unit_test(a_shard_is_ok_only_with_all_its_copies_sound),
        cmocka_unit_test(the_status_does_not_wait_for_a_directory_without_a_majority),
        cmocka_unit_test(clients_are_spread_over_the_nodes_of_their_shard),
    };
    return cmocka_run_group_tests_name("placement", tests, NULL, mock_end);
}
