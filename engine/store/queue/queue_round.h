/*
 * queue_round.h - makes records of the queue file durable with the entries that they depend on, in one sync.
 *
 * Acknowledgements need their jobs, and results need their record. Those are in different files, so a round copies them
 * into one frame of the journal. If the journal cannot take them, the round syncs the files one after the other.
 *
 * The kernel may write any file early, and a power cut may then tear the frame:
 *
 *   the files have          but not               and so
 *   an acknowledgement      its job               the open erases it, before another entry can get the sequence
 *   a record of results     the results           the open erases it, and the job runs again
 *   results                 their record or job   cannot happen: results are written only after queue_round_sync()
 */
#ifndef WALRUS_STORE_QUEUE_ROUND_H
#define WALRUS_STORE_QUEUE_ROUND_H

#include "store/files/journal_round.h"
#include "store/queue/queue_file.h"
#include "store/topic/sync.h"

struct queue_round {
    struct walrus_log *log;
    struct journal_round frame; /* the caller may add results before the sync */
    struct walrus_topic *jobs;  /* NULL if the jobs are durable already */
    struct topic_reach reach;   /* of that topic */
    bool was_offered;           /* the journal may have the frame, even if it has not made it durable */
};

/* Whether the journal could save acknowledgements of the entries before `end` a second sync. */
bool queue_round_saves_sync(struct walrus_topic *jobs, uint64_t end);

/*
 * Begins a round for jobs before `end`. It syncs them at once if the journal cannot take them. The caller holds no
 * append_lock, and calls queue_round_end() in any case.
 */
enum walrus_code queue_round_begin(struct queue_round *round, struct walrus_topic *jobs, uint64_t end,
                                   struct walrus_error *error);

/*
 * Makes the jobs and all records of the queue file durable. Needs queue_file_begin_round(). If the journal has done it,
 * the frame's state is ROUND_DURABLE, and what the caller has added is durable too.
 */
[[nodiscard]] enum walrus_code queue_round_sync(struct queue_round *round, struct walrus_error *error);

/* Call it without delay after the sync, or after writing the results (journal_round.h). It may be called again. */
void queue_round_end(struct queue_round *round);

#endif
