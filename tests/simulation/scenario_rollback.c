/*
 * scenario_rollback.c - a node's machine goes back to a snapshot, so that no file shows the loss.
 *
 * The node has acknowledged entries that only one other node has, and that one is down. The third node knows the run
 * that was rolled back. The first node must learn that from it, and must not elect it.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"

#define TOPIC "kept"

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->first_node_count = settings->node_count = 3;
    settings->changes_members = settings->loses_files = false;
    settings->fault_ms /= 4;
}

static void move_tree(const char *from, const char *to)
{
    SIM_CHECK(rename(from, to) == 0, "cannot move %s: %s", from, strerror(errno));
}

/* The original files are the snapshot, because the witness would show a copy. The node goes on with the copy. */
static void take_snapshot(struct sim_node *node, const char *snapshot)
{
    drill_hold_down(node);
    move_tree(node->dir, snapshot);
    files_copy_tree(snapshot, node->dir);
    node_start(node);
    sim_settle();
}

static void roll_back(struct sim_node *node, const char *snapshot)
{
    drill_hold_down(node);
    files_remove_tree(node->dir);
    move_tree(snapshot, node->dir);
    node->hides_loss = true;
    sim_note("node %" PRIu64 " is rolled back", node->id);
    sim_count("rollbacks of a machine");
}

static void finish(void)
{
    char snapshot[sizeof sim.dir + 16];
    struct sim_node *rolled_back = node_pick_running();
    struct sim_node *keeper = drill_next(rolled_back);
    struct sim_node *behind = drill_next(keeper);
    (void)snprintf(snapshot, sizeof snapshot, "%s/snapshot", sim.dir);
    drill_create_topic(TOPIC, (struct walrus_retention){WALRUS_RETAIN_ALL});
    take_snapshot(rolled_back, snapshot);
    drill_isolate(behind);
    DRILL_AWAIT(drill_append(keeper, TOPIC, TOPIC) == WALRUS_OK, sim.settings.settle_ms, "a majority takes no append");
    drill_hold_down(keeper);
    roll_back(rolled_back, snapshot);
    FOR_EACH_NODE(node)
    network_reset(behind, node);
    network_heal();
    node_start(rolled_back);
    for (uint64_t end_ms = sim_now_ms() + 10 * sim_election_ms(); sim_now_ms() < end_ms; sim_sleep_ms(5))
        SIM_CHECK(!replica_leads(drill_replica(behind)), "a node that was rolled back has elected one that is behind");
    node_start(keeper);
    sim_settle();
    FOR_EACH_NODE(node)
    SIM_CHECK(drill_read(node, TOPIC, TOPIC) > 0, "node %" PRIu64 " lacks an acknowledged entry", node->id);
}

const struct scenario rollback_scenario = {.name = "rollback", .weight = 1, .configure = configure, .finish = finish};
