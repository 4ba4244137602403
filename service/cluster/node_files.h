/*
 * node_files.h - a shard's folder in the data directory: the node's identity, its image, and libraft's files.
 *
 * Each file is replaced atomically and carries a checksum.
 */
#ifndef WALRUS_CLUSTER_NODE_FILES_H
#define WALRUS_CLUSTER_NODE_FILES_H

#include <limits.h>

#include "service/net/address.h"
#include "service/base/wire.h"

struct identity {
    uint64_t cluster_id; /* random; 0: the node has not founded or joined a cluster yet */
    uint64_t node_id;
    uint64_t epoch; /* of the latest run */
    bool is_founder;
    bool joined; /* the cluster has added the node, so it must not ask again after it was removed */
    char address[ADDRESS_MAX];
};

struct node_files {
    int data_fd;
    int shard_fd; /* locked */
    char raft_path[PATH_MAX];
};

/* Creates the folders if they are missing. WALRUS_E_BUSY if another process has them. Close them in any case. */
enum walrus_code node_files_open(struct node_files *files, const char *data_dir, uint64_t shard_id,
                                 struct walrus_error *error);
void node_files_close(struct node_files *files);

/* Whether the data directory holds a log. */
bool node_files_have_log(const struct node_files *files);

/* Makes the log refuse offline writes. */
enum walrus_code node_files_mark_replica(const struct node_files *files, struct walrus_error *error);

/* A missing file gives an identity of zeros. */
enum walrus_code node_files_read_identity(const struct node_files *files, struct identity *identity,
                                          struct walrus_error *error);
enum walrus_code node_files_write_identity(const struct node_files *files, const struct identity *identity,
                                           struct walrus_error *error);

/* The index at which the Raft log was last truncated, or 0. */
uint64_t node_files_read_truncation(const struct node_files *files);
enum walrus_code node_files_write_truncation(const struct node_files *files, uint64_t index,
                                             struct walrus_error *error);

enum walrus_code node_files_read_image(const struct node_files *files, struct buffer *bytes,
                                       struct walrus_error *error);
enum walrus_code node_files_write_image(const struct node_files *files, const struct buffer *bytes,
                                        struct walrus_error *error);

#endif
