/* log_state.h - the state that all parts of an open log share. */
#ifndef WALRUS_STORE_LOG_STATE_H
#define WALRUS_STORE_LOG_STATE_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "base/error.h"
#include "format/mark_record.h"
#include "io/ballast.h"
#include "io/io.h"
#include "store/block/frame_cache.h"
#include "store/files/catalog.h"
#include "store/files/cursor_file.h"
#include "store/files/journal.h"
#include "store/files/notes.h"
#include "store/files/position_file.h"
#include "store/files/segment_set.h"
#include "store/state/batch_order.h"
#include "store/state/flusher.h"
#include "store/state/janitor_queue.h"
#include "store/state/marker.h"
#include "store/state/packer_queue.h"

#define LOG_SPARE_BUFFERS 8

/* What recovery met; fixed after the open. */
struct recovery_findings {
    uint64_t torn_tails;
    uint64_t batches_dropped;
    uint64_t damages;
    uint64_t adopted;
    uint64_t took_ns;
    uint64_t walked_bytes; /* of blocks whose records were looked at */
    char note[200];        /* the first finding */
};

/* Counters that threads of different topics seldom share: each on another cache line. */
#define LOG_COUNTER_STRIPES 32u

struct log_counter {
    _Atomic uint64_t entries;
    _Atomic uint64_t stream_bytes;
    char apart[48];
};

/* What topics without settings of their own go by (log_settings.c). */
struct log_settings {
    pthread_mutex_t change_lock; /* held by who changes them */
    pthread_mutex_t lock;        /* retention */
    struct walrus_retention retention;
    _Atomic uint64_t sync; /* in one word, as that of a topic */
};

struct table_node;
struct walrus_budget;

struct topic_table {
    pthread_mutex_t lock; /* the "names lock" */
    pthread_cond_t rename_ended;
    /* lock */
    struct table_node *nodes;      /* hash by whole name; "" is the root */
    struct table_node *root;       /* constant */
    struct table_node *budgets;    /* the nodes that have one (topic/budget_table.h) */
    _Atomic uint64_t budget_count; /* may be read without the lock */
    struct table_node *ids;        /* hash of the topics by id; NULL until somebody looks an id up */
    _Atomic uint64_t topic_count;  /* may be read without the lock */
    uint64_t namespace_count;      /* the root apart */
    struct walrus_topic *unlinked; /* restorable topics, oldest first (retain/unlinked.h) */
    uint64_t unlinked_count;
    struct former_name *former_names; /* hash by name (topic/former_names.h) */
    _Atomic uint64_t loss_count;      /* of all of those; may be read without the lock */
    uint64_t next_id;
    bool has_unrecorded; /* recovery met or made a name that the catalogue lacks */
    bool is_renaming;    /* a rename or a successor is being made durable, and other changes of names wait */
};

struct clean_mark {
    struct mark_state state; /* of the mark that this open began with; mark_id is 0 where something was written since */
    _Atomic uint64_t written; /* marks, since the open */
};

/* The undo settings, and what is kept under them (retain/undo.h). */
struct log_undo {
    _Atomic bool configured;
    _Atomic uint64_t time_ms;
    _Atomic uint64_t bytes_max;
    _Atomic uint64_t consumed_bytes;
    _Atomic uint64_t deleted_bytes;
    _Atomic uint64_t deleted_count;  /* of the topics in deleted_bytes */
    _Atomic uint64_t held_bytes;     /* of unlinked topics that never expire */
    _Atomic uint64_t tight_until_ns; /* monotonic: see undo_disk_is_tight() */
    _Atomic uint64_t releases;       /* blocks and topics that were kept and have been freed */
    _Atomic uint64_t leaving_bytes;  /* of those, until the disk has their space back */
    void (*_Atomic notice)(const char *topic, bool is_deleted); /* of walrus_undo_set_notice() */
    /* These two are from walrus_replica_set_room(). */
    _Atomic uint64_t missing_for_appends_bytes;
    _Atomic uint64_t missing_on_a_node_bytes;
};

