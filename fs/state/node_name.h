/*
 * node_name.h - keeps a node with its topic when the topic is renamed.
 *
 * A rename can come through the control socket or another node, and a mount may hear of it late or never. So a node's
 * name is only a hint. Whoever finds another topic or none under it asks the log for the present name of the node's id.
 * A lookup of the new name corrects the nodes too.
 */
#ifndef WALRUSFS_NODE_NAME_H
#define WALRUSFS_NODE_NAME_H

#include <stdbool.h>

#include "service/core/service.h"

struct fs;
struct node;

/* A topic can be renamed again before its new name is used. So often a caller follows it. */
#define NODE_NAME_ATTEMPTS 4

/* Gives the node its topic's present name. False if the topic is gone, or the log cannot tell. */
bool node_name_follow(struct fs *fs, const struct node *node, enum read_mode mode);

/*
 * While no topic has a rotated name, a consuming view shows the last rotated topic under it. This is that name for such
 * a node, and null for all others.
 */
const char *node_followed_name(const struct node *node);

#endif
