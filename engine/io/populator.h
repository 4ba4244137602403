/*
 * populator.h - a thread that faults in the pages of a mapped file ahead of a fast writer, so that the writer's copies
 * need neither a system call nor a page fault.
 *
 * It never changes a byte, so it may race with any read or write. It touches only space that is reserved. A page that
 * cannot be had is an error of madvise(), not a signal; the writer then meets the same error itself.
 *
 * Only a file that is filling fast gets pages, and it loses the unused ones when it slows down. The pages are huge
 * where the kernel allows that. Huge pages are far cheaper to supply, but a sync writes all of a dirty one.
 *
 * All functions are thread-safe, except that nothing may use a file during or after populator_remove().
 */
#ifndef WALRUS_IO_POPULATOR_H
#define WALRUS_IO_POPULATOR_H

#include <stdbool.h>
#include <stdint.h>

#include "base/thread.h"

#define POPULATOR_STEP_BYTES ((uint64_t)2 << 20)   /* a huge page */
#define POPULATOR_AHEAD_BYTES ((uint64_t)16 << 20) /* the most that a file has populated and unused */
#define POPULATOR_FAST_BYTES ((uint64_t)4 << 20)   /* a file is filling fast if it gets this much in one period */
#define POPULATOR_STEPS_KEPT 16u
#define POPULATOR_PERIOD_NS ((uint64_t)250000000)

/* The state of one file. Zero it and set `fd`; the populator's lock guards the rest. */
struct populated_file {
    int fd;
    uint8_t *view; /* a writable mapping from offset 0, which stays valid until populator_remove() */
    uint64_t view_bytes;
    uint64_t reserved_from, reserved_end; /* the newest range that is known to have disk space */
    uint64_t writer;                      /* the end of the farthest range that was announced */
    uint64_t end;                         /* of the farthest step that is populated or in progress */
    uint64_t steps[POPULATOR_STEPS_KEPT]; /* the ends of the latest such steps, by number modulo this size */
    uint64_t period_ns, period_bytes;     /* when the current period began, and what was announced in it */
    bool fast;
    unsigned drops_left; /* after it has slowed down: further attempts to drop its unused pages */
    bool listed;
    struct populated_file *next;
};

struct populator {
    struct worker_thread worker; /* its lock guards everything here */
    pthread_cond_t step_done;
    struct populated_file *files; /* those that are fast or have drops left */
    struct populated_file *busy;  /* the thread works on this one without the lock */
    uint64_t busy_from, busy_end;
    bool unsupported; /* the kernel has no MADV_POPULATE_WRITE (Linux 5.14) */
};

void populator_init(struct populator *populator);
/* Ends the thread. Every file must have been removed. */
void populator_fini(struct populator *populator);

/* Call this for each new view: its own faults then bring single pages. */
void populator_advise(uint8_t *view, uint64_t bytes);

/*
 * Announces that the writer is about to fill [offset, offset + length) through `view`. Returns whether those pages are
 * populated, or about to be. Never waits for the disk.
 */
bool populator_expect(struct populator *populator, struct populated_file *file, uint8_t *view, uint64_t view_bytes,
                      uint64_t offset, uint64_t length);

/* Call this after disk space was reserved for the range. */
void populator_note_reserved(struct populator *populator, struct populated_file *file, uint64_t offset,
                             uint64_t length);

/* Call this before giving the range's space back: a page populated afterwards would take the space again. */
void populator_note_freed(struct populator *populator, struct populated_file *file, uint64_t offset, uint64_t length);

/* Call this before the file is unmapped or closed. */
void populator_remove(struct populator *populator, struct populated_file *file);

#endif
