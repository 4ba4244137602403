/* walrus_retention.h - what a retention that was given to walrus_open() frees. */
#ifndef WALRUS_RETENTION_H
#define WALRUS_RETENTION_H

#include <walrus/walrus.h>

/* This header is not installed; see walrus_daemon.h. */
#pragma GCC visibility push(hidden)

struct walrus_retention_effect {
    uint64_t topic_count; /* the topics that lose entries */
    uint64_t entry_count;
    uint64_t stream_bytes;
};

/*
 * If walrus_open() has replaced the log's stored retention by that of its options, returns what the new one frees at
 * once, so that a program can tell its user. Otherwise, and for a replica, all counts are 0. Waits for no I/O.
 */
void walrus_retention_effect_of_open(struct walrus_log *log, struct walrus_retention_effect *effect);

/*
 * Has the log call `notice` when it begins to free for room what undo keeps, and again if that happens after a day
 * without. `notice` may run in any thread, and must not call the library.
 */
void walrus_undo_set_notice(struct walrus_log *log, void (*notice)(void));

#pragma GCC visibility pop

#endif
