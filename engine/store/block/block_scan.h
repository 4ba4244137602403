/*
 * block_scan.h - walking the records of a block on disk, trusting nothing. For recovery, inspection, seeking and
 * skipping past damage; ordinary reads have their own faster way (read.h) with the same checks.
 */
#ifndef WALRUS_STORE_BLOCK_SCAN_H
#define WALRUS_STORE_BLOCK_SCAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "format/record_header.h"
#include "io/io.h"
#include "store/block/scan_window.h"
#include "store/block/block.h"

/* Reads a block through a window. Places count from the start of the block. Not thread-safe. */
struct block_scan {
    struct io_file *file;
    uint64_t segment_offset;
    uint64_t bytes;
    uint32_t seed;
    uint32_t delimiter_bytes;   /* of the topic's stream, behind each entry; set it before anything is expected */
    uint32_t features;          /* the incompatible ones of the log's catalog; set them likewise */
    struct scan_window *window; /* the caller's; other scans may use it in between */
    uint64_t in_vain;           /* bytes of payloads that a search found not to hold */
    size_t read_bytes; /* so much is read at once: all of the window, unless somebody only looks here and there */
};

void block_scan_init(struct block_scan *scan, struct io_file *file, uint64_t segment_offset, uint64_t bytes,
                     uint32_t seed, struct scan_window *window);

/* 1: a valid header stands at `place` and its record fits the block; 0: not; below 0: negated errno of the read. */
int block_scan_header(struct block_scan *scan, uint64_t place, struct record_header *header);

/* 1: the payload's checksum holds; 0: not; below 0: negated errno. */
int block_scan_payload(struct block_scan *scan, uint64_t place, const struct record_header *header);

/* The same for a run. With 1, *payload is valid until the window is used again. */
[[nodiscard]] int block_scan_run(struct block_scan *scan, uint64_t place, const struct record_header *run,
                                 const uint8_t **payload);

/* Copies bytes of the block; behind its end there are zeros. 0 or a negated errno. */
int block_scan_copy(struct block_scan *scan, uint64_t place, void *bytes, size_t size);

/* What should stand at a place: the entry with this index, perhaps with a mark before it. */
struct expected_record {
    uint64_t place;
    uint32_t index;
    uint64_t stream_offset;
};

/* What is expected behind a record. */
struct expected_record block_scan_behind(const struct block_scan *scan, uint64_t place,
                                         const struct record_header *header);

/* Whether a record can stand at `place`: as far behind the expected one as the entries between them, which the two
 * headers count, take up (block_runs.c). */
bool record_fits(const struct block_scan *scan, const struct expected_record *expected, uint64_t place,
                 const struct record_header *header);

/*
 * Searches from `place` on for a whole valid record with at least that index. 1: found, at *found; 0: none to the end
 * of the block; below 0: negated errno.
 */
int block_scan_search(struct block_scan *scan, uint64_t place, uint32_t least_index, uint64_t *found,
                      struct record_header *header);

/*
 * What is expected does not stand there, or does not hold: searches for the next record that counts and has at least
 * that index (block_runs.c). Likewise.
 */
int block_scan_search_behind(struct block_scan *scan, const struct expected_record *expected, uint32_t least_index,
                             uint64_t *found, struct record_header *header);

/* 1: all bytes from `place` to the end of the block are zero; 0: not; below 0: negated errno. Holes are not read. */
int block_scan_is_zero(struct block_scan *scan, uint64_t place);

/*
 * An invalid record stands at `place`: may it be a write that did not wholly reach the disk, or did its bytes change
 * later? Space for records is zero until it is written, and what a power cut takes from a write is what lies before or
 * behind some byte of a sector, so bytes that were lost show as zeros at an edge: of the header, or of what a sector
 * has of the payload. Where a zero byte may be as well lost as meant, it counts as lost. `payload_bytes`: what a valid
 * header claims; 0 if the header is not valid. 1: may be lost; 0: certainly nothing is missing; below 0: negated errno.
 */
int block_scan_may_be_lost(struct block_scan *scan, uint64_t place, uint64_t payload_bytes);

/* The place of the entry with this index in a block of an open topic. 0, -ENOENT, or a negated errno. */
int block_scan_find_index(const struct block *block, uint32_t index, uint64_t *place);

/* Call it before allocating memory for a large record. 0: the record ends beyond the file and is invalid; 1: it may be
 * valid; below 0: negated errno. */
int block_scan_may_be_whole(const struct block *block, uint64_t place, uint64_t record_bytes);

#endif
