/*
 * letter_courier.h - the thread on a shard's leader that forwards its dead letters (letters.h).
 *
 * It runs only while the shard has transit topics, and deletes those that have been empty for a while.
 */
#ifndef WALRUS_SHARDS_LETTER_COURIER_H
#define WALRUS_SHARDS_LETTER_COURIER_H

#include "network/cluster/shards/node_state.h"

struct courier;

/* Starts the thread if it is needed and not running. It never waits. `*courier` starts as NULL. */
void courier_send(struct cluster_node *node, struct replica *replica, struct courier **courier);

/* Waits for the call that the thread is making, if there is a thread, and sets `*courier` to NULL. */
void courier_end(struct courier **courier);

#endif
