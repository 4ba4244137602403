#include "tests/simulation/holds.h"

#include <sys/param.h>

#define HOLD_ELECTIONS_MAX 6
#define ODDS_PER_ELECTION 200 /* with odds of 20, ten sites are armed in each election timeout */
#define PATHS_PER_CALLER 4    /* about; all of them together get as many turns as their caller */
#define REPEATS_MAX 4
#define DECISION_FACTOR 8 /* a site that leads to a write is so much likelier to be chosen */

static struct sites sites;
static uint64_t faults_end_ns;
static _Thread_local uint64_t last_path; /* next to the fiber's last lock */

static unsigned odds(void)
{
    return sim.is_calm || !sim.settings.has_common_faults ? 0 : sim.settings.hold_odds;
}

/* The script and the faults also call the product, but keep pointers that a wait would make stale. */
static bool may_be_held(void)
{
    return sim.settings.has_common_faults && fiber_self() != NULL && fiber_runs_product(fiber_self());
}

/*
 * Locks are too frequent for site_of_call_chain(). The depth of the stack tells most paths to one caller apart, so a
 * rare user of a common function is a site too.
 */
bool holds_choose(const void *caller)
{
    if (!may_be_held())
        return false;
    const uint64_t path = (uintptr_t)caller ^ ((uint64_t)fiber_stack_bytes() << 44);
    last_path = path;
    const bool is_path_chosen = sites_visit(&sites, path, PATHS_PER_CALLER * odds());
    return sites_visit(&sites, (uintptr_t)caller, odds()) || is_path_chosen;
}

/* No hold outlasts the faults, because a drill relies on its timeouts. */
static bool wait_in_faults(const void *key, uint64_t ns)
{
    return fiber_wait(key, MIN(sim.now_ns + ns, faults_end_ns));
}

void holds_wait(const void *rival_key, bool has_locks)
{
    const uint64_t election_ns = sim_election_ms() * MS_NS;
    const bool may_be_long = !has_locks || sim_percent(10);
    const uint64_t long_ns = may_be_long ? sim_below(HOLD_ELECTIONS_MAX * election_ns) : sim_spread(election_ns);
    const uint64_t began_ns = sim.now_ns;
    sim_count("threads held");
    if (rival_key != NULL && sim_percent(50)) {
        /* The rival needs time to finish what it has begun under the lock. */
        if (wait_in_faults(rival_key, long_ns))
            (void)wait_in_faults(NULL, sim_spread(election_ns / 4));
    } else {
        (void)wait_in_faults(NULL, sim_percent(50) ? long_ns : sim_spread(election_ns));
    }
    sim_note("the thread was held for %.3f ms", (double)(sim.now_ns - began_ns) / (double)MS_NS);
}

/* The thread has decided on the write by what it read under its last lock, so that site gets further turns. */
void holds_pass_write(uint64_t site)
{
    static struct sites decisions;
    if (last_path != 0 && sites_visit(&decisions, last_path, (odds() + DECISION_FACTOR - 1) / DECISION_FACTOR))
        sites_arm_one(&sites, last_path, 1 + (unsigned)sim_below(REPEATS_MAX));
    last_path = 0;
    if (sites_visit(&sites, site, odds()))
        holds_wait(NULL, false);
}

void holds_run(void *argument)
{
    (void)argument;
    faults_end_ns = sim.now_ns + sim.settings.fault_ms * MS_NS;
    while (odds() != 0) {
        sites_arm(&sites, 1 + (unsigned)sim_below(REPEATS_MAX));
        fiber_sleep_ns(sim_below(2 * sim_election_ms() * MS_NS * odds() / ODDS_PER_ELECTION));
    }
}
