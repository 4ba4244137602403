/*
 * limits.h - `walrus bench limits`: what the processor, the kernel and the disk of this machine allow, each in the
 * barest loop that shows it. One thread.
 */
#ifndef WALRUS_BENCH_LIMITS_H
#define WALRUS_BENCH_LIMITS_H

#include <stdint.h>
#include <stdio.h>

#include "tools/cli/cli.h"
#include "tools/bench/common/histogram.h"

#define LIMIT_FILE_BYTES ((uint64_t)256 << 20) /* of what is written beforehand, and written over */
#define LIMIT_WRITES_BYTES ((uint64_t)1 << 30) /* a growing file ends a run early */

/* One run of one loop. */
struct limit_run {
    const char *path; /* of a file that is not there yet, or that limit_prewrite() has made */
    size_t bytes;     /* of payload, or of a write */
    uint64_t duration_ns;
    /* results */
    uint64_t begin_ns;
    uint64_t end_ns;
    uint64_t count;
    struct histogram latency; /* of every call that waits for the disk, else of one in 16 */
};

struct limit {
    const char *group;
    const char *name;
    size_t bytes;
    int (*run)(struct limit_run *run); /* 0, an errno, or LIMIT_MISSING */
};

#define LIMIT_MISSING (-1) /* the kernel or the processor does not have it */

extern const struct limit all_limits[];
extern const size_t limit_count;

/* ---- for the loops: the clock starts and stops in them, so that what they prepare is not measured ---- */

void limit_begin(struct limit_run *run);
bool limit_goes_on(const struct limit_run *run, uint64_t written); /* `written`: bytes of a growing file; else 0 */
void limit_end(struct limit_run *run);

/* limits_disk.c */
int limit_durable_direct(struct limit_run *run);
int limit_durable_direct_unwritten(struct limit_run *run);
int limit_durable_dsync(struct limit_run *run);
int limit_durable_fdatasync(struct limit_run *run);
int limit_growing_fdatasync(struct limit_run *run);
int limit_buffered(struct limit_run *run);
int limit_direct_deep(struct limit_run *run);

/* limits_memory.c */
int limit_pwritev(struct limit_run *run);
int limit_pwrite(struct limit_run *run);
int limit_mapped_warm(struct limit_run *run);
int limit_mapped_cold(struct limit_run *run);
int limit_populated(struct limit_run *run);
int limit_staged(struct limit_run *run);
int limit_gathered(struct limit_run *run);
int limit_gathered_over(struct limit_run *run);
int limit_uring_kept(struct limit_run *run);
int limit_uring_new(struct limit_run *run);
int limit_crc_isal(struct limit_run *run);
int limit_crc_sse42(struct limit_run *run);

/* limits_read.c */
int limit_read_call(struct limit_run *run);
int limit_read_mapped(struct limit_run *run);

/* A file of LIMIT_FILE_BYTES of ones, all written and synced; its descriptor, opened with `flags` more, or -1. */
int limit_prewrite(struct limit_run *run, int flags);

#endif
