/*
 * walrus_consume.h - groups, cursors, acknowledgements and work queues. walrus.h includes it.
 *
 * A group is a named set of consumers, and each entry goes to one consumer of a group. The group "default" always
 * exists. A group has a cursor, a stored position, on each topic that it consumes. The first read, take or set creates
 * the cursor at the first retained entry, or just after the entries that retention is freeing at that moment.
 * WALRUS_RETAIN_CONSUMED keeps every entry that a cursor has not passed. An open handle without a cursor keeps all.
 *
 * Reads and takes pass over an entry that is due later (WALRUS_NOT_BEFORE) or waits for its key
 * (struct walrus_group_settings). Such an entry then counts as given back, and watches are woken when it is ready.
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
    uint64_t id;      /* never reused in the log; 0: "default" */
    struct walrus_consistency consistency;
    bool consistency_inherited; /* from the log */
    bool is_temporary;          /* a Kafka client has created it, and it expires when it is unused */
    /* Set only by walrus_group_list(): false if the group holds back retention because it has never had a cursor. */
    bool was_used;
    uint64_t created_ns;
};

/*
 * Creates a group; durable on return. The name follows the rules for one component of a topic name. With `consistency`
 * NULL the group uses the log's. WALRUS_E_EXISTS if the group exists, as "default" always does.
 */
enum walrus_code walrus_group_create(struct walrus_log *log, const char *group,
                                     const struct walrus_consistency *consistency, struct walrus_error *error);

/*
 * How much a group may do. All its topics in this log share one allowance.
 *
 * A delivery is one take, whatever its number of entries. It runs until they are acknowledged, given back or lost. A
 * plain read needs a free place too, but keeps none. The rate counts the entries of takes and reads, also repeated
 * ones. It allows a burst of at most rate_entries, and a call gets fewer entries if no more are allowed.
 *
 * A read or take that has to wait finds no entry, as in a paused group. Watches are woken when it can go on.
 */
struct walrus_limits {
    uint32_t max_running;    /* deliveries at a time; 0: no limit */
    uint32_t rate_entries;   /* in each period; 0: no limit */
    uint32_t rate_period_ms; /* 0 if and only if rate_entries is */
};

/* The settings of a group, except for those of walrus_group_set_queue(). */
struct walrus_group_settings {
    struct walrus_consistency consistency;
    bool consistency_inherited; /* the group uses the log's, whatever `consistency` says */
    /*
     * An entry that is taken from now on is delayed when it is given back or rejected, its job timeout passes, its
     * handle is closed or its process is killed. The delay is backoff_ms after the first delivery, and doubles with
     * each further one, up to 64 times backoff_ms. A jitter adds up to a quarter. 0: no delay.
     */
    uint32_t backoff_ms;
    /*
     * An ordered group gets an entry only when every earlier entry of the topic with the same key is finished:
     * acknowledged, read, moved to a dead-letter topic, or trimmed and not held. Entries without a key are not ordered.
     * One take returns at most 128 entries, and no two of one key. Acknowledgements are strict, whatever the
     * consistency is.
     */
    bool is_ordered;
    /*
     * The reads, peeks and takes of a paused group find no entry, and its handles can still answer for those that they
     * hold. Watches are woken when the pause ends.
     */
    bool is_paused;
    /*
     * A reader holds entries back like any group. But under WALRUS_RETAIN_DEFAULT, a topic frees nothing unless a
     * group that is no reader, a worker, also uses it. A new group is a reader if a commit of offsets has created it,
     * or if its name starts with "pipe:" or "copy:".
     */
    bool is_reader;
    struct walrus_limits limits; /* deliveries that are running go on after a change */
    /* The user who may manage the group through a daemon, which then lets it serve only that user's topics. 0: none. */
    uint32_t owner;
};

/* Selects settings for walrus_group_configure(). */
enum walrus_group_setting {
    WALRUS_SET_CONSISTENCY = 1 << 0,
    WALRUS_SET_BACKOFF = 1 << 1,
    WALRUS_SET_ORDERED = 1 << 2,
    WALRUS_SET_PAUSED = 1 << 3,
    WALRUS_SET_MAX_RUNNING = 1 << 4,
    WALRUS_SET_RATE = 1 << 5,
    WALRUS_SET_OWNER = 1 << 6,
    WALRUS_SET_READER = 1 << 7
};

