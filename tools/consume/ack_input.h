/* ack_input.h - the answers that consume --ack=manual reads from standard input. Not thread-safe. */
#ifndef WALRUS_TOOLS_ACK_INPUT_H
#define WALRUS_TOOLS_ACK_INPUT_H

#include <stdbool.h>
#include <stddef.h>

#include "service/parse/job_answer.h"
#include "tools/cli/cli.h"

enum ack_answer {
    ANSWER_GIVEN,
    ANSWER_NONE,    /* the input ended, or a stop signal arrived */
    ANSWER_INVALID, /* the reason has been printed */
};

/* Zero-initialize. */
struct ack_input {
    char buffer[4096];
    size_t used;
    bool ended;
    bool is_in_long_line; /* the last answer filled the buffer, so the rest of its line is no answer */
};

/* Reads the next line that is not blank. LF, CR and the end of the input all end a line. */
enum ack_answer ack_input_read(const struct cli *cli, struct ack_input *input, struct job_answer *given);

#endif
