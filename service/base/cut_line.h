/* cut_line.h - tells the half line of a writer that has died from a last line that only lacks its delimiter. */
#ifndef WALRUS_SERVICE_CUT_LINE_H
#define WALRUS_SERVICE_CUT_LINE_H

#include <stdbool.h>
#include <stdint.h>

/* What stdio, cat and pipes pass on at a time is a multiple of this. */
#define CUT_LINE_BUFFER_BYTES 4096U

/* For messages. Such a line is left out, because a worker would run it as a job. */
#define CUT_LINE_REASON "its writer seems to have died within that line; repeat the write, and end the last line"

/*
 * The reader of a pipe cannot learn how the writer has ended. But a writer that dies leaves whole buffers, whereas
 * complete output has such a size only once in 4,096 times.
 */
static inline bool is_whole_buffers(uint64_t bytes)
{
    return bytes > 0 && bytes % CUT_LINE_BUFFER_BYTES == 0;
}

#endif
