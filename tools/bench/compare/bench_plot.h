/*
 * bench_plot.h - the picture of `walrus bench writes|reads|batch`: entries per second as time goes by, latencies, and,
 * where several numbers of threads are measured, how the rate grows with them.
 */
#ifndef WALRUS_BENCH_BENCH_PLOT_H
#define WALRUS_BENCH_BENCH_PLOT_H

#include "tools/bench/compare/bench.h"

#define BENCH_PLOT_SAMPLE_NS 50000000u

/* One side of one scenario with one number of threads and one policy: a line of each graph. */
struct bench_line {
    char title[160];
    char heading[96]; /* of all sides that did the same work */
    const char *side;
    char group[120]; /* lines that differ in the number of threads only have the same */
    unsigned threads;
    double rate; /* median, entries per second */
    double rate_low, rate_high;
    uint64_t p50_ns, p99_ns, p999_ns, max_ns;
    struct bench_sample {
        double elapsed_s;
        double entries_per_second;
    } * samples; /* of the first run */
    size_t sample_count;
};

struct bench_plot {
    struct bench_line *lines;
    size_t line_count;
    struct bench_sample *samples; /* of the run at hand, by side */
    size_t sample_counts[BENCH_SIDES_MAX];
};

/* Notes a rate of a side in the first run. */
void bench_plot_sample(struct bench *bench, unsigned side, double elapsed_s, double entries_per_second);
/* Takes the results of a scenario over. */
void bench_plot_add(struct bench *bench, const struct bench_scenario *scenario);
/* Returns an exit code, having printed the reason. */
int bench_plot_draw(struct bench *bench);
void bench_plot_free(struct bench *bench);

#endif
