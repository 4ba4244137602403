/*
 * partition_names.h - creating and removing a partitioned topic with ordinary tools.
 *
 * One partition cannot be removed, and rmdir must not take a directory with entries in it. `rm -r` needs both. So the
 * mount accepts the unlinks of a process that has listed the directory, but only remembers them. When that process has
 * asked for every partition, its rmdir unlinks the whole topic. An rm that stops halfway has removed nothing.
 *
 * The calls may wait. Those that return an int return 0 or an errno.
 */
#ifndef WALRUSFS_PARTITION_NAMES_H
#define WALRUSFS_PARTITION_NAMES_H

#include <stdbool.h>

#include <walrus/walrus.h>

#include "service/core/service.h"

struct fs;
struct node;
struct request;
struct service_topic;

/*
 * A split turns the topic NAME into NAME/0, while the kernel keeps its node for the files that are open. This returns
 * `buffer`, with the name that the node's topic has if it was split. The caller must compare the id of what is there.
 */
const char *partition_names_after_split(const struct node *node, char buffer[WALRUS_NAME_MAX + 1]);

/* Opens the node's topic, also after a split or a rename. WALRUS_E_DELETED if it is gone. */
enum walrus_code partition_names_open(struct fs *fs, const struct node *node, struct service_topic **topic,
                                      enum read_mode mode, struct walrus_error *error);

/* False if `name` is no partition. Otherwise `status` is the answer to its unlink. */
bool partition_names_unlink(struct request *request, const char *name, int *status);

/* Answers the rmdir of a partitioned topic. */
int partition_names_rmdir(struct request *request, const char *name, bool *restorable);

/* Raises the count of a directory, which may have none so far, and creates the missing partitions. */
int partition_names_set_count(struct request *request, const char *name, const struct walrus_node *directory,
                              uint32_t count);

#endif
