/* entry_id.h - the hash that stands for an entry's id in a unique topic. See docs/internals/exactly-once.md. */
#ifndef WALRUS_FORMAT_ENTRY_ID_H
#define WALRUS_FORMAT_ENTRY_ID_H

#include <walrus/walrus.h>

#include "base/siphash.h"

struct bits128 entry_id(uint64_t log_id, struct walrus_slice payload, struct walrus_slice metadata);

/* What the id is the hash of, for siphash_many(). */
struct siphash_input entry_id_input(uint64_t log_id, struct walrus_slice payload, struct walrus_slice metadata);

#endif
