/* copy_route.h - copies what is new under one name. */
#ifndef WALRUS_TOOLS_COPY_ROUTE_H
#define WALRUS_TOOLS_COPY_ROUTE_H

#include "tools/copy/copier.h"

/*
 * Copies some megabytes at most, and sets is_behind and is_due if more is left. It leaves the route's handles open,
 * with route->from on the name's newest topic if it has finished. After a failure, call route_close().
 */
enum walrus_code route_visit(struct route *route, struct walrus_error *error);

/* Makes the copied entries durable, and then lets the cursor that shows the lag move. */
enum walrus_code route_settle(struct route *route, struct walrus_error *error);

/* Lets an append to route->from set is_due and write to the copier's wake_fd. */
void route_watch(struct route *route);

/* Closes the handles without settling. */
void route_close(struct route *route);

#endif
