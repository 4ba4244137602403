/* loop.h - a timed loop. main.c repeats its step in each thread, until the plan's time or entries are used up. */
#ifndef WALRUS_BENCH_LOOP_H
#define WALRUS_BENCH_LOOP_H

#include "tools/bench/loops/plan.h"

constexpr size_t JOB_BYTES = 100; /* with the newline of a line */

struct thread {
    const struct plan *plan;
    unsigned index;
    unsigned topic;
    bool is_producer; /* of a live queue */
    uint64_t seed;
    uint64_t done;
    void *state; /* the loop's own */
};

/* Only `step`, `add` and `last_step` are timed. Every member but the name and `step` may be null. */
struct loop {
    const char *name;
    void (*begin)(const struct plan *plan);
    void (*enter)(struct thread *thread);
    uint64_t (*step)(struct thread *thread); /* returns the entries or jobs that it has done */
    void (*add)(struct thread *thread);      /* adds one job to a live queue */
    void (*last_step)(struct thread *thread);
    void (*leave)(struct thread *thread);
    void (*end)(const struct plan *plan, uint64_t done); /* checks what only this process can see */
};

/* library.c */
extern const struct loop library_append, library_read, library_open, library_topics, library_groups;
/* files.c */
extern const struct loop file_append, mount_jobs;
/* sockets.c */
extern const struct loop walrus_put, redis_append, redis_jobs, nats_append, nats_jobs;
/* rocksdb.c */
extern const struct loop rocksdb_append;

#endif
