/*
 * walrus_logged.h - finds entries by the times at which they were logged. See docs/internals/logged-times.md.
 *
 * In a topic that `has_logged_times`, an entry's *logged time* is its producer's time, or else the time of its append.
 * These times can be in any order, so the entries of a range of time form any number of *pieces*.
 */
#ifndef WALRUS_LOGGED_H
#define WALRUS_LOGGED_H

#include <walrus/walrus_metadata.h>

/* This header is not installed; see walrus_daemon.h. */
#pragma GCC visibility push(hidden)

/* ---- the time of one entry ---- */

/* Metadata that has only a producer's time is these bytes, and then the time in 8 bytes. A record pads it. */
#define LOGGED_FIELD_HEAD "\4\10\0"
enum { LOGGED_HEAD_BYTES = 3, LOGGED_FIELD_BYTES = LOGGED_HEAD_BYTES + 8, LOGGED_EXTENSION_BYTES = 16 };

/* Gets the time from metadata that has nothing else. */
bool walrus_logged_field_read(struct walrus_slice metadata, uint64_t *time_ns);

/* Writes such metadata. */
void walrus_logged_field_write(uint64_t time_ns, uint8_t field[LOGGED_FIELD_BYTES]);

/* For an entry that a read has handed out, of a topic that has logged times. */
uint64_t walrus_entry_logged_ns(const struct walrus_entry *entry);

/*
 * A *step* leads from one time to the next, and is a small number for the times of a usual log. Packs and the requests
 * of a copy store steps. False if the times are too far apart, which takes decades.
 */
bool walrus_logged_step(uint64_t from_ns, uint64_t to_ns, uint64_t *step);

/* The time to which a step leads. Any number is a valid step. */
uint64_t walrus_logged_after(uint64_t from_ns, uint64_t step);

/* ---- searching ---- */

enum walrus_piece_flags {
    WALRUS_PIECES_IN_ORDER = 1 << 0, /* no entry of a piece is over a minute older than an earlier one */
    WALRUS_PIECES_FIRST = 1 << 1     /* end at the first piece, which may then be cut short */
};

struct walrus_logged_search {
    uint64_t from; /* a sequence */
    uint64_t since_ns;
    uint64_t until_ns; /* the first time that is not wanted */
    unsigned flags;
};

/* The entries from the sequence `first` up to `end`. Their logged times are within these whole seconds. */
struct walrus_piece {
    uint64_t first;
    uint64_t end;
    uint64_t oldest_s;
    uint64_t newest_s;
};

/* Makes `piece` include `next`, unless there are entries between them or the flags forbid it. */
bool walrus_piece_join(struct walrus_piece *piece, const struct walrus_piece *next, unsigned flags);

/*
 * Visits the pieces in the order of their sequences. A damaged entry has no known time, so it is part of a piece unless
 * the index rules that out. One call does a limited amount of work. If that ends it before the end of the topic, a last
 * piece without entries tells where to go on. A visitor that does not return 0 ends the search.
 */
enum walrus_code walrus_logged_find(struct walrus_topic *topic, struct walrus_logged_search search,
                                    int (*visit)(const void *piece, void *context), void *context,
                                    struct walrus_error *error);

#pragma GCC visibility pop

#endif