/*
 * Atomically changes those settings of a group (NULL: "default") that `which` names (enum walrus_group_setting).
 * Durable on return.
 */
enum walrus_code walrus_group_configure(struct walrus_log *log, const char *group,
                                        const struct walrus_group_settings *settings, unsigned which,
                                        struct walrus_error *error);

/*
 * Deletes a group and its cursors on all topics; durable on return. Its open handles then fail with WALRUS_E_DELETED.
 * WALRUS_E_INVALID for "default": delete its cursors instead.
 */
enum walrus_code walrus_group_delete(struct walrus_log *log, const char *group, struct walrus_error *error);

/*
 * Describes one group (NULL: "default"), and does no I/O. `info` and `settings` may be NULL, and info->name is NULL
 * here. WALRUS_E_NOT_FOUND if the group does not exist.
 */
enum walrus_code walrus_group_find(struct walrus_log *log, const char *group, struct walrus_group_info *info,
                                   struct walrus_group_settings *settings, struct walrus_error *error);

/* Calls visit for each group, "default" first. visit may call the library, and a non-zero return ends the walk. */
enum walrus_code walrus_group_list(struct walrus_log *log,
                                   int (*visit)(const struct walrus_group_info *group, void *context), void *context,
                                   struct walrus_error *error);

/* ---- cursors ----------------------------------------------------------------------------------------------------- */

/*
 * Opens a handle on the cursor of a group (NULL: "default"). All handles of a group share the cursor, and each entry
 * goes to one of them. With `consistency` NULL the handle uses the group's. WALRUS_E_NOT_FOUND if the group does not
 * exist. That includes "", so a mistyped name consumes nothing.
 */
enum walrus_code walrus_cursor_open(struct walrus_topic *topic, const char *group,
                                    const struct walrus_consistency *consistency, struct walrus_cursor **cursor,
                                    struct walrus_error *error);

/* Gives back what the handle holds, makes the cursor durable and frees the handle, even on failure. NULL is allowed. */
enum walrus_code walrus_cursor_close(struct walrus_cursor *cursor, struct walrus_error *error);

enum walrus_cursor_flags {
    WALRUS_PEEK = 1 << 0, /* return entries without moving the cursor */
    /* WALRUS_NONBLOCK (1 << 1) returns WALRUS_E_WOULD_BLOCK instead of waiting for a sync or another reader. With
     * at-least-once, a later call succeeds. A strict read has to wait unless its entry is reserved, and so does the
     * first read of a group on a topic: make those calls without the flag.
     * WALRUS_AT_HAND reads only entries that an earlier small read has left in memory, and only if they need no sync and
     * the first fits max_bytes (0: no limit). Otherwise, and at the end of the topic, it returns WALRUS_E_WOULD_BLOCK. */
    WALRUS_AT_HAND = 1 << 2,
    /* For programs that may fail to pass entries on. The entries of the read are retained until the handle reads again
     * or is closed, or the cursor is set. Until then, one call of walrus_cursor_give_back() can return some of them.
     * The durable cursor then stays before those, and a crash may repeat later reads, even strict ones. */
    WALRUS_KEEP = 1 << 3,
    /* Lets strict reads share a sync. The cursor is stored ahead of a fast reader, by as many entries as such reads
     * took in the last 10 ms, not counting waits for the disk, and by at most WALRUS_RESERVE_MAX. A power cut loses
     * those reserved entries. A kill loses none of them, and no crash repeats an entry. The exact position is stored
     * again at a close, before any other read or take, and about 60 ms after the reader pauses. Nothing is reserved
     * below 16 entries in 10 ms, in an ordered group, while an entry is held or given back, or on file systems other
     * than ext4, XFS, btrfs, F2FS and tmpfs. WALRUS_E_INVALID on a replica. */
    WALRUS_RESERVE = 1 << 4
};

#define WALRUS_RESERVE_MAX 4096U /* the most entries that WALRUS_RESERVE lets a power cut lose */

