/* recovery_calls.h - the calls between nodes during a recovery. They greet as the Raft group that has all nodes. */
#ifndef WALRUS_RECOVERY_RECOVERY_CALLS_H
#define WALRUS_RECOVERY_RECOVERY_CALLS_H

#include <jansson.h>

#include "network/cluster/calls/peer_port.h"
#include "network/cluster/recovery/recovery_step.h"

/* What a recovery needs of the node that it runs on. */
struct recovery_host {
    const struct cluster_config *config;
    struct peer_port *const *port;
    const atomic_bool *is_sharded;
    const atomic_bool *stopping;
    json_t *(*describe)(void *context); /* the status of each open replica, in "replicas" */
    void *context;
};

/* The directory, or else the only shard. peer_port_return() must follow. NULL while the node is starting. */
struct replica *recovery_borrow_widest(const struct recovery_host *host, struct peer_visit *visit);

/* `reply` may be NULL. WALRUS_E_IO if the node is silent. */
enum walrus_code recovery_call(const struct recovery_host *host, const struct roster_member *member,
                               const struct peer_call *call, json_t **reply, struct walrus_error *error);

enum walrus_code recovery_answer(const struct recovery_host *host, const struct peer_call *call, struct buffer *reply,
                                 struct walrus_error *error);

#endif
