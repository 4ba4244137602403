/*
 * last_known.h - what a remote mount says of itself while no node answers.
 *
 * systemd, df and every path through the mount point ask for these, so they must not wait. Each call asks a node, and
 * repeats the last answer if it gets none in a moment. Topics and names are never answered this way.
 */
#ifndef WALRUSFS_LAST_KNOWN_H
#define WALRUSFS_LAST_KNOWN_H

#include <sys/stat.h>

#include "service/core/service.h"

struct fs;
struct node;

/* Asks for the attributes of a node. 0 or an errno. */
typedef int last_known_source(struct fs *fs, const struct node *node, struct stat *st);

/* Asks for everything once. Call it before the first request. */
void last_known_start(struct fs *fs, last_known_source *source);

/* The attributes of the mount point. 0 or an errno. `*is_fresh` is false if they are repeated. */
int last_known_root(struct fs *fs, last_known_source *source, struct stat *st, bool *is_fresh);

/* Stores attributes of the mount point that a node has just given. */
void last_known_keep_root(const struct stat *st);

/* As service_log_info() and service_space_info(). A mount that is not remote just calls these. */
enum walrus_code last_known_log(struct fs *fs, struct walrus_log_info *info, struct service_space *space,
                                struct walrus_error *error);

#endif