/*
 * Reads the next entries and, without WALRUS_PEEK, moves the cursor past them as durably as the consistency demands.
 * At the end of the topic it succeeds with no entries. If the cursor cannot be made durable, the call returns no
 * entries and the cursor stays. If it was the sync that failed, the entries may still count as consumed after a power
 * cut. WALRUS_E_DAMAGED if the next entry is damaged; see walrus_cursor_skip_damage().
 *
 * The entries count as processed when any handle of the group reads again. So at-least-once holds for one reader at a
 * time. Concurrent consumers that must lose nothing in a crash use walrus_cursor_take().
 *
 * Do not mix reading and taking in one group. While an entry is taken and not acknowledged, a crash may repeat the
 * entries that were read after it, even by strict reads.
 */
enum walrus_code walrus_cursor_read(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                    unsigned flags, struct walrus_entries *entries, struct walrus_error *error);

/*
 * Moves the cursor past damaged entries to the next valid one or the end; durable on return. `*skipped_entries` (may be
 * NULL) is their number, 0 if the next entry is not damaged. A replica skips nothing and returns WALRUS_E_DAMAGED.
 */
enum walrus_code walrus_cursor_skip_damage(struct walrus_cursor *cursor, uint64_t *skipped_entries,
                                           struct walrus_error *error);

/*
 * Gets the sequence of the group's next entry: the first that was given back, or else the first that was never handed
 * out. Handles may hold earlier entries.
 */
enum walrus_code walrus_cursor_get(struct walrus_cursor *cursor, uint64_t *sequence, struct walrus_error *error);

/*
 * Moves the cursor; durable on return. Every entry from `sequence` on is delivered again, and handles lose the entries
 * that they hold. WALRUS_E_RANGE outside first_sequence .. next_sequence. For an offset or a time, seek first.
 * It drops every unfinished entry before `sequence`, also those that wait. walrus_cursor_move() keeps those.
 */
enum walrus_code walrus_cursor_set(struct walrus_cursor *cursor, uint64_t sequence, struct walrus_error *error);

/*
 * Like walrus_cursor_set() to `to`, but drops only the unfinished entries from `from` up to `to`, and gets their number
 * (NULL is allowed). Pass what walrus_cursor_get() gave as `from`, so a move backward or in place drops none. Entries
 * before both positions keep their holders, delays and delivery counts. The number of missed entries stays too.
 */
enum walrus_code walrus_cursor_move(struct walrus_cursor *cursor, uint64_t from, uint64_t to, uint64_t *dropped_entries,
                                    struct walrus_error *error);

/* Work queue statistics of one cursor. The totals survive closing the log; a crash may lose recent increments. */
struct walrus_queue_info {
    uint64_t in_flight;      /* entries that handles hold */
    uint64_t oldest_age_ns;  /* time since the oldest of them was taken, up to a second too high; 0: none */
    uint64_t waiting_again;  /* entries that were given back and wait for a consumer; not the delayed ones */
    uint64_t redeliveries;   /* total of takes of an entry after its first */
    uint64_t dead_letters;   /* total of entries moved to a dead-letter topic */
    uint64_t missed_entries; /* what walrus_cursor_missed() would report */
};

struct walrus_cursor_info {
    const char *group;          /* valid during the call that hands it out */
    uint64_t sequence;          /* as walrus_cursor_get() */
    uint64_t durable_sequence;  /* a crash repeats no entry below it */
    uint64_t lag_entries;       /* entries that are not acknowledged, up to the topic's end */
    uint64_t lag_bytes;         /* their bytes in the stream */
    uint64_t taken_entries;     /* taken, and neither acknowledged nor given back */
    uint64_t overtaken_entries; /* removed by retention or a trim before the group consumed them, since the open */
    uint64_t checkpointed_ns;   /* when the cursor was last made durable */
    uint32_t handle_count;      /* open now */
    bool damaged;               /* the position is lost: see walrus_cursors_forget_damaged() */
    bool is_reader;             /* as in the group's settings */
    struct walrus_consistency consistency;
    struct walrus_queue_info queue;
};

/* Calls visit for each cursor of the topic. visit may call the library, and a non-zero return ends the walk. */
enum walrus_code walrus_cursor_list(struct walrus_topic *topic,
                                    int (*visit)(const struct walrus_cursor_info *cursor, void *context), void *context,
                                    struct walrus_error *error);

