/* copy_lag.h - the cursors of the source's group, which show the lag and keep entries from being freed. */
#ifndef WALRUS_TOOLS_COPY_LAG_H
#define WALRUS_TOOLS_COPY_LAG_H

#include "tools/copy/copier.h"

/* Gives a cursor to each topic that has none, so that its lag shows before the target is reached. */
void copy_lag_begin(struct copier *copier);

/* Moves the topic's cursor with the next copy_lag_store() at the latest. Many cursors then share one sync. */
void copy_lag_set(struct copier *copier, struct service_topic *topic, uint64_t sequence);
void copy_lag_store(struct copier *copier);

/* Removes the cursor of a topic that is left out, which would show a lag for ever. */
void copy_lag_drop(struct copier *copier, struct service_topic *topic);

/* Whether the group has a cursor on the topic of this name. */
bool copy_lag_has_cursor(struct copier *copier, const char *name);

/* The entries that the group has lost with the former topics of this one's name, if the source knows. Only once. */
uint64_t copy_lag_take_missed(struct copier *copier, struct service_topic *topic);

/*
 * Lets the cursors show why they do not move: `state`, or with COPIER_RUNS that of each route. The source forgets that
 * after COPIER_STATE_NS, so with `renews` it is also stored where it has not changed.
 */
void copy_lag_show(struct copier *copier, enum copier_state state, bool renews);

/* Closes a topic of the source, or NULL, once its cursor is stored. */
void copy_lag_close(struct copier *copier, struct service_topic *topic);

#endif
