#include "tests/simulation/couriers.h"

#include <inttypes.h>

#include "service/base/outage.h"
#include "network/cluster/shards/letters.h"
#include "network/cluster/shards/node_state.h"
#include "service/core/broker.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/shard_checks.h"

static unsigned failure_percent;

void couriers_set_failures(unsigned percent)
{
    failure_percent = percent;
}

static bool strikes_courier(void)
{
    return !sim.is_calm && strcmp(fiber_name(fiber_self()), "walrus-letters") == 0 && sim_percent(failure_percent);
}

static enum walrus_code time_out(struct walrus_error *error)
{
    sim_count("appends of a courier that fail");
    return service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT, "a simulated request has timed out");
}

static void kill_node(void *node)
{
    node_crash(node);
}

REPLACE(enum walrus_code, service_batch_start, struct service_batch *batch, struct walrus_error *error)
{
    return strikes_courier() ? time_out(error) : REAL(service_batch_start)(batch, error);
}

/* The letter has arrived, and the courier does not learn that, or does not live to trim it. */
REPLACE(enum walrus_code, service_batch_complete, struct service_batch *batch, struct walrus_error *error)
{
    enum walrus_code code = REAL(service_batch_complete)(batch, error);
    if (code != WALRUS_OK || !strikes_courier())
        return code;
    if (!sim_percent(15))
        return time_out(error);
    sim_count("couriers killed in a round");
    sim_spawn_fault(kill_node, sim_own_node());
    return code;
}

static void await_letters(struct sim_node *node, void *argument)
{
    (void)argument;
    for (uint64_t shard = FIRST_SHARD; shard <= shard_checks_layout()->shard_count; shard++) {
        struct peer_visit visit;
        struct replica *replica = peer_port_borrow(node->node->port, shard, &visit);
        if (replica != NULL)
            DRILL_AWAIT(service_barrier(replica->service, BARRIER_STRICT, NULL) == WALRUS_OK &&
                            letters_backlog(replica->service).count == 0,
                        sim.settings.settle_ms, "letters stay on shard %" PRIu64, shard);
        peer_port_return(node->node->port, &visit);
    }
}

void couriers_await_delivery(void)
{
    FOR_EACH_NODE(node)
    SIM_CHECK(node_run(node, await_letters, NULL), "a node has ended");
}
