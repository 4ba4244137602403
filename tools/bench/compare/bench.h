/*
 * bench.h - `walrus bench`: the same work through walrus and through plain files, in pairs, in one run.
 *
 * A scenario is two or more sides that do the same work. For each run every side is prepared (untimed), worked by all
 * threads (timed), and finished (untimed: verified and removed); the order of the sides alternates from run to run.
 * What counts is the ratio between sides of one run, since shared machines are noisy: the median over the runs is
 * reported.
 */
#ifndef WALRUS_BENCH_BENCH_H
#define WALRUS_BENCH_BENCH_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "tools/cli/cli.h"
#include "tools/cli/output.h"
#include "tools/bench/common/bench_common.h"
#include "tools/bench/common/histogram.h"

#define BENCH_HEADER_BYTES 32u /* what the peers write before each payload */
#define BENCH_SIDES_MAX 5u
#define BENCH_THREADS_MAX 256u
#define BENCH_TICK_NS 500000000u
#define BENCH_PAYLOAD_MIN 8u /* room for the number of the entry */

enum bench_kind { BENCH_WRITES, BENCH_READS, BENCH_BATCH, BENCH_PEERS };

enum bench_peer {
    BENCH_PEER_AUTO,
    BENCH_PEER_NONE,
    BENCH_PEER_FDATASYNC,
    BENCH_PEER_DSYNC,
    BENCH_PEER_DIRECT,
    BENCH_PEER_ALL,
    BENCH_PEER_SHARED
};

struct bench_options {
    enum bench_kind kind;
    unsigned threads[BENCH_THREADS_MAX]; /* one series for each */
    unsigned threads_count;
    unsigned topics; /* 0: as many as threads */
    uint64_t write_duration_ns;
    uint64_t read_duration_ns;
    uint64_t entries; /* of all threads together; 0: until the duration ends */
    uint64_t min_bytes;
    uint64_t max_bytes;
    uint64_t batch_entries;
    struct walrus_sync_policy policies[4];
    unsigned policy_count;
    struct bench_shared shared;
    const char *backend; /* NULL: as the environment says */
    bool mark_given;
    uint64_t mark_bytes; /* struct walrus_options, if given */
    bool journal_given;
    uint64_t journal_bytes; /* likewise */
    enum bench_peer peer;
    unsigned peers; /* bench peers: a bit for each enum peer */
    unsigned runs;
    bool live;
    const char *jobs; /* the lines that fill a queue, over and over; see jobs.h */
    size_t jobs_bytes;
    bool has_results; /* a worker stores each job's line as its result */
    bool has_retries; /* the workers' group has a timeout, a backoff, a delivery limit and a dead-letter topic */
    bool acks_on_read;   /* a worker of walrus writes no ack */
    unsigned batch_jobs; /* a worker takes so many at a time; 0 is 1 */
    bool has_producers; /* the queue starts empty, and every second thread adds jobs */
    const char *consistency; /* of the workers' group; NULL: strict */
};

/* One thread's share of a side, and what came of it. */
struct bench_load {
    struct bench *bench;
    unsigned index;
    uint64_t limit;       /* entries to do at most */
    uint64_t sample_mask; /* latency of the entries whose number & mask is 0 */
    uint64_t seed;        /* of bench_next_size() */
    uint8_t *payload;     /* max_bytes of noise; the first 8 bytes are the work's to set */
    uint8_t *mapped;      /* peers that map their file; else NULL */
    size_t mapped_bytes;
    struct populated *populated; /* the peer whose mapping a thread populates; else NULL */
    struct wire *wire; /* peers that are servers; else NULL */
    _Atomic uint64_t entries;
    _Atomic uint64_t bytes; /* of payload */
    struct histogram latency;
    struct walrus_error error; /* of a failed work() */
} __attribute__((aligned(64)));

struct bench_side {
    const char *name;
    /* Each returns an exit code; prepare and finish print the reason, work fills load->error. finish may be NULL. */
    int (*prepare)(struct bench *bench);
    int (*work)(struct bench_load *load);
    int (*finish)(struct bench *bench);
    /* results */
    double rates[BENCH_RUNS_MAX]; /* entries per second of each run */
    double bytes_per_entry;
    struct histogram latency;
};

