#include "tests/simulation/readers.h"

#include "network/cluster/machine/replicated.h"
#include "network/cluster/replica/current.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"

#define READER_COUNT 4
#define LOOK_NS (MS_NS / 10)
#define WAKE_NS MS_NS /* less than the interval at which a reader looks by itself */

static const struct sim_node *follower;
static bool holds_applier;
static uint64_t applied_ns;   /* when the follower last applied a chunk */
static uint64_t needed_index; /* the leader had applied it before the reads began */
static bool expects_wake_up;
static unsigned ended_count;

void readers_before_apply(void)
{
    while (holds_applier && sim_own_node() == follower)
        (void)sim_wait(&holds_applier, SIM_NEVER);
}

void readers_after_apply(void)
{
    if (sim_own_node() == follower)
        applied_ns = sim.now_ns;
}

static void send_barrier(struct sim_node *node, void *argument)
{
    struct replica *replica = drill_replica(node);
    (void)argument;
    if (replicated_command(replica->service, COMMAND_BARRIER, NULL, 0, NULL) == WALRUS_OK)
        needed_index = replica->machine.applied_index;
}

static void read_currently(void *argument)
{
    struct replica *replica = argument;
    const uint64_t stall_count = outbox_stall_count(replica->outbox);
    const uint64_t term = replica->term;
    const bool is_current = current_await(replica) && outbox_stall_count(replica->outbox) == stall_count;
    SIM_CHECK(!is_current || replica->machine.applied_index >= needed_index, "a read does not wait for the applier");
    SIM_CHECK(!is_current || !expects_wake_up || replica->term != term || sim.now_ns < applied_ns + WAKE_NS,
              "a read waits for a timer after the applier has caught up");
    ended_count++;
}

void readers_drill(void)
{
    struct sim_node *leader = drill_leader();
    struct sim_node *node = node_pick_running();
    if (node == leader || node->may_be_removed)
        return;
    follower = node;
    holds_applier = true;
    (void)node_run(leader, send_barrier, NULL);
    struct replica *replica = drill_replica(node);
    for (unsigned i = 0; i < READER_COUNT; i++)
        sim_spawn(node, "reader", read_currently, replica);
    const uint64_t end_ms = sim_now_ms() + sim_election_ms() / 4;
    while (replica->reader_count < READER_COUNT && sim_now_ms() < end_ms)
        fiber_sleep_ns(LOOK_NS);
    expects_wake_up = replica->reader_count == READER_COUNT && replica->last_change_index == needed_index;
    if (expects_wake_up)
        sim_count("reads that wait for the applier");
    holds_applier = false;
    sim_wake(&holds_applier);
    DRILL_AWAIT(ended_count == READER_COUNT, sim.settings.settle_ms, "a read that has shared a round does not end");
}
