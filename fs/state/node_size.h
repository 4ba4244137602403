/*
 * node_size.h - the size that the kernel has for a node.
 *
 * read(2) goes to the daemon and ignores that size. Mappings, and on most kernels splice(2) and sendfile(2), go through
 * the page cache and end at it. The cache fills its last page with zeros, and the kernel raises the size before it
 * drops that page. So if one thread raises the size while another reads, the reader gets those zeros. The kernel also
 * ignores an answer with a size if another answer has overtaken it, and the reader then stops early.
 *
 * An open file usually has its node to itself (node_table.h), but the process that raises inotify events touches it,
 * and that gives the kernel a size too. So a touch leaves the size alone once the node is read through the cache. If a
 * touch or another thread may overtake a reader's stat, the stat waits while one more touch delivers the new size.
 *
 * Threads that share a descriptor, or a bind mount of one file, share the node. Nothing here keeps the zeros from them.
 *
 * All calls are thread-safe, and ignore a node that the kernel has forgotten.
 */
#ifndef WALRUSFS_NODE_SIZE_H
#define WALRUSFS_NODE_SIZE_H

#include "fs/state/node_table.h"

enum size_answer {
    SIZE_ARRIVES,
    SIZE_MAY_BE_LOST, /* deliver it in another way before answering */
    SIZE_MUST_WAIT    /* the same, but the caller may not wait, so nothing was noted */
};

/* Call before an answer gives the kernel this size. */
enum size_answer node_size_tell(struct node_table *table, uint64_t node_id, uint64_t size, pid_t caller, bool may_wait);

/* Delivers the size with a touch, which needs the inode's lock. Gives up if the touch does not get on. */
void node_size_deliver(struct node_table *table, uint64_t node_id);

/*
 * For a delivery without a touch. It can overtake another thread's answer, so it must carry that size if it is larger.
 * Until a delivery ends, other answers with its size may have to wait too.
 */
uint64_t node_size_to_deliver(struct node_table *table, uint64_t node_id, uint64_t size);
void node_size_end_delivery(struct node_table *table, uint64_t node_id, uint64_t size);

/* As notify_process_touch(), without a time limit. */
int node_size_touch(struct node_table *table, uint64_t node_id, int stop_fd);

/* The size that an answer to the touching process gives, if the file has `size` now. */
uint64_t node_size_for_touch(struct node_table *table, uint64_t node_id, uint64_t size);

/* Notes a read through the page cache. Returns the largest size told, up to which the read must be whole. */
uint64_t node_size_use_cache(struct node_table *table, uint64_t node_id);

bool node_size_has_reader(struct node_table *table, uint64_t node_id);

/*
 * A bind mount of a file reaches its node without lookups, so that node must move to the topic's head by itself. It
 * does so while it is not open. After node_size_follow_head(), it also does so while it has only writers.
 */
void node_size_move_base(struct node_table *table, uint64_t node_id, uint64_t first_offset);
void node_size_follow_head(struct node_table *table, uint64_t node_id);

#endif
