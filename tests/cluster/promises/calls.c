/* The upgrade of a cluster, and what a replica tells the gateway for remote clients. */
#include "network/cluster/replica/identity_store.h"
#include "tests/cluster/promises/rig.h"

#include "network/cluster/calls/overview.h"
#include "network/cluster/calls/replica_life.h"

static struct replica *const replica = &rig.replica;

static void begin_at_level_2(void)
{
    replica->machine.level = LEVEL_2;
    for (unsigned id = 1; id <= RIG_NODES_MAX; id++)
        rig.peers[id].report.level = LEVEL_NEWEST;
}

/* The level that an upgrade commits, or 0. */
static uint64_t upgrade(void)
{
    struct level_change change;
    rig.command_end = 0;
    const enum walrus_code code = overview_upgrade(replica, LEVEL_NEWEST, &change, &rig.error);
    assert_int_equal(code == WALRUS_OK, rig.command_end != 0);
    return rig.command_end;
}

static void an_upgrade_leaves_no_member_behind(void **state)
{
    (void)state;
    rig_set_members("123s");
    for (unsigned id = 1; id <= 3; id++) {
        begin_at_level_2();
        assert_int_equal(upgrade(), LEVEL_NEWEST);
        rig.peers[id].is_silent = true;
        assert_int_equal(upgrade(), 0);
        rig.peers[id] = (struct rig_peer){.report.level = LEVEL_3};
        assert_int_equal(upgrade(), LEVEL_3);
        rig.peers[id].report.level = LEVEL_2;
        assert_int_equal(upgrade(), 0);
    }
}

static void learn_of_join(void)
{
    rig_set_members("1234");
}

static void an_upgrade_asks_the_members_that_this_node_has_missed(void **state)
{
    (void)state;
    begin_at_level_2();
    rig.peers[4].report.level = LEVEL_3;
    rig.barrier_code = WALRUS_E_TIMED_OUT;
    assert_int_equal(upgrade(), 0);
    rig.barrier_code = WALRUS_OK;
    replica->identity.roster = rig_roster("1234");
    replica->identity.roster.index = 9;
    replica->state.vote = VOTE_CATCHING_UP;
    assert_int_equal(upgrade(), LEVEL_3);
    replica->state.vote = VOTE_TRUSTED;
    rig.on_barrier = learn_of_join;
    assert_int_equal(upgrade(), LEVEL_3);
}

static void learn_of_shards(void)
{
    replica->machine.fence.floor = 1;
}

static void the_first_shard_is_not_upgraded_apart_from_the_others(void **state)
{
    (void)state;
    begin_at_level_2();
    rig.on_barrier = learn_of_shards;
    assert_int_equal(upgrade(), 0);
}

static void the_status_names_the_survivor_with_the_best_log(void **state)
{
    static const struct {
        const char *second; /* the first node's log ends at entry 9 of term 2 */
        json_int_t id;
    } rows[] = {{"{\"id\":2, \"lag\":0, \"last_term\":1, \"last_index\":20}", 1},
                {"{\"id\":2, \"lag\":0, \"last_term\":3, \"last_index\":5}", 2},
                {"{\"id\":2, \"lag\":0}", 0}};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        json_t *nodes = json_pack("[{s:i, s:i, s:i, s:i}, o]", "id", 1, "lag", 0, "last_term", 2, "last_index", 9,
                                  json_loads(rows[i].second, 0, NULL));
        json_t *named = overview_best_survivor(nodes);
        assert_int_equal(json_integer_value(named), rows[i].id);
        json_decref(named);
        json_decref(nodes);
    }
}

static enum walrus_code send_for_client(void)
{
    struct buffer command = {0};
    const enum walrus_code code = replica_for_gateway(replica).send(replica, &command, &rig.error);
    buffer_free(&command);
    return code;
}

static void the_command_of_a_client_names_the_history(void **state)
{
    (void)state;
    assert_int_equal(send_for_client(), WALRUS_OK);
    const uint64_t history = rig.command_end;
    replica->recovery.generation_id = 77;
    assert_int_equal(send_for_client(), WALRUS_OK);
    assert_int_not_equal(rig.command_end, history);
    assert_int_equal(rig.command_end, replica_for_gateway(replica).names(replica).history);
}

static void clients_hear_only_of_a_stored_generation(void **state)
{
    const struct gateway_cluster cluster = replica_for_gateway(replica);
    (void)state;
    replica->identity.replaced_id = 5;
    replica->identity.generation = (struct generation){.number = 1, .id = 77};
    assert_int_equal(cluster.generation(replica).id, 0);
    assert_int_equal(replica_store_identity(replica, NULL), WALRUS_OK);
    const struct gateway_generation stored = cluster.generation(replica);
    assert_true(stored.group == RIG_GROUP && stored.number == 1 && stored.id == 77 && stored.former_group == 5);
    replica->stored_identity.former_id = 6;
    assert_int_equal(cluster.generation(replica).former_group, 6);
}

static void clients_hear_whether_a_node_can_serve_them(void **state)
{
    const struct gateway_cluster cluster = replica_for_gateway(replica);
    (void)state;
    begin_at_level_2();
    assert_int_equal(cluster.standing(replica), NODE_WAITING);
    replica->view.leader = 1;
    replica->view.role = ROLE_LEADER;
    assert_int_equal(cluster.standing(replica), NODE_LEADING);
    replica->state.progress.gives_way = true;
    assert_int_equal(cluster.standing(replica), NODE_CUT_OFF);
}

int test_calls(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(an_upgrade_leaves_no_member_behind),
        RIG_TEST(an_upgrade_asks_the_members_that_this_node_has_missed),
        RIG_TEST(the_first_shard_is_not_upgraded_apart_from_the_others),
        RIG_TEST(the_status_names_the_survivor_with_the_best_log),
        RIG_TEST(the_command_of_a_client_names_the_history),
        RIG_TEST(clients_hear_only_of_a_stored_generation),
        RIG_TEST(clients_hear_whether_a_node_can_serve_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