/*
 * Deletes the cursor of a group on a topic, so that it no longer holds back retention; durable on return.
 * WALRUS_E_BUSY while handles are open, WALRUS_E_NOT_FOUND if there is no such cursor.
 */
enum walrus_code walrus_cursor_delete(struct walrus_topic *topic, const char *group, struct walrus_error *error);

/*
 * Durably gives up the damaged cursors whose topic or group is unknown (damaged_cursors in walrus_log_info). While
 * there are any, WALRUS_RETAIN_CONSUMED frees nothing in the whole log. `*forgotten` (may be NULL) is their number.
 *
 * A damaged cursor whose owner is known holds back only its topic, and walrus_cursor_list() shows it as `damaged`. To
 * clear it, set or delete the cursor, delete the group, or consume again, which starts at the first retained entry.
 */
enum walrus_code walrus_cursors_forget_damaged(struct walrus_log *log, uint64_t *forgotten, struct walrus_error *error);

/* ---- acknowledgement apart from reading -------------------------------------------------------------------------- */

/*
 * Takes the next entries. The handle holds them until it acknowledges them, gives them back or is closed, and no other
 * consumer of the group gets them meanwhile. Entries that were given back come first, in order of sequence. A crash
 * gives back every entry whose acknowledgement is not durable.
 *
 * With lease_ms > 0, other consumers can take the entries after that time. Once one has, acknowledging them through
 * this handle is WALRUS_E_RANGE.
 *
 * `flags` may have WALRUS_NONBLOCK or, except on a replica, WALRUS_AT_HAND.
 */
enum walrus_code walrus_cursor_take(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                    unsigned flags, uint32_t lease_ms, struct walrus_entries *entries,
                                    struct walrus_error *error);

/*
 * Acknowledges `count` entries from `sequence` on. WALRUS_E_RANGE, with nothing done, unless the handle holds them all.
 * Acknowledgements become durable in any order: at once (strict), or every n acknowledgements and at close
 * (at-least-once). If that fails, the handle still holds the entries. Concurrent calls of a group share their syncs.
 *
 * On a full disk they use space that the log has set aside. If that runs out, an acknowledgement out of order succeeds,
 * but stays in memory. The log stores it within seconds once there is space again, as it does delivery counts and
 * delays. Until then, its job can come again after a crash or a close. In an ordered group, such an acknowledgement
 * fails with WALRUS_E_NO_SPACE instead.
 */
enum walrus_code walrus_cursor_acknowledge(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                           struct walrus_error *error);

/* Gives back `count` entries from `sequence` on, to be delivered again. WALRUS_E_RANGE unless the handle holds them. */
enum walrus_code walrus_cursor_give_back(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                         struct walrus_error *error);

/* The entries first .. end - 1. */
struct walrus_run {
    uint64_t first;
    uint64_t end;
};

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
 * The delivery counts are written before the call returns, so they survive a kill of the process. With max_deliveries,
 * power loss cannot lower them either. It can count one delivery too many for the entries around the cursor, because a
 * first delivery waits for no sync. Such an entry is still delivered before it can reach the limit.
 *
 * After job_timeout_ms the entries are given back and watches are woken; a later acknowledgement is WALRUS_E_RANGE even
 * if nobody else has taken them.
 *
 * With max_deliveries, entries that were delivered before are handed out one at a time, and an entry that has reached
 * the limit is moved as by walrus_cursor_dead_letter() instead. `*dead_letters` (may be NULL) is the number moved,
 * also on failure. If a move fails, the entry stays in the queue. For lack of space it is delayed by a second, and the
 * call goes on to the next entry. After another failure, and on a replica, the call fails. The limit does not apply to
 * consumers of the dead-letter topic itself.
 *
 * An entry whose last delivery ends by its job timeout is overdue. A thread of the log then moves it without waiting
 * for a take. If the handle is closed first, the entry can be taken or claimed at once,
 * and is overdue at that timeout, or after ten minutes at most. If the handles of a cursor name different dead-letter
 * topics, the entry goes to that of the latest last delivery. If that is the group's dead-letter topic, this outlasts
 * a close or a crash of the log. The entry is then overdue one job timeout of the group after the next open, but after
 * 10 seconds at least and ten minutes at most.
 */