struct bench_scenario {
    const char *name;
    const char *latency_of; /* "entry", "batch", "call" */
    uint64_t sample_mask;
    uint64_t duration_ns;
    struct bench_side sides[BENCH_SIDES_MAX]; /* the first is walrus */
    unsigned side_count;
    /* Called every BENCH_TICK_NS while a side works, by the thread that watches; or NULL. */
    void (*tick)(struct bench *bench, double elapsed_s, uint64_t entries, uint64_t bytes);
};

struct bench {
    struct cli *cli;
    const struct bench_options *options;
    char dir[BENCH_PATH_BYTES]; /* ours: made at the start, removed at the end */
    FILE *csv;
    struct bench_plot *plot; /* NULL: no picture is wanted */
    struct live *live;       /* NULL: nothing is drawn meanwhile */
    void *context;           /* of a scenario's tick */

    /* what is being measured */
    unsigned threads;
    unsigned topic_count;
    struct walrus_sync_policy sync;
    uint64_t limit_per_thread;
    size_t read_bytes;                     /* reads: bytes per call */
    struct walrus_consistency consistency; /* reads */
    bool frees;                            /* the log has the default retention instead of retention=all */
    unsigned run;
    unsigned peers_there; /* of options->peers, those that are installed */

    struct walrus_log *log;
    struct walrus_topic **topics;   /* topic_count */
    struct walrus_cursor **cursors; /* topic_count; reads */
    uint64_t *topic_bytes;          /* topic_count; reads: length of each stream */
    int *files;                     /* peers: one per thread (writes) or topic (reads), or -1 */
    struct bench_load *loads;       /* threads */
    _Atomic bool stop;
};

/* ---- bench_phase.c: threads and seconds -------------------------------------------------------------------------- */

/* Runs side->work in all threads until they end or the duration is over; returns an exit code, having printed the
 * reason. */
int bench_work(struct bench *bench, struct bench_scenario *scenario, struct bench_side *side, double *elapsed_s);

/* What bench->threads threads and bench->topic_count topics need. An exit code, having printed the reason; released in
 * either case. */
int bench_allocate(struct bench *bench);
void bench_release(struct bench *bench);

/* All runs of a scenario, then its report. Returns an exit code. */
int bench_scenario_run(struct bench *bench, struct bench_scenario *scenario);

/* True when a thread should end: time is over or a signal came. */
static inline bool bench_stopped(const struct bench_load *load)
{
    return atomic_load_explicit(&load->bench->stop, memory_order_relaxed);
}

/* Like bench_stopped(), but false until something is counted: connecting to a server can outlast a short run. */
static inline bool bench_stopped_with_result(const struct bench_load *load)
{
    return bench_stopped(load) && atomic_load_explicit(&load->entries, memory_order_relaxed) > 0;
}

/* The size of the next payload; the same for the same seed. */
static inline size_t bench_next_size(struct bench_load *load)
{
    const struct bench_options *options = load->bench->options;
    uint64_t x = load->seed;

    x ^= x << 13;
    x ^= x >> 7;
    x ^= x << 17;
    load->seed = x;
    return (size_t)(options->min_bytes + ((x >> 32) * (options->max_bytes - options->min_bytes + 1) >> 32));
}

/* What bench_next_size() starts from, for a thread (writes) or a topic (reads). */
static inline uint64_t bench_seed(unsigned index)
{
    return 0x9e3779b97f4a7c15u * (index + 1u);
}

/* What a log has before each payload, made as cheaply as can be. */
static inline void bench_put_header(uint8_t *to, uint64_t number, size_t length)
{
    uint64_t header[BENCH_HEADER_BYTES / 8] = {0x5741, length, number, number ^ length};

    memcpy(to, header, sizeof(header));
}

static inline void bench_count(struct bench_load *load, uint64_t entries, uint64_t bytes)
{
    atomic_store_explicit(&load->entries, entries, memory_order_relaxed);
    atomic_store_explicit(&load->bytes, bytes, memory_order_relaxed);
}

/* Fills load->error from errno; returns CLI_IO. */
int bench_system_error(struct bench_load *load, const char *what);

/* ---- bench_report.c ---------------------------------------------------------------------------------------------- */

