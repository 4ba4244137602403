/*
 * scenario_majorities.c - a node could destroy data or expel another one, but lacks a majority of independent voters.
 *
 * The seed chooses one drill, and the common faults follow it.
 */
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "network/cluster/replica/applier.h"
#include "network/remote/router/directory_calls.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/majority_checks.h"
#include "tests/simulation/shard_checks.h"

#define TOPIC "kept"
#define DIGEST_WAIT_MS 30000
#define REDIAL_MS 1000 /* a router takes a shard for unavailable until it has dialed again */
#define SLOW_FACTOR 20 /* of an election timeout */

#define AWAIT(condition, ...) DRILL_AWAIT(condition, sim.settings.settle_ms, __VA_ARGS__)

static struct sim_node *const first = &sim.nodes[0];
static struct sim_node *const second = &sim.nodes[1];
static struct sim_node *const third = &sim.nodes[2];
static uint64_t append_count;
static bool has_shards;

static void append(struct sim_node *node)
{
    AWAIT(drill_append(node, TOPIC, TOPIC) == WALRUS_OK, "node %" PRIu64 " takes no append", node->id);
    append_count++;
}

static void begin_topic(void)
{
    drill_begin();
    drill_create_topic(TOPIC, (struct walrus_retention){WALRUS_RETAIN_ALL});
    append(first);
    sim_settle();
}

static void check_entries(void)
{
    sim_settle();
    FOR_EACH_NODE(node)
    SIM_CHECK(drill_read(node, TOPIC, TOPIC) >= append_count, "node %" PRIu64 " lacks an entry", node->id);
}

static void start_and_await(struct sim_node *node)
{
    node_start(node);
    AWAIT(node->state == NODE_RUNNING, "node %" PRIu64 " does not start", node->id);
}

/* ---- copies of a directory ---- */

static const char *copy_path(void)
{
    static char path[sizeof sim.dir + 16];
    (void)snprintf(path, sizeof path, "%s/copy", sim.dir);
    return path;
}

static void take_copy(struct sim_node *node)
{
    drill_hold_down(node);
    files_copy_tree(node->dir, copy_path());
}

static void restore_copy(struct sim_node *node)
{
    node_wipe(node);
    SIM_CHECK(rename(copy_path(), node->dir) == 0, "cannot restore the copy");
    node->may_refuse_start = true;
}

static void move_only_node(void)
{
    begin_topic();
    take_copy(first);
    restore_copy(first);
    start_and_await(first);
    append(first);
    check_entries();
    sim_count("moves of an only node");
}

/* The layout confirms the only copy of a shard, so no operator is needed. */
static void move_only_copies(void)
{
    has_shards = true;
    AWAIT(node_request(first, CLUSTER_SHARDS_REQUEST, "3 1", NULL, NULL) == WALRUS_OK, "the cluster gets no shards");
    shard_checks_await_balance();
    begin_topic();
    struct sim_node *node = node_pick_running();
    take_copy(node);
    restore_copy(node);
    node_start(node);
    sim_settle();
    sim_sleep_ms(REDIAL_MS);
    check_entries();
    sim_count("moves of only copies");
}

/* ---- states that differ ---- */

static void store_image(struct sim_node *node, void *index)
{
    applier_save(drill_replica(node)->applier, *(uint64_t *)index);
}

/* Each later digest and image of the node has the mistake. */
static void falsify(struct sim_node *node)
{
    node->may_differ = true;
    drill_replica(node)->machine.input_sum++;
    append(node);
    uint64_t index = drill_replica(node)->machine.applied_index;
    (void)node_run(node, store_image, &index);
    AWAIT(drill_replica(node)->stored_index >= index, "node %" PRIu64 " stores no image", node->id);
}

static void compare_digests(void)
{
    (void)node_request(second, CLUSTER_DIGEST_REQUEST, NULL, NULL, NULL);
    sim_sleep_ms(2 * sim_election_ms());
}

static bool has_agreed(const struct sim_node *node)
{
    compare_digests();
    const struct replica *replica = drill_replica(node);
    return replica->state.copy == COPY_SERVING && replica->identity.copied_index == 0 &&
           replica->machine.input_sum == drill_replica(second)->machine.input_sum;
}

