/*
 * tail_output.h - finds out that a `tail -f` cannot write what it consumes.
 *
 * The tail of uutils ignores a failed write, so it would empty the queue into a closed pipe or a full disk. Where
 * output_probe.h cannot get its counts, nothing is known.
 *
 * The file is locked for each call, or has no other user.
 */
#ifndef WALRUSFS_TAIL_OUTPUT_H
#define WALRUSFS_TAIL_OUTPUT_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/helpers/output_probe.h"

struct open_file;

/* Zero-initialize. A new daemon starts anew. */
struct tail_output {
    pid_t thread_id; /* 0: no tail was looked at */
    bool has_counts;
    int counts_fd;
    bool is_broken;    /* all writes of a round have failed */
    uint64_t position; /* in the file, at the last look */
    struct output_counts counts;
};

/* Before the file's tail reads at `position`. If the first call is true, make the second, which may wait. */
bool tail_output_needs_look(const struct tail_output *output, const struct open_file *file, uint64_t position);
void tail_output_look(struct tail_output *output, const struct open_file *file, uint64_t position);

void tail_output_fini(struct tail_output *output);

#endif
