/* pipe_topics.h - where a pipe keeps its own topics: the state, the record and the ticks. */
#ifndef WALRUS_TOOLS_PIPE_TOPICS_H
#define WALRUS_TOOLS_PIPE_TOPICS_H

#include "tools/pipe/pipe_stage.h"

/* The hook `begin`. It waits for an input that does not exist yet, and names the pipe's own topics. */
int pipe_begin(struct consume *consume);

/* Gives the state, the record and the ticks their names in `log`. */
void pipe_name_topics(struct pipe_stage *stage, struct service *log);

/* As pipe_value_find_home(). For a user who may not create topics in the root, the topic lies beside the output. */
enum walrus_code pipe_find_home(const struct pipe_stage *stage, struct pipe_value *value, struct service_topic *input,
                                struct walrus_error *error);

#endif
