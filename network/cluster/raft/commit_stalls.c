#include "network/cluster/raft/commit_stalls.h"

#include <walrus/walrus_replica.h>

#include "network/cluster/replica/replica.h"

#define SLEW_MS 1000U /* stamps can run a little slower than this node's clock */

_Static_assert(COMMIT_STALL_MS >= QUIET_MS_MAX + 1000, "the time between two turns of an idle leader is no stall");

void commit_stalls_begin(struct commit_stalls *stalls, uint64_t now_ms)
{
    *stalls = (struct commit_stalls){.commit.moved_ms = now_ms, .apply.moved_ms = now_ms};
}

static bool is_stalled(const struct stall_stage *stage, uint64_t now_ms)
{
    return now_ms >= stage->moved_ms + COMMIT_STALL_MS;
}

static void watch_stage(struct commit_stalls *stalls, struct stall_stage *stage, uint64_t mark, uint64_t now_ms)
{
    if (mark != 0 && mark == stage->mark)
        return;
    if (is_stalled(stage, now_ms))
        stalls->ended_ms = now_ms;
    *stage = (struct stall_stage){mark, now_ms};
}

void commit_stalls_watch(struct commit_stalls *stalls, uint64_t commit_mark, uint64_t apply_mark, uint64_t now_ms)
{
    watch_stage(stalls, &stalls->commit, commit_mark, now_ms);
    watch_stage(stalls, &stalls->apply, apply_mark, now_ms);
}

bool commit_stalls_owe_time(const struct commit_stalls *stalls, uint64_t now_ms)
{
    /* After the grace, an answer that had waited would have come. */
    bool has_just_ended = stalls->ended_ms != 0 && now_ms < stalls->ended_ms + WALRUS_OUTAGE_GRACE_MS;
    return stalls->count < COMMIT_STALLS_MAX &&
           (has_just_ended || is_stalled(&stalls->commit, now_ms) || is_stalled(&stalls->apply, now_ms));
}

void commit_stalls_note_chunk(struct commit_stalls *stalls, uint64_t now_ms)
{
    if (commit_stalls_owe_time(stalls, now_ms)) {
        stalls->final_ms = now_ms + WALRUS_OUTAGE_GRACE_MS + SLEW_MS;
        stalls->count += stalls->ended_ms != 0;
    } else if (now_ms >= stalls->final_ms) {
        stalls->count = 0;
    }
    stalls->ended_ms = 0;
}
