/* transfer.h - brings the ranges of a point into a directory, and reuses those that it already has. */
#ifndef WALRUS_STORE_TRANSFER_H
#define WALRUS_STORE_TRANSFER_H

#include <walrus/walrus_backup.h>

#include "format/manifest.h"
#include "io/io.h"

#define TRANSFER_PIECE_BYTES ((size_t)1 << 20)

/*
 * Fetches what `io` lacks of `wanted`, durably. `present` describes what it has, and may be empty. No range of
 * `present` is changed. With `in_place`, new bytes go between these ranges where they fit. Every other segment that
 * differs is written as an incoming file, for the rollback to `wanted`.
 */
enum walrus_code transfer_point(struct io *io, const struct walrus_copy *copy, const struct manifest *wanted,
                                const struct manifest *present, bool in_place, struct walrus_error *error);

/* transfer_point() in steps, for a caller that may have to fetch several points before one counts. */
struct transfer {
    struct io *io;
    const struct walrus_copy *copy;
    const struct manifest *wanted;
    const struct manifest *present;
    const struct manifest *staged; /* the point of the previous fetch, whose incoming files are reused; may be empty */
    bool in_place;
    bool distrusts; /* every range that is reused is compared with the source */
    /* results */
    struct walrus_copy_progress progress;
    uint64_t repaired_bytes; /* of ranges that were fetched again because their bytes differed */
    bool replaces;           /* some bytes of `present` differ in `wanted`, or give way to what may be damaged */
    /* private */
    uint64_t reported_bytes;
    uint8_t *piece;
    struct walrus_error *error;
};

/* After a failure, the incoming files that are complete stay for the next fetch. */
enum walrus_code transfer_fetch(struct transfer *transfer, struct walrus_error *error);

/* Reports the completion if `code` is WALRUS_OK. Removes the incoming files if either is a failure, and returns it. */
enum walrus_code transfer_end(struct transfer *transfer, enum walrus_code code, struct walrus_error *error);

/* Whether `present` has a block that `wanted` lacks. */
bool transfer_drops_blocks(const struct manifest *wanted, const struct manifest *present);

/* Sets *continues if the last block of every topic in `present` is the beginning of a block of `wanted`. */
enum walrus_code transfer_continues(struct io *io, const struct walrus_copy *copy, const struct manifest *wanted,
                                    const struct manifest *present, bool *continues, struct walrus_error *error);

#endif
