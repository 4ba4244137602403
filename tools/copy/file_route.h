/* file_route.h - copies the new lines of a plain log. These are the calls of copy_route.h for a route with a file. */
#ifndef WALRUS_TOOLS_FILE_ROUTE_H
#define WALRUS_TOOLS_FILE_ROUTE_H

#include "tools/copy/copier.h"

/* Creates the topic of a log that has just got its first rows. Without this call, the visit does so. */
[[nodiscard]] enum walrus_code file_route_create(struct route *route, struct walrus_error *error);

enum walrus_code file_route_visit(struct route *route, struct walrus_error *error);

/* Stores the place, which makes the copied lines durable, and spares the next run from counting them. */
enum walrus_code file_route_settle(struct route *route, struct walrus_error *error);

#endif
