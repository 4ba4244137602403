/* all.h - `walrus bench all`: every benchmark in turn, each a process of its own, and one summary of what came of them.
 */
#ifndef WALRUS_BENCH_ALL_H
#define WALRUS_BENCH_ALL_H

#include <time.h>

#include "tools/cli/cli.h"
#include "tools/bench/common/bench_common.h"

#define ALL_ARGUMENTS_MAX 16u

enum all_length { ALL_QUICK, ALL_SHORT, ALL_FULL, ALL_LENGTHS };

struct all_step {
    const char *name; /* of its files: NAME.jsonl, NAME.csv, NAME.svg, NAME.log */
    const char *title;
    const char *command[2];                                /* "bench", "writes" */
    const char *arguments[ALL_LENGTHS][ALL_ARGUMENTS_MAX]; /* NULL ends them */
    unsigned seconds[ALL_LENGTHS];                         /* about so long: for the progress */
    /* "key=Title" of what the summary shows of its JSON objects; ends with NULL. Those that are not there stay empty.
     */
    const char *columns[14];
    bool is_reference; /* it takes a directory, and draws five pictures */
};

extern const struct all_step all_steps[];
extern const size_t all_step_count;

enum all_state { ALL_NOT_RUN, ALL_DONE, ALL_UNAVAILABLE, ALL_FAILED };

struct all_result {
    enum all_state state;
    double seconds;
    char command[512]; /* as one would type it */
};

struct all_run {
    struct cli *cli;
    enum all_length length;
    const char *output;
    const char *dir; /* for the benchmarks, or NULL */
    const char *format;
    bool draws; /* there is a gnuplot */
    char self[BENCH_PATH_BYTES];
    time_t begun;
    double load_before; /* of one minute */
    struct all_result results[16];
};

/* Writes OUTPUT/summary.md. Returns an exit code, having printed the reason. */
int all_summary(const struct all_run *run);

double all_load(void);

#endif
