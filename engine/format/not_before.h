/*
 * not_before.h - the headers that say when a job is due, and when it expires. docs/internals/format.md, "Metadata".
 *
 * Replicas must agree on every result, so the rules never change.
 */
#ifndef WALRUS_FORMAT_NOT_BEFORE_H
#define WALRUS_FORMAT_NOT_BEFORE_H

#include <walrus/walrus_calls.h>

#include "format/metadata.h"

#define NOT_BEFORE_DAYS_MAX 3660U

enum not_before_verdict { NOT_BEFORE_OK, NOT_BEFORE_MALFORMED, NOT_BEFORE_TOO_LATE };

/* Sets *time_ns, which is 0 without a header that counts, and for a bad one. */
enum not_before_verdict time_header_read(struct walrus_slice metadata, const char *name, uint64_t appended_ns,
                                         uint64_t *time_ns);

static inline enum not_before_verdict not_before_read(struct walrus_slice metadata, uint64_t appended_ns,
                                                      uint64_t *due_ns)
{
    return time_header_read(metadata, WALRUS_NOT_BEFORE, appended_ns, due_ns);
}

/* When an entry of a read is due; 0: at once. */
static inline uint64_t not_before_of(const struct walrus_entry *entry)
{
    struct walrus_slice metadata = metadata_before(entry->data);
    uint64_t due_ns = 0;
    if (metadata_may_have_not_before(metadata))
        (void)not_before_read(metadata, entry->time_ns, &due_ns);
    return due_ns;
}

/* From when on no worker gets an entry of a read; UINT64_MAX: never. */
static inline uint64_t expiry_of(const struct walrus_entry *entry)
{
    const struct walrus_slice metadata = metadata_before(entry->data);
    struct walrus_slice value;
    uint64_t expiry_ns = 0;
    const bool expires = metadata_may_have_header(metadata, sizeof WALRUS_EXPIRES - 1) &&
                         metadata_find_job_header(metadata, WALRUS_EXPIRES, &value) &&
                         time_header_read(metadata, WALRUS_EXPIRES, entry->time_ns, &expiry_ns) == NOT_BEFORE_OK;
    return expires ? expiry_ns : UINT64_MAX;
}

/* Whether every group gets the entry at once and as it is. Only then may a fast path hand it out. */
static inline bool entry_is_plain_job(const struct walrus_entry *entry)
{
    return not_before_of(entry) == 0 && expiry_of(entry) == UINT64_MAX &&
           !metadata_is_redriven(metadata_before(entry->data));
}

#endif
