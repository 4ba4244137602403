/*
 * letter_route.h - decides to which topic a dead letter goes back, and whether it may.
 *
 * A letter names its topic only by the name that the topic had then. Since then the topic may have been renamed or have
 * got more partitions, and the name may have passed to another user. Not thread-safe. `error` may not be NULL.
 */
#ifndef WALRUS_SERVICE_LETTER_ROUTE_H
#define WALRUS_SERVICE_LETTER_ROUTE_H

#include "service/base/buffer.h"
#include "service/core/service.h"

/* What the headers of a letter name. Both are empty for an entry that is no dead letter. */
struct letter_origin {
    char topic[WALRUS_NAME_MAX + 1];
    char group[WALRUS_NAME_COMPONENT_MAX + 1];
};

/* Set the first four members and leave the others zero. What they point to is borrowed. */
struct letter_routes {
    struct service *log;
    struct service_topic *letters;
    bool is_trusted; /* the operator has checked the letters */
    const char *to;  /* NULL: the topic that each letter names */

    struct walrus_node letters_node; /* its id is 0 until it is read */
    void *places;                    /* a tree of what is known of each topic and group */
    size_t place_count;
    bool has_renamed;
    struct buffer renamed; /* the names of the topics that were renamed or split, each with its NUL */
};

struct letter_origin letter_origin_of(const struct service_job *letter);

/* Sets *target, which is valid until letter_routes_reset(). Otherwise the error says why the letter has to stay. */
enum walrus_code letter_route(struct letter_routes *routes, const struct service_job *letter,
                              const struct letter_origin *origin, const char **target, struct walrus_error *error);

/* Forgets what was looked up, and frees its memory. */
void letter_routes_reset(struct letter_routes *routes);

#endif
