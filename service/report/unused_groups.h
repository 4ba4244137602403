/* unused_groups.h - the groups that have no cursor, and so no queue in any report. Their worker has never started. */
#ifndef WALRUS_SERVICE_UNUSED_GROUPS_H
#define WALRUS_SERVICE_UNUSED_GROUPS_H

#include "service/report/topic_report.h"

/* Zero-initialize it, and end it with unused_groups_free(). */
struct unused_groups {
    struct listed_group {
        char name[WALRUS_NAME_COMPONENT_MAX + 1];
        bool has_cursor;
        bool is_paused; /* set by unused_groups_end() */
    } * items;
    size_t count;
    size_t capacity;
};

/* Lists the groups that somebody has created, except those known as used. After a failure it has none, or only some. */
void unused_groups_begin(struct unused_groups *groups, struct service *log);

/* Call it for every topic. */
void unused_groups_note(struct unused_groups *groups, const struct topic_report *topic);

/* Keeps only those without a cursor. */
void unused_groups_end(struct unused_groups *groups, struct service *log);

void unused_groups_free(struct unused_groups *groups);

#endif
