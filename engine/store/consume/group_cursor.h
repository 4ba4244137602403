/*
 * group_cursor.h - where a group stands on a topic: one object for each pair, shared by all handles, owned by the
 * topic.
 *
 * `position` is the next entry that nobody of the group has been given yet. Below it lies what was given and is done
 * with, and in between what is outstanding: taken and not acknowledged, or given back. The lowest of these is where the
 * cursor may be durable ("low").
 *
 * A cursor exists once it has a slot in the cursor file: from then on it holds back what retention by consumption may
 * free. Until then the object only remembers that handles are open, and holds back everything as long as one is.
 */
#ifndef WALRUS_STORE_GROUP_CURSOR_H
#define WALRUS_STORE_GROUP_CURSOR_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include <walrus/walrus_jobs.h>

#include "base/pace.h"
#include "format/cursor_slot.h"
#include "format/position_record.h"
#include "store/claims/claims.h"
#include "store/claims/failures.h"
#include "store/claims/lost_jobs.h"
#include "store/claims/progress.h"
#include "store/claims/successes.h"
#include "store/read/entry_window.h"
#include "store/consume/group_table.h"
#include "store/queue/queue_file.h"
#include "store/topic/topic.h"

/* A place for a cursor to be durable at. */
struct cursor_place {
    uint64_t sequence;
    uint64_t offset; /* 0 where it is not known without reading */
};

/* What has become of a checkpoint ahead of time. */
enum checkpoint_ahead {
    AHEAD_IDLE = 0,  /* none, or its result was taken note of */
    AHEAD_UNDER_WAY, /* the worker has it */
    AHEAD_ENDED,     /* the result is there: whoever has the lock next takes note of it */
};

#define NOTHING_KEPT UINT64_MAX

/* The cursor's slot and its updates (checkpoint.h). Guarded by the cursor's lock unless noted. */
struct cursor_checkpoint {
    uint64_t generation;         /* of the slot's durable copy */
    uint64_t highest_generation; /* ever written to it */
    bool put_back_due;           /* a checkpoint failed, and so did writing over what it may have left */
    atomic_bool has_worker_mark; /* each record gets it (worker_mark.h); also used without the lock */
    uint64_t durable_offset;     /* 0: unknown */
    uint64_t checkpointed_ns;
    uint64_t durable_block; /* first sequence of the block that holds durable_sequence, when somebody last looked */
    struct queue_stream *stream; /* the records of the slot's epoch; NULL: it has none */
    uint32_t moves;              /* dead-letter moves and rounds of acknowledgements, which write without the lock */
    pthread_cond_t ended;        /* signals the end of a move, of a checkpoint, or of a wait for them */
    struct cursor_place due_place; /* where checkpoint_soon_locked() wants the slot */
    bool is_lagging;               /* the worker will look at that */
    /* The checkpoint that the worker has been asked for; the lock is free meanwhile. */
    _Atomic enum checkpoint_ahead ahead_state; /* idle and under way: the lock; ended: the worker */
    _Atomic uint32_t ahead_awaited;            /* so many sleep until it has ended */
    struct cursor_record ahead_record;         /* fixed while it is under way */
    enum walrus_code ahead_code;               /* the worker's, until it has ended */
    uint64_t ahead_ended_ns;                   /* by the monotonic clock; likewise */
    uint64_t ahead_asked_ns;
    uint64_t ahead_took_ns; /* the last one of which was taken note */
};

/* A reader with fewer entries in 10 ms reserves nothing. */
#define RESERVE_MIN_ENTRIES 16U

/* How far the slot is ahead of the position (reserve.h). Guarded by the cursor's lock. */
struct reservation {
    bool is_stored;                   /* the slot may be ahead */
    uint64_t end;                     /* reads before it need no sync; 0: the next read needs a checkpoint */
    struct slot_version older, newer; /* the last two writes of the slot that reserved */
    uint64_t scheduled_sequence;      /* an entry that was found to be due later */
    uint64_t min_entries;             /* RESERVE_MIN_ENTRIES, except in tests */
    struct pace pace;
};

static inline void reservation_end(struct reservation *reservation)
{
    reservation->is_stored = false;
    reservation->end = 0;
    reservation->older = reservation->newer = (struct slot_version){0};
}

/* Which first deliveries need no sync (first_delivery.h). Guarded by the cursor's lock. */
struct first_deliveries {
    struct walrus_run reserved; /* durably */
    uint64_t written_end;       /* of the newest reservation; if it is beyond reserved.end, it awaits a sync */
    uint64_t ticket;            /* of that write */
    uint64_t most_held;         /* of late */
    bool has_asked_worker;      /* for that sync */
    bool is_stored;             /* the queue file has a reservation, which a close must end */
    struct walrus_run uncertain; /* reserved before a power cut */
};