/* Of the page cache, not yet on disk; and its share of the memory. */
uint64_t bench_dirty_kilobytes(double *percent);
void bench_csv_header(struct bench *bench);
void bench_csv_row(struct bench *bench, const char *scenario, double elapsed_s, double interval_s, uint64_t entries,
                   uint64_t bytes, uint64_t entries_before, uint64_t bytes_before);
void bench_report(struct bench *bench, struct bench_scenario *scenario);
/* Prints a result that is not a side's rate. */
void bench_report_figure(const struct bench *bench, const char *what, double value, const char *unit,
                         const char *detail);

/* ---- bench_log.c: the log under test ----------------------------------------------------------------------------- */

/* What the log is opened with: the environment, and the options of the bench. Prints the reason of a failure. */
int bench_log_options(const struct bench *bench, struct walrus_options *options);
/* A fresh log in bench->dir with its topics; open_cursors with bench->consistency. Prints the reason of a failure. */
int bench_log_open(struct bench *bench);
/* Closes and removes it. */
int bench_log_close(struct bench *bench);

/* A cursor of the default group for each topic, at the first entry. An exit code, having printed the reason. */
int bench_cursors_open(struct bench *bench);

/* Closes them, all of them whatever fails. */
int bench_cursors_close(struct bench *bench);
/* Closes them, and then the log. */
int bench_close_all(struct bench *bench);
/* Every entry is there, whole, once, and each writer's in order. */
int bench_log_verify(struct bench *bench);

/* ---- bench_files.c: plain files ---------------------------------------------------------------------------------- */

int bench_files_prepare(struct bench *bench);            /* an empty file per thread */
int bench_files_make_prewritten(struct bench *bench);    /* a file of synced zeros per thread, kept for all runs */
int bench_files_prepare_prewritten(struct bench *bench); /* makes and opens them */
int bench_files_prepare_direct(struct bench *bench);     /* as above, opened with O_DIRECT and O_DSYNC */
int bench_files_finish(struct bench *bench);
int bench_files_prepare_mapped(struct bench *bench); /* a file per thread, mapped, all its pages there and written */
int bench_files_prepare_mapped_cold(struct bench *bench); /* as above, with space but no pages */
int bench_files_prepare_populated(struct bench *bench);   /* as above, with a thread that populates ahead */
int bench_peer_populated(struct bench_load *load);
int bench_files_finish_mapped(struct bench *bench);
int bench_peer_mapped_cold(struct bench_load *load); /* once, each page the first time */
int bench_peer_shared(struct bench_load *load);      /* all threads' entries by one, a sync for all of them */
int bench_peer_mapped(struct bench_load *load);      /* memcpy header and payload into the mapping, round and round */
int bench_peer_pwrite(struct bench_load *load);      /* memcpy header and payload into a buffer, one pwrite per entry */
int bench_peer_staged(struct bench_load *load);      /* the same into 256 KiB, then one pwrite */
int bench_peer_fdatasync(struct bench_load *load);   /* pwrite and fdatasync per entry, on prewritten blocks */
int bench_peer_dsync(struct bench_load *load);       /* pwritev2 with RWF_DSYNC per entry, on prewritten blocks */
int bench_peer_direct(struct bench_load *load);      /* O_DIRECT and O_DSYNC, 4 KiB blocks, on prewritten blocks */
int bench_peer_pread(struct bench_load *load);       /* read_bytes per call over the bytes of the topics */
int bench_peer_pread_one(struct bench_load *load);   /* an entry per call */
int bench_peer_checkpoint(struct bench_load *load);  /* overwrite 64 bytes of its prewritten file, fdatasync */

/* ---- the benchmarks ---------------------------------------------------------------------------------------------- */

int bench_writes(struct bench *bench);
int bench_batch(struct bench *bench);
int bench_reads(struct bench *bench);
int bench_versus(struct bench *bench); /* bench_versus.c; once bench_peers_look() has found a peer */

/* Finds out which of the peers are installed, and tells of the others. Returns an exit code, having printed the reason:
 * CLI_UNAVAILABLE when there is none. */
int bench_peers_look(struct bench *bench);

/* walrus itself as a side: an entry at a time, and options->batch_entries. */
struct bench_side bench_side_append(const char *name);
struct bench_side bench_side_batches(void);

#endif
