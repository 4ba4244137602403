/* scenario_shards.c - shards that move while nodes come, drain, fail and go. */
#include <inttypes.h>
#include <stdio.h>

#include "network/cluster/placement/placement.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/nodes.h"
#include "tests/simulation/raft_io.h"
#include "tests/simulation/shard_checks.h"
#include "tests/simulation/shard_faults.h"
#include "tests/simulation/shard_names.h"

#define HIDDEN_MS 800 /* longer than a runner's first pause */

static unsigned first_shard_count;
static unsigned first_copies;
static bool has_zones;
static bool converts_late;             /* during the faults */
static const struct sim_node *removed; /* during the conversion, as the operator was told */

/* ---- the operator ---- */

static bool try_removal(struct sim_node *leaver)
{
    struct sim_node *asked = node_pick_running();
    struct service_reply reply = {0};
    char id[24];
    (void)snprintf(id, sizeof id, "%" PRIu64, leaver->id);
    leaver->may_be_removed = true;
    if (asked == NULL || node_request(asked, CLUSTER_REMOVE_REQUEST, id, &reply, NULL) != WALRUS_OK)
        return false;
    if (reply.length == 0 || strstr(reply.data, "draining") == NULL)
        removed = leaver;
    free(reply.data);
    return true;
}

/* A suspended node holds the conversion up, so the operator's request comes in the middle of it. */
static void remove_in_conversion(void *argument)
{
    struct sim_node *suspended = operator_pick_member();
    struct sim_node *leaver = sim_percent(40) ? suspended : operator_pick_member();
    (void)argument;
    if (sim_percent(70)) {
        (void)sim_wait(&sim.changed_members, sim_now_ms() + 3 * sim_election_ms());
        suspended->paused_until_ms = sim_now_ms() + sim_below(30 * sim_election_ms());
    }
    do
        sim_sleep_ms(sim_spread(4 * sim_election_ms()) + 1);
    while (!sim.is_calm && !try_removal(leaver) && sim_percent(90));
    if (removed != NULL)
        sim_count("removals around the conversion");
}

static void convert(void *argument)
{
    (void)argument;
    sim_sleep_ms(converts_late ? sim_below(sim.settings.fault_ms / 2) : 0);
    if (converts_late && !sim.settings.changes_members)
        sim_spawn_fault(remove_in_conversion, NULL);
    operator_convert(first_shard_count, first_copies);
}

/* A node may lose its files only while every shard has three copies. */
static void change_copies(void)
{
    const struct layout *layout = shard_checks_layout();
    unsigned least = sim.settings.loses_files ? 3 : 1;
    if (layout->is_ready)
        (void)operator_set_shards(layout->shard_count, least + (unsigned)sim_below(5 - least));
}

/* ---- lost nodes ---- */

/* If the faults end before the operator has removed the node, it starts empty. */
static void lose_node(void)
{
    struct sim_node *node = operator_pick_member();
    char text[32];
    if (!sim.settings.loses_files || !shard_checks_layout()->is_ready || !node_may_lose_files(node))
        return;
    node_note_loss(node);
    node_wipe(node);
    node->restart_at_ms = SIM_NEVER;
    node->may_be_removed = true;
    sim_count("nodes lost");
    (void)snprintf(text, sizeof text, "%" PRIu64 "%s", node->id, sim_percent(50) ? CLUSTER_BY_FORCE : "");
    while (!sim.is_calm && operator_request(CLUSTER_REMOVE_REQUEST, text) != WALRUS_OK)
        sim_sleep_ms(sim_election_ms());
    node->is_retired |= !sim.is_calm;
}

/* ---- faults of one copy ---- */

static void fail_copy(void)
{
    struct sim_node *node = operator_pick_member();
    shard_faults_fail(node, FIRST_SHARD + sim_below(SHARD_COUNT_MAX));
}

/* A shard whose members differ from the wanted nodes, or 0. */
static uint64_t find_moving_shard(void)
{
    const struct layout *layout = shard_checks_layout();
    for (const struct sim_replica *own = sim.replicas; layout->is_ready && own != NULL; own = own->next) {
        const struct layout_shard *place = &layout->shards[own->replica->id];
        if (place->wanted_count > 0 && !layout_wants(place, own->node->id))
            return own->replica->id;
    }
    return 0;
}

