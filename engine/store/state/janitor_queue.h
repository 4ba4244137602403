/* janitor_queue.h - work that other threads hand to the janitor, which is in retain/janitor.h. */
#ifndef WALRUS_STORE_JANITOR_QUEUE_H
#define WALRUS_STORE_JANITOR_QUEUE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/thread.h"
#include "store/state/topic_state.h"

/* A topic to be looked at for the sake of time alone. */
struct janitor_date {
    uint64_t due_ns;
    struct walrus_topic *topic;
};

struct janitor {
    struct walrus_log *log;
    void *(*run)(void *janitor);                /* the body of the thread; NULL: the log has no threads */
    bool (*clear_now)(struct janitor *janitor); /* used instead of the thread if there is none */
    pthread_mutex_t round_lock;  /* held over a round of work, by the thread or by a caller that needs room */
    uint64_t undo_allowed_bytes; /* round_lock: what undo may keep while the disk is full */
    struct worker_thread worker;
    /* its lock */
    bool started;         /* by janitor_start() */
    bool paused;          /* the thread frees nothing; changed with round_lock held too */
    bool files_due;       /* a segment file may be without blocks */
    bool undo_due;        /* an unlinked topic has expired */
    uint64_t timer_at_ns; /* monotonic: when to move overdue jobs (consume/overdue.h); UINT64_MAX: never */
    uint64_t room_wanted; /* bytes that an append needs, which could not wait for them */
    bool cursors_due;     /* such an append has asked for the cursors to be stored */
    bool all_due;         /* all topics are to be looked at */
    struct block *blocks; /* to be cleared in this order: each names the next in next_gone */
    struct block **blocks_end;
    struct walrus_topic *topics; /* to be looked at */
    struct janitor_date *dates;  /* in no order: they are gone through when the earliest is due */
    size_t date_count;
    size_t date_capacity;
    uint64_t earliest_ns; /* at or before the earliest date */
    uint64_t slept_ns;    /* the clock when the thread last went to sleep with dates ahead */
    uint64_t idle_at_ns;  /* monotonic: when to look for idle files (files/idle_space.h); UINT64_MAX: never */
    uint64_t disk_at_ns;  /* likewise: when to see whether other programs have left the disk low (retain/undo.h) */

    uint64_t budgets_at_ns;         /* likewise: when to plan for the budgets (retain/budget.h) */
    uint64_t unsaved_at_ns;         /* likewise: when to store what found no space (consume/unsaved.h) */
    uint64_t unsaved_ballast_bytes; /* what the ballast held at the last such failure */
};

/* Takes over a block that nobody else knows any more. Takes no lock but its own. */
void janitor_take_block(struct janitor *janitor, struct block *block);
/* A segment file may be without blocks. */
void janitor_note_files(struct janitor *janitor);
/* A segment file has reserved space, and may be idle after `idle_ns`. */
void janitor_note_reserved(struct janitor *janitor, uint64_t idle_ns);
/* The topic may have blocks that nothing keeps. Takes no lock but its own. */
void janitor_note_topic(struct janitor *janitor, struct walrus_topic *topic);
/* Any topic may. */
void janitor_note_all(struct janitor *janitor);
/* A budget may be exceeded. */
void janitor_note_budgets(struct janitor *janitor);
/* Jobs are overdue from that time of the monotonic clock on. */
void janitor_note_overdue(struct janitor *janitor, uint64_t from_ns);
/* A write has found no space with that much ballast. It is to be repeated in `wait_ns`, unless a date is set. */
void janitor_note_unsaved(struct janitor *janitor, uint64_t wait_ns, uint64_t ballast_bytes);
/* Nobody refers to the topic any more. */
void janitor_forget_topic(struct janitor *janitor, struct walrus_topic *topic);

/* These need the janitor's lock. */
void janitor_add_block_locked(struct janitor *janitor, struct block *block);
void janitor_queue_locked(struct janitor *janitor, struct walrus_topic *topic);
void janitor_drop_date_locked(struct janitor *janitor, struct walrus_topic *topic);
void janitor_wake_locked(struct janitor *janitor);

#endif
