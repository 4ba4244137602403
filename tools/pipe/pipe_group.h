/* pipe_group.h - the group of a pipe. A group without a cursor holds back all topics, so it is created last. */
#ifndef WALRUS_TOOLS_PIPE_GROUP_H
#define WALRUS_TOOLS_PIPE_GROUP_H

#include "tools/pipe/pipe_stage.h"

/* The hook `begin`. It waits for an input that does not exist yet, and names the pipe's own topics. */
int pipe_begin(struct consume *consume);

/* As consume_open_lanes() for all topics, but first creates the group if it is missing, and then checks the command. */
int pipe_open_lanes(struct consume *consume);

/* Gives the state, the record and the ticks their names in `log`. */
void pipe_name_topics(struct pipe_stage *stage, struct service *log);

/* As pipe_value_find_home(). For a user who may not create topics in the root, the topic lies beside the output. */
enum walrus_code pipe_find_home(const struct pipe_stage *stage, struct pipe_value *value, struct service_topic *input,
                                struct walrus_error *error);

#endif
