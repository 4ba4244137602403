/* copy_lag.h - the cursors of the source's group, which show the lag and keep entries from being freed. */
#ifndef WALRUS_TOOLS_COPY_LAG_H
#define WALRUS_TOOLS_COPY_LAG_H

#include "tools/copy/copier.h"

/* Gives a cursor to each topic that has none, so that its lag shows before the target is reached. */
void copy_lag_begin(struct copier *copier);

/* Moves the topic's cursor with the next copy_lag_store() at the latest. Many cursors then share one sync. */
void copy_lag_set(struct copier *copier, struct service_topic *topic, uint64_t sequence);
void copy_lag_store(struct copier *copier);

/* Closes a topic of the source, or NULL, once its cursor is stored. */
void copy_lag_close(struct copier *copier, struct service_topic *topic);

#endif
