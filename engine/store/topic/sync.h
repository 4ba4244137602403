/*
 * sync.h - making a topic's entries durable: its name, the segments it wrote before, the one it writes now; in this
 * order.
 */
#ifndef WALRUS_STORE_SYNC_H
#define WALRUS_STORE_SYNC_H

#include "store/topic/topic.h"

/*
 * Makes every entry below `sequence` durable. `segment` and `ticket` are the last write that has to be covered (NULL:
 * all that the topic has written), so that a caller does not wait for its successors. On failure the topic refuses
 * appends, and entries that were never acknowledged are blotted out as far as the disk lets us.
 */
[[nodiscard]] enum walrus_code topic_make_durable(struct walrus_topic *topic, uint64_t sequence,
                                                  struct segment *segment, uint64_t ticket, struct walrus_error *error);

/* Only waits for those syncs, and notes nothing. Unlike the call above, it allows the caller to hold append locks. */
[[nodiscard]] enum walrus_code topic_await_writes(struct walrus_topic *topic, struct segment *segment, uint64_t ticket,
                                                  struct walrus_error *error);

/* Entries below `sequence` are durable. Needs lock. */
void topic_set_durable_locked(struct walrus_topic *topic, uint64_t sequence);

/* The error of entries that were overwritten (append_blot_unacknowledged()) though their own sync had succeeded. */
enum walrus_code sync_was_late(struct walrus_topic *topic, struct walrus_error *error);

/* Call when a sync has failed. True, with `error` set, if the cause is the loss of the log's files and not the disk. */
bool sync_blames_lost_files(const struct walrus_log *log, struct walrus_error *error);

/* Everything appended before the call. */
[[nodiscard]] enum walrus_code topic_sync_all(struct walrus_topic *topic, struct walrus_error *error);

/*
 * Every visible entry below it is durable, as far as can be told without a look at the disk: syncs that others led,
 * such as those at intervals, count at once. Needs lock.
 */
uint64_t topic_durable_sequence_locked(const struct walrus_topic *topic);

/* Where a topic's written records end. */
struct topic_reach {
    uint64_t sequence;
    struct topic_place place;
    bool is_visible; /* no append before it waits for its sync */
};

/* Needs append_lock. */
struct topic_reach topic_reach(struct walrus_topic *topic);

/* All records before `reach` have become durable, in their files or in the journal. */
void topic_note_durable_reach(struct walrus_topic *topic, const struct topic_reach *reach);

/*
 * Adds to the round all that the topic lacks to be durable up to its reach, and makes the round unfit if records of the
 * last block are not enough for that. Needs append_lock.
 */
void topic_add_to_round(struct walrus_topic *topic, struct journal_round *round);

/* Moves the durable horizon up by what syncs of others have covered. Needs append_lock. */
void topic_probe_durable(struct walrus_topic *topic);

/*
 * Overwrites the first entry that was never acknowledged, after a failed sync: it must not appear at the next open.
 * Batches over several topics that have not settled yet may have been in time: they are waited for, up to the one
 * numbered `batch` (which is the caller's own; UINT64_MAX: all).
 */
void append_blot_unacknowledged(struct walrus_topic *topic, uint64_t batch);

#endif
