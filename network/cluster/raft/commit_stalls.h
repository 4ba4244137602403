/*
 * commit_stalls.h - finds the times in which a leader holds up the answers to jobs, although it keeps its term.
 *
 * A stall is a time in which the leader cannot propose, or in which entries wait and none is committed, or in which its
 * applier stays at one step. The chunks of a stall and the first chunk after it give held jobs their time back.
 *
 * On a slow cluster every commit looks like a stall, and the job of a dead worker would never time out. So after a few
 * stalls no further one counts, until an ordinary chunk has passed all the deadlines that they have moved.
 */
#ifndef WALRUS_RAFT_COMMIT_STALLS_H
#define WALRUS_RAFT_COMMIT_STALLS_H

#include <stdbool.h>
#include <stdint.h>

#define COMMIT_STALL_MS 3000U
#define COMMIT_STALLS_MAX 3U

struct stall_stage {
    uint64_t mark;
    uint64_t moved_ms; /* when the stage was last seen idle, or with a new mark */
};

struct commit_stalls {
    struct stall_stage commit, apply;
    uint64_t ended_ms; /* of a stall that no chunk has followed yet, or 0 */
    uint64_t final_ms; /* later than all deadlines that the stalls have moved */
    unsigned count;    /* of the stalls that have moved deadlines, since a chunk has passed `final_ms` */
};

/* The leader can propose for the first time in its term. */
void commit_stalls_begin(struct commit_stalls *stalls, uint64_t now_ms);

/* For each turn in which the leader can propose. A mark changes with each progress, and is 0 if nothing waits. */
void commit_stalls_watch(struct commit_stalls *stalls, uint64_t commit_mark, uint64_t apply_mark, uint64_t now_ms);

/* Whether the next chunk must give held jobs the time since the previous chunk back. */
bool commit_stalls_owe_time(const struct commit_stalls *stalls, uint64_t now_ms);

/* The leader has proposed a chunk. */
void commit_stalls_note_chunk(struct commit_stalls *stalls, uint64_t now_ms);

#endif
