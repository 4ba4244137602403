/*
 * pack_pace.h - makes the encoder rest between frames while the log is in use.
 *
 * The lowest priority is not enough. Under a processor quota, or on a core that two threads share, a busy encoder
 * slows appends and jobs although it never takes their processor. The rests end where the packer would fall behind.
 */
#ifndef WALRUS_STORE_PACK_PACE_H
#define WALRUS_STORE_PACK_PACE_H

#include <stdint.h>

#include "store/pack/pack_builder.h"

struct walrus_log;

/* Lasts as long as one round follows another, so that a burst of appends still counts in the next round. */
struct pack_pace {
    struct walrus_log *log;
    uint64_t owed_bytes; /* to be encoded before the next rest */
    /* the log's counters after the last frame */
    uint64_t appended_bytes;
    uint64_t consumer_writes;
};

void pack_pace_begin(struct pack_pace *pace, struct walrus_log *log);

/* Counts a frame that has been encoded, and returns how long the encoder should now rest. */
uint64_t pack_pace_rest_ns(struct pack_pace *pace, const struct pack_progress *frame);

/* The same, but it also rests. This is the after_frame of a struct pack_source. */
void pack_pace_after_frame(void *pace, const struct pack_progress *frame);

#endif
