/* raft_receive.h - the guards on the messages that libraft receives. docs/internals/libraft.md lists the defects. */
#ifndef WALRUS_RAFT_RAFT_RECEIVE_H
#define WALRUS_RAFT_RAFT_RECEIVE_H

#include "network/cluster/raft/raft_node.h"

/*
 * Passes the message to libraft, holds it back or drops it. Takes its entries or its snapshot over. A congested node
 * accepts no entries.
 */
void raft_receive(struct raft_node *node, struct raft_message *message, bool is_congested);

/* The term of an entry, or 0 if the log does not have it. */
raft_term raft_term_at(struct raft *raft, raft_index index);

/* Frees the entries or the snapshot of a message that libraft will not see. */
void raft_receive_drop(struct raft_message *message);

/* Passes on the snapshot that was held back, once the applier has tried to fetch its state. */
void raft_receive_work(struct raft_node *node);

/* The heartbeat whose refusal a congested node has held back, or NULL. Receive it once the node has room. */
struct raft_message *raft_receive_take_postponed(struct raft_node *node);

#endif
