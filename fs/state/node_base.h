/*
 * node_base.h - moves byte 0 of a node to the topic's head.
 *
 * A bind mount of a file reaches its node without lookups, so that node must move by itself. It does so while it is not
 * open. After node_base_follow_head(), it also does so while it has only writers.
 */
#ifndef WALRUSFS_NODE_BASE_H
#define WALRUSFS_NODE_BASE_H

#include <stdint.h>

struct node_table;

/* Both are thread-safe, and ignore a node that the kernel has forgotten. */
void node_base_move(struct node_table *table, uint64_t node_id, uint64_t first_offset);
void node_base_follow_head(struct node_table *table, uint64_t node_id);

#endif
