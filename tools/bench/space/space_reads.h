/* space_reads.h - more rows of `walrus bench space` that read packs. Each runs as those in space.h do. */
#ifndef WALRUS_BENCH_SPACE_READS_H
#define WALRUS_BENCH_SPACE_READS_H

#include "tools/bench/space/space.h"

int space_row_grep(struct space *space);
int space_row_readers(struct space *space);

#endif
