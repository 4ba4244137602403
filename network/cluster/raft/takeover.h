/*
 * takeover.h - what the Raft loop does for a recovery (generation.h): it freezes, and on one node it takes over.
 *
 * libraft cannot replace the members of a running node. So the loop gives it the messages of a leader that does not
 * exist: one commits the whole log, and the next appends a list of members. In that list this node is the only voter,
 * and the other survivors are standbys. It then elects itself, repairs their logs and promotes them as any leader does.
 * The entry has the generation's term, and no replica of the generation supports a candidate with an older log.
 */
#ifndef WALRUS_RAFT_TAKEOVER_H
#define WALRUS_RAFT_TAKEOVER_H

#include "network/cluster/raft/raft_node.h"

/* The sender of those messages. No node can have this id, and replies to it are dropped. */
#define TAKEOVER_SENDER UINT64_MAX

/* While this is true, libraft gets no message from a peer. */
bool takeover_is_frozen(const struct raft_node *node);

/* Whether a log that ends in this term may lead in this replica's generation. */
bool takeover_accepts_log(const struct raft_node *node, uint64_t last_term);

/* Called in every turn of the loop, before the leader's work. */
void takeover_work(struct raft_node *node);

#endif
