/*
 * search.h - searches a range of one topic. The main thread reads chunks, the pool searches them, and the main thread
 * prints their results in order.
 *
 * A chunk is the cheapest thing that can be read: a frame that is still compressed, or else a run of the stream, or
 * else single entries. Only the last has times, and only it reports damage and other failures.
 */
#ifndef WALRUS_GREP_SEARCH_H
#define WALRUS_GREP_SEARCH_H

#include "tools/grep/pool.h"
#include "tools/grep/results.h"
#include "tools/report/replay.h"

struct search {
    struct selection selection;
    struct results results;
    struct pool pool;
    uint8_t frames[FRAMES_BYTES];
};

/*
 * Searches from the replay's position up to the sequence `to`. It ends early when the results are complete, or after
 * `reads_max` reads of single entries. Returns an exit code, having printed the reason.
 */
int search_range(struct search *search, struct source *source, struct replay *replay, uint64_t to, uint64_t reads_max);

#endif
