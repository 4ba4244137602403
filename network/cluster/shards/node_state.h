/*
 * node_state.h - what the parts of a cluster node share. docs/internals/shards.md explains the design.
 *
 * The manager's thread follows the layout and the conversion. Each replica other than the directory's has a runner,
 * with a thread of its own. The balancer's thread works only on the directory's leader.
 */
#ifndef WALRUS_SHARDS_NODE_STATE_H
#define WALRUS_SHARDS_NODE_STATE_H

#include "network/cluster/calls/replica_life.h"
#include "network/cluster/calls/peer_port.h"
#include "network/cluster/placement/layout.h"
#include "network/cluster/recovery/recovery_calls.h"
#include "network/cluster/shards/neighbors.h"

struct replica_runner;

#define NODE_REQUEST_COUNT 11

struct name_counts {
    pthread_mutex_t mutex; /* held to count them again */
    atomic_bool are_known;
    _Atomic uint64_t of_shard[SHARDS_MAX + 1];
};

struct cluster_node {
    /* Constant while threads run. */
    struct cluster_config config;
    const char *dir;
    struct peer_port *port;
    struct service *router;
    struct gateway *gateway;
    struct recovery_host recovery;
    struct cluster_node *offers[NODE_REQUEST_COUNT];

    /* Once `is_marked` is set, `directory` stays until the node stops. Before that, it needs `conversion_mutex`. */
    pthread_mutex_t conversion_mutex;
    struct replica *directory;
    char directory_log[PATH_MAX];
    struct neighbors directory_seeds;
    uint64_t joining_directory; /* the id that it is joining before the fence has closed, or 0 */
    atomic_bool has_directory;
    atomic_bool has_left_directory; /* that replica has ended, because the node was removed from it */
    atomic_bool is_marked;          /* the node has stored that its cluster has shards */
    atomic_bool resumes_directory;  /* it had stored that before this start, so it stops if that replica does */
    atomic_bool is_ready;           /* as the layout says */
    atomic_uint conversion_waiters; /* requests that are waiting to begin a conversion */

    atomic_bool stopping;
    atomic_bool gives_up; /* its requests, because its stop takes too long */
    atomic_bool has_stopped;
    pthread_t stop_limit;
    bool has_stop_limit;
    atomic_bool has_new_layout; /* in the directory's log */
    _Atomic unsigned replica_count;
    _Atomic unsigned last_located;
    atomic_bool has_tried_copy[SHARDS_MAX + 1]; /* the runner has opened the shard's folder, or cannot now */
    atomic_bool awaits_layout[SHARDS_MAX + 1];  /* it keeps the folder closed until a current layout names its group */
    struct name_counts names;
    struct replica_runner *runners[SHARDS_MAX + 1]; /* the manager's */
    pthread_t threads[2];
    unsigned thread_count;

    pthread_mutex_t mutex;  /* guards the rest, and is never held during a call of a service */
    pthread_cond_t changed; /* `news` has grown */
    uint64_t news;
    pthread_cond_t manager_due;
    bool wakes_manager;
    bool layout_is_current; /* it is at least as new as this run of the node */
    struct layout layout;
};

/* Wakes all who are in node_wait_until(). */
void node_tell(struct cluster_node *node);
void node_wake_manager(struct cluster_node *node);

/* Waits for news after `*seen`, for the node's stop, or until monotonic_ms() reaches `end_ms`. */
void node_wait_until(struct cluster_node *node, uint64_t *seen, uint64_t end_ms);

/* The directory's replica, or NULL unless the node is marked. */
struct replica *node_directory(struct cluster_node *node);

/* Copies a shard's part of the layout. False unless the layout is current. */
bool node_place(struct cluster_node *node, uint64_t id, struct layout_shard *place);

/* For the callbacks of the router, the gateway and the port. It never becomes false again. */
bool node_is_sharded(void *node);

void node_neighbors(struct cluster_node *node, struct neighbors *neighbors);

/* The settings for one of the node's replicas. They point to `log_dir`, which this call fills. */
void node_configure_replica(struct cluster_node *node, uint64_t id, char log_dir[PATH_MAX],
                            struct cluster_config *config);

/* Gives a new shard the level of `model`, and its settings that must be the same on every node. */
void node_copy_rules(struct replica *model, struct cluster_config *config);

#endif
