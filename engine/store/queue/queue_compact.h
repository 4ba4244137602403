/*
 * queue_compact.h - writes the few records that say the same as the queue file.
 *
 * The cursors have the same state in memory, so a second copy of it would double their needs. A large file is therefore
 * compacted in several passes, each for some of the sequences.
 */
#ifndef WALRUS_STORE_QUEUE_COMPACT_H
#define WALRUS_STORE_QUEUE_COMPACT_H

#include "store/queue/queue_io.h"

struct queue_compact {
    struct queue_stream *streams;
    uint64_t log_id;
    struct io_file *from; /* NULL: there are no records */
    uint64_t from_end;
    struct io_file *to;
    uint64_t to_end;         /* where the next record goes; the call moves it */
    uint64_t to_limit;       /* records that would end after it give -ENOSPC */
    bool joins_delays;       /* see queue_record_join_delays() */
    uint64_t joinable_bytes; /* result: how much less it would have written with that */
};

/* Returns 0 or a negated errno, and syncs nothing. Needs both locks of the file. */
int queue_compact(struct queue_compact *compact);

#endif
