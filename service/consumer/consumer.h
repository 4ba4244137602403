/*
 * consumer.h - one consumer of a group on a topic. An open file of the mount, a cursor of a socket client, a TCP client
 * and `walrus consume` each have one.
 *
 * A consumer gets entries in one of two ways. It *takes* them and holds them until it settles them (consumer_hold.c),
 * or it *reads* them, which consumes them at once (consumer_send.c for readers with a fixed buffer).
 *
 * A call on a cursor can make the group's position durable. That must not happen while an at-least-once entry is still
 * on its way to a reader, or a kill would lose the entry. So all consumers of one group and topic in a process share a
 * lock, and every call here takes it (consumer_life.c).
 *
 * One thread uses a consumer at a time. The exception is a CONSUMER_SHARES that only locks and moves the cursor.
 */
#ifndef WALRUS_SERVICE_CONSUMER_H
#define WALRUS_SERVICE_CONSUMER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "service/core/service.h"

struct cursor_move;
struct budget_share;
struct consumer;
struct group_share;
struct handover;
struct handover_record;

/* ---- opening and closing ----------------------------------------------------------------------------------------- */

enum consumer_style {
    /* Has a cursor handle of its own, and can hold entries. */
    CONSUMER_HOLDS,
    /* The same for a client in another process. An at-least-once read is consumed only when the client calls again. */
    CONSUMER_REMOTE,
    /* Reads through one handle with the group's other consumers of this style, so only the last close syncs. */
    CONSUMER_SHARES,
};

/* A reply that may still be on its way to a reader. With `entry` NULL it has arrived. */
struct consumer_answer {
    const void *entry;
    uint32_t number;
};

/* How a front end that replies asynchronously reports on its replies. */
struct consumer_transport {
    struct consumer_answer (*last_answer)(void); /* of the calling thread */
    bool (*has_arrived)(struct consumer_answer answer);
};

/*
 * The bits of a group's id from here up say who gave it out: the log, or with shards the directory or the router. A
 * group gets another id when it passes from one to the next, so only ids of one origin can be compared.
 */
#define GROUP_ID_ORIGIN_SHIFT 50

struct consumer_config {
    struct service *service;
    struct service_topic *topic; /* may be closed before the consumer */
    uint64_t topic_created_ns;   /* for a log on another machine, which may give an id out again; otherwise 0 */
    enum consumer_style style;
    const char *group; /* NULL: "default" */
    uint64_t group_id; /* if not 0, the name must still stand for this group; CONSUMER_SHARES needs it */
    const struct walrus_consistency *consistency; /* NULL: the group's, as always with CONSUMER_SHARES */
    struct budget_share *share;                   /* pays for the list of held entries; NULL: no limit */
    const struct consumer_transport *transport;   /* for CONSUMER_SHARES; NULL: replies arrive at once */
    struct service_worker worker;                 /* not for CONSUMER_SHARES, whose handle serves many */
    bool is_awaited; /* its user polls, as after consumer_join_waiters(); `topic` must then outlive it */
};

/* Fails as service_cursor_open() does. May wait for the disk. */
enum walrus_code consumer_open(const struct consumer_config *config, struct consumer **consumer,
                               struct walrus_error *error);

/* Gives back what the consumer holds, makes the cursor durable and frees the consumer, even on failure. Takes NULL. */
enum walrus_code consumer_close(struct consumer *consumer, struct walrus_error *error);

const char *consumer_group(const struct consumer *consumer);

/* The handle, for queries such as service_cursor_get(). Change the cursor only through the calls of this header. */
struct service_cursor *consumer_cursor(const struct consumer *consumer);

/* Waits until the entries that readers were sent have arrived. While locked, use only queries and _locked calls. */
void consumer_lock(struct consumer *consumer);
void consumer_unlock(struct consumer *consumer);

/* Locks it without waiting. Beside plain readers that fails, because a call has to wait for their replies. */
bool consumer_try_lock(struct consumer *consumer);

/* As cursor_move_submit(). It also ends the claim on an entry that leaves in pieces. */
enum walrus_code consumer_move_locked(struct consumer *consumer, struct cursor_move *move, struct walrus_error *error);

/* Waits for the replies of all consumers. Call it after the last reply and before a transport stops. */
void consumers_await_answers(void);

