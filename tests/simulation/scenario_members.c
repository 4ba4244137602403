/*
 * scenario_members.c - changes of members, with partitions that strike at the moments which matter.
 *
 * Evenly spread faults seldom fall between a change and its commit. Here each fault waits for such a moment, and chance
 * decides the nodes and the changes.
 */
#include <inttypes.h>
#include <stdio.h>

#include "network/remote/router/directory_calls.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"

#define TOPIC "kept"
#define VOTERS_MIN 3

static struct sim_node *leader_node(void)
{
    const struct sim_replica *leader = sim_leader(FIRST_SHARD);
    return leader != NULL ? leader->node : NULL;
}

/* The voters that the leader knows of, as a mask. */
static uint64_t voters(void)
{
    const struct sim_replica *leader = sim_leader(FIRST_SHARD);
    uint64_t mask = 0;
    for (unsigned i = 0; leader != NULL && i < leader->raft->raft.configuration.n; i++) {
        const struct raft_server *server = &leader->raft->raft.configuration.servers[i];
        mask |= server->role == RAFT_VOTER ? (uint64_t)1 << server->id : 0;
    }
    return mask;
}

/* One node of the mask, or NULL. */
static struct sim_node *pick(uint64_t mask)
{
    struct sim_node *chosen = NULL;
    unsigned count = 0;
    FOR_EACH_NODE(node)
    {
        if ((mask & NODE_BIT(node)) != 0 && sim_below(++count) == 0)
            chosen = node;
    }
    return chosen;
}

static uint64_t bit_of(const struct sim_node *node)
{
    return node != NULL ? NODE_BIT(node) : 0;
}

static void ask_for_removal(void *argument)
{
    struct sim_node *node = argument;
    struct sim_node *asked = sim_percent(80) ? leader_node() : node_pick_running();
    char id[24];
    (void)snprintf(id, sizeof id, "%" PRIu64, node->id);
    node->may_be_removed = true;
    if (asked != NULL)
        (void)node_request(asked, CLUSTER_REMOVE_REQUEST, id, NULL, NULL);
}

/* Lets a node join or leave, but none of those in `spared`. */
static void begin_change(uint64_t spared)
{
    uint64_t retired = 0;
    FOR_EACH_NODE(node)
    retired |= node->is_retired && node->state == NODE_DOWN ? NODE_BIT(node) : 0;
    struct sim_node *leaver = __builtin_popcountll(voters()) > VOTERS_MIN ? pick(voters() & ~spared) : NULL;
    if (retired != 0 && (leaver == NULL || sim_percent(70)))
        node_start(pick(retired));
    else if (leaver != NULL)
        sim_spawn_fault(ask_for_removal, leaver);
}

/* The node misses some changes, and then gets them in one message. */
static void change_without(const struct sim_node *absent)
{
    network_divide(bit_of(absent), false);
    for (uint64_t left = 1 + sim_below(3); left > 0; left--)
        begin_change(bit_of(absent));
    for (uint64_t wait_ms = 3 * sim_election_ms(); sim_wait(&sim.changed_members, sim_now_ms() + wait_ms);)
        wait_ms = sim_election_ms();
    network_heal();
    sim_sleep_ms(sim_below(2 * sim_election_ms()));
}

/* Only the leader and its companion get the next change, and the others elect a leader that lacks it. */
static void interrupt_change(const struct sim_node *companion)
{
    const struct sim_node *leader = leader_node();
    begin_change(bit_of(companion) | bit_of(leader));
    if (!sim_wait(&sim.changed_members, sim_now_ms() + 3 * sim_election_ms()))
        return;
    network_divide(bit_of(companion) | NODE_BIT(sim.changed_members), false);
    uint64_t end_ms = sim_now_ms() + 5 * sim_election_ms();
    while (sim_now_ms() < end_ms && (leader_node() == NULL || leader_node() == leader))
        sim_sleep_ms(sim_election_ms() / 4);
    network_heal();
}

/* A node that has just dropped entries is left with few others. */
static void cut_off_after_truncation(const struct sim_node *node)
{
    uint64_t end_ms = sim_now_ms() + 3 * sim_election_ms();
    while (sim_wait(&sim.truncated, end_ms) && sim.truncated != node) {
    }
    uint64_t side = bit_of(node) | bit_of(pick(voters() & ~bit_of(node)));
    network_divide(sim_percent(80) ? side : side | bit_of(pick(voters())), false);
    sim_sleep_ms((3 + sim_below(3)) * sim_election_ms());
    network_heal();
}

