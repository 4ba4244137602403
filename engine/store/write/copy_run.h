/* copy_run.h - appends copied entries with many times in one write. Each stays a single record, outside any batch. */
#ifndef WALRUS_STORE_COPY_RUN_H
#define WALRUS_STORE_COPY_RUN_H

#include <walrus/walrus_copy.h>

#include "store/write/append.h"

/*
 * Appends the entries from `first` on for as long as they are simple, and advances copies->stored. It may append none,
 * so the caller must have another way. A simple entry has no metadata, fits into the tail block, and keeps its time,
 * which is at least `floor_ns`. `pending` is as in append_finish().
 */
enum walrus_code copy_run_append(struct walrus_topic *topic, struct walrus_copies *copies, size_t first,
                                 uint64_t floor_ns, struct walrus_pending *pending, struct walrus_error *error);

#endif
