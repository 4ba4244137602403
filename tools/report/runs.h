/*
 * runs.h - reads a range of a topic as its stream, in runs of whole entries. That is much faster than single entries.
 *
 * The runs end without a word before anything unusual: damage, a gap, or entries that were freed meanwhile. The caller
 * then goes on with replay_read(), which deals with it.
 */
#ifndef WALRUS_TOOLS_RUNS_H
#define WALRUS_TOOLS_RUNS_H

#include "tools/report/replay.h"

#define RUN_BYTES ((size_t)1 << 20) /* each run costs a seek; the control socket gives no more at a time */

struct runs {
    struct replay *replay;
    struct walrus_position done; /* where the next run begins */
    struct walrus_position end;  /* of the last run */
    struct walrus_position hints;
};

/* Begins at the replay's position. The runs may end before the sequence `to`. Returns false if there are none. */
bool runs_begin(struct runs *runs, struct replay *replay, uint64_t to);

/* Finds the start of the entry that has this stream offset, or the end of the runs if that comes first. */
bool runs_seek(const struct runs *runs, uint64_t offset, struct walrus_position *position);

/* Reads the next run into RUN_BYTES at `buffer`. Returns its size, or 0 if there is none or the next entry is larger. */
size_t runs_read(struct runs *runs, void *buffer);

/* Moves the runs and the replay to `position`, for a caller that has got the bytes in another way. */
void runs_pass(struct runs *runs, const struct walrus_position *position);

/* Prints the runs before the sequence `to`. Returns an exit code, having printed the reason. */
int runs_print(struct replay *replay, uint64_t to);

#endif
