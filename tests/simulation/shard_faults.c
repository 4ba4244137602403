#include "tests/simulation/shard_faults.h"

#include <errno.h>

#include "service/cluster/replica/health.h"
#include "service/cluster/shards/node_state.h"
#include "tests/simulation/shard_checks.h"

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
