/*
 * runs.h - reads a range of a topic as its stream, in runs of whole entries. That is much faster than single entries.
 *
 * The runs end without a word before anything unusual: damage, a gap, or entries that were freed meanwhile. The caller
 * then goes on with single entries.
 */
#ifndef WALRUS_TOOLS_RUNS_H
#define WALRUS_TOOLS_RUNS_H

#include "service/core/service.h"

#define RUN_BYTES ((size_t)1 << 20) /* each run costs a seek; the control socket gives no more at a time */

struct runs {
    struct service_topic *topic;
    struct walrus_position done; /* where the next run begins; a caller that gets the bytes otherwise moves it */
    struct walrus_position end;  /* of the last run */
    struct walrus_position hints;
};

/* The range is from one sequence up to the other. Returns false if it has no runs. */
bool runs_begin(struct runs *runs, struct service_topic *topic, uint64_t from, uint64_t to);

/* Finds the start of the entry that has this stream offset, or the end of the runs if that comes first. */
bool runs_seek(const struct runs *runs, uint64_t offset, struct walrus_position *position);

/* Reads the next run into RUN_BYTES at `buffer`. Returns its size, or 0 if there is none or the next entry is larger.
 */
size_t runs_read(struct runs *runs, void *buffer);

#endif
