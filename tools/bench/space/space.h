/* space.h - what the rows of `walrus bench space` share. Calls that return an exit code have printed the reason. */
#ifndef WALRUS_BENCH_SPACE_H
#define WALRUS_BENCH_SPACE_H

#include <limits.h>

#include "tools/bench/cluster/servers.h"

#define SPACE_TOPIC "lines"
#define SPACE_MB 1e6
#define SPACE_DURATION_NS_DEFAULT 4e9

struct space {
    struct bench bench;
    struct bench_options options;
    struct servers servers;
    char walrus[PATH_MAX];
    uint64_t repeats;
    uint64_t topic_count;
    uint64_t steady_rate; /* bytes per second */
    uint64_t duration_ns;
    /* The file, which always ends with a newline. */
    char *text;
    size_t text_bytes;
    uint64_t line_count;
    char input_path[PATH_MAX]; /* has the text `repeats` times */
    uint64_t gzip_bytes;       /* of that file; 0 until a row needs it */
};

/* ---- space_input.c ---- */

int space_load_input(struct space *space, const char *path);

/* Returns the line at *place with its newline, and moves on. The first line follows the last one. */
struct walrus_slice space_next_line(const struct space *space, size_t *place);

/* Appends `line_count` lines from *place on to a file, with as few writes as possible or with one for each line. */
int space_write_lines(const struct space *space, const char *path, size_t *place, uint64_t line_count, bool is_bulk);

/* The number of copies of the file that have at least `bytes`, and no fewer than --repeat asks for. */
uint64_t space_copies_for(const struct space *space, double bytes);

/* ---- space_logs.c ---- */

/* These work between servers_begin() and servers_end(). A server's log stays when the server stops. */
int space_mount(struct space *space, struct server *server, bool is_compressed);
int space_stop(struct space *space, struct server *server);
/* Runs `walrus compress`. */
int space_compress(struct space *space, const struct server *server);
/* Mounts the log, and appends whole copies of the file to SPACE_TOPIC. */
int space_fill(struct space *space, struct server *server, bool is_compressed, uint64_t copies, bool is_bulk);

double space_seconds(const struct space *space);

/* Prints the median of a value for each run, with its range before `detail`. */
void space_report_runs(struct space *space, const char *what, const double *values, const char *unit,
                       const char *detail);

/* ---- space_sizes.c ---- */

/* As du counts. */
int space_measure_directory(struct space *space, const char *path, uint64_t *bytes);
int space_measure_gzip(struct space *space, const char *input_path, uint64_t *bytes);

/* ---- the rows; each runs between servers_begin() and servers_end() ---- */

int space_row_bulk(struct space *space);
int space_row_kafka(struct space *space);
int space_row_lines(struct space *space);
int space_row_topics(struct space *space);
int space_row_quiet(struct space *space);
int space_row_memory(struct space *space);
int space_row_cat(struct space *space);
int space_row_random(struct space *space);
int space_row_appends(struct space *space);
int space_row_jobs(struct space *space);
int space_row_steady(struct space *space);

/* space_kafka.c: produces the input to the Kafka port of a running server, a record for each line. */
int space_produce(struct space *space, const struct server *server);

#endif
