/*
 * record_header.h - the 32 bytes before everything that a block holds: entries and marks. docs/internals/format.md, "Record".
 */
#ifndef WALRUS_FORMAT_RECORD_HEADER_H
#define WALRUS_FORMAT_RECORD_HEADER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/checksum.h"

#define RECORD_HEADER_BYTES 32u
#define RECORD_ALIGNMENT 8u
#define RECORD_PAYLOAD_MAX ((uint64_t)1 << 30)
/* Kept free at the end of every block, so that a durable mark always has a place. */
#define BLOCK_RESERVE_BYTES RECORD_HEADER_BYTES

enum record_kind {
    RECORD_ENTRY = 1,
    RECORD_BATCH_COMMIT = 2,  /* payload: struct batch_commit */
    RECORD_DURABLE_MARK = 3,  /* no payload; every entry of the topic before it is durable */
    RECORD_SHARED_COMMIT = 4, /* payload: struct batch_commit, then struct shared_commit */
    RECORD_RUN = 5,           /* only on disk; it is decoded as RECORD_ENTRY with more_entries (line_run.h) */
};

#define RECORD_RUN_PAYLOAD_MAX 2048u

#define BATCH_COMMIT_BYTES 24u
#define SHARED_COMMIT_BYTES (BATCH_COMMIT_BYTES + 32u)

/* Flags of an entry. */
#define RECORD_IN_BATCH 0x01u        /* counts only with the commit mark that follows its batch */
#define RECORD_IN_SHARED_BATCH 0x02u /* with the above: its batch is over several topics */
#define RECORD_HAS_METADATA 0x04u    /* its extension is metadata (metadata.h) */
/* The other bits of that byte are the high bits of the extension's length. */
#define RECORD_FLAG_BITS 3u
#define RECORD_FLAG_MASK ((1u << RECORD_FLAG_BITS) - 1)
#define RECORD_EXTENSION_MAX (((1u << (16 - RECORD_FLAG_BITS)) - 1) * 8)

#define RECORD_LAG_UNKNOWN 0xffu

/* Where the fields stand in a header. */
enum {
    RECORD_AT_CRC = 0,
    RECORD_AT_PAYLOAD_CRC = 4,
    RECORD_AT_PAYLOAD_BYTES = 8,
    RECORD_AT_INDEX = 12,
    RECORD_AT_STREAM_OFFSET = 16,
    RECORD_AT_KIND = 20,
    RECORD_AT_FLAGS = 21,
    RECORD_AT_DURABLE_LAG = 22,
    RECORD_AT_EXTENSION_WORDS = 23,
    RECORD_AT_TIME_NS = 24,
};

_Static_assert(RECORD_AT_TIME_NS + 8 == RECORD_HEADER_BYTES, "record header layout");
_Static_assert(RECORD_HEADER_BYTES - RECORD_AT_PAYLOAD_CRC == 28, "what the header's checksum covers");

struct record_header {
    uint32_t header_crc;  /* set by decoding; encoding returns it */
    uint32_t payload_crc; /* over extension and payload */
    uint32_t payload_bytes;
    uint32_t index;         /* entries before this record in its block: sequence - block's first_sequence */
    uint32_t stream_offset; /* stream bytes before this record in its block */
    uint8_t kind;
    uint8_t flags;
    uint8_t durable_lag;     /* when written, all entries up to 2^lag - 1 before this one were durable; 0xff: unknown */
    uint16_t extension_words; /* 8-byte units between header and payload */
    uint16_t more_entries;    /* of a run: those after the first; otherwise 0 */
    uint64_t time_ns;
};

/* The part of a header checksum that comes from the block's salt; computed once per block. */
uint32_t record_seed(uint64_t salt);
/* A salt that has this seed: for a header that is lost when only the seed is known. */
uint64_t record_salt_of(uint32_t seed);

/* Bytes that a record takes in its block, alignment included. */
static inline uint64_t record_bytes(uint64_t payload_bytes)
{
    return round_up(RECORD_HEADER_BYTES + payload_bytes, RECORD_ALIGNMENT);
}

