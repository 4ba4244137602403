/* bench_common.h - what all benchmarks share: common options, their temporary directory, and medians. */
#ifndef WALRUS_BENCH_BENCH_COMMON_H
#define WALRUS_BENCH_BENCH_COMMON_H

#include "tools/cli/cli.h"

#define BENCH_RETRIES "--job-timeout 10m --backoff 1s --max-deliveries 3 --dead-letter failed" /* as in the README */
#define BENCH_RUNS_MAX 101u
#define BENCH_PATH_BYTES 4096u

enum { BENCH_KEY_DIR = CLI_KEY_PRIVATE + 0x80, BENCH_KEY_CSV, BENCH_KEY_PLOT, BENCH_KEY_LIVE, BENCH_KEY_TOUCH };

#define BENCH_DIR_OPTION                                                                                               \
    {                                                                                                                  \
        "dir", BENCH_KEY_DIR, "DIR", 0, "create the temporary directory in DIR (default: $TMPDIR, else .)", 0          \
    }
#define BENCH_CSV_OPTION(help)                                                                                         \
    {                                                                                                                  \
        "csv", BENCH_KEY_CSV, "FILE", 0, help, 0                                                                       \
    }
#define BENCH_PLOT_OPTION                                                                                              \
    {                                                                                                                  \
        "plot", BENCH_KEY_PLOT, "FILE", 0, "draw the results with gnuplot: as SVG, or as PNG if FILE ends in .png", 0  \
    }

#define BENCH_LIVE_OPTION                                                                                              \
    {                                                                                                                  \
        "live", BENCH_KEY_LIVE, NULL, 0,                                                                               \
            "draw the rate during the run, in a window if possible, else in this terminal", 0                          \
    }

#define BENCH_TOUCH_OPTION                                                                                             \
    {                                                                                                                  \
        "touch", BENCH_KEY_TOUCH, "BYTES", 0,                                                                          \
            "touch this much free memory before each run, so that the run does not wait for a virtual machine's "      \
            "host to supply pages (default: 0)",                                                                       \
            0                                                                                                          \
    }

/* The values of --dir, --csv, --plot and --touch. An option that was not given is NULL or 0. */
struct bench_shared {
    const char *dir;
    const char *csv_path;
    const char *plot_path;
    uint64_t touch_bytes; /* of memory, before each run */
};

/* The default case of a benchmark's parser. Returns ARGP_ERR_UNKNOWN for other keys. */
error_t bench_parse_shared(int key, const char *argument, struct argp_state *state, struct bench_shared *shared);

/* These return the value of an option, or exit through bench_reject(). A duration must be above 0. */
uint64_t bench_count_option(struct argp_state *state, int key, const char *text, uint64_t least, uint64_t most);
uint64_t bench_duration_option(struct argp_state *state, int key, const char *text);

/* Exits with a usage error that names the option of `key` and says what it takes. */
void bench_reject(struct argp_state *state, int key, const char *value);

/* Has the system give so much memory, and gives it back. Returns an exit code, having printed the reason. */
int bench_touch_memory(const struct cli *cli, uint64_t bytes);

/*
 * An empty directory in `parent` (NULL: $TMPDIR, else here); its name goes to `dir`. Returns an exit code, having
 * printed the reason. Ended by bench_remove_tree().
 */
int bench_directory_make(const struct cli *cli, const char *parent, char dir[BENCH_PATH_BYTES]);

/*
 * Reads a file into *text, which then ends with a newline. The caller frees it, also after a failure. Returns an exit
 * code, having printed the reason.
 */
int bench_read_lines(const struct cli *cli, const char *path, char **text, size_t *text_bytes);

/* Returns the line at *place with its newline, and moves on. The first line follows the last one. */
struct walrus_slice bench_next_line(const char *text, size_t text_bytes, size_t *place);

/* Removes everything in a directory, and the directory. */
void bench_remove_tree(const char *path);

/* The space that a directory takes, as du counts it. Returns false, with errno, if it could not count every file. */
bool bench_disk_bytes(const char *path, uint64_t *bytes);

/* Of up to BENCH_RUNS_MAX values; the lowest and the highest, too, unless NULL. */
double bench_median(const double *values, unsigned count, double *low, double *high);

#endif
