/* cluster_config.h - the settings of a cluster node. */
#ifndef WALRUS_NODE_CONFIG_H
#define WALRUS_NODE_CONFIG_H

#include "service/net/address.h"
#include "service/net/link.h"

#define CLUSTER_SEEDS_MAX 16

/* Named requests that a node answers. The replies are JSON or empty. */
#define CLUSTER_STATUS_REQUEST "cluster.status"     /* CLUSTER_NODES_ONLY leaves the topics out */
#define CLUSTER_REMOVE_REQUEST "cluster.remove"     /* takes a node id in decimal */
#define CLUSTER_TRANSFER_REQUEST "cluster.transfer" /* likewise */
#define CLUSTER_MOVE_REQUEST "cluster.move"         /* takes a node id, a space and an address */
#define CLUSTER_SCRUB_REQUEST "cluster.scrub"       /* replies with the count of scrubs that each node must reach */
#define CLUSTER_DIGEST_REQUEST "cluster.digest"
#define CLUSTER_UPGRADE_REQUEST "cluster.upgrade"
#define CLUSTER_NODES_ONLY "nodes"

/* What the pointers refer to must outlive the service. */
struct cluster_config {
    struct walrus_options log; /* data_dir is an absolute path, and there is no instance key */
    uint64_t node_id;
    char address[ADDRESS_MAX];        /* at which the peers reach this node */
    char client_address[ADDRESS_MAX]; /* only for the status */
    int listen_fd;
    const struct link_key *key; /* NULL: no TLS */
    /* The peers that a new node asks for its cluster. discover.h says when it founds one. */
    const char *seeds[CLUSTER_SEEDS_MAX];
    unsigned seed_count;
    bool lists_self; /* its own address was among them */
    bool must_join;
    /* If the node belongs to the cluster with this id, it leaves and founds a new one with its data. 0: never. */
    uint64_t recover_from;
    uint64_t segment_entries; /* counts only when the cluster is founded; 0: the default */
    uint64_t election_timeout_ms;
    uint64_t write_timeout_ms;
    uint64_t claim_timeout_ms; /* the entries of a silent node's consumers are given back after this */
    uint64_t retention_interval_ms;
    uint64_t scrub_interval_ms; /* 0: no scrub */
    uint64_t raft_log_bytes;    /* a snapshot is taken after so many bytes, and as many are kept for slow peers */
    /* The node cannot go on and has said why; NULL if it was removed. Called on any thread. The owner closes the
     * service. */
    void (*failed)(void *context, const struct walrus_error *error);
    /* Whether to give up joining. May be NULL. */
    bool (*is_cancelled)(void *context);
    void *context;
};

#endif
