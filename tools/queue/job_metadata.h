/* job_metadata.h - puts an entry's key, headers and producer's time into the environment that its job inherits. */
#ifndef WALRUS_TOOLS_JOB_METADATA_H
#define WALRUS_TOOLS_JOB_METADATA_H

#include <walrus/walrus.h>

/*
 * Sets WALRUS_ENTRY_KEY, WALRUS_ENTRY_PRODUCER_TIME, WALRUS_ENTRY_NULL and a WALRUS_ENTRY_HEADER_NAME for each header,
 * and removes those that the entry does not have. Returns 0 or ENOMEM. Not thread-safe.
 */
int job_metadata_export(const struct walrus_entry *entry);

#endif
