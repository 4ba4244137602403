/*
 * journal_replay.h - what a crash left in the journal comes into its places: on disk for who opens a log, in memory for
 * who only looks at it.
 */
#ifndef WALRUS_STORE_JOURNAL_REPLAY_H
#define WALRUS_STORE_JOURNAL_REPLAY_H

#include <walrus/walrus_error.h>

#include "store/log/journal_contents.h"

/*
 * For a repair. Writes all of the journal durably, and then empties it. A damaged journal stays, so that the repair can
 * report it before journal_put_aside(). The caller holds the log's lock, and changes nothing until the journal is empty:
 * another replay would overwrite the change. *damage as in journal_contents; *there: there was one.
 *
 * It fails if any range finds no room, and the journal stays. A repair needs that: it may yet rebuild the header of the
 * block that the range is in.
 */
enum walrus_code journal_replay(struct io *io, struct journal_damage *damage, bool *there, struct walrus_error *error);

/* Renames a damaged journal, and durably creates an empty one. 0 or a negated errno. */
int journal_put_aside(struct io *io);

struct replayed_page {
    uint64_t segment_id;
    uint64_t offset;
};

/* Pages that were zero before the replay wrote to them. The caller frees `items`. */
struct replayed_pages {
    struct replayed_page *items;
    size_t count;
    size_t capacity;
};

/*
 * The same for an open, which puts a damaged journal aside at once. It leaves out a range that finds no room if it is
 * in no block (block_spans.h). It adds to `pages`. Those that turn out to be in no block belong to one that was freed.
 */
enum walrus_code journal_replay_noting(struct io *io, struct journal_damage *damage, bool *there,
                                       struct replayed_pages *pages, struct walrus_error *error);

/* Has the file of this segment read as if that had been done. *file is replaced by one that closes it, too; on failure
 * (a negated errno) it is as it was. The contents must live as long, and may get damage noted. */
int journal_overlay(struct journal_contents *contents, uint64_t segment_id, struct io_file **file);

#endif
