/*
 * resizers.h - the threads whose answers may change the kernel's size of a node, and so zero its cached page from that
 * size on (race 5 in node_size.h). The table's mutex guards them.
 *
 * They are known only while the node has a reader, and the slots hold only the latest. So race 5 remains for a size
 * from before or during the first reader's open, and for one that later sizes have pushed out.
 */
#ifndef WALRUSFS_RESIZERS_H
#define WALRUSFS_RESIZERS_H

#include "fs/state/node_entry.h"

/* Call for an answer whose size is not delivered. Takes a free slot, or else the oldest. Returns a number, or 0. */
uint64_t resizers_add_locked(struct node_table *table, struct node_entry *entry, uint64_t size, pid_t caller,
                             bool is_lookup);

/* Call when the thread shows that it has used its answer. */
void resizers_forget_locked(struct node_table *table, struct node_entry *entry, pid_t thread);

/* Call on the thread that has just sent that answer. */
void resizers_note_sent_locked(struct node_entry *entry, uint64_t number);

bool resizers_exist_locked(const struct node_table *table, const struct node_entry *entry);

/* The largest size that a resizer has got, or 0 if only lookups are left, which could else repeat it for ever. */
uint64_t resizers_size_locked(const struct node_table *table, const struct node_entry *entry);

/*
 * If a reader may use the cache, waits until the resizers have used their answers. Unlocks the table meanwhile.
 *
 * A blocked thread may be waiting for a read of the page that it will zero. It may also be waiting for the caller, in
 * its next call. So it counts only once the cache is used, and only for a short time after such reads.
 */
void resizers_await_locked(struct node_table *table, struct node_entry *entry);

#endif
