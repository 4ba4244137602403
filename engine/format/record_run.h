/*
 * record_run.h - the records of many entries, one behind the other in a block: made of payloads, and turned into
 * the topic's stream. These two loops are where a log of lines spends its time in this library, so they stand by
 * themselves and are built a second time for processors with AVX-512, with the checksum inside.
 *
 * Both end before whatever is not the common case, which is the caller's to see to. Thread-safe.
 */
#ifndef WALRUS_FORMAT_RECORD_RUN_H
#define WALRUS_FORMAT_RECORD_RUN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

/* Where in its block a run stands. */
struct record_run {
    uint32_t seed;            /* the block's: record_seed() */
    uint32_t delimiter_bytes; /* that follow each payload in the stream: 0 or 1 */
    uint64_t index;           /* of the next record, as the next; both are moved behind what is done */
    uint64_t stream_offset;
    bool portable; /* for tests: as on a processor without AVX-512 */
};

/* What the records that are made have in common. */
struct record_run_batch {
    uint8_t flags;
    uint64_t time_ns;
    uint64_t first_sequence;   /* of the block */
    uint64_t durable_sequence; /* of the topic: for durable_lag */
    size_t length_max;         /* of a payload */
    uint32_t headers_crc;      /* as in struct batch_commit: goes on over the records that are made */
    const struct walrus_slice *metadata; /* NULL, or an element for each of the entries */
};

/*
 * Makes the records of entries at `to`, up to the first that is longer than batch->length_max or would end behind
 * `room` bytes. Returns the bytes that they take; none behind those is touched.
 */
size_t record_run_encode(struct record_run *run, struct record_run_batch *batch, const struct walrus_slice *entries,
                         size_t count, uint8_t *to, uint64_t room);

/*
 * Verifies up to `count` of the records in the `size` bytes at `from`, and puts their payloads at `to`, each with the
 * delimiter behind it. Ends before one that is no entry, not the expected one, damaged, not whole in `size`, or
 * too long for what is left of `room`. Returns the bytes of the records that are done; what they gave is the growth of
 * run->stream_offset. The rest of `room` may be overwritten.
 */
size_t record_run_decode(struct record_run *run, const uint8_t *from, size_t size, uint64_t count, uint8_t delimiter,
                         uint8_t *to, size_t room);

#endif
