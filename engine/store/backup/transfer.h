/* transfer.h - brings the ranges of a point into a directory, and reuses those that it already has. */
#ifndef WALRUS_STORE_TRANSFER_H
#define WALRUS_STORE_TRANSFER_H

#include <walrus/walrus_backup.h>

#include "format/manifest.h"
#include "io/io.h"

/*
 * Fetches what `io` lacks of `wanted`, durably. `present` describes what it has, and may be empty. No range of
 * `present` is changed. With `in_place`, new bytes go between these ranges where they fit. Every other segment that
 * differs is written as an incoming file, for the rollback to `wanted`.
 */
enum walrus_code transfer_point(struct io *io, const struct walrus_copy *copy, const struct manifest *wanted,
                                const struct manifest *present, bool in_place, struct walrus_error *error);

#endif
