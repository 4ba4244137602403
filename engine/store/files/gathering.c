#include "store/files/gathering.h"

#include <time.h>

#include "base/bytes.h"
#include "base/clock.h"

#define SLOW_SYNC_NS 500000U
#define NAP_NS 20000
#define NAP_WITH_SLACK_NS 80000U
#define QUIET_PARTS 4U /* the wait ends once nobody has come for this part of a sync */
#define REST_SYNCS 8U

/* It counts naps instead of reading the clock, so a busy machine waits longer for its callers. */
static void await_callers(struct gathering *gathering)
{
    const uint64_t before = atomic_load(&gathering->arrived);
    const uint64_t naps_max = gathering->sync_ns / NAP_WITH_SLACK_NS;
    uint64_t arrived = before;
    for (uint64_t naps = 0, quiet = 0; arrived < gathering->expected && naps < naps_max; naps++) {
        (void)nanosleep(&(struct timespec){.tv_nsec = NAP_NS}, NULL);
        const uint64_t now_arrived = atomic_load(&gathering->arrived);
        quiet = now_arrived == arrived ? quiet + 1 : 0;
        arrived = now_arrived;
        if (quiet * QUIET_PARTS >= naps_max)
            break;
    }
    if (arrived < gathering->expected && (arrived - before) * 2 < gathering->expected - before)
        gathering->rest = REST_SYNCS;
}

void gathering_begin(struct gathering *gathering)
{
    if (gathering->rest > 0)
        gathering->rest--;
    else if (gathering->sync_ns >= SLOW_SYNC_NS && clock_monotonic_ns() - gathering->ended_ns < gathering->sync_ns)
        await_callers(gathering);
    const uint64_t arrived = atomic_load(&gathering->arrived);
    gathering->answered = arrived - gathering->served;
    gathering->served = arrived;
    gathering->sync_ns = gathering->ended_ns - gathering->began_ns;
    gathering->began_ns = clock_monotonic_ns();
}

void gathering_end(struct gathering *gathering)
{
    gathering->ended_ns = clock_monotonic_ns();
    gathering->sync_ns = min_u64(gathering->sync_ns, gathering->ended_ns - gathering->began_ns);
    gathering->expected = atomic_load(&gathering->arrived) + gathering->answered;
}
