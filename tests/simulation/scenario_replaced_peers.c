/*
 * scenario_replaced_peers.c - while a node is down, new nodes replace all members that it knows.
 *
 * Its roster and its seeds then name no running node, so it can learn the members only from the leader that calls it.
 * The seed decides whether it returns in doubt, and whether it needs a peer's state.
 */
#include <inttypes.h>
#include <stdio.h>

#include "network/remote/router/directory_calls.h"
#include "tests/simulation/drills.h"

#define TOPIC "kept"
#define OLD_NODES 3

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->first_node_count = OLD_NODES;
    settings->node_count = OLD_NODES + 2;
    settings->changes_members = settings->loses_files = settings->expects_no_damage = false;
    settings->fault_ms /= 4;
    if (sim.seed % 3 != 0)
        settings->config.raft_log_bytes = 4096;
}

static unsigned count_voters(void)
{
    const struct sim_replica *leader = sim_leader(FIRST_SHARD);
    return leader != NULL ? roster_voters(&leader->replica->identity.roster) : 0;
}

static void remove_node(struct sim_node *node, struct sim_node *asked)
{
    char id[24];
    (void)snprintf(id, sizeof id, "%" PRIu64, node->id);
    node->may_be_removed = true;
    DRILL_AWAIT(node->is_retired || node_request(asked, CLUSTER_REMOVE_REQUEST, id, NULL, NULL) == WALRUS_OK,
                sim.settings.settle_ms, "node %s cannot be removed", id);
    node_wipe(node);
    node->is_retired = true;
}

static void finish(void)
{
    char witness[PATH_MAX];
    struct sim_node *writer = &sim.nodes[OLD_NODES];
    drill_begin();
    drill_create_topic(TOPIC, (struct walrus_retention){WALRUS_RETAIN_ALL});
    struct sim_node *absent = node_pick_running();
    uint64_t last_index = drill_replica(absent)->view.last_index;
    (void)snprintf(witness, sizeof witness, "%s/../witness", drill_replica(absent)->files.raft_path);
    drill_hold_down(absent);
    node_start(writer);
    node_start(writer + 1);
    DRILL_AWAIT(count_voters() == sim.settings.node_count, sim.settings.settle_ms, "the new nodes do not vote");
    remove_node(drill_next(absent), writer);
    remove_node(drill_next(drill_next(absent)), writer);
    if (sim.seed % 3 != 0)
        DRILL_AWAIT(drill_append(writer, TOPIC, TOPIC) == WALRUS_OK &&
                        drill_replica(writer)->view.snapshot_index > last_index + 200,
                    sim.settings.settle_ms, "the new nodes take no appends");
    if (sim.seed % 3 != 1)
        SIM_CHECK(remove(witness) == 0, "cannot delete %s", witness);
    absent->keeps_seeds = true;
    node_start(absent);
    sim_settle();
    SIM_CHECK(drill_read(absent, TOPIC, TOPIC) == drill_read(writer, TOPIC, TOPIC), "node %" PRIu64 " lacks entries",
              absent->id);
}

const struct scenario replaced_peers_scenario = {.name = "replaced-peers", .configure = configure, .finish = finish};