enum walrus_code walrus_cursor_take_jobs(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                         unsigned flags, const struct walrus_queue_settings *settings,
                                         struct walrus_entries *entries, uint64_t *dead_letters,
                                         struct walrus_error *error);

/*
 * Gets how often the group has taken an entry that this handle holds, this time included: 1 for a first delivery.
 * WALRUS_E_RANGE if the handle does not hold it. walrus_cursor_take() counts too, but a crash may lose its counts.
 * walrus_cursor_set() resets all counts.
 */
enum walrus_code walrus_cursor_deliveries(struct walrus_cursor *cursor, uint64_t sequence, uint32_t *deliveries,
                                          struct walrus_error *error);

/*
 * Reports failed jobs: gives entries back as walrus_cursor_give_back() does, but moves those that have reached
 * max_deliveries (`settings` NULL: the group's) to the dead-letter topic at once. `*dead_letters` (may be NULL) is the
 * number moved. An entry that cannot be moved is given back; the next walrus_cursor_take_jobs() reports why,
 * or delays the entry by a second if the disk is full.
 */
enum walrus_code walrus_cursor_reject(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                      const struct walrus_queue_settings *settings, uint64_t *dead_letters,
                                      struct walrus_error *error);

/* The header of a dead letter that says why its job failed, and the most bytes of its value. */
#define WALRUS_DETAIL "walrus.detail"
#define WALRUS_DETAIL_MAX 1024U

/* How failed jobs come again. All zero: as after walrus_cursor_reject() with the group's settings. */
struct walrus_retry {
    const struct walrus_queue_settings *settings; /* NULL: the group's */
    bool has_delay;                               /* delay_ms counts in place of the group's backoff */
    uint32_t delay_ms;
    const char *detail; /* for jobs that become dead letters, as in walrus_cursor_dead_letter() */
};

/*
 * Rejects jobs with a delay of their own, or with a text that says why they failed. Later entries go on during the
 * delay, and watches are woken when it ends. The delay is written before the call returns, so it survives a kill of the
 * process. Power loss or a full disk may shorten it. Delays count the time that the machine sleeps, and job timeouts do
 * not.
 */
enum walrus_code walrus_cursor_retry(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                     const struct walrus_retry *retry, uint64_t *dead_letters,
                                     struct walrus_error *error);

/*
 * Sets the job timeout of held entries to job_timeout_ms from now (0: none), whether or not they had one. This is not a
 * new delivery. WALRUS_E_RANGE, with nothing done, unless the handle holds them all.
 */
enum walrus_code walrus_cursor_extend(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                      uint32_t job_timeout_ms, struct walrus_error *error);

/* As walrus_cursor_give_back(), for jobs that never ran or were interrupted: the delivery is not counted. */
enum walrus_code walrus_cursor_release(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                       struct walrus_error *error);

/*
 * Appends an entry that this handle holds to the topic `dead_letter` and acknowledges it. Both are durable on return,
 * and a crash leaves both or neither. A missing topic is created, with its namespaces, and gets the attributes and the
 * framing of the cursor's topic. On failure the handle still holds the entry. WALRUS_E_RANGE if it does not hold it or
 * the entry was trimmed; WALRUS_E_INVALID if `dead_letter` is the cursor's own topic.
 *
 * The copy keeps the entry's metadata (walrus_metadata.h), and gets five headers in place of earlier ones of their names:
 * walrus.topic, walrus.group, walrus.sequence, walrus.deliveries and walrus.reason. The reason is "rejected" here, and
 * "max-deliveries" where that limit moves the entry. `detail` becomes the header WALRUS_DETAIL, and a longer text is
 * cut. That header is left out if `detail` is NULL or "", or if it would take the metadata over WALRUS_METADATA_MAX.
 *
 * A move never shows the entry to a user who cannot read the cursor's topic. A new topic gets stricter attributes if
 * the namespaces of the cursor's topic require them. An existing topic that admits more readers is WALRUS_E_INVALID
 * (EACCES).
 */
enum walrus_code walrus_cursor_dead_letter(struct walrus_cursor *cursor, uint64_t sequence, const char *dead_letter,
                                           const char *detail, struct walrus_error *error);

