/* outages.c - the first chunk of a term, which gives held jobs the time of an outage back. */
#include <walrus/walrus_replica.h>

#include "network/cluster/raft/leader.h"
#include "tests/simulation/situations/situations.h"

#define START_MS UINT64_C(100000)

static void judge_mark(struct leadership *leadership, uint64_t level)
{
    const uint64_t idle_ms = sim_below(2) == 0 ? 0 : around(WALRUS_OUTAGE_GRACE_MS);
    const bool is_late = idle_ms >= WALRUS_OUTAGE_GRACE_MS;
    commit_stalls_begin(&leadership->stalls, START_MS + idle_ms); /* nothing has stalled */
    const bool marks = leader_ends_outage(leadership, level, START_MS + idle_ms);
    RULE(!marks || level >= LEVEL_5, "a node of an older level gets no chunk that it cannot decode");
    RULE(!marks || !leadership->has_proposed, "only the first chunk of a term ends an outage");
    RULE(!marks || !is_late, "an idle time after the grace is no outage");
    RULE(marks || level < LEVEL_5 || leadership->has_proposed || is_late, "the first chunk of a term ends an outage");
}

static void judge_wait(const struct leadership *leadership, uint64_t level)
{
    const uint64_t waited_ms = sim_below(2) == 0 ? 0 : around(LEVEL_WAIT_MS);
    const bool has_backlog = sim_below(2) == 0;
    const bool may_rise = level < LEVEL_5 && (has_backlog || leadership->state == LEADER_SETTLING);
    const bool is_early = waited_ms < LEVEL_WAIT_MS && !leadership->has_proposed;
    const bool waits = leader_awaits_level(leadership, level, has_backlog, START_MS + waited_ms);
    RULE(!waits || may_rise, "a leader that knows its level proposes at once");
    RULE(!waits || is_early, "only the first chunk waits, and not for long");
    RULE(waits || !may_rise || !is_early, "a leader applies earlier terms before it leaves an outage unmarked");
}

void situations_of_outages(void)
{
    struct leadership leadership = {.state = sim_below(2) == 0 ? LEADER_SETTLING : LEADER_READY,
                                    .since_ms = START_MS,
                                    .resumed_ms = START_MS,
                                    .has_proposed = seldom()};
    const uint64_t level = around(LEVEL_5);
    judge_mark(&leadership, level);
    judge_wait(&leadership, level);
}
