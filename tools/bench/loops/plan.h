/*
 * plan.h - the work that the driver asks of a timed loop, given as NAME=VALUE arguments.
 *
 * A loop prints one line: the entries or jobs that it has done, the seconds that they took, and the jobs that it has
 * added. Any failure ends the program, with EX_UNAVAILABLE if a peer is not installed.
 */
#ifndef WALRUS_BENCH_PLAN_H
#define WALRUS_BENCH_PLAN_H

#include <stddef.h>
#include <stdint.h>

constexpr size_t PAYLOAD_BYTES_MAX = 1 << 20;

struct plan {
    const char *place; /* a directory, a socket or a port on loopback */
    const char *fsync; /* a sync policy of walrus */
    uint64_t threads;
    uint64_t topics;      /* thread i uses topic i modulo this */
    uint64_t batch;       /* entries in one step */
    uint64_t entries;     /* the limit for all threads together; 0: none */
    uint64_t duration_ms; /* 0: no limit */
    uint64_t min_bytes;
    uint64_t max_bytes;
    uint64_t node; /* of the libraft loop, from 1 */
    bool acks_on_read;
    bool has_results; /* each job is also stored as its own result */
    bool is_live;     /* each worker has a producer */
    bool is_killed;   /* the log is not closed */
};

/* Made-up text without a newline. Every entry is a prefix of it. */
extern char payload[PAYLOAD_BYTES_MAX];

struct plan plan_read(int count, char **words);
bool plan_syncs_each(const struct plan *plan);

/* Returns the size of the next entry, and advances `seed`. */
size_t plan_next_bytes(const struct plan *plan, uint64_t *seed);

uint64_t now_ns(void);
void report(uint64_t done, uint64_t elapsed_ns, uint64_t added);

/* Returns zeroed memory. */
void *allocate(size_t bytes);

#endif
