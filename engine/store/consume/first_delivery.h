/*
 * first_delivery.h - lets a take under a limit on deliveries return before its count is synced.
 *
 * A count may never be too low, because a job may rely on "this is my first delivery". So a durable record *reserves*
 * the entries around the cursor's position, including those that are not appended yet. The first delivery of a reserved
 * entry only writes its count. When half of the reservation is used, a take writes the next one. A round of
 * acknowledgements usually syncs that record, and otherwise the worker does.
 *
 * What an open finds:
 * - After a kill, the page cache has kept every count, and the reservation means nothing. The record names that cache.
 * - After a power cut, the reserved entries without a count are *uncertain*: each may have been delivered once. The
 *   next take of such an entry counts two deliveries. Until then its count stays 0. So the entry keeps its due time,
 *   gets no backoff, and cannot become a dead letter before it has run.
 * - A close has synced the counts and ended the reservation.
 *
 * Counts also vanish if the disk fails to write them, and no open can tell that from a kill.
 *
 * All calls need the cursor's lock.
 */
#ifndef WALRUS_STORE_FIRST_DELIVERY_H
#define WALRUS_STORE_FIRST_DELIVERY_H

#include "store/consume/group_cursor.h"

/* Whether a durable reservation covers first .. end - 1. */
bool first_delivery_is_reserved_locked(struct group_cursor *cursor, uint64_t first, uint64_t end);

/* Whether the next reservation is written and not durable. A round should then sync records instead of the slot. */
bool first_delivery_awaits_sync_locked(struct group_cursor *cursor);

/*
 * Call it after the first delivery of first .. end - 1. It writes the next reservation if that is due, and waits for
 * the disk only if these entries were not reserved. After a failure, later takes sync their counts.
 */
void first_delivery_reserve_locked(struct group_cursor *cursor, uint64_t first, uint64_t end,
                                   struct walrus_consistency consistency);

/* Whether the entry, which is unfinished, may have been delivered once although it has no count. */
bool first_delivery_is_uncertain_locked(const struct group_cursor *cursor, uint64_t sequence);

/* For closing the log, once all counts are durable: ends the reservation durably. */
enum walrus_code first_delivery_end_locked(struct group_cursor *cursor, struct walrus_error *error);

#endif
