/*
 * read_pace.h - how many bytes of entries one batch may have for a reader such as cat.
 *
 * cat passes on all that it reads, so many entries can share one sync. But if its output is a pipe that nobody empties,
 * the entries in the pipe and in cat's buffer are lost. These rules keep that loss close to what it is with one entry
 * for each read:
 *
 * - The first reads take one entry each, which gives `| head -n 1` time to exit.
 * - No batch crosses a size at which a pipe can be full, and batches start small again after each such size.
 * - A batch is at most what the reader has recently passed on in about 15 ms. Only the reader's own time counts, from
 *   an answer to its next read. So a slow pipeline shrinks the batches, but a slow disk or network does not.
 * - If the output is no pipe, only that last rule applies, from the first 4 KiB on.
 * - All of this starts again when the reader finds no entry, because its output may have stalled unnoticed since.
 *
 * Times are of CLOCK_MONOTONIC. The caller guards the struct. Zeroed, it describes a new reader.
 */
#ifndef WALRUSFS_READ_PACE_H
#define WALRUSFS_READ_PACE_H

#include <stddef.h>
#include <stdint.h>

struct read_pace {
    uint64_t first_ns;     /* of the first answer; 0: none yet */
    uint64_t answered_ns;  /* of the last answer; 0 once the next read has come */
    uint64_t total_bytes;  /* since first_ns */
    uint64_t recent_bytes; /* that the reader has passed on while it waited `recent_ns` for its output */
    uint64_t recent_ns;
};

/* A read has come. Returns the bytes that it may take; it always gets one entry. May be called again for that read. */
size_t read_pace_allow(struct read_pace *pace, bool may_be_pipe, uint64_t now_ns);

/* The read has taken entries. */
void read_pace_took(struct read_pace *pace, size_t bytes, bool may_be_pipe, uint64_t now_ns);

/* The read has found no entry. */
void read_pace_found_none(struct read_pace *pace);

#endif