/*
 * Gets the number of entries that retention or a trim removed before the group consumed them, and resets it, so one
 * consumer is told once. The number survives closing the log. Call it after a read or take, or before the first one.
 * It takes no lock and does no I/O while the number is 0.
 */
enum walrus_code walrus_cursor_missed(struct walrus_cursor *cursor, uint64_t *missed_entries,
                                      struct walrus_error *error);

/* How long the entries of one cursor wait. */
struct walrus_backlog_info {
    uint64_t lag_ns;          /* age of the oldest entry that is not acknowledged; 0: none, or it cannot be read */
    uint64_t delayed_entries; /* given back or passed over, and not due yet */
    uint64_t next_due_in_ns;  /* none of them is due before this time has passed */
};

/*
 * A cursor with so many runs of unfinished entries passes over no more until some are finished. A run takes about 150
 * bytes. It has consecutive entries of one key, or up to 64 small ones that are due later.
 */
#define WALRUS_PASSED_RUNS_MAX 1500000U

/* The entries that the reads and takes of one cursor have passed over. */
struct walrus_schedule_info {
    uint64_t waiting_for_key; /* an earlier entry of their key is unfinished */
    uint64_t due_later;       /* by their header; they are among the delayed entries of walrus_backlog_info */
    bool is_at_limit;         /* WALRUS_PASSED_RUNS_MAX is reached */
};

#define WALRUS_RECENT_ANSWERS 16U /* that a cursor remembers */

/*
 * What the workers of one cursor do. Each open handle is a worker. The totals count from the open of the log. A job
 * fails if it is rejected, given back, made a dead letter, timed out, or held at a close.
 */
struct walrus_activity_info {
    uint64_t acknowledged;
    uint64_t failed; /* deliveries, so a job can count several times */
    uint64_t cancelled;
    uint64_t quiet_ns;            /* since a job was taken or answered, or since a call here has noticed a read */
    uint64_t longest_job_ns;      /* from take to acknowledgement, among the last few dozen jobs */
    uint64_t last_failure_age_ns; /* 0 if there was none */
    uint32_t workers;
    uint32_t busy_workers;    /* that hold a job, or have just taken one */
    uint32_t recent_answers;  /* the last acknowledgements and failures, up to WALRUS_RECENT_ANSWERS */
    uint32_t recent_failures; /* among those; jobs that fail together count once */
    bool has_kafka_members;   /* they have no handles, so they are not among the workers */
    bool has_had_workers;     /* it is a queue's own, or walrus_cursor_take_jobs() has used the cursor; stored */
    bool has_just_failed;     /* the last answer was a failure */
    uint32_t moves;           /* calls of walrus_cursor_set() and walrus_cursor_move() */
};

/* What the limits of its group mean for one cursor now. All 0 if the group has none. */
struct walrus_limits_info {
    uint64_t next_token_in_ns; /* the rate allows no entry before this time has passed */
    uint32_t running;          /* the deliveries that count for max_running, in all partitions */
    bool is_blocked;           /* a take would find nothing, and the watches are woken when that ends */
    bool is_limited;           /* a limit is reached, or was within the last three seconds */
    bool is_serial;            /* the only limit is a max_running of 1 */
};

/* Where walrus_cursor_find() puts further statistics. It does not collect those whose pointer is NULL. */
struct walrus_cursor_parts {
    struct walrus_backlog_info *backlog;   /* may read one entry */
    struct walrus_schedule_info *schedule; /* may read up to 4096 entries or 1 MiB that no consumer has reached */
    struct walrus_activity_info *activity;
    struct walrus_limits_info *limits;
};

/*
 * Describes the cursor of one group (NULL: "default"), in a time that does not depend on the number of groups. `info`
 * and `parts` may be NULL, and info->group is NULL here. WALRUS_E_NOT_FOUND if the group or its cursor does not exist.
 */
enum walrus_code walrus_cursor_find(struct walrus_topic *topic, const char *group, struct walrus_cursor_info *info,
                                    const struct walrus_cursor_parts *parts, struct walrus_error *error);

#ifdef __cplusplus
}
#endif
#endif
