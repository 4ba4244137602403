/* mount_rows.h - the work that `walrus bench mount` measures, and what it compares. */
#ifndef WALRUS_BENCH_MOUNT_ROWS_H
#define WALRUS_BENCH_MOUNT_ROWS_H

#include "tools/bench/common/bench_common.h"

enum mount_server { SERVER_WALRUS, SERVER_NULL, SERVER_LIBFUSE, SERVER_LIBFUSE_THREADS, SERVER_NONE };

struct mount_side {
    const char *name;
    enum mount_server server;
    const char *options; /* of walrusfs */
    unsigned threads;    /* that write; one file each unless `one_file` */
    bool one_file;
    const char *script;  /* instead of the row's */
    const char *label;   /* in the picture, for a side of walrus whose name does not give its settings */
    const char *revival; /* that option, after a comma; NULL: the default */
    double rates[BENCH_RUNS_MAX];
};

struct mount_row {
    const char *name;
    const char *title;  /* in the picture */
    const char *what;   /* that is counted */
    const char *script; /* for bash, see run_script(); NULL: threads write 64 bytes a time */
    const char *before; /* another one, on each side, before the clock starts; or NULL */
    uint64_t count;     /* done by the script; 0: the lines of the input. With `before`, no more than those */
    const char *after;  /* a check of the work, after the clock stops; or NULL */
    bool takes_lines;   /* its input is the file of --lines, if there is one */
    bool is_sustained;  /* the script is repeated for --duration, and the row runs only when it is named */
    bool needs_naming;  /* it runs only when it is named, because it needs further programs or much time */
    bool appends_input; /* a sustained script that fills the disk */
    struct mount_side sides[5];
    unsigned side_count;
};

/* What one run of a side has done so far. */
struct work_done {
    uint64_t count;
    uint64_t elapsed_ns;
};

/* A run stores its rates here. */
extern struct mount_row all_rows[];
extern const size_t row_count;

#endif
