/*
 * reference.h - `walrus bench reference`: the five benchmarks of the Rust reference, the same load, the same variables,
 * the same CSV files (walrus-bench(1)).
 */
#ifndef WALRUS_BENCH_REFERENCE_H
#define WALRUS_BENCH_REFERENCE_H

#include "tools/cli/progress.h"
#include "tools/bench/compare/bench.h"

#define REFERENCE_MIB (1024.0 * 1024.0)
#define REFERENCE_SCENARIOS 5u

enum reference_scenario { REF_WRITES, REF_READS, REF_SCALING, REF_BATCH, REF_BATCH_SCALING };

/* What a CSV file of rows over time is written from: bench->context of the ticks. */
struct reference_rows {
    FILE *csv;
    uint64_t batch_entries; /* batch */
    bool reading;           /* reads: the second phase */
    uint64_t written_bytes; /* reads, second phase: by the first one */
    uint64_t entries;       /* at the last tick */
    uint64_t bytes;
    uint64_t ticks;
    double dirty_percent_max;
    struct progress *progress; /* of all scenarios, in milliseconds */
    uint64_t done_ms;          /* before the one at hand */
};

/* ---- reference_work.c: the load. Each is a side of a scenario ---- */

struct bench_side reference_bursts(void);  /* bursts that grow from 50,000 to 500,000 entries, half a second between */
struct bench_side reference_ramp(void);    /* pauses that shrink from 50 ms to nothing in 15 % of the time */
struct bench_side reference_fill(void);    /* batches of 2,000 entries of 100 KiB; the log stays open */
struct bench_side reference_consume(void); /* reads what is there, as much a call as there is, and closes the log */

/* ---- reference_csv.c ---- */

extern const char *const reference_names[REFERENCE_SCENARIOS]; /* as the command line has them */
extern const char *const reference_files[REFERENCE_SCENARIOS]; /* without .csv */

/* Makes DIR/FILE.csv with its first line. NULL: the reason has been printed. */
FILE *reference_csv_begin(const struct cli *cli, const char *dir, enum reference_scenario scenario);
/* The row at 0 seconds. */
void reference_csv_zero(struct bench *bench, enum reference_scenario scenario);
void reference_tick_writes(struct bench *bench, double elapsed_s, uint64_t entries, uint64_t bytes);
void reference_tick_batch(struct bench *bench, double elapsed_s, uint64_t entries, uint64_t bytes);
void reference_tick_reads(struct bench *bench, double elapsed_s, uint64_t entries, uint64_t bytes);
void reference_tick_scaling(struct bench *bench, double elapsed_s, uint64_t entries, uint64_t bytes); /* no row */

/* Draws DIR/FILE.FORMAT from DIR/FILE.csv. Returns an exit code, having printed the reason. */
int reference_draw(const struct cli *cli, const char *dir, enum reference_scenario scenario, const char *format);

#endif
