/*
 * raft_check.h - verifies libraft's files, and cuts them down to what is sound.
 *
 * libraft refuses to start for some damage, and takes other damage for a torn tail. It has no checksum over its term
 * and vote, and numbers an open segment's entries by counting. So the node checks all files before libraft loads them.
 * Damage before the snapshot loses nothing. A torn tail was never acknowledged. Anything else is a loss.
 *
 * A copy that deletes nothing also leaves files that libraft has since renamed or removed, and they are sound. Such a
 * file shows by an overlap, by terms or stamps that go back, or by a contradiction to the witness.
 */
#ifndef WALRUS_RAFT_LOG_RAFT_CHECK_H
#define WALRUS_RAFT_LOG_RAFT_CHECK_H

#include "network/cluster/replica/witness.h"

#define RAFT_FINDING_MAX 160

struct raft_verdict {
    char loss[RAFT_FINDING_MAX];   /* why acknowledged entries or a vote may be gone; or empty */
    char damage[RAFT_FINDING_MAX]; /* what is damaged without such a loss; or empty */
    uint64_t last_index;           /* of what is sound; likewise the rest */
    uint64_t snapshot_index;
    struct landmark landmarks[LANDMARKS];
};

/* For a stopped node. Changes files only with `repairs`. Returns 0 or an errno. */
int raft_check(const char *path, uint64_t node_id, const struct raft_position *witness, enum witness_state state,
               bool repairs, struct raft_verdict *verdict);

/*
 * For a running node: checks the closed segments and the newest snapshot. Returns the index that a new snapshot must
 * reach to make the damaged files needless, or 0 if there are none.
 */
uint64_t raft_check_closed(const char *path, char finding[RAFT_FINDING_MAX]);

/* For a running node: whether the files have this term and vote. */
bool raft_check_vote(const char *path, const struct raft_position *wanted);

#endif
