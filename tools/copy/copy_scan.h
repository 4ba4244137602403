/* copy_scan.h - keeps a route for each topic that the arguments stand for, and finds those that have changed. */
#ifndef WALRUS_TOOLS_COPY_SCAN_H
#define WALRUS_TOOLS_COPY_SCAN_H

#include "tools/copy/copier.h"

/* Adds and removes routes, and sets is_due. Without --follow, an argument that does not exist is a failure. */
enum walrus_code copy_scan(struct copier *copier, struct walrus_error *error);

/* Closes and frees it. */
void copy_scan_remove(struct route *route);

#endif
