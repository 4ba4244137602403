/* entry_id.h - the hash that stands for an entry's id in a unique topic. See docs/internals/exactly-once.md. */
#ifndef WALRUS_FORMAT_ENTRY_ID_H
#define WALRUS_FORMAT_ENTRY_ID_H

#include <walrus/walrus.h>

#include "base/siphash.h"

struct bits128 entry_id(uint64_t log_id, struct walrus_slice payload, struct walrus_slice metadata);

/* What the id is the hash of, for siphash_many(). */
struct siphash_input entry_id_input(uint64_t log_id, struct walrus_slice payload, struct walrus_slice metadata);

/* Whether the header with the id is empty. That is an id like any other in a stored entry, but appends refuse it. */
bool entry_id_is_empty(struct walrus_slice metadata);

#endif
