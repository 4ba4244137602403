/*
 * askers.h - the threads that ask for a node's size, and the waits for them. node_size.h has the reasons.
 *
 * The caller holds the table's mutex. Each wait unlocks it meanwhile.
 */
#ifndef WALRUSFS_ASKERS_H
#define WALRUSFS_ASKERS_H

#include "fs/state/node_entry.h"
#include "fs/state/node_table.h"

/* The caller has just opened the node or got its size, so each of its new readers may be splicing a cached page. */
void askers_expect_splice_locked(struct node_table *table, struct node_entry *entry, pid_t caller);

/* A thread that makes a request has used its earlier answers, also those for another node. */
void askers_note_request_locked(struct node_table *table, struct node_entry *entry, pid_t caller);

/* The same for a request that gets or changes the size. */
void askers_note_locked(struct node_table *table, struct node_entry *entry, pid_t caller);

/* Until when a thread other than the caller may be using an answer. Readers count up to `limit_ms`. */
uint64_t askers_used_until_ms(const struct node_entry *entry, pid_t caller, uint64_t limit_ms);

/* Answers that are given during the wait do not prolong it. The caller's request keeps the entry in the table. */
void askers_await_uses_locked(struct node_table *table, const struct node_entry *entry, pid_t caller);

/* A delivery can take seconds, and requests for other topics need this thread's pool. */
void askers_await_delivery_locked(struct node_table *table, const struct node_entry *entry);

/*
 * False if the last write was over already. Unlocks the table meanwhile. Newer kernels drop the page before they raise
 * the size, so a blocked writer may be waiting for this very read, and then overlaps the next attempt too.
 */
bool askers_await_writer_locked(struct node_table *table, struct node_entry *entry);

#endif
