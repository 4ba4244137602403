/*
 * segments.h - the topic segments of the text protocol.
 *
 * A topic segment is a range of sequences, not a file. Segment k, from 1, holds the sequences from (k - 1) * size up to
 * k * size, so it is sealed at exactly `size` entries. Only the leaders that sealed the segments need to be stored.
 * Not thread-safe.
 */
#ifndef WALRUS_MACHINE_SEGMENTS_H
#define WALRUS_MACHINE_SEGMENTS_H

#include "service/base/wire.h"

#define SEGMENT_ENTRIES_DEFAULT 1000000

struct topic_segments;

/* Set the first two fields, and end it with segments_clear(). */
struct segments {
    uint64_t size;
    uint64_t founder; /* counts as the leader of segments from before the cluster */
    struct topic_segments *topics;
};

/* Notes that `leader` appended the sequences from `first` up to `end`. Returns 1 if that sealed a segment, 0 or -1. */
int segments_note(struct segments *segments, uint64_t topic_id, uint64_t first, uint64_t end, uint64_t leader);
void segments_forget(struct segments *segments, uint64_t topic_id);
void segments_clear(struct segments *segments);

/* Appends the reply to STATE for a topic that ends at `next_sequence`. `leader` leads its open segment. */
void segments_describe(const struct segments *segments, uint64_t topic_id, uint64_t next_sequence, uint64_t leader,
                       struct buffer *json);

void segments_save(const struct segments *segments, struct buffer *to);

/* Fills empty segments. False for malformed bytes or without memory. */
bool segments_load(struct segments *segments, struct wire_reader *from);

#endif
