/* writers.h - threads that call write() for each line of 64 bytes, for the rows that have no script. */
#ifndef WALRUS_BENCH_WRITERS_H
#define WALRUS_BENCH_WRITERS_H

#include "tools/bench/mounts/mount_rows.h"

/* Runs the side's threads in `dir`, and adds their work to `done`. Returns an exit code, having printed the reason. */
int writers_run(const struct cli *cli, const char *dir, const struct mount_side *side, uint64_t duration_ns,
                struct work_done *done);

#endif
