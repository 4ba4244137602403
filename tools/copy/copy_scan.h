/* copy_scan.h - keeps a route for each topic that the arguments stand for, and finds those that have changed. */
#ifndef WALRUS_TOOLS_COPY_SCAN_H
#define WALRUS_TOOLS_COPY_SCAN_H

#include "tools/copy/copier.h"

/* Adds routes, and sets is_due where a name has changed. Without --follow, an argument that does not exist is a
 * failure. */
enum walrus_code copy_scan(struct copier *copier, struct walrus_error *error);

/* Sets is_due where a topic may have grown. */
void copy_scan_find_changes(struct copier *copier);

/* Has a few routes in turn read their place again, because the target may have been rotated or restored. */
void copy_scan_check_some(struct copier *copier);

/* Closes and frees it. */
void copy_scan_remove(struct route *route);

#endif
