/*
 * verdict.h - consume --ack=manual: whether the entry at hand is done with, by a word on standard input (by a command's
 * exit code: worker.h). Not thread-safe.
 */
#ifndef WALRUS_TOOLS_VERDICT_H
#define WALRUS_TOOLS_VERDICT_H

#include "tools/cli/format.h"

enum verdict {
    VERDICT_ACKNOWLEDGE,
    VERDICT_GIVE_BACK,
    VERDICT_GIVE_BACK_AND_END, /* no further entry can be judged */
};

/* What was read from standard input and not looked at; zero-initialise. */
struct verdict_input {
    char buffer[4096];
    size_t used;
};

/*
 * Reads a line: `ack` or `nack`. The end of the input, a signal to stop, and any other line end it; the last prints the
 * reason, and sets *status to an exit code.
 */
enum verdict verdict_from_input(const struct cli *cli, struct verdict_input *input, int *status);

#endif
