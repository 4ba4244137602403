/* merge.h - builds a replica's point from its own sound blocks and a donor's entries. merge_state.h has the steps. */
#ifndef WALRUS_STORE_MERGE_H
#define WALRUS_STORE_MERGE_H

#include <walrus/walrus_replica.h>

#include "format/manifest.h"
#include "io/io.h"

/* walrus_point_merge() on an open directory. */
enum walrus_code merge_point(struct io *io, const struct walrus_merge *request, void **manifest, size_t *size,
                             struct walrus_error *error);

#endif