static void disturb_members(void)
{
    static bool is_running;
    const struct sim_node *follower = pick(voters() & ~bit_of(leader_node()));
    if (is_running || follower == NULL)
        return;
    is_running = true;
    if (sim_percent(80))
        change_without(follower);
    interrupt_change(follower);
    cut_off_after_truncation(follower);
    is_running = false;
}

/* If a bare majority of the voters runs, the removal of one of them could never be committed. So it must not begin. */
static void remove_needed_voter(void)
{
    char id[24];
    drill_begin();
    struct sim_node *leader = drill_leader();
    const uint64_t followers = voters() & ~NODE_BIT(leader);
    const int count = __builtin_popcountll(followers);
    uint64_t live = followers;
    if (count == 0 || count % 2 != 0)
        return;
    drill_create_topic(TOPIC, (struct walrus_retention){WALRUS_RETAIN_ALL});
    while (__builtin_popcountll(live) > count / 2) {
        struct sim_node *node = pick(live);
        live &= ~NODE_BIT(node);
        drill_hold_down(node);
    }
    sim_sleep_ms(4 * sim_election_ms());
    const struct sim_node *needed = pick(live);
    (void)snprintf(id, sizeof id, "%" PRIu64, needed->id);
    SIM_CHECK(node_request(leader, CLUSTER_REMOVE_REQUEST, id, NULL, NULL) != WALRUS_OK,
              "node %" PRIu64 " is removed, though the majority needs it", needed->id);
    DRILL_AWAIT(drill_append(leader, TOPIC, TOPIC) == WALRUS_OK, 30 * sim_election_ms(),
                "a removal that has failed leaves the cluster without a majority");
    sim_count("removals refused");
}

static bool has_stored_promotion(const struct sim_node *node)
{
    const struct replica *replica = drill_replica(node);
    return replica != NULL && roster_voters(&replica->stored_identity.roster) > 1;
}

/* The founder's disk and its link to the standby hold the entry back. */
static void promote_unheard(struct sim_node *founder, struct sim_node *standby)
{
    const uint64_t end_ms = sim_now_ms() + sim.settings.settle_ms;
    node_start(standby);
    while (__builtin_popcountll(voters()) < 2)
        SIM_CHECK(sim_wait(&sim.changed_members, end_ms), "node %" PRIu64 " is not promoted", standby->id);
    founder->lacks_raft_segment = true;
    network_cut(founder, standby);
    DRILL_AWAIT(has_stored_promotion(founder), sim.settings.settle_ms, "the roster lacks a promotion");
    sim_count("promotions lost by an only voter");
}

/*
 * The only voter promotes a standby, and no Raft log gets the entry. Only the voter's roster has it. The voter returns
 * in doubt, because its directory was moved to another disk. The standby cannot stand, so the voter must lead again.
 */
static void lose_first_promotion(struct sim_node *founder, struct sim_node *standby)
{
    char copy[sizeof sim.dir + 16];
    (void)snprintf(copy, sizeof copy, "%s/copy", sim.dir);
    promote_unheard(founder, standby);
    drill_hold_down(founder);
    founder->lacks_raft_segment = false;
    network_reset(founder, standby);
    network_heal();
    files_copy_tree(founder->dir, copy);
    files_remove_tree(founder->dir);
    SIM_CHECK(rename(copy, founder->dir) == 0, "cannot move %s", copy);
    node_start(founder);
    DRILL_AWAIT(leader_node() != NULL, sim.settings.settle_ms, "no node leads after the only voter lost a promotion");
}

static void found(void)
{
    struct sim_node *founder = &sim.nodes[0];
    node_start(founder);
    DRILL_AWAIT(founder->state == NODE_RUNNING, sim.settings.settle_ms, "the founder does not start");
    if (sim_percent(30))
        lose_first_promotion(founder, drill_next(founder));
    for (struct sim_node *node = founder + 1; node < founder + sim.settings.first_node_count; node++) {
        if (node->is_retired)
            node_start(node);
    }
}

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->first_node_count = 3;
    settings->node_count = 5;
    settings->fault_ms = 8 * sim_election_ms();
    settings->fault_gap_ms = sim_election_ms() / 2;
    settings->has_common_faults = sim_percent(30);
    settings->loses_files = false;
    settings->expects_no_damage = true;
    settings->client_gap_ms = 2 * sim_election_ms();
    settings->remote_client_count = 0;
    settings->config.segment_entries = 0;
}

const struct scenario members_scenario = {.name = "members",
                                          .weight = 3,
                                          .configure = configure,
                                          .found = found,
                                          .faults = (const struct fault[]){{"members", 100, disturb_members}, {0}},
                                          .finish = remove_needed_voter};