/* What the plans for all budgets share (retain/budget.h). The times are monotonic. */
struct log_budgets {
    pthread_mutex_t listing_lock;      /* held over walrus_expiry_list(); before all other locks */
    _Atomic uint64_t retry_at_ns;      /* when to plan although nothing has grown; UINT64_MAX: never */
    _Atomic uint64_t no_room_until_ns; /* they had nothing to give to a full disk, and are not asked before this time */
    atomic_bool cluster_lacks_room;    /* of walrus_replica_check_budgets() */
    void (*_Atomic notice)(const struct walrus_budget *budget);
};

/* What a full disk needs (retain/room.h). */
struct log_room {
    struct ballast ballast;
    atomic_bool is_settled;        /* recovery has ended, so the ballast may grow */
    atomic_bool cursors_lag;       /* a cursor may have come further than its slot since cursors_store_progress() */
    atomic_bool tails_are_due;     /* a cursor may have finished a last block since retention_close_finished() */
    _Atomic uint64_t growth_bytes; /* of the newest block, which its topic may not have yet */
    _Atomic uint64_t id_chunks;    /* of all unique topics */
    _Atomic uint64_t ids_due_ms;   /* after this time the ids may need less ballast; 0: never */
    _Atomic uint64_t gains;        /* counts the events after which a refused call may find room */
    _Atomic uint64_t refused_ns;   /* monotonic: when an append last found no room; 0: one has found some since */
    _Atomic uint64_t refused_free_bytes; /* what the disk had then */
    pthread_mutex_t cursors_lock;        /* held over cursors_store_progress(); before all other locks */
    pthread_mutex_t packing_lock;        /* guards the next two; no other lock is taken under it */
    struct walrus_topic *packing_topic;  /* of the block that the packer has taken last and still holds, or NULL */
    uint64_t packing_end_sequence;       /* of that block */
};

/* What moves overdue jobs to their dead-letter topics (consume/overdue.h). */
struct log_timer {
    _Atomic uint64_t due_ns; /* by the cursors' clock; no job is overdue earlier. UINT64_MAX: none will be */
    /* walrus_consumers_expire(). The store cannot name it, so the API sets it before any job can be overdue. */
    enum walrus_code (*_Atomic expire_itself)(struct walrus_log *log, struct walrus_error *error);
    pthread_mutex_t call_lock;                 /* guards the next three, and is held over the janitor's call */
    enum walrus_code (*expire)(void *context); /* of walrus_consumers_set_timer() */
    void *context;
    bool is_stopped;
    pthread_mutex_t round_lock; /* held over a round of moves and their reports; after `call_lock` */
    /* Held over the moves of one cursor, but not over their report, whose reader may wait for a point's capture. */
    pthread_mutex_t move_lock; /* after `round_lock`, and before all other locks */
};

/* How topics reach the parts of the store above them. Set when the log is opened. */
struct log_hooks {
    void (*detach_topic)(struct walrus_topic *topic); /* frees its cursors and watches; NULL in an inspection */
    bool (*consumed_locked)(const struct walrus_topic *topic, uint64_t *sequence); /* topic_consumed_locked() */
    void (*make_writable)(struct walrus_log *log);                                 /* ends awaits_change */
    void (*unlock_limited)(struct group_cursor *cursor, bool wakes_topic);         /* limits_unlock() */
};

/* A backup may have the only copy of entries that its retention no longer keeps, so it frees none by itself. */
enum log_use : uint8_t {
    LOG_IN_USE,
    LOG_IS_BACKUP,    /* nothing was appended since the directory received its point */
    LOG_ENTERING_USE, /* something was, and the janitor has yet to look at all topics */
};

