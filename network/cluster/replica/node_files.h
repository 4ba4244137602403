/*
 * node_files.h - a shard's folder in the data directory: the node's identity, its image, and libraft's files.
 *
 * Each file is replaced atomically and carries a checksum. The identity has a second copy, because no peer can
 * supply it.
 */
#ifndef WALRUS_REPLICA_NODE_FILES_H
#define WALRUS_REPLICA_NODE_FILES_H

#include <limits.h>

#include "network/cluster/replica/roster.h"

struct identity {
    uint64_t group_id; /* random; 0: the node has not founded or joined a cluster yet */
    uint64_t node_id;
    uint64_t epoch; /* of the latest run */
    bool is_founder;
    bool joined; /* the cluster has added the node, so it must not ask again after it was removed */
    char address[ADDRESS_MAX];
    /* An identity that version 0.2.1 has stored ends here. */
    bool has_witness;
    bool in_doubt;      /* the node may have lost Raft entries or a vote */
    bool keeps_nothing; /* its entries may be valid but wrong, so it must copy all of them */
    struct roster roster;
    uint64_t former_id; /* of the cluster that the node left with --recover, or 0 */
    /* See generation.h. */
    struct generation generation;
    uint64_t promised;    /* the number of the last recovery for which the replica froze */
    uint64_t given_up_by; /* the generation that goes on without this replica; `group_id` for --recover; or 0 */
    uint64_t replaced_id; /* of the directory that --recover has replaced, on this node or on one that it joined */
    /* An identity that version 0.2.3 has stored ends here. */
    uint64_t copied_index; /* of a peer's state that this node has taken, until a digest has confirmed it; or 0 */
    /* An identity that version 0.2.4 has stored ends here. */
    uint64_t joined_ns; /* the wall clock when the replica got `group_id`; or 0 */
};

struct replica;
struct space_draw;

struct node_files {
    int data_fd;  /* the directory of the shard's log */
    int shard_fd; /* locked */
    char raft_path[PATH_MAX];
    /* Unless `replica` is NULL, the writes draw on its ballast with `retry`, which is space_retry(). */
    struct replica *replica;
    bool (*retry)(struct space_draw *draw, bool lacks_space);
};

/* Creates the folders if they are missing. WALRUS_E_BUSY if another process has them. Close them in any case. */
enum walrus_code node_files_open(struct node_files *files, const char *data_dir, uint64_t shard_id, const char *log_dir,
                                 struct walrus_error *error);
void node_files_close(struct node_files *files);

/* The error of a system call that has just failed on one of the files. */
enum walrus_code node_files_failed(const char *action, const char *name, struct walrus_error *error);

/* Whether the folders have been deleted under the running node. */
bool node_files_are_gone(const struct node_files *files);

/* Whether the directory was a running node's, whatever has become of its identity. */
bool node_files_were_member(const struct node_files *files);

/* Whether the data directory holds a log. */
bool node_files_have_log(const struct node_files *files);

/* Makes the log refuse offline writes. */
enum walrus_code node_files_mark_replica(const struct node_files *files, struct walrus_error *error);

/* Gives an identity of zeros if neither copy is sound. `*damaged` says whether one is missing or not sound. */
enum walrus_code node_files_read_identity(const struct node_files *files, struct identity *identity, bool *damaged,
                                          struct walrus_error *error);
[[nodiscard]] enum walrus_code node_files_write_identity(const struct node_files *files,
                                                         const struct identity *identity, struct walrus_error *error);

/* The index at which the Raft log was last truncated, or 0. */
uint64_t node_files_read_truncation(const struct node_files *files);
[[nodiscard]] enum walrus_code node_files_write_truncation(const struct node_files *files, uint64_t index,
                                                           struct walrus_error *error);

/* An empty file says that the entries must be compared with a peer's; see cross_check.h. It is created durably. */
bool node_files_are_unchecked(const struct node_files *files);
enum walrus_code node_files_set_unchecked(const struct node_files *files, bool is_unchecked,
                                          struct walrus_error *error);

enum walrus_code node_files_read_image(const struct node_files *files, struct buffer *bytes,
                                       struct walrus_error *error);
[[nodiscard]] enum walrus_code node_files_write_image(const struct node_files *files, const struct buffer *bytes,
                                                      struct walrus_error *error);
enum walrus_code node_files_remove_image(const struct node_files *files, struct walrus_error *error);

#endif
