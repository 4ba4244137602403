/* pipe_input.h - all topics that a pipe gets again when it starts over: its input, and the rotated ones it has read. */
#ifndef WALRUS_TOOLS_PIPE_INPUT_H
#define WALRUS_TOOLS_PIPE_INPUT_H

#include "tools/pipe/pipe_stage.h"
#include "tools/queue/waiting_letters.h"

/* One partition, or a plain topic. */
struct input_part {
    struct service_topic *topic;
    uint32_t index;
    struct walrus_topic_info info;
    uint64_t named_ns; /* since then it has had its present name */
    bool is_rotated;
    bool has_cursor; /* of the pipe's group */
};

struct pipe_input {
    struct letter_queue queue; /* the input's name, and the topics that have had it */
    struct input_part *parts;
    size_t part_count, part_capacity;
};

/* Close `input` also after a failure. */
[[nodiscard]] enum walrus_code pipe_input_open(struct pipe_input *input, const struct pipe_stage *stage,
                                               struct walrus_error *error);
void pipe_input_close(struct pipe_input *input);

#endif
