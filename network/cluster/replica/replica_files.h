/*
 * replica_files.h - the folders of a node's replicas.
 *
 * The replica of shard N is the folder `.shard-N`, with its log in `.shard-N/log`. Only a first shard that is older
 * than the conversion has its log in the data directory itself.
 */
#ifndef WALRUS_REPLICA_REPLICA_FILES_H
#define WALRUS_REPLICA_REPLICA_FILES_H

#include "network/cluster/replica/node_files.h"

struct replica_files {
    bool has_folder;
    bool has_log;
    bool was_member;          /* a replica has run on that log; otherwise it is a restored backup, or new */
    bool is_unreadable;       /* a file could not be read, so the folder may hold more than the other fields say */
    struct identity identity; /* all zero if there is none */
};

void replica_files_log_dir(const char *dir, uint64_t id, char log_dir[PATH_MAX]);

/* Changes nothing. */
void replica_files_examine(const char *dir, uint64_t id, struct replica_files *files);

/* Both take the folder away in one step, and replica_files_tidy() completes them after a crash. */
enum walrus_code replica_files_delete(const char *dir, uint64_t id, struct walrus_error *error);

/* Keeps the replica as `.shard-N.GROUP`. */
enum walrus_code replica_files_set_aside(const char *dir, uint64_t id, uint64_t group_id, struct walrus_error *error);

/* Moves the files of a log from one folder to another, and syncs the second. False, with errno, after a failure. */
bool replica_files_move_log(int from_fd, int to_fd);

/* Removes a folder of the data directory with all that it holds. A missing one is no error. */
enum walrus_code replica_files_remove_folder(const char *dir, const char *name, struct walrus_error *error);

/* For the start, before any replica runs. */
enum walrus_code replica_files_tidy(const char *dir, struct walrus_error *error);

/* The mark says that the data directory belongs to a cluster with shards. */
bool replica_files_are_marked(const char *dir);
enum walrus_code replica_files_mark(const char *dir, struct walrus_error *error);

#endif
