/* plain_entries.h - finds out whether the metadata of a small log matters to a queue. */
#ifndef WALRUS_STORE_PLAIN_ENTRIES_H
#define WALRUS_STORE_PLAIN_ENTRIES_H

#include <stdbool.h>

#include <walrus/walrus.h>

/*
 * True if no entry has a key or a due time, or was redriven. It reads the entries, so nothing else may use the log. It
 * answers false in any doubt, and at once unless the log is small and has packs and nothing waits to be packed.
 */
bool packed_log_has_only_plain_entries(struct walrus_log *log);

#endif
