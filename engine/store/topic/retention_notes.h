/* retention_notes.h - telling the janitor that a topic may have blocks to free. retain/retention.h decides which. */
#ifndef WALRUS_STORE_RETENTION_NOTES_H
#define WALRUS_STORE_RETENTION_NOTES_H

#include "store/state/topic_state.h"

/*
 * How long an entry may outlive an age limit, because it waits for the newer entries of its block. A fifth leaves time
 * for the janitor, or a cluster's leader, to free it within the promised quarter. A tiny limit gets more, or else each
 * append would need a new block.
 */
uint64_t retention_grace_ns(uint64_t limit_ms);

/* The topic's retention, or else the log's. Needs the topic's lock. */
struct walrus_retention retention_in_force_locked(const struct walrus_topic *topic);

/* The size limit beside the age limit in force, or 0. */
uint64_t retention_second_limit_locked(const struct walrus_topic *topic);

/* True if neither the topic nor a namespace above it has a retention. */
bool retention_follows_log_locked(const struct walrus_topic *topic);

/* Whether the retention in force has a limit total:SIZE. A budget further above the topic does not count here. */
bool retention_has_total_locked(const struct walrus_topic *topic);

/* False for the retentions `all` and `consumed`, which promise to keep entries, and after a failed sync. */
bool retention_yields_to_budget_locked(const struct walrus_topic *topic);

/* True if the log's retention applies and is WALRUS_RETAIN_DEFAULT, which retention_in_force_locked() gives as
 * consumed. */
bool retention_is_default_locked(const struct walrus_topic *topic);

/* Whether the last block has entries that readers see, or saw before they were trimmed. Needs the topic's lock. */
bool retention_has_filled_tail_locked(const struct walrus_topic *topic);

/* A cursor of the topic has passed a block durably, was set, or is no more. Must not wait, and takes no lock above the
 * topic's. */
void retention_note_progress(struct walrus_topic *topic);
/* What is in force for the topic has changed. Likewise. */
void retention_note_settings(struct walrus_topic *topic);
void retention_note_settings_locked(struct walrus_topic *topic);
/* What was decided before the settings changed is done when it returns: nothing that they keep goes after that. Waits
 * for the disk, if there was something. */
void retention_await_move(struct walrus_topic *topic);
/* As retention_note_progress(), for who holds the topic's lock; also: a block was added, or due_offset was reached. */
void retention_note_growth_locked(struct walrus_topic *topic);

/* Whether nobody wants an entry of the topic's last block any more: it is freed as soon as another one follows, or by
 * the next trim. Needs append_lock and lock. */
bool retention_wants_none_locked(const struct walrus_topic *topic);

/* The block is not kept for undo any more. Returns whether it was. Needs the topic's lock. */
bool retention_unmark_locked(struct walrus_topic *topic, struct block *block);

/* Has the janitor free the oldest `bytes` that undo keeps of the topic. Returns false, and frees none, if it has less.
 */
bool retention_expire_undo(struct walrus_topic *topic, uint64_t bytes);

#endif