static inline size_t record_extension_bytes(const struct record_header *header)
{
    return (size_t)header->extension_words * 8;
}

static inline uint64_t record_total_bytes(const struct record_header *header)
{
    return record_bytes((uint64_t)record_extension_bytes(header) + header->payload_bytes);
}

/* How many entries a record has. */
static inline uint32_t record_entry_count(const struct record_header *header)
{
    return header->kind == RECORD_ENTRY ? header->more_entries + 1u : 0;
}

/* The index of the record that follows. */
static inline uint64_t record_end_index(const struct record_header *header)
{
    return (uint64_t)header->index + record_entry_count(header);
}

static inline bool record_has_entry(const struct record_header *header, uint64_t index)
{
    return index >= header->index && index < record_end_index(header);
}

/* The length of the extension, or a run's number of entries. */
static inline uint16_t record_stored_count(const uint8_t bytes[RECORD_HEADER_BYTES])
{
    return (uint16_t)(bytes[RECORD_AT_EXTENSION_WORDS] | bytes[RECORD_AT_FLAGS] >> RECORD_FLAG_BITS << 8);
}

/*
 * Returns the header's checksum, which a batch's commit mark sums up. Inline, and as four aligned words that are
 * summed before they are stored: stores across cache lines, and reading back what was just stored, took longer than all
 * else here.
 */
static inline uint32_t record_header_encode(const struct record_header *header, uint32_t seed,
                                            uint8_t bytes[RECORD_HEADER_BYTES])
{
    const bool is_run = header->more_entries > 0;
    uint32_t count = is_run ? header->more_entries + 1u : header->extension_words;
    uint32_t flags = header->flags | (count >> 8) << RECORD_FLAG_BITS;
    uint32_t kind = (is_run ? RECORD_RUN : header->kind) | flags << 8 | (uint32_t)header->durable_lag << 16 | count << 24;
    uint64_t second = header->payload_bytes | (uint64_t)header->index << 32;
    uint64_t third = header->stream_offset | (uint64_t)kind << 32;
    uint32_t crc = crc32c_28(seed, header->payload_crc, second, third, header->time_ns);
    store_le64(bytes + RECORD_AT_CRC, crc | (uint64_t)header->payload_crc << 32);
    store_le64(bytes + RECORD_AT_PAYLOAD_BYTES, second);
    store_le64(bytes + RECORD_AT_STREAM_OFFSET, third);
    store_le64(bytes + RECORD_AT_TIME_NS, header->time_ns);
    return crc;
}

/*
 * A record that must not be found again, after a failed sync, is overwritten with this: it is no header, and the
 * journal puts nothing over it.
 */
#define RECORD_BLOT_BYTE 0xffu

static inline bool record_is_blotted(const uint8_t bytes[RECORD_HEADER_BYTES])
{
    return bytes[0] == RECORD_BLOT_BYTE && memcmp(bytes, bytes + 1, RECORD_HEADER_BYTES - 1) == 0;
}

/* A quick look without the checksum: could these bytes be a header? For searching. */
static inline bool record_header_plausible(const uint8_t bytes[RECORD_HEADER_BYTES])
{
    return bytes[20] >= RECORD_ENTRY && bytes[20] <= RECORD_RUN && load_le32(bytes + 8) <= RECORD_PAYLOAD_MAX;
}

