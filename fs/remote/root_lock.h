/*
 * root_lock.h - keeps a call that waits for a node from blocking others through the lock of the mount's top directory.
 *
 * The kernel holds that lock during a lookup or a creation, and no signal reaches the calls that queue for it. They
 * include those for .walrus and for healthy shards. So a request that blocks another one *gives way*: it fails with
 * ESTALE. The kernel then releases the lock and walks the path once more. That walk begins with a GETATTR of the
 * directory, which holds no lock, and the call goes on waiting there.
 *
 * The kernel does not repeat the lookup of a mkdir, and the daemon cannot tell that one from others. So a request gives
 * way only if it must: a caller is seen to be blocked, and has a signal or has waited for longer than a failover.
 */
#ifndef WALRUSFS_ROOT_LOCK_H
#define WALRUSFS_ROOT_LOCK_H

#include <stdbool.h>
#include <stdint.h>

struct node;
struct request;

struct root_holder {
    struct request *request; /* NULL: the request cannot hold that lock for long */
    bool may_give_way;
    bool revalidates; /* the kernel has the name cached, and takes the lock only if this lookup fails */
    bool is_second_try;
    bool is_stuck;
    bool has_given_way;
};

/* These enclose the waits of a lookup or a creation. Call the second before the answer; `status` is 0 or an errno. */
void root_lock_begin(struct root_holder *holder, struct request *request);
void root_lock_end(struct root_holder *holder, int status);

/* The kernel is about to cache this node under the request's name. */
void root_lock_note_node(const struct request *request, const struct node *node);

/* For a GETATTR of the root: if its caller has given way, waits until a node answers for the name. 0 or an errno. */
int root_lock_resume(struct request *request);

/*
 * Call it before answering that GETATTR. `is_fresh` says that a node gave the attributes. False if the kernel must not
 * cache them, because the daemon needs to see each caller.
 */
bool root_lock_admit(const struct request *request, bool is_fresh);

#endif
