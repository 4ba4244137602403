/*
 * raft_writes.h - stops the replica when libraft cannot write its files. An int result is 0 or one of libraft's errors.
 *
 * libraft goes on after a failed write, although its memory is then ahead of its files. It tells nobody of a write of
 * entries that fails, and half a second later repeats it with the wrong pointer.
 */
#ifndef WALRUS_RAFT_RAFT_WRITES_H
#define WALRUS_RAFT_RAFT_WRITES_H

#include "network/cluster/raft/raft_node.h"

/* After raft_uv_init(). */
void raft_writes_watch(struct raft_node *node);

/* Stops the replica unless `status` is 0, and returns it. */
int raft_writes_stop_on_error(struct raft_node *node, int status);

/* As init() of struct raft_io, which creates a file. The ballast makes room for it if need be. */
int raft_writes_init(struct raft_node *node, raft_id id, const char *address);

/* As set_term() and set_vote() of struct raft_io. If the disk has no room for them, they wait until it has. */
[[nodiscard]] int raft_writes_set_term(struct raft_node *node, raft_term term);
[[nodiscard]] int raft_writes_set_vote(struct raft_node *node, raft_id vote);

/*
 * libraft creates the second of its two files for the term and the vote only at their next change, when the disk may be
 * full. This creates it early. Call it once, when the node has a term.
 */
void raft_writes_prepare_vote(struct raft_node *node);

/* As append() of struct raft_io. */
[[nodiscard]] int raft_writes_append(struct raft_node *node, struct raft_io_append *request,
                                     const struct raft_entry entries[], unsigned count, raft_io_append_cb appended);

/* As snapshot_put() of struct raft_io, for a leader's snapshot. */
int raft_writes_install(struct raft_node *node, struct raft_io_snapshot_put *request,
                        const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb stored);

/* Call this in each turn of the loop. If the replica stops, close libraft before the loop's next timers. */
void raft_writes_check(struct raft_node *node);

/* Whether raft_close() must wait for a later turn. It never ends if a write fails while it is under way. */
bool raft_writes_delay_close(const struct raft_node *node);

#endif
