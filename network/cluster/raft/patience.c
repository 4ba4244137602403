#include "network/cluster/raft/patience.h"

#include <limits.h>

#define DOUBLINGS_MAX 4U

/* libraft reads its clock at each tick, which is five times in an election timeout. A longer gap is a stall. */
static raft_time tell_time(struct raft_io *io)
{
    struct raft_node *node = ((struct raft *)io->data)->data;
    struct patience *patience = &node->patience;
    const uint64_t gap_max_ms = node->raft.election_timeout / 2;
    const uint64_t now_ms = node->unguarded.time(io);
    if (now_ms > patience->read_ms + gap_max_ms)
        patience->lost_ms += now_ms - patience->read_ms - gap_max_ms;
    patience->read_ms = now_ms;
    return now_ms - patience->lost_ms;
}

void patience_begin(struct raft_node *node)
{
    node->patience.read_ms = node->unguarded.time(&node->io);
    node->io.time = tell_time;
}

/* Only a late vote tells slow voters from dead ones, and from a tie. */
void patience_note_vote(struct raft_node *node, const struct raft_request_vote_result *result)
{
    struct patience *patience = &node->patience;
    if (!result->vote_granted || result->pre_vote || result->term >= raft_current_term(&node->raft) ||
        result->term <= patience->late_term)
        return;
    patience->late_term = result->term;
    if (patience->doublings < DOUBLINGS_MAX)
        patience->doublings++;
}

void patience_work(struct raft_node *node, bool has_leader)
{
    struct patience *patience = &node->patience;
    struct raft *raft = &node->raft;
    if (has_leader)
        patience->doublings = 0;
    if (raft_state(raft) != RAFT_CANDIDATE || raft->candidate_state.in_pre_vote)
        return;
    /* libraft chooses less than twice the election timeout for each new election. */
    const uint64_t least_ms = (uint64_t)raft->election_timeout << patience->doublings;
    unsigned *timeout_ms = &raft->candidate_state.randomized_election_timeout;
    while (*timeout_ms < least_ms && *timeout_ms <= UINT_MAX / 2)
        *timeout_ms *= 2;
}
