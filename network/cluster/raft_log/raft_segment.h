/* raft_segment.h - reads one of libraft's segment files, which is a format number and then batches of entries. */
#ifndef WALRUS_RAFT_LOG_RAFT_SEGMENT_H
#define WALRUS_RAFT_LOG_RAFT_SEGMENT_H

#include "network/cluster/replica/witness.h"

#define RAFT_DISK_FORMAT 1

/* Where in the log the segment is taken to be. Its entries do not have their indexes. */
struct segment_place {
    uint64_t first_index;
    uint64_t snapshot_index;
    uint64_t snapshot_term;
    const struct landmark *landmarks; /* LANDMARKS of them, or NULL */
};

/* The sound beginning of a segment. */
struct segment_prefix {
    size_t bytes;
    uint64_t entries;
    uint64_t first_term;
    uint64_t last_term;
    uint64_t first_stamp_ns; /* of its first chunk, or 0 */
    /* The rest depends on its place. */
    uint64_t first_index;
    struct landmark first_chunk; /* after the snapshot */
    struct landmark last_chunk;
    bool confirms;    /* it has a landmark */
    bool refutes;     /* it has another entry at the index of one */
    bool is_replaced; /* its entry at the snapshot's index has another term */
};

/* The size of a segment that has these entries as its only batch. */
size_t raft_segment_bytes(size_t entries, size_t data_bytes);

/* libraft's checksum. */
uint32_t raft_segment_sum(const uint8_t *bytes, size_t size);

struct segment_prefix raft_segment_read(const struct buffer *file, const struct segment_place *place);
bool raft_segment_is_zero(const struct buffer *file, size_t from, size_t to);

/* A power cut leaves zeros in whole sectors of the last write, and no sound batch after them. */
bool raft_segment_is_torn(const struct buffer *file, size_t at);

#endif
