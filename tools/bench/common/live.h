/* live.h - the rate while a benchmark runs, drawn by gnuplot again and again: in a window, or in characters on the
 * terminal of standard error. Not thread-safe. */
#ifndef WALRUS_BENCH_LIVE_H
#define WALRUS_BENCH_LIVE_H

#include "tools/cli/cli.h"

#define LIVE_SAMPLE_NS 200000000u

struct live;

/* NULL where there is neither a window nor a terminal, or no gnuplot: the reason has been told. */
struct live *live_begin(const struct cli *cli);
/* A rate of one side; those of a side that is another than before begin a new line. NULL: nothing happens. */
void live_add(struct live *live, const char *scenario, const char *side, double per_second);
/* Ends it; the last picture stays on the terminal. */
void live_end(struct live *live);

#endif
