#include "tests/simulation/stops.h"

#include "network/cluster/machine/outbox.h"
#include "tests/simulation/holds.h"

#define ODDS_PER_ELECTION 5 /* with odds of 10, a site is armed in every second election timeout */
#define CALM_FACTOR 2       /* all sites are new at the beginning */

static struct sites sites;
static bool is_allowed_in_calm;

void stops_allow_in_calm(bool is_allowed)
{
    is_allowed_in_calm = is_allowed;
}

static unsigned odds(void)
{
    if (!sim.settings.has_common_faults)
        return 0;
    if (sim.is_calm)
        return is_allowed_in_calm ? CALM_FACTOR * sim.settings.stop_odds : 0;
    return sim.settings.stop_odds;
}

/* A fiber cannot kill its own process, so this one has no node. */
static void end_node(void *argument)
{
    struct sim_node *node = argument;
    const uint64_t choice = sim_below(20);
    if (choice < 8) {
        node_crash(node);
    } else if (choice < 18) {
        node_cut_power(node);
    } else {
        /* What the node has acknowledged too early is lost only if the others lose it too. */
        FOR_EACH_NODE(each)
        node_cut_power(each);
    }
}

static void pass(uint64_t site, const char *side, const char *name)
{
    if (!sites_visit(&sites, site, odds())) {
        holds_pass_write(site);
        return;
    }
    sim_note("the thread stands %s %s", side, name);
    /* The other threads then have time to answer a client or a peer, who relies on the write. */
    if (sim_percent(50))
        fiber_sleep_ns(sim_spread(sim_election_ms() * MS_NS));
    if (odds() == 0)
        return;
    sim_count("stops at a durable write");
    sim_spawn_fault(end_node, sim_own_node());
    for (;;)
        (void)fiber_wait(NULL, SIM_NEVER);
}

struct durable_write stops_before(const char *name, uint64_t detail)
{
    const struct sim_node *node = sim_own_node();
    if (fiber_self() == NULL || node == NULL || node->state == NODE_DOWN || !sim.settings.has_common_faults)
        return (struct durable_write){name};
    const struct durable_write write = {name, site_of_call_chain(detail)};
    pass(write.site, "before", name);
    return write;
}

void stops_after(struct durable_write write)
{
    if (write.site != 0)
        pass(~write.site, "after", write.name);
}

void stops_run(void *argument)
{
    (void)argument;
    while (odds() != 0) {
        sites_arm(&sites, 1);
        sim_sleep_ms(1 + sim_below(2 * sim_election_ms() * odds() / ODDS_PER_ELECTION));
    }
}

/* A command is a durable step too. A creation, a move or a conversion consists of several. */
REPLACE(void, outbox_add, struct outbox *outbox, struct proposal *proposal, struct mutation *waiter, bool must_apply,
        uint64_t now_ms)
{
    const struct durable_write write = stops_before("a command", waiter != NULL ? waiter->kind : 0);
    REAL(outbox_add)(outbox, proposal, waiter, must_apply, now_ms);
    stops_after(write);
}
