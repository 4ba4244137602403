/* top_queue.h - the screen of `walrus top` for one queue: its condition, its workers and its first jobs. */
#ifndef WALRUS_TOOLS_TOP_QUEUE_H
#define WALRUS_TOOLS_TOP_QUEUE_H

#include <limits.h>

#include "tools/report/snapshot.h"

/* Zero-initialize it, and end it with top_queue_free(). */
struct top_queue {
    char topic[WALRUS_NAME_MAX + 1]; /* empty while no queue is shown */
    char group[WALRUS_NAME_COMPONENT_MAX + 1];
    char log[PATH_MAX];  /* for -D in the command that helps */
    struct buffer lines; /* each ends with a NUL */
    size_t line_count;
    size_t advice_lines; /* the first ones; they wrap, because a command that is cut would do something else */
};

/* Makes the lines anew. A failure becomes one of them. */
void top_queue_read(struct top_queue *queue, struct service *log, const struct snapshot *snapshot);

/* Draws the lines from `first` on, in the rows from `y` up to the last but one. */
void top_queue_draw(const struct top_queue *queue, size_t first, int y);

void top_queue_free(struct top_queue *queue);

#endif
