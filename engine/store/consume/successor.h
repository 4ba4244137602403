/* successor.h - what becomes of cursors when one topic follows another under a name (topic/former_names.h). */
#ifndef WALRUS_STORE_SUCCESSOR_H
#define WALRUS_STORE_SUCCESSOR_H

#include "store/consume/group_cursor.h"

/* The caller holds no lock in any of these calls. */

/*
 * Gives a topic that has no record yet a durable cursor for each group of its predecessor. Slots of a topic without a
 * record are free, so the record makes all of them count at once. The mark of workers passes on too.
 */
enum walrus_code successor_give_cursors(struct walrus_topic *topic, struct walrus_topic *predecessor,
                                        struct walrus_error *error);

/* Before a topic is deleted for good: records what the readers of its former name have not finished. */
enum walrus_code successor_record_losses(struct walrus_topic *topic, struct walrus_error *error);

/* Before a handle is closed. It may have read on since its topic was deleted. */
void successor_note_close(struct group_cursor *cursor);

/* The entries that the cursor's group has lost with earlier topics of the name. `takes` forgets them. */
uint64_t successor_count_lost(const struct group_cursor *cursor, bool takes);

#endif
