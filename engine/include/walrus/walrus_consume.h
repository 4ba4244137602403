/*
 * walrus_consume.h - consuming: groups, their cursors, and acknowledgement. Part of walrus.h, which includes it.
 *
 * A group is a name in the log; on each topic it consumes from it has a cursor, a persisted position. Each entry goes
 * to one consumer of a group. The group "default" always exists. A cursor comes into being, at the first retained
 * entry, when it is first read through, set, or taken from; from then on retention WALRUS_RETAIN_CONSUMED keeps what it
 * has not passed. Before that it keeps all that is there for as long as a handle is open. What retention has
 * begun to free is not for a new cursor: it may begin a moment ahead of the topic's first_sequence.
 */
#ifndef WALRUS_CONSUME_H
#define WALRUS_CONSUME_H

#include <walrus/walrus.h>

#ifdef __cplusplus
extern "C" {
#endif

/* ---- groups ------------------------------------------------------------------------------------------------------ */

struct walrus_group_info {
    const char *name; /* valid during the call that hands it out */
    uint64_t id;      /* unique in the log for ever; 0: default */
    struct walrus_consistency consistency;
    bool consistency_inherited; /* it is the log's */
    uint64_t created_ns;
};

/*
 * Makes a group; durable on return. The name is one component of a topic name. `consistency` NULL: the log's.
 * WALRUS_E_EXISTS for a group that is there, "default" included.
 */
enum walrus_code walrus_group_create(struct walrus_log *log, const char *group,
                                     const struct walrus_consistency *consistency, struct walrus_error *error);

/* Gives the group, "default" too, a consistency of its own (NULL: the log's); durable on return. */
enum walrus_code walrus_group_configure(struct walrus_log *log, const char *group,
                                        const struct walrus_consistency *consistency, struct walrus_error *error);

/*
 * Removes the group with its cursors on all topics; durable on return. Handles that are open fail with WALRUS_E_DELETED
 * from then on. "default" is WALRUS_E_INVALID: delete its cursors instead.
 */
enum walrus_code walrus_group_delete(struct walrus_log *log, const char *group, struct walrus_error *error);

/* Figures of one group; info->name is NULL here. WALRUS_E_NOT_FOUND for a group that was not made. */
enum walrus_code walrus_group_find(struct walrus_log *log, const char *group, struct walrus_group_info *info,
                                   struct walrus_error *error);

/* Calls visit for each group, "default" first, on a snapshot: visit may call the library. Non-zero ends the walk. */
enum walrus_code walrus_group_list(struct walrus_log *log,
                                   int (*visit)(const struct walrus_group_info *group, void *context), void *context,
                                   struct walrus_error *error);

/* ---- cursors ----------------------------------------------------------------------------------------------------- */

/*
 * Opens a handle on the cursor of a group (NULL: "default") on a topic. WALRUS_E_NOT_FOUND for a group that was not
 * made, "" too: a slip of the finger must not consume. Handles of one group share its cursor: each entry goes to
 * exactly one of them. `consistency` NULL: the group's; else this handle's.
 */
enum walrus_code walrus_cursor_open(struct walrus_topic *topic, const char *group,
                                    const struct walrus_consistency *consistency, struct walrus_cursor **cursor,
                                    struct walrus_error *error);

/*
 * Gives back what the handle has taken and not acknowledged, and persists the cursor (at-least-once) when anything was
 * read. The handle is gone even on failure. NULL is allowed.
 */
enum walrus_code walrus_cursor_close(struct walrus_cursor *cursor, struct walrus_error *error);

enum walrus_cursor_flags {
    WALRUS_PEEK = 1 << 0, /* hand out, but leave the cursor where it is */
    /* WALRUS_NONBLOCK (1 << 1) is understood too: WALRUS_E_WOULD_BLOCK instead of waiting for a sync or another reader.
     * At least once, a later call gets on. Strictly at once each read has to wait, and so has the first one of a group
     * on a topic: leave those to a thread that may.
     * What follows is for walrus_cursor_read() of one entry: only if it can be handed out at once, because it has been
     * read already and nothing has to be made durable first; else, and at the end, WALRUS_E_WOULD_BLOCK. What is larger
     * than max_bytes (0: no limit) is not at hand either. */
    WALRUS_AT_HAND = 1 << 2,
    /* For walrus_cursor_read(): what it hands out is retained until the handle reads again or is closed, or somebody
     * moves the cursor. Until then walrus_cursor_give_back() can give a part of it back, once: for programs that find
     * that they cannot pass it on. Until it is handed out again the durable cursor stands before it, and a crash hands
     * out again what others read behind it, strictly-at-once or not. */
    WALRUS_KEEP = 1 << 3
};

/*
 * Reads the next entries and, without WALRUS_PEEK, checkpoints the cursor past them as the consistency says. Success
 * with count 0: nothing there. WALRUS_E_DAMAGED: the next entry is damaged; walrus_cursor_skip_damage() goes past it.
 * If the checkpoint fails, nothing is handed out and the cursor has not moved.
 *
 * What a read handed out counts as done with when the group's next read comes, through whichever handle. So at least
 * once holds for one reader after the other; several at a time that must lose nothing in a crash use
 * walrus_cursor_take().
 *
 * While entries of the group are taken and not acknowledged, its durable cursor stays before them, and a crash hands
 * out again what was read behind them, strictly-at-once or not. Don't mix the two ways in one group.
 */
enum walrus_code walrus_cursor_read(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                    unsigned flags, struct walrus_entries *entries, struct walrus_error *error);

/*
 * Moves a cursor that stands before a damaged entry behind it, to the next valid one or the end; durable on return.
 * `*skipped_entries` (may be NULL) says how many entries that took; 0: the next entry is not damaged.
 */
enum walrus_code walrus_cursor_skip_damage(struct walrus_cursor *cursor, uint64_t *skipped_entries,
                                           struct walrus_error *error);

/* The sequence of the entry that the group gets next: the first that was given back, else the first that was not handed
 * out yet. What handles hold at the moment may lie before it. */
enum walrus_code walrus_cursor_get(struct walrus_cursor *cursor, uint64_t *sequence, struct walrus_error *error);

/*
 * Moves the cursor; durable on return. WALRUS_E_RANGE outside first_sequence .. next_sequence. What handles have taken
 * is theirs no more: acknowledging it is WALRUS_E_RANGE. For an offset, a time, the begin or the end, seek first.
 */
enum walrus_code walrus_cursor_set(struct walrus_cursor *cursor, uint64_t sequence, struct walrus_error *error);

struct walrus_cursor_info {
    const char *group;          /* valid during the call that hands it out */
    uint64_t sequence;          /* as walrus_cursor_get() */
    uint64_t durable_sequence;  /* where a crash would leave the cursor */
    uint64_t lag_entries;       /* entries that are not acknowledged yet: durable or not, up to the topic's end */
    uint64_t lag_bytes;         /* of the stream, likewise */
    uint64_t taken_entries;     /* handed out by walrus_cursor_take() and neither acknowledged nor given back */
    uint64_t overtaken_entries; /* that retention or trimming freed before the group came to them, since open */
    uint64_t checkpointed_ns;   /* time of the durable cursor */
    uint32_t handle_count;      /* open now */
    bool damaged;               /* where the group stood is not known: see below */
    struct walrus_consistency consistency;
};

/* Calls visit for each cursor that exists on the topic, on a snapshot. A non-zero return ends the walk. */
enum walrus_code walrus_cursor_list(struct walrus_topic *topic,
                                    int (*visit)(const struct walrus_cursor_info *cursor, void *context), void *context,
                                    struct walrus_error *error);

/*
 * Forgets the cursor of a group on a topic, which then holds nothing back any more; durable on return. WALRUS_E_BUSY
 * while handles are open, WALRUS_E_NOT_FOUND when there is none.
 */
enum walrus_code walrus_cursor_delete(struct walrus_topic *topic, const char *group, struct walrus_error *error);

/*
 * Damaged cursors. Where a group stood is gone then, and what it had not read yet must not go with it: retention
 * WALRUS_RETAIN_CONSUMED frees nothing of the topic until the group has a cursor there again (it was set, or the group
 * has begun anew at the first retained entry), or it was deleted, or the group was. walrus_cursor_list() shows such a
 * cursor as `damaged`. Where it cannot even be told whose a damaged cursor was (walrus_log_info's damaged_cursors),
 * nothing is freed as consumed in the whole log, until this call gives up, durably, what these said. `*forgotten` (may
 * be NULL): how many there were.
 */
enum walrus_code walrus_cursors_forget_damaged(struct walrus_log *log, uint64_t *forgotten, struct walrus_error *error);

/* ---- acknowledgement apart from reading -------------------------------------------------------------------------- */

/*
 * Takes the next entries without moving the durable cursor: they are this handle's until it acknowledges them, gives
 * them back, or is closed, and no other consumer of the group gets them meanwhile. With lease_ms > 0 others may have
 * them after that time; acknowledging them later is WALRUS_E_RANGE, for those that went to somebody else. What was
 * given back is handed out first, in order of sequence. A crash gives back all that is not durably acknowledged.
 */
enum walrus_code walrus_cursor_take(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                    unsigned flags, uint32_t lease_ms, struct walrus_entries *entries,
                                    struct walrus_error *error);

/*
 * Acknowledges `count` entries from `sequence` on, all of which this handle must hold, else WALRUS_E_RANGE with nothing
 * done. Acknowledgements become durable in any order: at once (strictly-at-once), or every n acknowledgements and at
 * close (at-least-once). If that fails, the entries are still held. On a full disk an acknowledgement out of order
 * succeeds and becomes durable once there is space.
 */
enum walrus_code walrus_cursor_acknowledge(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                           struct walrus_error *error);

/* Gives `count` entries from `sequence` on back, to be handed out again; as above. */
enum walrus_code walrus_cursor_give_back(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                         struct walrus_error *error);

/* ---- work queues ------------------------------------------------------------------------------------------------- */

/* How a work queue treats jobs that hang or keep failing. All zero: no timeout and no limit. */
struct walrus_queue_settings {
    uint32_t job_timeout_ms; /* a holder loses an entry this long after taking it; 0: never */
    uint32_t max_deliveries; /* an entry goes to the dead-letter topic after this many deliveries; 0: no limit */
    char dead_letter[WALRUS_NAME_MAX + 1]; /* name of that topic; "": none. max_deliveries needs one */
};

/*
 * Stores the queue settings of a group (NULL: "default"); durable on return. They apply only to calls that ask for
 * them, so walrus_cursor_take() and walrus_cursor_read() are not affected. WALRUS_E_INVALID for an invalid topic name,
 * or for max_deliveries without a dead-letter topic.
 */
enum walrus_code walrus_group_set_queue(struct walrus_log *log, const char *group,
                                        const struct walrus_queue_settings *settings, struct walrus_error *error);

/* Gets the queue settings of a group (NULL: "default"). Does no I/O. */
enum walrus_code walrus_group_get_queue(struct walrus_log *log, const char *group,
                                        struct walrus_queue_settings *settings, struct walrus_error *error);

/*
 * Takes entries as walrus_cursor_take() does, under queue settings (NULL: the group's).
 *
 * The delivery counts are written before the call returns, so they survive a kill of the process. With max_deliveries
 * they are synced and survive power loss too. After job_timeout_ms the entries are given back and watches are woken;
 * a later acknowledgement is WALRUS_E_RANGE even if nobody else has taken them.
 *
 * With max_deliveries, entries that were delivered before are handed out one at a time, and an entry that has reached
 * the limit is moved as by walrus_cursor_dead_letter() instead. `*dead_letters` (may be NULL) is the number moved,
 * also on failure. If a move fails, the call fails and the entry stays in the queue. The limit does not apply to
 * consumers of the dead-letter topic itself.
 */
enum walrus_code walrus_cursor_take_jobs(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                         unsigned flags, const struct walrus_queue_settings *settings,
                                         struct walrus_entries *entries, uint64_t *dead_letters,
                                         struct walrus_error *error);

/*
 * Gets how often the group has taken an entry that this handle holds, this time included: 1 for a first delivery.
 * WALRUS_E_RANGE if the handle does not hold it. walrus_cursor_take() counts too, but only in memory.
 * walrus_cursor_set() resets all counts.
 */
enum walrus_code walrus_cursor_deliveries(struct walrus_cursor *cursor, uint64_t sequence, uint32_t *deliveries,
                                          struct walrus_error *error);

/*
 * Reports failed jobs: gives entries back as walrus_cursor_give_back() does, but moves those that have reached
 * max_deliveries (`settings` NULL: the group's) to the dead-letter topic at once. `*dead_letters` (may be NULL) is the
 * number moved. An entry that cannot be moved is given back; the next walrus_cursor_take_jobs() reports why.
 */
enum walrus_code walrus_cursor_reject(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                      const struct walrus_queue_settings *settings, uint64_t *dead_letters,
                                      struct walrus_error *error);

/* As walrus_cursor_give_back(), for jobs that never ran or were interrupted: the delivery is not counted. */
enum walrus_code walrus_cursor_release(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                       struct walrus_error *error);

/*
 * Appends an entry that this handle holds to the topic `dead_letter` and acknowledges it. Both are durable on return,
 * and a crash leaves both or neither. A missing topic is created, with its namespaces, and gets the attributes and the
 * framing of the cursor's topic. On failure the handle still holds the entry. WALRUS_E_RANGE if it does not hold it or
 * the entry was trimmed; WALRUS_E_INVALID if `dead_letter` is the cursor's own topic.
 */
enum walrus_code walrus_cursor_dead_letter(struct walrus_cursor *cursor, uint64_t sequence, const char *dead_letter,
                                           struct walrus_error *error);

/*
 * Takes `count` given entries from `sequence` on without reading them, for a consumer that held them before the log was
 * reopened. This is not a new delivery. job_timeout_ms is the time that remains (0: no timeout). Entries before them
 * that the group has not seen are handed out to others. WALRUS_E_RANGE, with nothing done, if one of the entries is
 * acknowledged, held or not in the topic.
 */
enum walrus_code walrus_cursor_claim(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                     uint32_t job_timeout_ms, struct walrus_error *error);

/*
 * Gets the number of entries that retention or a trim removed before the group consumed them, and resets it, so one
 * consumer is told once. The number survives closing the log. Call it after a read or take, or before the first one.
 * It takes no lock and does no I/O while the number is 0.
 */
enum walrus_code walrus_cursor_missed(struct walrus_cursor *cursor, uint64_t *missed_entries,
                                      struct walrus_error *error);

/* Work queue statistics of one cursor. The totals survive closing the log; a crash may lose recent increments. */
struct walrus_queue_info {
    uint64_t in_flight;      /* entries that handles hold */
    uint64_t oldest_age_ns;  /* time since the oldest of them was taken, up to a second too high; 0: none */
    uint64_t waiting_again;  /* entries that were given back and wait for a consumer */
    uint64_t redeliveries;   /* total of takes of an entry after its first */
    uint64_t dead_letters;   /* total of entries moved to a dead-letter topic */
    uint64_t missed_entries; /* what walrus_cursor_missed() would report */
};

/* As walrus_cursor_list(), with the work queue statistics. */
enum walrus_code walrus_cursor_list_queues(struct walrus_topic *topic,
                                           int (*visit)(const struct walrus_cursor_info *cursor,
                                                        const struct walrus_queue_info *queue, void *context),
                                           void *context, struct walrus_error *error);

/*
 * Describes the cursor of one group (NULL: "default"), in a time that does not depend on the number of groups.
 * info->group is NULL here, and `queue` may be NULL. WALRUS_E_NOT_FOUND if the group or its cursor does not exist.
 */
enum walrus_code walrus_cursor_find(struct walrus_topic *topic, const char *group, struct walrus_cursor_info *info,
                                    struct walrus_queue_info *queue, struct walrus_error *error);

/* ---- consumers of a replica -------------------------------------------------------------------------------------- */

/*
 * On a replica, leases and job timeouts end only against the stamped time of a call. Take, read, acknowledge, give back
 * and the other calls that change a cursor first end that cursor's leases. Peeking, walrus_cursor_get() and the
 * statistics never do. This call returns the earliest deadline of the log in nanoseconds since the epoch, or UINT64_MAX
 * if there is none. It may be too early, never too late.
 */
uint64_t walrus_consumers_next_deadline(struct walrus_log *log);

/* Ends every lease and job timeout of the log that is due at the time of the call, and wakes the watches. */
enum walrus_code walrus_consumers_expire(struct walrus_log *log, struct walrus_error *error);

/* Gives a handle the id under which export and import know it. Ids must be unique for a cursor; 0 is "no id". */
void walrus_cursor_set_holder(struct walrus_cursor *cursor, uint64_t holder_id);

/*
 * Serializes the exact state of all cursors: positions, claims with their holder ids and deadlines, entries that were
 * given back or kept, delivery counts and statistics. Free `*bytes` with free(). No other call may change the log
 * meanwhile. Entries that a handle without an id holds are exported as given back.
 */
enum walrus_code walrus_consumers_export(struct walrus_log *log, void **bytes, size_t *size,
                                         struct walrus_error *error);

/*
 * Restores exported state, durably. The log must have the topics, groups and entries that it had at the export, and
 * the handles must be open again with their ids; what a missing handle held is given back. Cursors that the state does
 * not name are left alone. WALRUS_E_DAMAGED for invalid bytes, with nothing changed. After another failure some cursors
 * may be restored, and the call can be repeated.
 */
enum walrus_code walrus_consumers_import(struct walrus_log *log, const void *bytes, size_t size,
                                         struct walrus_error *error);

#ifdef __cplusplus
}
#endif
#endif
