/*
 * bars.h - figures that a benchmark ends with: a CSV file of them, and a picture, a bar for each. Bars of one
 * unit share a linear scale. Not thread-safe.
 */
#ifndef WALRUS_BENCH_BARS_H
#define WALRUS_BENCH_BARS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "tools/bench/common/bench_common.h"

struct bar {
    char group[96]; /* bars with the same one stand together, below it; "walrus": no such line */
    char name[64];  /* a name that begins with "walrus" has a colour of its own */
    char unit[32];
    const char *heading; /* what the picture shows in place of group and unit, or NULL */
    const char *label;   /* likewise for name; "" leaves the bar out of the picture */
    bool is_ours;        /* has the colour of walrus, whatever its name */
    double value; /* median */
    double low;
    double high;
};

struct bars {
    struct bar *list;
    size_t count;
};

/* What is above 0; out of memory leaves it out. Returns the bar, valid until the next call, or NULL. */
struct bar *bars_add(struct bars *bars, const char *group, const char *name, const char *unit, double value, double low,
                     double high);

/*
 * Writes the files that --csv and --plot ask for, if `status` is CLI_OK, and frees the bars. Returns `status`, or the
 * exit code of a failed write, having printed the reason.
 */
int bars_end(const struct cli *cli, int status, const struct bench_shared *shared, const char *title,
             struct bars *bars);

#endif
