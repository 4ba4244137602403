/*
 * journal_round.h - one frame of the journal, and so one sync, for records of several files.
 *
 * A round collects ranges of segment files and of the queue file. They become durable together or not at all. Rounds
 * that wait at the same time share a frame, whatever their topics and groups.
 *
 * A range may hold records that its file has yet to get. The journal does not begin anew until the round has ended, so
 * the caller must write them, note the write at the file's sync point and end the round without waiting for anything.
 */
#ifndef WALRUS_STORE_JOURNAL_ROUND_H
#define WALRUS_STORE_JOURNAL_ROUND_H

#include "store/files/journal.h"

/* Returns the place for the bytes of the range. NULL if there is no room or `home` is NULL; the round is then unfit. */
uint8_t *journal_round_add(struct journal_round *round, struct journal_home *home, const struct journal_range *range);

/* False: the journal has not made the round durable, so the caller must sync the files. Its frame may still survive. */
[[nodiscard]] bool journal_round_commit(struct journal *journal, struct journal_round *round);

/* Frees the round, committed or not. It may be called again. */
void journal_round_end(struct journal *journal, struct journal_round *round);

#endif
