#include "tests/simulation/shard_faults.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "network/cluster/replica/health.h"
#include "network/cluster/replica/peer.h"
#include "network/cluster/replica/replica_files.h"
#include "network/cluster/shards/directory.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/shard_checks.h"

#define LATE_CLAIM_PERCENT 5
#define KILLED_FOUNDER_PERCENT 10
#define FOUNDING_SYNCS 12
#define CUT_SWITCH_PERCENT 25

/* ---- the operator ---- */

enum walrus_code operator_request(const char *name, const char *argument)
{
    struct sim_node *asked = node_pick_running();
    return asked != NULL ? node_request(asked, name, argument, NULL, NULL) : WALRUS_E_TIMED_OUT;
}

enum walrus_code operator_request_for(const char *name, uint64_t id)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%" PRIu64, id);
    return operator_request(name, text);
}

enum walrus_code operator_set_shards(unsigned count, unsigned copies)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%u %u", count, copies);
    return operator_request(CLUSTER_SHARDS_REQUEST, text);
}

void operator_convert(unsigned count, unsigned copies)
{
    while (!shard_checks_layout()->is_ready) {
        /* 0 asks for three copies, however many nodes are left. */
        (void)operator_set_shards(count, copies == COPIES_DEFAULT ? 0 : copies);
        sim_sleep_ms(5 * sim_election_ms());
    }
}

struct sim_node *operator_pick_member(void)
{
    struct sim_node *chosen = &sim.nodes[0];
    unsigned count = 0;
    FOR_EACH_NODE(node)
    {
        if (!node->is_retired && sim_below(++count) == 0)
            chosen = node;
    }
    return chosen;
}

void operator_drain(void)
{
    (void)operator_request_for(CLUSTER_DRAIN_REQUEST, operator_pick_member()->id);
}

void operator_refill(void)
{
    (void)operator_request_for(CLUSTER_REFILL_REQUEST, operator_pick_member()->id);
}

void operator_drain_and_refill(void)
{
    uint64_t id = operator_pick_member()->id;
    (void)operator_request_for(CLUSTER_DRAIN_REQUEST, id);
    sim_sleep_ms(sim_below(6 * sim_election_ms()));
    (void)operator_request_for(CLUSTER_REFILL_REQUEST, id);
}

void operator_add_shard(void)
{
    const struct layout *layout = shard_checks_layout();
    if (layout->is_ready && layout->shard_count < SHARD_COUNT_MAX)
        (void)operator_set_shards(layout->shard_count + 1, 0);
}

enum walrus_code operator_create_on(struct sim_node *node, uint64_t shard, const char *name,
                                    struct service_topic **topic, struct walrus_error *error)
{
    const struct walrus_topic_settings settings = {.attributes.mode = 0600, .retention.mode = WALRUS_RETAIN_ALL};
    struct assignment assignment;
    enum walrus_code code = directory_settle(node->node, &(struct assignment_wish){name, shard}, &assignment, error);
    return code == WALRUS_OK ? service_topic_open(node->service, name, WALRUS_CREATE, &settings, topic, error) : code;
}

/* ---- one copy ---- */

static void report_damage(struct sim_node *node, void *shard)
{
    struct peer_visit visit;
    struct walrus_error error;
    struct replica *replica = peer_port_borrow(node->node->port, *(const uint64_t *)shard, &visit);
    (void)service_fail(&error, WALRUS_E_DAMAGED, EBADMSG, "a simulated read has failed");
    error.segment = WALRUS_NOWHERE;
    if (replica != NULL && replica_is_loaded(replica))
        health_report_damage(replica, &error);
    peer_port_return(node->node->port, &visit);
}

static void fail_replica(struct sim_node *node, void *shard)
{
    struct peer_visit visit;
    struct walrus_error error;
    struct replica *replica = peer_port_borrow(node->node->port, *(const uint64_t *)shard, &visit);
    (void)service_fail(&error, WALRUS_E_IO, EIO, "a simulated write has failed");
    if (replica != NULL && node->node->is_marked) {
        shard_checks_excuse_jobs(node);
        replica_fail(replica, &error);
    }
    peer_port_return(node->node->port, &visit);
}

void shard_faults_damage(struct sim_node *node, uint64_t shard)
{
    (void)node_run(node, report_damage, &shard);
}

void shard_faults_fail(struct sim_node *node, uint64_t shard)
{
    (void)node_run(node, fail_replica, &shard);
}

void shard_faults_delay_claim(void)
{
    static bool has_delayed;
    struct sim_node *node = sim_own_node();
    if (has_delayed || (sim.is_set_up && sim.is_calm) || !sim_percent(LATE_CLAIM_PERCENT))
        return;
    has_delayed = true;
    node->paused_until_ms = sim_now_ms() + 2 * PEER_TIMEOUT_MS;
    sim_note("the node is suspended before its claim, until %" PRIu64, node->paused_until_ms);
    sim_count("late claims of a shard");
    sim_sleep_ms(1);
}

static uint64_t founded_shard; /* whose founder is killed */

/* The node stays down for so long that another one founds the shard. */
static void kill_founder(void *argument)
{
    struct sim_node *node = argument;
    struct replica_files files = {0};
    while (!files.has_log && sim_wait(&node->sync_ns, sim_now_ms() + sim_election_ms()))
        replica_files_examine(node->dir, founded_shard, &files);
    for (uint64_t left = sim_below(FOUNDING_SYNCS); left > 0; left--)
        (void)sim_wait(&node->sync_ns, sim_now_ms() + sim_election_ms());
    node_crash(node);
    node->restart_at_ms = sim_now_ms() + 2 * PEER_TIMEOUT_MS + 15 * sim_election_ms();
    sim_count("founders killed");
}

void shard_faults_interrupt_founding(uint64_t shard)
{
    if (founded_shard != 0 || sim.is_set_up || !sim_percent(KILLED_FOUNDER_PERCENT))
        return;
    founded_shard = shard;
    sim_spawn_fault(kill_founder, sim_own_node());
}

static void empty_node(void *node)
{
    node_wipe(node);
}

void shard_faults_follow_advice(const struct walrus_error *error)
{
    struct sim_node *node = sim_own_node();
    if (node->may_refuse_start && strstr(error->message, "empty the data directory") != NULL)
        sim_spawn_fault(empty_node, node);
}

/* ---- a switch of routes ---- */

/* No shard has a majority meanwhile, so no leader takes the switching node for silent. */
static void cut_all_links(void *argument)
{
    (void)argument;
    FOR_EACH_NODE(node)
    {
        FOR_EACH_NODE(other)
        {
            if (other != node)
                network_cut(node, other);
        }
    }
    sim_sleep_ms(sim.settings.config.write_timeout_ms + sim_below(2 * sim.settings.config.write_timeout_ms));
    network_heal();
}

void shard_faults_interrupt_switch(void)
{
    static unsigned count;
    if (sim.is_calm || count >= 2 || strcmp(fiber_name(fiber_self()), "walrus-steward") != 0 ||
        !sim_percent(CUT_SWITCH_PERCENT))
        return;
    count++;
    sim_note("all links are cut in a switch of routes");
    sim_count("outages in a switch of routes");
    sim_spawn_fault(cut_all_links, NULL);
    if (sim_percent(50))
        sim_sleep_ms(1);
}