/* The work queue's totals, and what the queue file lacks so far (queue_state.h). Guarded by the cursor's lock. */
struct cursor_queue {
    uint64_t redeliveries;
    uint64_t dead_letters;
    _Atomic uint64_t missed; /* read without the lock */
    uint64_t saved_missed;   /* a crash leaves at least this count in the queue file */
    bool totals_changed;
    bool claims_changed; /* since the log was opened */
    struct walrus_run finished;  /* covers the jobs that have finished without a write since the last backup */
    struct walrus_run last_read; /* of an at-least-once reader, which may not have handled it yet */
    uint64_t unloaded_end;     /* the open had no memory for the state of the entries before it */
    /* At most `unsaved` acknowledgements out of order are only in memory, all in unsaved_first .. unsaved_end - 1. */
    uint64_t unsaved, unsaved_first, unsaved_end;
    /* If not empty, the runs that hold all of them. Among many delayed entries, that span is too long to list. */
    struct queue_records unsaved_runs;
    atomic_bool awaits_space; /* the janitor is to store this state (unsaved.h); read without the lock */
    char *letter_target;     /* the dead-letter topic of the latest last delivery (overdue.h); NULL: there was none */
    atomic_bool has_orphans; /* it may have orphaned jobs; read without the lock */
};

/* The figures count all entries of a shared range as due once one is. So a few entries get a range each. */
#define LATER_JOINS_FROM 1024U

/* What searches keep beside the claims (schedule.h). Guarded by the cursor's lock. */
struct cursor_schedule {
    struct entry_window of_new, of_old; /* entries from the position on, and before it */
    size_t runs_max;                    /* WALRUS_PASSED_RUNS_MAX, except in tests */
    uint64_t joins_from;                /* with fewer entries that are due later, none shares a range; likewise */
    size_t stopped_at_runs;             /* a search has met that limit with so many ranges; 0: none has */
    bool met_redriven; /* the last read came to a redriven job */
    uint64_t clock_offset_ns;           /* when somebody last looked */
    uint64_t slept_ns;                  /* system_clock_slept_ns() then */
    uint64_t clock_looked_ns;           /* that time, by the monotonic clock */
    atomic_bool is_used;                /* there was a search; a trim reads it without the lock */
};

/* The acknowledgements that wait for a round (ack_commit.h). */
struct ack_queue {
    pthread_mutex_t lock; /* a leaf; guards the rest */
    pthread_cond_t round_ended;
    struct queued_ack *first;
    unsigned count;
    bool is_committing; /* a thread runs a round */
    struct gathering workers;
};

/* See activity.h. The times are by group_cursor_clock_ns(). Guarded by the cursor's lock. */
struct cursor_activity {
    uint64_t acknowledged, failed, cancelled;
    uint64_t progress_ns;
    uint64_t seen_position; /* at that time */
    uint64_t longest_ns;
    uint64_t failed_ns;
    uint16_t recent_failures; /* a bit for each answer, the last one lowest */
    uint16_t recent_count;
    uint32_t moves;
};

/* See group_limits.h. The times are by group_cursor_clock_ns(). */
struct cursor_limits {
    /* limits_lock of the group; changed under the cursor's lock too */
    struct group_cursor *next, *prev; /* prev NULL: the cursor is not in the group's list yet */
    uint32_t running;
    int64_t empty_ns; /* it can lie before the start of the monotonic clock */
    uint64_t met_ns;  /* when a call last met a limit; 0: never */
    struct rate_window *window; /* owned; NULL until the cursor delivers under a rate */
    /* lock of the cursor */
    int64_t former_empty_ns; /* for limits_refund_locked() */
    uint64_t last_count;     /* likewise */
    uint64_t wake_ns;        /* the watches are woken then, because a token comes; 0: no call has asked for that */
    bool has_freed_place;    /* of a full queue; limits_unlock() wakes its watches */
};

struct group_cursor {
    struct cursor_link link;    /* first, so that the link converts to the cursor */
    struct walrus_topic *topic; /* owns the cursor; handles hold references to the topic */
    struct group *group;
    _Atomic uint32_t references; /* the topic's list, each handle, and who works with it for a moment */

    /* lock of the topic */
    struct group_cursor *next, *prev; /* in topic->cursors */
    uint32_t handle_count;
    struct walrus_cursor *handles; /* oldest first, without the log's own */
    uint64_t first_open_ns;        /* when that list last ceased to be empty */
    /* Changed under the topic's lock, too, where they make the cursor hold back more than before. */
    _Atomic bool exists;
    _Atomic uint64_t durable_sequence;
    _Atomic bool
        lost; /* its slot is damaged: where it stood is not known, so it holds everything back until it exists again */

