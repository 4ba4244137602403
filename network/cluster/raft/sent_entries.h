/*
 * sent_entries.h - sends each entry to a member once, unless the member refuses a message.
 *
 * Guard: if a member misses one tick, libraft sends it up to 32 entries again with every heartbeat, until it has stored
 * one. That is up to 8 MiB each time, for a member that is already too slow.
 *
 * Such a message is cut to what follows the entries that were sent. A member that lacks those, for whatever reason,
 * refuses it, and then gets them again.
 */
#ifndef WALRUS_RAFT_SENT_ENTRIES_H
#define WALRUS_RAFT_SENT_ENTRIES_H

#include "network/cluster/raft/raft_node.h"

/* Returns the message to send in place of this one, which may be of any type. It points to the same entries. */
struct raft_message sent_entries_omit(struct raft_node *node, const struct raft_message *message);

/* The member has refused a message. */
void sent_entries_forget(struct raft_node *node, uint64_t id);

#endif
