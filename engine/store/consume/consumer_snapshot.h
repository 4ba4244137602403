/* consumer_snapshot.h - the exact state of all cursors as bytes. See docs/internals/format-queue.md. */
#ifndef WALRUS_STORE_CONSUMER_SNAPSHOT_H
#define WALRUS_STORE_CONSUMER_SNAPSHOT_H

#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

/* walrus_cursor_set_holder(), walrus_consumers_export() and walrus_consumers_import(), arguments checked. */
void consumer_snapshot_identify(struct walrus_cursor *handle, uint64_t holder_id);
enum walrus_code consumer_snapshot_export(struct walrus_log *log, void **bytes, size_t *size,
                                          struct walrus_error *error);
enum walrus_code consumer_snapshot_import(struct walrus_log *log, const void *bytes, size_t size,
                                          struct walrus_error *error);

/* Makes every time of a claim earlier by `step_ns`. */
enum walrus_code consumer_snapshot_step_back(struct walrus_log *log, uint64_t step_ns, struct walrus_error *error);

#endif