/* A front end's list of those who wait for an entry. One list serves all consumers of a group on a topic. */
struct consumer_waiters {
    void *(*open)(struct service_topic *topic, void *context); /* NULL without memory; `topic` outlives the list */
    void (*wake)(void *list);                                  /* an entry is available, though the topic is as before */
    void (*close)(void *list);
};

/* Gives the group's list, which stays valid until consumer_close(). Call it at most once for a consumer. */
enum walrus_code consumer_join_waiters(struct consumer *consumer, const struct consumer_waiters *waiters, void *context,
                                       void **list, struct walrus_error *error);

/* Keeps the list that the consumer has joined beyond its close, until the release. That takes null. */
struct group_share *consumer_keep_waiters(struct consumer *consumer);
void consumer_release_waiters(struct group_share *kept);

/* ---- taking and settling: CONSUMER_HOLDS ------------------------------------------------------------------------- */

struct consumer_rules {
    struct walrus_queue_settings settings;
    uint32_t batch_entries;   /* a take may get so many consecutive entries; 0 is 1 */
    size_t batch_bytes;       /* and so many bytes with their delimiters, unless the first has more; 0: 4 MiB */
    bool joins_lines;         /* take with WALRUS_LINES */
    bool stores_deliveries;   /* store delivery counts even if `settings` has no timeout and no limit */
    bool follows_group;       /* a take uses the group's present settings; `settings` are only the last known ones */
    uint32_t forbidden_limit; /* if not 0, the delivery limit of a user who may not write the dead-letter topic */
    uid_t uid;                /* that user, for the message */
    bool is_target_down;      /* that topic's shard is unavailable, so the user only cannot be checked */
    bool has_delay;           /* CONSUMER_REJECT delays entries by `delay_ms`, not by the group's backoff */
    uint32_t delay_ms;        /* also for CONSUMER_SNOOZE */
    const char *detail;       /* why the job failed, for its dead letter; may be NULL */
};

enum consumer_outcome {
    CONSUMER_ACKNOWLEDGE,
    CONSUMER_REJECT,      /* give back, or move to the dead-letter topic at the delivery limit */
    CONSUMER_GIVE_BACK,   /* the delivery counts */
    CONSUMER_RELEASE,     /* give back; the delivery does not count */
    CONSUMER_DEAD_LETTER, /* move to the dead-letter topic now */
    CONSUMER_SNOOZE,      /* give back for later; the delivery does not count */
};

/* What a call did besides its main work, also if it failed. Calls add to the counts. */
struct consumer_tally {
    uint64_t dead_letters;
    uint64_t lost; /* entries that the job timeout, a cancel or a move of the cursor had taken from the consumer */
};

/*
 * Takes the next entry or batch, if there is one, and starts its job timeout. An entry beyond rules->forbidden_limit is
 * left in the queue, and the call fails with WALRUS_E_INVALID and EACCES.
 */
enum walrus_code consumer_take(struct consumer *consumer, const struct consumer_rules *rules,
                               struct walrus_entries *entries, struct consumer_tally *tally,
                               struct walrus_error *error);

/*
 * The same under the group's rules, for a thread that must not wait. False, with nothing taken, unless the job is in
 * memory and needs no sync. A last delivery needs one, so the user's right to the dead-letter topic does not matter.
 */
bool consumer_take_at_hand(struct consumer *consumer, struct walrus_entries *entries, uint32_t *job_timeout_ms);

/* True if entries were taken and not settled, even if the consumer has lost them since. */
bool consumer_has_unsettled(const struct consumer *consumer);

/* Whether this entry is one of them. After a restart, one that was lost on the way is not. */
bool consumer_is_unsettled(const struct consumer *consumer, uint64_t sequence);

/* For a user who settles by sequence, and so keeps its own list of the entries that a restart has lost. */
void consumer_forget_lost(struct consumer *consumer);

/*
 * Settles all those entries. Lost ones are only counted. After a failure the consumer holds the rest, and the call can
 * be repeated. `rules` may be NULL unless the outcome can move entries.
 */
enum walrus_code consumer_settle(struct consumer *consumer, enum consumer_outcome outcome,
                                 const struct consumer_rules *rules, struct consumer_tally *tally,
                                 struct walrus_error *error);