/* False unless the checksum holds and every field is within its bounds. The payload is not looked at. */
static inline __attribute__((always_inline)) bool record_header_decode(const uint8_t bytes[RECORD_HEADER_BYTES],
                                                                       uint32_t seed, struct record_header *header)
{
    if (!record_header_plausible(bytes) ||
        load_le32(bytes + RECORD_AT_CRC) !=
            crc32c_28(seed, load_le32(bytes + RECORD_AT_PAYLOAD_CRC), load_le64(bytes + RECORD_AT_PAYLOAD_BYTES),
                      load_le64(bytes + RECORD_AT_STREAM_OFFSET), load_le64(bytes + RECORD_AT_TIME_NS)))
        return false;
    header->header_crc = load_le32(bytes + RECORD_AT_CRC);
    header->payload_crc = load_le32(bytes + RECORD_AT_PAYLOAD_CRC);
    header->payload_bytes = load_le32(bytes + RECORD_AT_PAYLOAD_BYTES);
    header->index = load_le32(bytes + RECORD_AT_INDEX);
    header->stream_offset = load_le32(bytes + RECORD_AT_STREAM_OFFSET);
    header->kind = bytes[RECORD_AT_KIND];
    header->flags = bytes[RECORD_AT_FLAGS] & RECORD_FLAG_MASK;
    header->durable_lag = bytes[RECORD_AT_DURABLE_LAG];
    header->extension_words = record_stored_count(bytes);
    header->more_entries = 0;
    header->time_ns = load_le64(bytes + RECORD_AT_TIME_NS);
    switch (header->kind) {
    case RECORD_BATCH_COMMIT:
        return header->payload_bytes == BATCH_COMMIT_BYTES;
    case RECORD_DURABLE_MARK:
        return header->payload_bytes == 0;
    case RECORD_SHARED_COMMIT:
        return header->payload_bytes == SHARED_COMMIT_BYTES;
    case RECORD_RUN:
        header->kind = RECORD_ENTRY;
        header->more_entries = (uint16_t)(header->extension_words - 1);
        header->extension_words = 0;
        return header->more_entries > 0 && header->more_entries <= header->payload_bytes &&
               header->payload_bytes <= RECORD_RUN_PAYLOAD_MAX && !(header->flags & RECORD_HAS_METADATA) &&
               record_end_index(header) <= UINT32_MAX;
    default:
        return true;
    }
}

/* An entry without extension, if it is a header at all. From the bytes, since the processor waits when it has just
 * stored the two fields that this compares apart, as decoding does. */
static inline bool record_header_is_plain_entry(const uint8_t bytes[RECORD_HEADER_BYTES])
{
    const uint32_t ignored = (RECORD_IN_BATCH | RECORD_IN_SHARED_BATCH) << 8 | 0xffu << 16;
    return (load_le32(bytes + RECORD_AT_KIND) & ~ignored) == RECORD_ENTRY;
}

/* How far behind `sequence` the durable horizon is, as durable_lag says it: rounded so that it never claims too much.
 */
static inline uint8_t record_lag_encode(uint64_t sequence, uint64_t durable_sequence)
{
    uint64_t behind = sequence > durable_sequence ? sequence - durable_sequence : 0;
    if (behind == 0)
        return 0;
    unsigned bits = 64u - (unsigned)__builtin_clzll(behind); /* behind <= 2^bits - 1 */
    return bits < 63 ? (uint8_t)bits : RECORD_LAG_UNKNOWN;
}

/* The sequence below which everything was durable, by the lag of the record whose entry is (or would be) `sequence`. */
uint64_t record_lag_decode(uint64_t sequence, uint8_t lag);

struct batch_commit {
    uint64_t first_sequence;
    uint32_t entry_count;
    uint32_t headers_crc;   /* CRC32C over the entries' header checksums, 4 bytes little-endian each, in order */
    uint64_t payload_bytes; /* of all entries */
};

/*
 * What the mark of a part of a batch over several topics says beyond that. The parts form a ring: each names the next,
 * the last the first.
 */
struct shared_commit {
    uint64_t batch_id; /* random, never 0 */
    uint32_t part_count;
    uint32_t part; /* this one's number, from 0 */
    uint64_t next_topic_id;
    uint64_t next_sequence; /* of the next part's first entry */
};

/* The `commit` half and the `shared` half of a shared commit mark's payload. */
void shared_commit_encode(const struct batch_commit *commit, const struct shared_commit *shared,
                          uint8_t bytes[SHARED_COMMIT_BYTES]);
void shared_commit_decode(const uint8_t bytes[SHARED_COMMIT_BYTES], struct shared_commit *shared);

void batch_commit_encode(const struct batch_commit *commit, uint8_t bytes[BATCH_COMMIT_BYTES]);
void batch_commit_decode(const uint8_t bytes[BATCH_COMMIT_BYTES], struct batch_commit *commit);

#endif
