/*
 * pack_pace.h - makes the packer rest between frames, so that others keep their speed.
 *
 * The packer has the normal priority. At a lower one, a busy machine could stop it for seconds while it holds a lock of
 * the file system or of malloc(), and a close could not end it. So it gives way by itself, where it holds no such lock:
 *
 * - If it has to wait for a processor, it rests, and the rests grow for as long as the processor stays busy. They
 *   end when the backlog is larger than the free space, because a machine may be busy for ever.
 * - While the log is in use, it rests after each frame, unless it would fall behind the writers. Under a quota, or on a
 *   core that two threads share, it slows appends and jobs although it never waits.
 */
#ifndef WALRUS_STORE_PACK_PACE_H
#define WALRUS_STORE_PACK_PACE_H

#include <stdint.h>

#include "store/pack/pack_builder.h"

struct walrus_log;

/* The clocks of one thread at one moment. */
struct pack_clocks {
    uint64_t now_ns; /* monotonic */
    uint64_t cpu_ns;
    uint64_t sleep_count; /* its voluntary context switches */
};

/* Lasts as long as one round follows another, so that a burst of appends still counts in the next round. */
struct pack_pace {
    struct walrus_log *log;
    uint64_t owed_bytes; /* to be encoded before the next rest */
    /* the log's counters after the last frame */
    uint64_t appended_bytes;
    uint64_t consumer_writes;
    struct pack_clocks clocks; /* after the last frame and its rest */
    /* the frames since the packer last judged its waits */
    uint64_t passed_ns;
    uint64_t worked_ns;
    uint64_t yield_factor; /* the length of a rest, in times the wait before it */
};

/* Call it in the thread that will rest. */
void pack_pace_begin(struct pack_pace *pace, struct walrus_log *log);

/* Counts a frame that has been encoded, and returns how long to rest for the log's users. */
uint64_t pack_pace_rest_ns(struct pack_pace *pace, const struct pack_progress *frame);

/* Counts the time since pace->clocks, and returns how long to rest for others that want the processor. */
uint64_t pack_pace_yield_ns(struct pack_pace *pace, const struct pack_clocks *now);

/* Takes the longer of the two rests, unless the round is cut short. This is the after_frame of a struct pack_source. */
void pack_pace_after_frame(void *context, const struct pack_progress *frame);

#endif
