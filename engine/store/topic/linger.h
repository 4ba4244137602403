/*
 * linger.h - freed entries that stay readable for a while, for readers that had the topic open.
 *
 * The head of the topic moves durably as always, so cursors, figures and new readers see no difference. Only the
 * clearing of the blocks is put off, and reads of the stream can still find them. Nothing of this is stored: the next
 * open clears whatever lies before a head.
 *
 * Blocks go to the janitor oldest first. If a crash stops the clearing, what is left then has no gaps.
 */
#ifndef WALRUS_STORE_LINGER_H
#define WALRUS_STORE_LINGER_H

#include <walrus/walrus_daemon.h>

#include "store/state/topic_state.h"

/* walrus_topic_linger() */
void linger_change_holder(struct walrus_topic *topic, enum walrus_linger from, enum walrus_linger to);

/*
 * The head is about to move, and `freed` lists the blocks that have left the topic, through next_gone. They linger if a
 * holder has asked for `cause`. Returns the list of the blocks that the caller must release.
 */
struct block *linger_take_locked(struct walrus_topic *topic, struct block *freed, enum walrus_linger cause);

/* A trim has named entries that retention had freed already. It ends them as if it had removed them. */
void linger_note_trim(struct walrus_topic *topic);

/* Releases what has lingered long enough, or else everything. */
void linger_expire(struct walrus_topic *topic, bool everything);

#endif