struct walrus_log {
    struct io *io;
    struct log_hooks hooks;
    struct walrus_options options; /* strings are not kept; sync and retention: as they were at the open */
    struct log_settings settings;
    struct log_undo undo;
    void (*_Atomic hold_notice)(const char *topic, const char *group); /* of walrus_retention_set_notice() */
    struct log_budgets budgets;
    struct log_room room;
    _Atomic int read_only_errno; /* why nothing can be changed (`io` is a frozen overlay then), or 0 */
    _Atomic bool awaits_change;  /* WALRUS_READ_UNTIL_CHANGED, and nothing was changed yet */
    pthread_mutex_t thaw_lock;   /* held to end that; before the janitor's and the marker's lock */
    bool is_replica;             /* constant: opened by walrus_open_replica() */
    _Atomic bool has_had_point;  /* of a replica: a point has held the blocks that the open found */
    _Atomic enum log_use use;
    bool is_new;                /* constant: this open has created the log */
    struct io *small_io;        /* constant: for the catalog, the cursors and the queue file; a mirror in a replica */
    _Atomic uint64_t agreed_ns; /* of walrus_replica_set_time(); 0: the clock counts */
    atomic_bool replica_forwards_dead_letters;
    atomic_uint replica_level;
    uint64_t log_id;
    _Atomic uint64_t salts; /* of the blocks that are made: random at the open, then moved on for each */
    struct catalog catalog;
    bool catalog_damaged; /* constant: records are lost, so retention frees nothing: they may have said what to keep */
    unsigned births; /* lock_file_births at the open: a child that was forked since has none of the log's threads */
    struct journal journal;
    struct segment_set segments;
    struct position_file positions;
    struct cursor_file cursors;
    struct topic_table names;
    struct notes notes;
    struct producer_table *producers;
    struct group_table *groups;
    struct queue_file *queue; /* part of `groups`; NULL until it is loaded */
    /* Called before a topic gets a block of `bytes`; NULL until the log is open. */
    void (*before_growth)(struct walrus_log *log, uint64_t bytes);
    struct system_clock *clock; /* converts the times of leases and delays */
    struct cursor_worker *cursor_worker;
    struct flusher flusher;
    struct janitor janitor;
    struct log_timer timer;
    struct packer packer;
    struct frame_cache frames;
    struct batch_order batch_order;
    struct clean_mark mark;
    struct marker marker;
    struct recovery_findings findings;
    _Atomic uint64_t batches;
    struct sync_figures syncs;
    _Atomic uint64_t checkpoints;
    _Atomic uint64_t freed_blocks;
    _Atomic uint64_t freed_bytes;
    _Atomic uint64_t lingering_bytes; /* of blocks that have lingered and are not cleared yet */
    _Atomic uint64_t block_count;     /* of those in the topics' lists */
    _Atomic uint64_t block_bytes;
    _Atomic uint64_t packed_bytes; /* these three are the sums of struct topic_packing */
    _Atomic uint64_t packed_plain_bytes;
    _Atomic uint64_t waiting_bytes;
    struct log_counter appended[LOG_COUNTER_STRIPES]; /* by the topic's id */
    _Atomic(void *) spare_buffers[LOG_SPARE_BUFFERS]; /* staging areas kept from call to call */
};

static inline struct group_table *log_groups(const struct walrus_log *log)
{
    return log->groups;
}

static inline struct cursor_worker *log_cursor_worker(const struct walrus_log *log)
{
    return log->cursor_worker;
}

/* For whatever is about to change the log: the error, if it stays read-only. */
static inline enum walrus_code log_check_writable(struct walrus_log *log, struct walrus_error *error)
{
    if (atomic_load(&log->read_only_errno) == 0)
        return WALRUS_OK;
    if (atomic_load(&log->awaits_change))
        log->hooks.make_writable(log);
    int reason = atomic_load(&log->read_only_errno);
    return reason == 0 ? WALRUS_OK : error_system(error, reason, "the log was opened read-only");
}

struct walrus_sync_policy log_sync_policy(const struct walrus_log *log);
/* WALRUS_RETAIN_DEFAULT is returned as WALRUS_RETAIN_CONSUMED. */
struct walrus_retention log_retention(struct walrus_log *log);
bool log_retention_is_default(struct walrus_log *log);

static inline bool log_undo_is_on(const struct walrus_log *log)
{
    return atomic_load(&log->undo.time_ms) > 0 && atomic_load(&log->undo.bytes_max) > 0;
}

