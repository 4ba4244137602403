/* cluster_config.h - the settings of a cluster node. */
#ifndef WALRUS_CLUSTER_CONFIG_H
#define WALRUS_CLUSTER_CONFIG_H

#include "service/net/address.h"
#include "service/net/link.h"

#define CLUSTER_SEEDS_MAX 16

/* Named requests that a node answers. The first replies with JSON. The others take a node id in decimal. */
#define CLUSTER_STATUS_REQUEST "cluster.status"
#define CLUSTER_REMOVE_REQUEST "cluster.remove"
#define CLUSTER_TRANSFER_REQUEST "cluster.transfer"

/* What the pointers refer to must outlive the service. */
struct cluster_config {
    struct walrus_options log; /* data_dir is an absolute path, and there is no instance key */
    uint64_t node_id;
    char address[ADDRESS_MAX]; /* at which the peers reach this node */
    int listen_fd;
    const struct link_key *key; /* NULL: no TLS */
    /* A new node joins the cluster through one of these members. Without any, it founds a cluster. */
    const char *seeds[CLUSTER_SEEDS_MAX];
    unsigned seed_count;
    /* If the node belongs to the cluster with this id, it leaves and founds a new one with its data. 0: never. */
    uint64_t recover_from;
    uint64_t segment_entries; /* counts only when the cluster is founded; 0: the default */
    uint64_t election_timeout_ms;
    uint64_t write_timeout_ms;
    uint64_t claim_timeout_ms; /* the entries of a silent node's consumers are given back after this */
    uint64_t retention_interval_ms;
    uint64_t raft_log_bytes; /* a snapshot is taken after so many bytes, and as many are kept for slow peers */
    /* The node cannot go on and has said why. Called on any thread. The owner closes the service. */
    void (*failed)(void *context, const struct walrus_error *error);
    /* Whether to give up joining. May be NULL. */
    bool (*is_cancelled)(void *context);
    void *context;
};

#endif
