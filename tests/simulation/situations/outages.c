/* outages.c - the first chunk of a term, which gives held jobs the time of an outage back. */
#include <walrus/walrus_replica.h>

#include "network/cluster/raft/leader.h"
#include "tests/simulation/situations/situations.h"

#define START_MS UINT64_C(100000)

static void judge_mark(struct leadership *leadership)
{
    const uint64_t idle_ms = sim_below(2) == 0 ? 0 : around(WALRUS_OUTAGE_GRACE_MS);
    const bool is_late = idle_ms >= WALRUS_OUTAGE_GRACE_MS;
    commit_stalls_begin(&leadership->stalls, START_MS + idle_ms); /* nothing has stalled */
    const bool marks = leader_ends_outage(leadership, START_MS + idle_ms);
    RULE(!marks || !leadership->has_proposed, "only the first chunk of a term ends an outage");
    RULE(!marks || !is_late, "an idle time after the grace is no outage");
    RULE(marks || leadership->has_proposed || is_late, "the first chunk of a term ends an outage");
}

void situations_of_outages(void)
{
    struct leadership leadership = {.state = sim_below(2) == 0 ? LEADER_SETTLING : LEADER_READY,
                                    .since_ms = START_MS,
                                    .resumed_ms = START_MS,
                                    .has_proposed = seldom()};
    judge_mark(&leadership);
}
