/* cursor_move.h - moves a cursor for a user, and finds out what that did to the unfinished jobs. */
#ifndef WALRUS_SERVICE_CURSOR_MOVE_H
#define WALRUS_SERVICE_CURSOR_MOVE_H

#include "service/consumer/topic_users.h"
#include "service/parse/offset_text.h"

struct cursor_move {
    struct service_topic *topic;
    const char *group;
    bool is_group_implied; /* the user has named no group */
    uint64_t from;         /* where the user saw the cursor */
    uint64_t to;
    bool is_to_end; /* the user has asked for `end`, which drops the held and waiting jobs too */
    /* results */
    uint64_t dropped;   /* unfinished jobs */
    uint64_t revived;   /* finished or cancelled jobs after both positions; other clients can only lower this count */
    uint64_t undelayed; /* jobs that have lost their delay, as far as they were counted */
    uint64_t first_undelayed; /* the sequence of the first */
    uint64_t first_kept;      /* the first job that stays unfinished before a move forward, or WALRUS_NO_JOB */
    struct topic_users users; /* only if the group is implied and had no cursor */
};

/* As walrus_cursor_move(). */
enum walrus_code cursor_move_submit(struct service_cursor *cursor, struct cursor_move *move,
                                    struct walrus_error *error);

/*
 * What a move of a name's cursor means in one of its rotated topics. Sets `from` and `to`, which are equal if the
 * cursor stays. Only the end and times apply there, and only forward: a sequence belongs to the topic that has the
 * name.
 */
[[nodiscard]] enum walrus_code cursor_move_plan_pass(struct service_cursor *cursor, const struct offset *offset,
                                                     struct cursor_move *move, struct walrus_error *error);

/* Passes on each warning about a move that has succeeded. The texts follow the name of the topic or file. */
void cursor_move_warn(const struct cursor_move *move, void (*warn)(const char *text, void *context), void *context);

#endif
