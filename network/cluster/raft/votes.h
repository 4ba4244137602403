/*
 * votes.h - keeps a node that may have forgotten something from deciding an election.
 *
 * Raft assumes that a node never loses an entry or a vote that it has acknowledged. A node is *in doubt* if its files
 * were damaged, restored or missing. It takes no Raft message until enough peers have told it their terms, and abstains
 * in the highest of these. Until a leader has brought it up to date, it supports a candidate only if all voters answer
 * and none has a better log. It stands itself only if, besides, the others cannot do without it. That lets a cluster
 * start in which most nodes are in doubt. The winner has the best log that is left, so its doubt ends.
 *
 * A node in doubt that is the only voter leads only after all its standbys have answered, and know of no other voter.
 * If its own roster has another voter, it leads only if all members answer, none is in doubt, and none has a better log
 * or a later state. Then none has the promotion. A shard's only copy also waits for the layout; see majority.h.
 *
 * Some restores leave no trace. So for a moment after any start, a node also supports no candidate whose log is worse
 * than that of a voter that answers.
 */
#ifndef WALRUS_RAFT_VOTES_H
#define WALRUS_RAFT_VOTES_H

#include "network/cluster/raft/raft_node.h"

/* Whether libraft may see this message. */
bool votes_admit(struct raft_node *node, const struct raft_message *message);

/* Called in every turn of the loop. */
void votes_work(struct raft_node *node, uint64_t now_ms);

/* Writes the witness. Call it before any node or client can learn of a new entry, term or vote. */
void votes_store_position(struct raft_node *node);

/* These keep the witness true. Call them before libraft changes its files. */
void votes_before_append(struct raft_node *node, const struct raft_entry entries[], unsigned count);
void votes_before_truncation(struct raft_node *node, uint64_t index);
void votes_before_snapshot(struct raft_node *node, uint64_t index, bool replaces_log);

/* Whether libraft may elect this node at its start, if it is the only voter among the members of its log. */
bool votes_allow_lead_at_start(struct raft_node *node);

/* Call it before each of libraft's ticks. */
void votes_before_tick(struct raft_node *node);

#endif
