/*
 * tail_name.h - keeps the tail of uutils going when the name that it watches loses its topic.
 *
 * That tail knows a file only by its path. After each event it calls stat(2) on the path, and reads only if that
 * succeeds. It relies on the events of a rename or a deletion, which the kernel raises only for the path and the mount
 * through which that call came. So the daemon remembers the name that the tail watches, and answers for it:
 *
 *   -f  The name still leads to the renamed topic, but only for this tail and for the process that raises its events.
 *   -F  Once another topic has the name, the tail's first stat(2) of it shows a large size, so it reads the rest of its
 *       file. The next shows size 0. The tail takes that for a truncation, and opens the name again.
 */
#ifndef WALRUSFS_TAIL_NAME_H
#define WALRUSFS_TAIL_NAME_H

#include <stdbool.h>
#include <sys/stat.h>

#include <walrus/walrus.h>

struct node;
struct node_place;
struct open_file;
struct request;

/* The caller is a tail that waits for events on this file. It reads /proc. */
void tail_name_begin(const struct request *request, struct open_file *file);

/* After attributes_find() has returned `status` for the request's name. Returns the status, and may change the rest. */
int tail_name_find(const struct request *request, const struct node *parent, int status,
                   char joined[WALRUS_NAME_MAX + 1], struct node_place *place, struct stat *st);

/* Before a node's attributes are answered. True: it has changed them, and the kernel will not keep them. */
bool tail_name_tell_replaced(const struct request *request, const struct node *node, struct stat *st);

#endif