/* The same for a run of them. */
enum walrus_code consumer_settle_run(struct consumer *consumer, struct walrus_run run, enum consumer_outcome outcome,
                                     const struct consumer_rules *rules, struct consumer_tally *tally,
                                     struct walrus_error *error);

/* Acknowledges all of a run. If any entry is lost, it changes nothing, and fails with WALRUS_E_RANGE. */
enum walrus_code consumer_acknowledge_run(struct consumer *consumer, struct walrus_run run, struct walrus_error *error);

/*
 * Acknowledges `run`, or all unsettled entries if that is NULL, and stores the results in the same step. If any of the
 * entries is lost, it stores nothing, releases the others, and counts a loss. After a failure it can be repeated.
 */
enum walrus_code consumer_finish(struct consumer *consumer, const struct walrus_run *run,
                                 const struct walrus_result *results, size_t result_count, struct consumer_tally *tally,
                                 struct walrus_error *error);

/* The same for ascending runs. If any entry is lost, it changes nothing, and fails with WALRUS_E_RANGE. */
enum walrus_code consumer_finish_runs(struct consumer *consumer, const struct walrus_run *runs, size_t run_count,
                                      const struct walrus_result *results, size_t result_count,
                                      struct walrus_error *error);

/* Says that results wait for the next acknowledgement, so that no restart passes the entries on without them. */
void consumer_note_results(struct consumer *consumer, bool has_results);

/*
 * Releases the unsettled entries, which the consumer's user has not seen. After a failure they may stay held until the
 * consumer closes, as after a failed take, but no later settling covers them.
 */
enum walrus_code consumer_release_unseen(struct consumer *consumer, struct walrus_error *error);

/*
 * Acknowledges the unsettled jobs in two steps if they are one run, with their results unless `results` is NULL. The
 * first step never waits. After ACK_PENDING the second must be the consumer's next call. It ends as consumer_settle()
 * or consumer_finish() would.
 */
enum ack_start consumer_ack_start(struct consumer *consumer, const struct walrus_result *results, size_t result_count);
enum walrus_code consumer_ack_complete(struct consumer *consumer, struct consumer_tally *tally,
                                       struct walrus_error *error);

/* Sets the job timeout of all unsettled entries to `timeout_ms` from now (0: none). Lost ones stay unsettled. */
enum walrus_code consumer_extend(struct consumer *consumer, uint32_t timeout_ms, struct consumer_tally *tally,
                                 struct walrus_error *error);
enum walrus_code consumer_extend_run(struct consumer *consumer, struct walrus_run run, uint32_t timeout_ms,
                                     struct consumer_tally *tally, struct walrus_error *error);

/* Gives the entries of `run`, or all unsettled ones if that is NULL, a text for the list of jobs. */
enum walrus_code consumer_set_progress(struct consumer *consumer, const struct walrus_run *run, const char *text,
                                       struct consumer_tally *tally, struct walrus_error *error);

/* ---- the calls of a client: CONSUMER_REMOTE and CONSUMER_HOLDS --------------------------------------------------- */

/* As service_cursor_read(), also with WALRUS_PEEK. */
enum walrus_code consumer_read(struct consumer *consumer, const struct walrus_read_limits *limits, unsigned flags,
                               struct walrus_entries *entries, struct walrus_error *error);

/*
 * Submits a client's mutation of the cursor, other than open and close. The client settles by sequence what it takes in
 * this way.
 */
enum walrus_code consumer_submit(struct consumer *consumer, struct mutation *mutation, struct walrus_error *error);

/* The client has received its last read. Call it before a close that the client asks for; reads and takes imply it. */
enum walrus_code consumer_confirm(struct consumer *consumer, struct walrus_error *error);

/* ---- reading into a fixed buffer: CONSUMER_SHARES ---------------------------------------------------------------- */

struct consumer_room {
    size_t bytes;            /* of the reader's buffer */
    size_t delimiter_length; /* that each entry adds */
    bool keeps;              /* so that consumer_unsend() can give back even a single entry */
};

struct consumer_batch {
    size_t bytes;       /* of its entries with their delimiters; 0: one entry */
    size_t reply_bytes; /* the most that the first reply carries; they fit into the room */
};

/*
 * These calls find no entry while another consumer has a claim. If they consume entries, the group stays locked: reply,
 * and then call consumer_sent() on the same thread.
 *
 * consumer_send_one() consumes one entry. If it is larger than the room, it counts as delivered with its last piece, or
 * when the consumer reads again or closes. Without `may_wait`, anything but an entry in memory is WALRUS_E_WOULD_BLOCK.
 */
