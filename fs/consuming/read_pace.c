#include "fs/consuming/read_pace.h"

#include <stdbool.h>
#include <sys/param.h>

#define SINGLE_ENTRIES_NS UINT64_C(20000000)
/* Until then, it is not worth finding out who reads, and where its output goes. */
constexpr uint64_t SINGLE_ENTRIES_BYTES = 4096;
#define BATCH_NS UINT64_C(5000000)
/* On a busy machine, a reader may wait this long for a CPU. Only the rest of a pause is a wait for its output. */
#define SCHEDULING_NS UINT64_C(10000000)

/* A pipe holds 64 KiB. Some versions of cat enlarge it, and the size is then a power of two up to 1 MiB. */
#define PIPE_BYTES (UINT64_C(64) << 10)
#define PIPE_BYTES_MAX (UINT64_C(1) << 20)
/* Until a pipe's worth is read, nothing shows that the output is read at all. So batches grow only by this fraction. */
#define FIRST_GROWTH_DIVISOR 8

/* Beyond either limit, the measurement of the reader's rate loses half of its weight. */
#define RECENT_BYTES_MAX (UINT64_C(1) << 20)
#define RECENT_NS_MAX UINT64_C(1000000000)

/* The bytes that are missing until a pipe can be full. */
static uint64_t room_in_pipe(uint64_t total_bytes)
{
    for (uint64_t size = PIPE_BYTES; size <= PIPE_BYTES_MAX; size *= 2) {
        if (total_bytes < size) {
            return size - total_bytes;
        }
    }
    return UINT64_MAX;
}

/* The bytes so far may only have filled a pipe, so they say nothing about the rate. The waits for the pipe still do. */
static void forget_bytes(struct read_pace *pace)
{
    pace->recent_bytes = 0;
    pace->recent_ns /= 2;
}

size_t read_pace_allow(struct read_pace *pace, bool may_be_pipe, uint64_t now_ns)
{
    if (pace->answered_ns != 0) {
        pace->recent_ns += MAX(now_ns - pace->answered_ns, SCHEDULING_NS) - SCHEDULING_NS;
        pace->answered_ns = 0;
    }
    while (pace->recent_bytes > RECENT_BYTES_MAX || pace->recent_ns > RECENT_NS_MAX) {
        pace->recent_bytes /= 2;
        pace->recent_ns /= 2;
    }
    /* The added time limits a batch to half of the recent bytes, however fast the reader seems. */
    uint64_t bytes = pace->recent_bytes * BATCH_NS / (pace->recent_ns + 2 * BATCH_NS);
    if (!may_be_pipe && pace->total_bytes >= SINGLE_ENTRIES_BYTES) {
        return (size_t)bytes;
    }
    if (pace->first_ns == 0 || now_ns - pace->first_ns < SINGLE_ENTRIES_NS) {
        return 0;
    }
    if (pace->total_bytes < PIPE_BYTES) {
        bytes = MIN(bytes, pace->total_bytes / FIRST_GROWTH_DIVISOR);
    }
    return (size_t)MIN(bytes, room_in_pipe(pace->total_bytes));
}

void read_pace_took(struct read_pace *pace, size_t bytes, bool may_be_pipe, uint64_t now_ns)
{
    bool may_fill_pipe = may_be_pipe && bytes >= room_in_pipe(pace->total_bytes);
    if (pace->first_ns == 0) {
        pace->first_ns = now_ns;
    }
    pace->answered_ns = now_ns;
    pace->total_bytes += bytes;
    pace->recent_bytes += bytes;
    if (may_fill_pipe) {
        forget_bytes(pace);
    }
}

void read_pace_found_none(struct read_pace *pace)
{
    if (pace->first_ns != 0) {
        forget_bytes(pace);
        *pace = (struct read_pace){.recent_ns = pace->recent_ns};
    }
}
