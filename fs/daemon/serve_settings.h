/* serve_settings.h - the options that `walrus serve` passes to the daemon. Each has the name of its flag. */
#ifndef WALRUSFS_SERVE_SETTINGS_H
#define WALRUSFS_SERVE_SETTINGS_H

#include "fs/process/options.h"
#include "network/cluster/replica/cluster_config.h"
#include "network/tcp/text_server.h"

struct kafka_settings {
    char address[ADDRESS_MAX]; /* to listen on; empty without --kafka-port */
    const char *host;
    bool is_default_host;
    const char *advertised_host; /* this and the two paths may be NULL */
    const char *certificate_path;
    const char *key_path;
    uint64_t partitions;
};

struct serve_settings {
    char client_address[ADDRESS_MAX];
    char seeds[CLUSTER_SEEDS_MAX][ADDRESS_MAX]; /* `cluster` points here */
    char raft_address[ADDRESS_MAX];             /* to listen on */
    const char *key_path;                       /* or NULL */
    bool insecure;
    bool requires_credential;
    struct kafka_settings kafka;
    struct text_server_config text; /* the limits */
    struct cluster_config cluster;  /* node_id is 0 for a server without a cluster */
};

/* Reads the options and the environment. The settings point into `options`. */
enum walrus_code serve_settings_read(const struct fs_options *options, struct serve_settings *settings,
                                     struct walrus_error *error);

#endif
