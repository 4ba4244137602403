#include "tests/simulation/shard_faults.h"

#include <errno.h>
#include <inttypes.h>

#include "service/cluster/replica/health.h"
#include "service/cluster/replica/peer.h"
#include "service/cluster/shards/node_state.h"
#include "tests/simulation/shard_checks.h"

#define LATE_CLAIM_PERCENT 5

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
