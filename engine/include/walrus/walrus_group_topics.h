/* walrus_group_topics.h - the topics of one group. Only the daemon needs it, so it is not installed. */
#ifndef WALRUS_GROUP_TOPICS_H
#define WALRUS_GROUP_TOPICS_H

#include <walrus/walrus.h>

#pragma GCC visibility push(hidden)

/*
 * Calls `visit` for each topic on which the group has or opens a cursor, in no order, without looking at other topics.
 * It leaves out deleted ones, and a missing group has none. A non-zero return ends the walk.
 */
enum walrus_code walrus_group_topics(struct walrus_log *log, const char *group,
                                     int (*visit)(struct walrus_topic *topic, void *context), void *context,
                                     struct walrus_error *error);

#pragma GCC visibility pop
#endif
