#include "tests/simulation/shard_faults.h"

#include <errno.h>
#include <inttypes.h>

#include "service/cluster/replica/health.h"
#include "service/cluster/replica/peer.h"
#include "service/cluster/replica/replica_files.h"
#include "service/cluster/shards/node_state.h"
#include "tests/simulation/shard_checks.h"

#define LATE_CLAIM_PERCENT 5
#define KILLED_FOUNDER_PERCENT 10
#define FOUNDING_SYNCS 12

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
