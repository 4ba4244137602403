/*
 * key_order.h - the outstanding ranges that have a key, ordered by key and then by sequence.
 *
 * It is a second treap through the nodes of range_tree.h, so it allocates nothing and cannot fail.
 */
#ifndef WALRUS_STORE_KEY_ORDER_H
#define WALRUS_STORE_KEY_ORDER_H

#include "store/claims/range_tree.h"

/* The earliest range of the key, or NULL. */
struct outstanding_range *key_order_first(struct outstanding_range *root, uint64_t key);

void key_order_insert(struct outstanding_range **root, struct outstanding_range *range);
void key_order_remove(struct outstanding_range **root, const struct outstanding_range *range);

#endif