static void await_healed(struct sim_node *node)
{
    char path[PATH_MAX];
    DRILL_AWAIT(has_agreed(node), DIGEST_WAIT_MS, "node %" PRIu64 " goes on with a state that differs", node->id);
    (void)snprintf(path, sizeof path, "%s/.shard-1.replaced-1/catalog", node->dir);
    SIM_CHECK(access(path, F_OK) == 0, "the outvoted log of node %" PRIu64 " is gone", node->id);
    node->may_differ = false;
}

static void outvote_one(void)
{
    begin_topic();
    FOR_EACH_NODE(node)
    DRILL_AWAIT(has_agreed(node), DIGEST_WAIT_MS, "the copy of node %" PRIu64 " is never confirmed", node->id);
    falsify(first);
    await_healed(first);
    check_entries();
}

static const char *keep_second(void)
{
    majority_impose_outvote(drill_replica(first));
    majority_impose_outvote(drill_replica(third));
    return NULL;
}

/* A new node copies from the first member of the roster. */
static void join_through_wrong_node(void)
{
    begin_topic();
    DRILL_AWAIT(has_agreed(second), DIGEST_WAIT_MS, "the second node's copy is never confirmed");
    falsify(first);
    third->may_differ = true;
    start_and_await(third);
    AWAIT(roster_voters(&drill_replica(second)->identity.roster) == 3, "the new node does not vote");
    for (unsigned i = 0; i < 3; i++)
        compare_digests();
    const struct repair_state *repair = &drill_replica(second)->repair;
    SIM_CHECK(repair->damages == 0, "a wrong node and its copy have outvoted the right one");
    SIM_CHECK(repair->is_disputed, "a difference without a majority does not show");
    (void)fiber_observe(keep_second);
    await_healed(first);
    await_healed(third);
    check_entries();
    sim_count("joins through a wrong node");
}

/* ---- a leader, and the lack of one ---- */

/* One survivor lacks an entry, and the other stands only after a long time. */
static void recover_in_slow_election(void)
{
    begin_topic();
    drill_hold_down(second);
    append(first);
    drill_hold_down(first);
    drill_hold_down(third);
    third->config.election_timeout_ms *= SLOW_FACTOR;
    start_and_await(third);
    start_and_await(second);
    (void)node_request(second, CLUSTER_RECOVER_REQUEST, " 1", NULL, NULL);
    SIM_CHECK(drill_replica(second)->identity.promised == 0, "a recovery begins though a majority runs");
    drill_hold_down(third);
    third->config.election_timeout_ms /= SLOW_FACTOR;
    node_start(third);
    node_start(first);
    check_entries();
    sim_count("recoveries during an election");
}

/* The leader goes on sending its commit index for an election timeout after it has lost its majority. */
static void boot_beside_lone_leader(void)
{
    begin_topic();
    struct sim_node *leader = drill_leader();
    struct sim_node *booting = drill_next(leader);
    FOR_EACH_NODE(node)
    {
        if (node != leader)
            drill_hold_down(node);
    }
    sim_sleep_ms(sim_election_ms() / 2);
    start_and_await(booting);
    sim_sleep_ms(3 * sim_election_ms());
    SIM_CHECK(drill_replica(booting)->keeps_files, "two of five voters make a node roll its files back");
    FOR_EACH_NODE(node)
    {
        if (node->state == NODE_DOWN)
            node_start(node);
    }
    check_entries();
    sim_count("boots beside a leader without a majority");
}

/* ---- the scenario ---- */

static const struct drill {
    void (*run)(void);
    unsigned first_node_count;
    unsigned node_count;
} drills[] = {{move_only_node, 1, 1},          {move_only_copies, 3, 3},         {outvote_one, 3, 3},
              {join_through_wrong_node, 2, 3}, {recover_in_slow_election, 3, 3}, {boot_beside_lone_leader, 5, 5}};

static const struct drill *chosen_drill(void)
{
    return &drills[sim.seed % (sizeof drills / sizeof drills[0])];
}

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->first_node_count = chosen_drill()->first_node_count;
    settings->node_count = chosen_drill()->node_count;
    settings->changes_members = settings->loses_files = settings->has_batches = false;
    settings->config.segment_entries = 0;
    settings->fault_ms /= 4;
}

static void set_up(void)
{
    chosen_drill()->run();
}

static void check(void)
{
    if (has_shards)
        shard_checks_follow();
}

const struct scenario majorities_scenario = {
    .name = "majorities", .weight = 1, .configure = configure, .set_up = set_up, .check = check};
