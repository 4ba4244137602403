/*
 * stale_nodes.h - has the kernel forget the nodes of what was deleted.
 *
 * unlink(2) ends the node of one name. Those of the same topic in other views (.drain/t), and of what was deleted
 * through the control socket, stay until the kernel runs short of memory; that the daemon does, in a control group of
 * its own, it does not notice. Before Linux 6.18 that is so, since the only way to tell it (FUSE_NOTIFY_INVAL_ENTRY)
 * waits for the directory's lock, where not even SIGKILL ends the daemon.
 */
#ifndef WALRUSFS_STALE_NODES_H
#define WALRUSFS_STALE_NODES_H

#include <stddef.h>
#include <stdint.h>

struct fs;

/* Since the last look. Zero-initialise; of one thread. */
struct stale_nodes {
    size_t fewest_nodes;
    uint64_t most_topics;
};

/*
 * Looks through the nodes if they have doubled, or the topics halved, since it last did, and prunes those that are
 * stale and not in use. While mounted; may wait.
 */
void stale_nodes_prune(struct stale_nodes *stale, struct fs *fs);

#endif