    _Atomic uint64_t kept_from; /* what handles keep begins there (kept.h): guarded by lock */

    bool counted; /* by its group, as one of its cursors: guarded by lock */

    bool has_told_failed_move; /* timer.round_lock: its last move of overdue jobs has failed */

    struct ack_queue acks;

    pthread_mutex_t lock;
    /* lock */
    struct claims claims;
    struct walrus_cursor *keepers;    /* handles that keep what they read last */
    struct walrus_cursor *identified; /* handles with a holder id */
    uint64_t overtaken_entries;
    uint64_t oldest_sequence, oldest_ns; /* the entry whose time a report has last read; oldest_ns 0: none */
    uint64_t opened_first;          /* the topic's first sequence when the log was opened */
    _Atomic uint64_t settled_first; /* the topic's first sequence when somebody last looked */
    bool wake_due;                  /* leases have ended, and nobody was told */
    struct walrus_entries ahead; /* entries read ahead of single reads: from ahead_next on they are the next ones */
    size_t ahead_next;
    bool has_slot;
    uint64_t slot;
    struct cursor_checkpoint checkpoint;
    struct reservation reservation;
    struct cursor_queue queue;
    struct first_deliveries first_deliveries;
    struct cursor_schedule schedule;
    struct lost_jobs lost_jobs;
    struct failures failures;
    struct successes successes;
    struct progress_list progress;
    struct cursor_activity activity;
    struct cursor_limits limits;

    /* cursor_worker.lock */
    struct group_cursor *queue_next;              /* among those that wait for a checkpoint */
    struct group_cursor *later_next;              /* among those whose slot lags */
    struct group_cursor *lease_next, *lease_prev; /* among those with leases */
    bool has_lease;
    bool has_delays;
    uint64_t lease_end_ns;
};

/* A handle: walrus_cursor_open(). */
/* A rejection that has given its jobs back, but has found no space to move them all. */
struct unfinished_rejection {
    struct walrus_run jobs; /* empty: there is none */
    uint64_t moved;
};

struct walrus_cursor {
    struct group_cursor *shared;
    bool has_own;
    struct walrus_consistency own;
    atomic_bool is_searching;                        /* walrus_cursor_is_searching() */
    _Atomic(struct started_finish *) started_finish; /* walrus_cursor_finish_start() */
    /* lock of the shared cursor's `acks` */
    struct queued_ack *ack_room;  /* for walrus_cursor_acknowledge_start(); NULL until its first call */
    _Atomic bool has_started_ack; /* no call has asked for its outcome yet; also read without the lock */
    /* lock of the shared cursor */
    struct holder holder;
    uint64_t kept_first, kept_end; /* what it keeps (kept.h); kept_end 0: nothing */
    struct walrus_cursor *kept_next, *kept_prev;
    uint64_t holder_id; /* 0: none */
    struct walrus_cursor *identified_next, *identified_prev;
    struct key_keeper key_keeper;
    struct unfinished_rejection rejection; /* only on a replica, which makes one call at a time */
    uint32_t worker_pid; /* walrus_cursor_set_worker() */
    char worker_machine[WALRUS_MACHINE_MAX + 1];
    struct walrus_cursor *open_next, *open_prev; /* in the cursor's `handles`, under the topic's lock */
    uint64_t took_ns;
    _Atomic uint64_t expired_letters; /* walrus_cursor_count_expired() */
    bool takes_jobs;
    atomic_bool is_away; /* walrus_cursor_set_away() */
};

/* Only for a holder that is a handle. */
static inline const struct walrus_cursor *cursor_of_holder(const struct holder *holder)
{
    return (const struct walrus_cursor *)(const void *)((const char *)holder - offsetof(struct walrus_cursor, holder));
}

/* A cursor that is in no list yet, with one reference. NULL: out of memory. */
struct group_cursor *group_cursor_create(struct walrus_topic *topic, struct group *group);
void group_cursor_acquire(struct group_cursor *cursor);
void group_cursor_release(struct group_cursor *cursor);

static inline const struct job_rules *cursor_rules(const struct group_cursor *cursor)
{
    return group_rules_on(cursor->group, cursor->topic);
}

static inline bool cursor_is_paused(const struct group_cursor *cursor)
{
    return job_rules_are_paused(cursor_rules(cursor));
}

static inline bool cursor_is_ordered(const struct group_cursor *cursor)
{
    return job_rules_are_ordered(cursor_rules(cursor));
}

static inline bool cursor_has_limits(const struct group_cursor *cursor)
{
    return job_rules_have_limits(cursor_rules(cursor));
}