static inline bool log_is_backup(const struct walrus_log *log)
{
    return atomic_load(&log->use) == LOG_IS_BACKUP;
}

/* Call it for each append, also one that finds no room. Takes no lock but the janitor's. */
static inline void log_note_use(struct walrus_log *log)
{
    if (log_is_backup(log) &&
        atomic_compare_exchange_strong(&log->use, &(enum log_use){LOG_IS_BACKUP}, LOG_ENTERING_USE))
        janitor_note_all(&log->janitor);
}

/* See walrus_replica_set_level(). A log that is no replica follows the newest rules. */
static inline bool log_has_level(const struct walrus_log *log, unsigned level)
{
    return !log->is_replica || atomic_load(&log->replica_level) >= level;
}

/* Whether groups can be ordered, and the header WALRUS_NOT_BEFORE counts. */
static inline bool log_schedules_jobs(const struct walrus_log *log)
{
    return log_has_level(log, 3);
}

/* Whether the calls of walrus_jobs.h work. */
static inline bool log_steers_jobs(const struct walrus_log *log)
{
    return log_has_level(log, 4);
}

/* Some cursor has jobs that are overdue from that time on. On a replica, only a stamped call may move them. */
static inline void log_note_overdue(struct walrus_log *log, uint64_t from_ns)
{
    uint64_t due_ns = atomic_load(&log->timer.due_ns);
    while (from_ns < due_ns && !atomic_compare_exchange_weak(&log->timer.due_ns, &due_ns, from_ns))
        ;
    if (!log->is_replica)
        janitor_note_overdue(&log->janitor, from_ns);
}

static inline void log_fit_ballast(struct walrus_log *log)
{
    atomic_store(&log->room.growth_bytes, 0);
    ballast_fit(&log->room.ballast);
}

static inline void log_note_gain(struct walrus_log *log)
{
    atomic_fetch_add(&log->room.gains, 1);
}

/* What undo keeps and could free. */
static inline uint64_t log_undo_bytes(const struct walrus_log *log)
{
    return atomic_load(&log->undo.consumed_bytes) + atomic_load(&log->undo.deleted_bytes);
}

/* Undo has given the block up. A reader, lingering or a point may still hold it. */
static inline void log_note_leaving(struct walrus_log *log, struct block *block)
{
    block->leaving_bytes = block->disk_bytes;
    atomic_fetch_add(&log->undo.leaving_bytes, block->disk_bytes);
}

/* Marks the error as one of topics_max or topic_bytes_max, which free disk space does not cure. Returns `code`. */
static inline enum walrus_code log_quota_error(struct walrus_error *error, enum walrus_code code, uint64_t sequence)
{
    error_place(error, WALRUS_NOWHERE, WALRUS_NOWHERE, sequence);
    return code;
}

/* A file system's EDQUOT names a segment, or no place at all. */
static inline bool log_is_quota_error(const struct walrus_error *error)
{
    return error->system_errno == EDQUOT && error->segment == WALRUS_NOWHERE && error->sequence != WALRUS_NOWHERE;
}

/* walrus_sync() */
[[nodiscard]] enum walrus_code log_sync(struct walrus_log *log, struct walrus_error *error);

static inline void log_count_entries(struct walrus_log *log, uint64_t topic_id, uint64_t entries, uint64_t stream_bytes)
{
    struct log_counter *counter = &log->appended[topic_id % LOG_COUNTER_STRIPES];
    atomic_fetch_add_explicit(&counter->entries, entries, memory_order_relaxed);
    atomic_fetch_add_explicit(&counter->stream_bytes, stream_bytes, memory_order_relaxed);
    log_note_use(log);
}

/* At least `size` bytes (*capacity says); NULL when out of memory. Given back with log_give_buffer(). */
void *log_take_buffer(struct walrus_log *log, size_t size, size_t *capacity);
void log_give_buffer(struct walrus_log *log, void *buffer);
/* Frees those that were given back. */
void log_free_spare_buffers(struct walrus_log *log);

#endif
