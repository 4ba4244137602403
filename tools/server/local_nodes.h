/*
 * local_nodes.h - the nodes that `walrus cluster up` keeps in one directory: their files, ports and processes.
 *
 *   ports       the ports, chosen once, since a node's Raft address must not change
 *   dataN/      the data directory of node N
 *   mntN/       its mount point
 *   nodeN.log   its messages; the running node holds a lock on this file
 */
#ifndef WALRUS_TOOLS_LOCAL_NODES_H
#define WALRUS_TOOLS_LOCAL_NODES_H

#include <limits.h>

#include "network/cluster/machine/view.h"
#include "tools/cli/cli.h"

#define LOCAL_NODES_DEFAULT 3
#define LOCAL_NODES_MAX MEMBERS_MAX

struct local_node {
    unsigned id;
    char data_dir[PATH_MAX];
    char mount[PATH_MAX];
    char log_file[PATH_MAX];
    unsigned raft_port;
    unsigned client_port;
};

struct local_nodes {
    const struct cli *cli;
    char directory[PATH_MAX]; /* absolute */
    int directory_fd;         /* locked, so that one command at a time starts or stops the nodes */
    unsigned count;
    struct local_node nodes[LOCAL_NODES_MAX];
};

/*
 * Locks the directory and reads the ports. With `create` it first creates what is missing for `count` nodes; 0 means as
 * many as before. Returns an exit code, having printed the reason. Call local_nodes_close() in any case.
 */
int local_nodes_open(struct local_nodes *local, const struct cli *cli, const char *directory, bool create,
                     unsigned count);
void local_nodes_close(struct local_nodes *local);

/* True if the node's data directory already belongs to a cluster. */
bool local_node_has_data(const struct local_node *node);

/* The process of the node, also while it is still starting. 0 if it is not running. */
pid_t local_node_process(const struct local_node *node);

/* Runs `walrus ARGUMENT...` as the node, detached from the caller's session. Returns the child, or -1 with errno. */
pid_t local_node_start(const struct local_node *node, char *const argv[]);

/* Asks the processes to exit and waits until they have. An element of 0 is skipped. Returns an exit code. */
int local_nodes_stop(const struct local_nodes *local, const pid_t processes[LOCAL_NODES_MAX]);

#endif
