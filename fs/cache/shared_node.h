/*
 * shared_node.h - which opens of a topic stay on the node that their lookup got.
 *
 * A lookup does not say what it is for, so everybody gets the node of a plain reader (fs/state/node_table.h). The open
 * shows who has come. If the caller must not stay, the node gives up the name and the daemon answers ESTALE. The kernel
 * then repeats the lookup and the open, but only once. The readers of the old node show as "(deleted)" in /proc.
 *
 * Fluent Bit stops following a file when that path changes, and no topic can keep it through a trim or through
 * concurrent appends. So its file loses the name during the open, and it can look up the path that /proc then shows.
 */
#ifndef WALRUSFS_SHARED_NODE_H
#define WALRUSFS_SHARED_NODE_H

#include <stdbool.h>
#include <sys/stat.h>

#include <walrus/walrus.h>

struct node;
struct node_place;
struct request;

/* After attributes_find() has returned `status` for the request's name. Adds what the choice of a node needs. */
int shared_node_find(struct request *request, const struct node *parent, int status, char joined[WALRUS_NAME_MAX + 1],
                     struct node_place *place, struct stat *st);

/* Before a topic is opened. ESTALE if entries were freed since the lookup, so that the file would start with them. */
int shared_node_check_base(struct request *request, const struct node *node, const struct walrus_topic_info *info);

/* An open fails with ESTALE because its topic is gone. The kernel repeats it, and the repeat must not get another. */
void shared_node_note_stale(const struct request *request);

/* Whether the call below may wait. `caller_kinds` are from caller_kinds_of_opener(), and 0 for a writer. */
bool shared_node_open_waits(const struct node *node, unsigned caller_kinds);

/* After the node has counted the open file. 0, or ESTALE if the file must be closed and the open repeated. */
int shared_node_admit(struct request *request, const struct node *node, const struct walrus_topic_info *info,
                      unsigned caller_kinds);

#endif