/* Begins a move unless one is under way, and returns one of the nodes that should stay or come. NULL if none begins. */
static struct sim_node *await_move(uint64_t *shard)
{
    if (find_moving_shard() == 0)
        operator_drain();
    for (uint64_t end_ms = sim_now_ms() + 10 * sim_election_ms(); (*shard = find_moving_shard()) == 0;
         sim_sleep_ms(5)) {
        if (sim.is_calm || sim_now_ms() >= end_ms)
            return NULL;
    }
    const struct layout_shard *place = &shard_checks_layout()->shards[*shard];
    return &sim.nodes[place->wanted[sim_below(place->wanted_count)] - 1];
}

/* A slow disk keeps the copy unsound or in doubt while the node that should leave looks at it. */
static void slow_repair(void *argument)
{
    struct sim_node *node = argument;
    node->sync_ns = sim_election_ms() * MS_NS / 3;
    node->extra_lag_ns = sim_election_ms() * MS_NS / 6;
    sim_sleep_ms(8 * sim_election_ms());
    node->sync_ns = sim.settings.sync_ns;
    node->extra_lag_ns = 0;
}

static void damage_in_move(void)
{
    uint64_t shard = 0;
    struct sim_node *node = await_move(&shard);
    if (node == NULL)
        return;
    sim_spawn_fault(slow_repair, node);
    for (unsigned i = 0; i < 6 && !sim.is_calm; i++) {
        shard_faults_damage(node, shard);
        sim_sleep_ms(sim_election_ms());
    }
}

static void doubt_in_move(void)
{
    uint64_t shard = 0;
    char path[PATH_MAX];
    struct sim_node *node = sim.settings.loses_files ? await_move(&shard) : NULL;
    const struct sim_replica *own = node != NULL ? shard_checks_replica(node, shard) : NULL;
    if (own == NULL || !node_may_lose_files(node))
        return;
    memcpy(path, own->replica->files.raft_path, sizeof path);
    node_note_loss(node);
    node_crash(node);
    power_sync_all(node); /* if a power cut took the witness back too, nothing would show the loss */
    node->restart_at_ms = 0;
    sim_note("%s loses its end", path);
    raft_disk_lose_tail(path, 1 + (unsigned)sim_below(30));
    slow_repair(node);
}

/* A copy that is not wanted any more still votes until its successor does. */
static void fail_leaving_copy(void)
{
    uint64_t shard = 0;
    if (await_move(&shard) == NULL)
        return;
    FOR_EACH_NODE(node)
    {
        if (layout_wants(&shard_checks_layout()->shards[shard], node->id))
            continue;
        /* A lack of descriptors makes a replica fail, and also hides its files. */
        if (sim_percent(50))
            node->hidden_shard = shard;
        shard_faults_fail(node, shard);
    }
    sim_sleep_ms(HIDDEN_MS);
    FOR_EACH_NODE(node)
    node->hidden_shard = 0;
}

/* The node ends, or its connections do, at one of the changes of members that a move consists of. */
static void interrupt_move(void)
{
    uint64_t shard = 0;
    struct sim_node *node = await_move(&shard);
    for (uint64_t left = sim_below(4); node != NULL && left > 0; left--)
        (void)sim_wait(&sim.changed_members, sim_now_ms() + 2 * sim_election_ms());
    if (node == NULL || sim.is_calm)
        return;
    if (sim_percent(50))
        node_crash(node);
    else
        network_reset(node, operator_pick_member());
    if (sim_percent(50))
        (void)operator_request_for(CLUSTER_DRAIN_REQUEST, node->id);
}

/* ---- the scenario ---- */

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->changes_members = sim_percent(60);
    settings->first_node_count = settings->changes_members ? 3 + (unsigned)sim_below(2) : 4;
    settings->node_count = settings->changes_members ? 5 : 4;
    settings->config.retention_interval_ms = sim_election_ms(); /* the reconcilers check the names more often */
    settings->config.segment_entries = 0;
    settings->fault_ms = 30 * sim_election_ms();
    settings->fault_gap_ms = sim_election_ms() * (1 + sim_below(3));
    settings->client_gap_ms = 2 * sim_election_ms();
    settings->has_batches = false;
    settings->large_per_mille = 0;
    first_shard_count = 2 + (unsigned)sim_below(2);
    first_copies = settings->loses_files ? 3 : 1 + (unsigned)sim_below(3);
    settings->expects_no_loss = true;
    settings->stops_in_set_up = sim_percent(40);
    has_zones = sim_percent(25);
    /* Only a job without a timeout must keep its holder. */
    if (sim_percent(40)) {
        settings->has_jobs = true;
        settings->lease_ms = 0;
        settings->config.claim_timeout_ms = SIM_LONG_MS;
    }
    converts_late = !settings->loses_files && sim_percent(40);
}

