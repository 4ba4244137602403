/* scenario_faults.c - the common faults, and a restart in the middle of a large command. */
#include "tests/simulation/nodes.h"

/* An outbox sends four chunks ahead, so the rest of this entry waits until the first one is applied. */
#define HUGE_BYTES (4 * CHUNK_PAYLOAD_MAX + 3000)

static void append_huge(void *node)
{
    clients_append_on(node, HUGE_BYTES);
}

/* The sender stands still, so another node stores an image with the beginning of the command, and starts from that. */
static void interrupt_large_append(void)
{
    static bool has_run;
    struct sim_node *sender = node_pick_running();
    /* Such an entry costs as much CPU as the rest of a run. */
    if (has_run || sender == NULL || !sim_percent(25))
        return;
    has_run = true;
    sim_spawn(sender, "client", append_huge, sender);
    if (!sim_wait(&sim.applied_part, sim_now_ms() + 2 * sim_election_ms()) || sim.is_calm)
        return;
    sender->paused_until_ms = sim_now_ms() + 6 * sim_election_ms();
    sim_sleep_ms(4 * sim_election_ms());
    struct sim_node *other = node_pick_running();
    if (other == NULL || other == sender)
        return;
    node_stop(other);
    sim_count("stops within a large append");
}

static void configure(void)
{
    sim.settings.expects_no_damage = true;
}

const struct scenario faults_scenario = {
    .name = "faults",
    .weight = 20,
    .configure = configure,
    .faults = (const struct fault[]){{"interrupted large append", 1, interrupt_large_append}, {0}}};
