/* cursor_move.h - moves a cursor for a user, and finds out what that did to the unfinished jobs. */
#ifndef WALRUS_SERVICE_CURSOR_MOVE_H
#define WALRUS_SERVICE_CURSOR_MOVE_H

#include "service/core/service.h"

#define CURSOR_MOVE_TEXT_BYTES 200U

struct cursor_move {
    struct service_topic *topic;
    const char *group;
    uint64_t from; /* where the user saw the cursor */
    uint64_t to;
    /* results */
    uint64_t dropped; /* unfinished jobs */
    bool is_estimate; /* an older daemon or cluster has dropped all jobs before `to`; `dropped` is an upper limit */
};

/* As walrus_cursor_move(). A daemon before 0.2.4, or a cluster before level 4, gets service_cursor_set() instead. */
enum walrus_code cursor_move_submit(struct service_cursor *cursor, struct cursor_move *move,
                                    struct walrus_error *error);

/* What to tell the user about the dropped jobs, to follow the name of the group or file. False: there are none. */
bool cursor_move_describe(const struct cursor_move *move, char text[CURSOR_MOVE_TEXT_BYTES]);

#endif