static void found(void)
{
    FOR_EACH_NODE(node)
    node->config.zone[0] = has_zones ? (char)('a' + sim_below(3)) : '\0';
    for (unsigned i = 0; i < sim.settings.first_node_count; i++) {
        node_start(&sim.nodes[i]);
        while (sim.nodes[0].state != NODE_RUNNING)
            (void)sim_wait(sim.nodes, SIM_NEVER);
    }
}

static void set_up(void)
{
    sim_spawn(NULL, "conversion", convert, NULL);
    if (!converts_late)
        shard_checks_await_balance();
}

static void check(void)
{
    shard_checks_follow();
    shard_names_follow();
    const char *doubled = shard_names_find_double();
    SIM_CHECK(doubled == NULL, "%s", doubled);
}

/* A removal may leave too few nodes for the copies. */
static void refill_if_short(void)
{
    const struct layout *layout = shard_checks_layout();
    for (unsigned i = 0; i < layout->node_count && placement_count_serving(layout) < layout->copies; i++) {
        if (layout->nodes[i].duty != DUTY_SERVING)
            (void)operator_request_for(CLUSTER_REFILL_REQUEST, layout->nodes[i].id);
    }
}

/* What the cluster leaves to an operator. */
static void tidy_up(void *argument)
{
    (void)argument;
    for (;; sim_sleep_ms(5 * sim_election_ms()))
        refill_if_short();
}

static void calm(void)
{
    sim_spawn(NULL, "operator", tidy_up, NULL);
}

/* A shard that only waits for a node must not be given up, or lose the voter that it waits for. */
static void finish(void)
{
    shard_names_check_lookups();
    const struct layout *layout = shard_checks_layout();
    const uint64_t shard = FIRST_SHARD + sim_below(layout->shard_count);
    struct sim_node *node = &sim.nodes[layout->shards[shard].wanted[0] - 1];
    SIM_CHECK(removed == NULL || layout_find_node(layout, removed->id) == NULL,
              "node %" PRIu64 " was reported as removed, and is still a member", removed->id);
    const bool is_needed = layout->shards[shard].wanted_count <= 2;
    if (fiber_observe(shard_checks_find_unbalanced) != NULL || layout->node_count < 3)
        return;
    drill_hold_down(node);
    SIM_CHECK(operator_request_for(CLUSTER_ABANDON_REQUEST, shard) != WALRUS_OK,
              "shard %" PRIu64 " is abandoned, though it has a copy", shard);
    SIM_CHECK(!is_needed || operator_request_for(CLUSTER_REMOVE_REQUEST, node->id) != WALRUS_OK,
              "node %" PRIu64 " is removed, though shard %" PRIu64 " needs it", node->id, shard);
}

const struct scenario shards_scenario = {.name = "shards",
                                         .weight = 3,
                                         .configure = configure,
                                         .found = found,
                                         .set_up = set_up,
                                         .on_start = shard_names_run_client,
                                         .faults =
                                             (const struct fault[]){{"drain", 6, operator_drain},
                                                                    {"refill", 4, operator_refill},
                                                                    {"short drain", 6, operator_drain_and_refill},
                                                                    {"new shard", 2, operator_add_shard},
                                                                    {"other number of copies", 4, change_copies},
                                                                    {"lost node", 4, lose_node},
                                                                    {"failed copy", 3, fail_copy},
                                                                    {"failed copy in a move", 3, fail_leaving_copy},
                                                                    {"damage in a move", 6, damage_in_move},
                                                                    {"doubt in a move", 6, doubt_in_move},
                                                                    {"interrupted move", 6, interrupt_move},
                                                                    {0}},
                                         .check = check,
                                         .calm = calm,
                                         .unsettled = shard_checks_find_unbalanced,
                                         .finish = finish};
