/*
 * tail_output.h - compares what a `tail -f` has written with what it has consumed.
 *
 * The tail of uutils ignores a failed write, so it would empty the queue into a closed pipe or a full disk. And the
 * tail of GNU makes no request between its last write and its pause, so only its counts show that it has printed all.
 * Where output_probe.h cannot get the counts, nothing is known and every answer is false.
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

struct tail_sample {
    uint64_t position; /* in the file */
    struct output_counts counts;
};

/* The entries from a position in the file up to the next mark. */
struct tail_mark {
    uint64_t position;
    uint64_t lowest; /* sequence */
};

/* Zero-initialize. A new daemon starts anew. */
struct tail_output {
    pid_t thread_id; /* 0: no tail was looked at */
    bool has_counts;
    int counts_fd;
    bool began_empty; /* at `first`, the tail held no bytes of this file */
    bool is_broken;   /* all writes of a round have failed */
    struct tail_sample first;
    struct tail_sample last;
    struct tail_mark *marks; /* a ring; NULL unless the tail writes to a file or a terminal */
    size_t mark_count;       /* including those that were overwritten */
};

/*
 * Before the file's tail reads at `position`. If the first call is true, make the second, which may wait. `may_hold`:
 * the tail may have bytes that it has not written yet.
 */
bool tail_output_needs_look(const struct tail_output *output, const struct open_file *file, uint64_t position);
void tail_output_look(struct tail_output *output, struct open_file *file, uint64_t position, bool may_hold);

/* A read has consumed this entry, which starts at `position`. */
void tail_output_took(struct tail_output *output, uint64_t position, uint64_t sequence);

/*
 * True if the tail has written exactly as many bytes as it has read. Otherwise it sets `*unwritten` if it can tell: the
 * tail has written all entries that it took before that sequence. May wait.
 */
bool tail_output_is_complete(const struct tail_output *output, const struct open_file *file, uint64_t *unwritten);

void tail_output_fini(struct tail_output *output, struct open_file *file);

#endif