enum walrus_code consumer_send_one(struct consumer *consumer, struct consumer_room room, bool may_wait,
                                   struct walrus_entries *entries, struct walrus_error *error);

/*
 * As consumer_send_one(), but also consumes the following entries that fit into `batch.bytes` together with the first.
 * Lines may be joined, as with WALRUS_LINES. At least once, the batch is no larger than the first reply, because a kill
 * between two replies would skip entries.
 */
enum walrus_code consumer_send_batch(struct consumer *consumer, struct consumer_room room, struct consumer_batch batch,
                                     bool may_wait, struct walrus_entries *entries, struct walrus_error *error);

/*
 * Gives back the end of the last batch, and lets retention free the rest. WALRUS_E_RANGE if `count` is 0, or the
 * cursor no longer stands right after the batch. That check is a step of its own, so another process can slip past it.
 */
enum walrus_code consumer_unsend(struct consumer *consumer, uint64_t sequence, uint64_t count,
                                 struct walrus_error *error);

/*
 * Consumes all entries that fit. If the first one alone is too large, the call returns it and puts a claim on it. Call
 * consumer_send_claimed() before its last piece, which consumes it; a close leaves it in the queue. `topic` is the
 * consumer's.
 */
enum walrus_code consumer_send_fitting(struct consumer *consumer, struct service_topic *topic,
                                       struct consumer_room room, struct walrus_entries *entries,
                                       struct walrus_error *error);
enum walrus_code consumer_send_claimed(struct consumer *consumer, struct walrus_error *error);

/* True between a call that consumed entries and consumer_sent(). */
bool consumer_is_sending(const struct consumer *consumer);

/* The calling thread has replied. `is_whole`: no piece of the last entry remains. Never waits. */
void consumer_sent(struct consumer *consumer, bool is_whole);

/* ---- looking ahead ----------------------------------------------------------------------------------------------- */

/* Whether a read or take would get an entry now. */
enum walrus_code consumer_has_next(struct consumer *consumer, bool *found, struct walrus_error *error);

/* A place among the entries that the group gets next. */
struct consumer_peek {
    struct walrus_position position;
    struct walrus_run run; /* the last one that was found; with the end UINT64_MAX, no more entries are left out */
};

/* Puts `peek` at the entry that the group gets next. */
enum walrus_code consumer_peek_begin(struct consumer *consumer, struct consumer_peek *peek, struct walrus_error *error);

/*
 * As service_read_entries() at peek->position, but leaves out the entries that are held or acknowledged. Once it has
 * reached those that were never handed out, it follows the topic, even if others consume them meanwhile.
 */
enum walrus_code consumer_peek(struct consumer *consumer, struct service_topic *topic, struct consumer_peek *peek,
                               const struct walrus_read_limits *limits, struct walrus_entries *entries,
                               struct walrus_error *error);

/*
 * The sequence that a group (NULL: "default") gets next, as service_cursor_get() gives it. Needs no consumer, and also
 * works while the group has Kafka members.
 */
enum walrus_code consumer_position(struct service_topic *topic, const char *group, uint64_t *sequence,
                                   struct walrus_error *error);

/* ---- restart ----------------------------------------------------------------------------------------------------- */

/*
 * Adds fields to the current record, and may add records after it, so call it last. CONSUMER_REMOTE also saves "topic",
 * "topic_id", "group" and its consistency.
 */
void consumer_save(struct consumer *consumer, struct handover *state);

/* The kind of those records after consumer_note_results(). */
#define CONSUMER_RUN_WITH_RESULTS "held_run_with_results"

/* Closes a consumer whose saved form a successor will restore. An entry that is leaving in pieces stays unconsumed. */
enum walrus_code consumer_abandon(struct consumer *consumer, struct walrus_error *error);

/*
 * Opens a consumer that holds the saved entries again, with their delivery counts and the time left for them. A
 * CONSUMER_REMOTE takes group and consistency from the record. `*record` becomes the last record that the call used.
 */
enum walrus_code consumer_restore(const struct consumer_config *config, const struct handover_record **record,
                                  struct consumer **consumer, struct walrus_error *error);

#endif
