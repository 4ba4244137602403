#include "network/cluster/monitor/stalls.h"

#include <sys/param.h>

#include "network/cluster/replica/health.h"

#define LIMIT_MIN_MS 5000U /* a busy disk can take seconds for one sync */

/* Half of the write timeout leaves a write the time to succeed with another leader. */
uint64_t stalls_limit_ms(const struct cluster_config *config)
{
    return MAX(LIMIT_MIN_MS, MAX(config->write_timeout_ms / 2, 2 * config->election_timeout_ms));
}

/* Waits for space and for a repair have their own states. */
static bool waits_for_disk(const struct replica *replica, enum progress_kind kind)
{
    if (kind == PROGRESS_RAFT_LOG)
        return replica->space.free_bytes >= 2 * replica->space.segment_bytes;
    if (kind == PROGRESS_APPLIER)
        return replica->state.copy == COPY_SERVING;
    return true;
}

bool stalls_check(struct stalls *stalls, struct replica *replica, uint64_t now_ms)
{
    const uint64_t election_ms = replica->config.election_timeout_ms;
    /* If the whole process was suspended, its disk was not stalled. */
    const uint64_t passed_ms = MIN(now_ms - stalls->checked_ms, election_ms);
    uint64_t longest_ms = 0;
    stalls->checked_ms = now_ms;
    for (enum progress_kind kind = 0; kind < PROGRESS_KINDS; kind++) {
        uint64_t mark = waits_for_disk(replica, kind) ? replica->state.progress.marks[kind] : 0;
        bool stands = mark != 0 && mark == stalls->marks[kind];
        stalls->marks[kind] = mark;
        stalls->stood_ms[kind] = stands ? stalls->stood_ms[kind] + passed_ms : 0;
        longest_ms = MAX(longest_ms, stalls->stood_ms[kind]);
    }
    health_set_stalled(replica, longest_ms >= stalls_limit_ms(&replica->config));
    return longest_ms > election_ms / 2;
}
