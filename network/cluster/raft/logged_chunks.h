/*
 * logged_chunks.h - keeps a leader from proposing a chunk that its log has already.
 *
 * After a new term or connection, a sender cannot know which of its chunks have arrived, so it sends all that it has
 * not applied. Every node therefore notes, for each sender, the consecutive chunks with which its log ends.
 */
#ifndef WALRUS_RAFT_LOGGED_CHUNKS_H
#define WALRUS_RAFT_LOGGED_CHUNKS_H

#include "network/cluster/raft/raft_node.h"

/* For the entries that the log has just got, from node->append_index on. */
void logged_chunks_note(struct raft_node *node, const struct raft_entry entries[], unsigned count);

/* Whether another entry with this chunk would have no effect. If that is not known, the answer is false. */
bool logged_chunks_include(struct raft_node *node, const struct chunk *chunk);

#endif
