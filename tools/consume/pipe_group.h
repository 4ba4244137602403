/* pipe_group.h - the group of a pipe. A group without a cursor holds back all topics, so it is created last. */
#ifndef WALRUS_TOOLS_PIPE_GROUP_H
#define WALRUS_TOOLS_PIPE_GROUP_H

#include "tools/consume/pipe_stage.h"

/* Different pairs get different names. */
void pipe_name_group(char group[PIPE_GROUP_BYTES_MAX + 1], const char *from, const char *to);

/* Sets *is_new if this call has created consume->group. */
enum walrus_code pipe_find_or_create_group(const struct consume *consume, bool *is_new, struct walrus_error *error);

/* True if the pipe follows a topic that does not exist yet. Tells the user once. */
bool pipe_awaits_input(struct consume *consume);

/* As consume_open_lanes(), but first creates the group if it is missing. */
int pipe_open_lanes(struct consume *consume, struct consume_topic *topic);

#endif