static inline struct walrus_limits cursor_limits_in_force(const struct group_cursor *cursor)
{
    return job_rules_limits(cursor_rules(cursor));
}

/* Whether it exists or is damaged. */
static inline bool group_cursor_is_there(const struct group_cursor *cursor)
{
    return atomic_load(&cursor->exists) || atomic_load(&cursor->lost);
}

/* The cursor comes into being, or goes; its group counts those that there are. */
void group_cursor_set_exists_locked(struct group_cursor *cursor, bool exists);

/* Fills the error and returns WALRUS_E_NO_MEMORY. */
enum walrus_code group_cursor_no_memory(const struct walrus_topic *topic, struct walrus_error *error);

/* The clock of leases: the monotonic one, or on a replica the time of the call. */
uint64_t group_cursor_clock_ns(const struct walrus_log *log);
/* The same clock, but cheaper and up to a few milliseconds behind. It serves for statistics. */
uint64_t group_cursor_coarse_clock_ns(const struct walrus_log *log);
/* What to add to a time of that clock, modulo 2^64, to get nanoseconds since the epoch. */
uint64_t group_cursor_clock_offset_ns(const struct walrus_log *log);

/* The time of that clock for `epoch_ns`, given the offset. The monotonic clock has none before the machine started. */
static inline uint64_t group_cursor_local_time(uint64_t epoch_ns, uint64_t offset_ns)
{
    return epoch_ns > offset_ns ? epoch_ns - offset_ns : 1;
}

/* WALRUS_E_DELETED when the group is no more. Needs the lock. */
enum walrus_code group_cursor_check_locked(const struct group_cursor *cursor, struct walrus_error *error);

/* WALRUS_E_NO_MEMORY while jobs remain whose state the open could not load. Needs the lock. */
enum walrus_code group_cursor_check_loaded_locked(const struct group_cursor *cursor, struct walrus_error *error);

/* The first entry that is not done with: where the cursor may be durable. Needs the lock. */
struct cursor_place group_cursor_low_locked(const struct group_cursor *cursor);
/* The same, once first .. end - 1 are done with, too. */
struct cursor_place group_cursor_low_without_locked(const struct group_cursor *cursor, uint64_t first, uint64_t end);

/* New entries were handed out or passed over. Needs the lock. */
static inline void cursor_advance_locked(struct group_cursor *cursor, const struct walrus_position *after)
{
    cursor->ahead_next += after->sequence - cursor->claims.position.sequence;
    cursor->claims.position = *after;
}

/* What was retained when the position was set may be gone by now. Needs the lock. */
void group_cursor_settle_locked(struct group_cursor *cursor);
/* The totals to store. A crash ends all holds, so held jobs that a trim has removed count as missed. Needs the lock. */
struct queue_totals group_cursor_totals_locked(const struct group_cursor *cursor);
/* What the cursor's times have not followed yet, since nobody follows the clock without a handle. Needs the lock. */
struct claims_clock group_cursor_claims_clock(const struct group_cursor *cursor);
/* Delays run by the monotonic clock. If the system's clock has jumped ahead or the machine has slept, they are
 * corrected. Needs the lock, which group_cursor_unlock() must release. */
void group_cursor_follow_clock_locked(struct group_cursor *cursor);
/* Tells the log's timer of jobs that were orphaned (overdue.h). Needs the lock. */
void group_cursor_note_overdue_locked(struct group_cursor *cursor);
/* Ends the leases that are due. On a replica every call that changes the cursor starts with it, and nothing else ends
 * leases. Needs the lock, which group_cursor_unlock() must release. */
void group_cursor_expire_locked(struct group_cursor *cursor);
/* What is to be handed out again before anything new, by now; NULL: nothing is. Needs the lock, which
 * group_cursor_unlock() is to end. */
const struct outstanding_range *group_cursor_again_locked(struct group_cursor *cursor);
/* The entry that comes next. Likewise. */
uint64_t group_cursor_next_locked(struct group_cursor *cursor);
/* Ends the lock, and wakes others if jobs have become ready: leases have ended, a key is free, or there is room. */
void group_cursor_unlock(struct group_cursor *cursor);

/* After a trim, which may have removed the jobs that held up others. The caller holds no lock. */
void topic_wake_passed(struct walrus_topic *topic);

/*
 * What retention by consumption goes by: the lowest durable position of the topic's cursors; 0 where one is damaged, or
 * has an open handle and does not exist yet. False: there is none, or the retention is the default and only readers
 * have cursors.
 * Needs the topic's lock, and stays true as long as the caller holds it.
 */
bool topic_consumed_locked(const struct walrus_topic *topic, uint64_t *sequence);

#endif
