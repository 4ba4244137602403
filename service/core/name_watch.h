/*
 * name_watch.h - tells a reader that its name may stand for another topic, or has another owner or mode.
 *
 * The watches belong to the process, and hear what any of its services hears (service_listen()). So a call may be
 * needless, and the reader asks the log what has happened. A change costs only the watches of its own names.
 */
#ifndef WALRUS_SERVICE_NAME_WATCH_H
#define WALRUS_SERVICE_NAME_WATCH_H

#include "service/core/service.h"

/* Set the first two members. The watch and its name stay in place until name_watch_end(). */
struct name_watch {
    const char *name;
    /* Runs as a listener does, and must not block. `is_rotation`: the change has rotated the name's topic. */
    void (*hear)(struct name_watch *watch, bool is_rotation);
    struct name_watch *prev, *next;
};

void name_watch_begin(struct name_watch *watch);

/* No call of hear() runs or follows once this returns. */
void name_watch_end(struct name_watch *watch);

/* For a mutation of the classes CHANGE_NAME, CHANGE_MOVE and CHANGE_RELOAD. */
void name_watches_tell(const struct mutation *mutation, enum change_class class);

/* Changes whenever this process hears that any topic of the log may have been renamed. */
uint64_t service_move_count(const struct service *service);

#endif
