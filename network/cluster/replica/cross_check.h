/*
 * cross_check.h - compares this node's entries with those of its peers, after it has taken a peer's state.
 *
 * A node that has applied something differently can have blocks that are valid but wrong. The next digest shows that,
 * unless the node replaces its state first: it then has the peer's sums, and keeps its own blocks. So a thread compares
 * all entries after such a replacement, slowly, while the node serves. A node that a majority outvotes copies the log
 * again. Without such a majority it shows `differs`, and asks again from time to time. The file `unchecked` stays until
 * all entries are confirmed, and makes a restart begin the comparison anew.
 *
 * These functions are for the applier's thread.
 */
#ifndef WALRUS_REPLICA_CROSS_CHECK_H
#define WALRUS_REPLICA_CROSS_CHECK_H

#include "network/cluster/replica/replica.h"

struct cross_check {
    struct replica *replica;
    pthread_t thread;
    bool is_running;
    atomic_bool is_owed; /* a comparison must begin, and one that is running is out of date */
    atomic_bool has_ended;
};

void cross_check_init(struct cross_check *check, struct replica *replica);

/* Call it before a state that keeps blocks of this node is stored or loaded. */
void cross_check_owe(struct cross_check *check);

/* Begins or ends a comparison. Call it while the node has a state. */
void cross_check_work(struct cross_check *check);

/* Once the replica is stopping. */
void cross_check_end(struct cross_check *check);

#endif
