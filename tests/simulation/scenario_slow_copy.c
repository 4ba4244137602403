/*
 * scenario_slow_copy.c - a node needs a peer's state, and each copy takes long while the others go on writing.
 *
 * During one copy the cluster writes many times the budget of its Raft log, and seals many segments. The node must
 * still catch up.
 */
#include <inttypes.h>

#include "tests/simulation/drills.h"

#define TOPIC "busy"
#define COPY_ELECTIONS 15
#define COPIES_MAX 6

static bool is_writing;

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->first_node_count = settings->node_count = 3;
    settings->changes_members = settings->loses_files = false;
    settings->fault_ms /= 4;
    settings->config.raft_log_bytes = 4096;
    settings->config.segment_entries = 16;
}

static void keep_writing(void *node)
{
    for (; is_writing; sim_sleep_ms(sim_election_ms() / 8))
        (void)drill_append(node, TOPIC, TOPIC);
}

static void finish(void)
{
    drill_begin();
    drill_create_topic(TOPIC, (struct walrus_retention){WALRUS_RETAIN_ALL});
    struct sim_node *behind = node_pick_running();
    struct sim_node *writer = drill_next(behind);
    uint64_t last_index = drill_replica(behind)->view.last_index;
    drill_hold_down(behind);
    is_writing = true;
    sim_spawn_fault(keep_writing, writer);
    DRILL_AWAIT(drill_replica(writer)->view.snapshot_index > last_index + 100, sim.settings.settle_ms,
                "a majority takes no appends");
    behind->copy_ms = COPY_ELECTIONS * sim_election_ms();
    node_start(behind);
    DRILL_AWAIT(drill_append(behind, TOPIC, TOPIC) == WALRUS_OK, COPIES_MAX * behind->copy_ms,
                "node %" PRIu64 " does not catch up while the others write", behind->id);
    is_writing = false;
    behind->copy_ms = 0;
    sim_settle();
}

const struct scenario slow_copy_scenario = {.name = "slow-copy", .configure = configure, .finish = finish};
