/* node_ids.h - a growing list of the ids of nodes, topics or threads. */
#ifndef WALRUSFS_NODE_IDS_H
#define WALRUSFS_NODE_IDS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Zero-initialize; free `items`. */
struct node_ids {
    uint64_t *items;
    size_t count;
    size_t capacity;
};

/* Both return false without memory. */
bool node_ids_reserve(struct node_ids *ids, size_t capacity);
bool node_ids_add(struct node_ids *ids, uint64_t id);

/* Also sorts the list. */
void node_ids_remove_repeats(struct node_ids *ids);

#endif
