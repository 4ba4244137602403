/*
 * kept.h - what a read with WALRUS_KEEP handed out stays retained until the handle reads again or is closed, or
 * somebody moves the cursor, though that may be durable behind it: so it can still be given back.
 *
 * All calls need the shared cursor's lock.
 */
#ifndef WALRUS_STORE_KEPT_H
#define WALRUS_STORE_KEPT_H

#include "store/consume/group_cursor.h"

/* Entries first .. end - 1, which were not freed yet, instead of what the handle kept before. */
void kept_begin_locked(struct walrus_cursor *handle, uint64_t first, uint64_t end);
void kept_end_locked(struct walrus_cursor *handle);

/*
 * Makes kept entries outstanding and the handle's, as if it had taken them, and the cursor durable before them.
 * WALRUS_E_RANGE: it does not keep all of them, or somebody has moved the cursor since.
 */
enum walrus_code kept_take_locked(struct walrus_cursor *handle, uint64_t first, uint64_t count,
                                  struct walrus_error *error);

#endif
