/* topic_state.h - the fields of an open topic. docs/internals/concurrency.md explains the locks. */
#ifndef WALRUS_STORE_TOPIC_STATE_H
#define WALRUS_STORE_TOPIC_STATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>
#include <walrus/walrus_directories.h>

#include "format/catalog_record.h"
#include "store/block/block.h"
#include "store/block/gaps.h"
#include "store/state/job_rules.h"

struct walrus_log;
struct directory_space;
struct group_cursor;
struct topic_faults;
struct topic_ids;
struct watch_list;
struct key_filters;

/* What a topic carries for the janitor. It holds no reference: a topic that is freed leaves the lists. */
struct janitor_note {
    bool known; /* was in a list once */
    /* lock of the janitor */
    bool queued;
    struct walrus_topic *prev, *next; /* in the queue */
    size_t date;                      /* place in dates + 1; 0: none */
};

/* What a topic carries for the packer. Its lists hold no reference either. */
struct topic_packing {
    /* lock of the packer */
    struct walrus_topic **list; /* NULL: it is in none */
    struct walrus_topic *prev, *next;
    uint64_t due_ns;
    /* the topic's lock */
    uint64_t first_index;   /* no block before this one waits to be packed */
    uint64_t seen_sequence; /* the topic's end when the packer last looked at its last block */
    uint64_t packed_bytes;  /* these three as in struct walrus_space */
    uint64_t plain_bytes;
    uint64_t waiting_bytes;
};

/* A segment that holds entries of the topic which are not known durable, or other topics' parts of batches that the
 * topic takes part in; and the ticket of the last write of them. */
struct dirty_segment {
    struct segment *segment;
    uint64_t ticket;
};

/* A sample of "up to this entry the segment's ticket was that": tells the durable horizon when nobody waits for syncs.
 */
struct durable_probe {
    struct segment *segment; /* NULL: none */
    uint64_t ticket;
    uint64_t sequence;
};

/* A place between two records of the topic. */
struct topic_place {
    uint64_t block_index;
    uint64_t place; /* 0: none */
};

/* Where the topic's first retained entry is kept: a slot of the cursor file. */
struct head {
    bool on_record; /* the catalogue says that there is one */
    bool has_slot;
    uint64_t slot;
    uint64_t generation; /* of the slot's newest copy */
};

#define UNDO_EXPIRED_NS UINT64_C(1) /* block.consumed_ns of a block that goes at the janitor's next look */
#define UNDO_HELD_NS UINT64_MAX     /* topic_undo.since_ns of a topic that stays until it is purged */

/* What undo keeps of a topic: its first blocks, or all of it once it is unlinked. */
struct topic_undo {
    size_t block_count; /* the topic's lock: so many blocks have a consumed_ns */
    bool awaits_group;  /* likewise: the last partition_hold() has seen a group that was never used */
    /* changed under both the names lock and the topic's lock */
    uint64_t since_ns; /* 0: the topic is not unlinked */
    uint64_t bytes;
    /* names lock; meaningful while the topic is unlinked */
    uint64_t deleted_ns;
    uint64_t record_number;          /* of the catalog record that unlinked it; set by recovery only */
    struct walrus_attributes parent; /* for namespaces that a restore has to create */
    uint32_t partitions;             /* of its namespace; 0: it was no partition */
    uint64_t namespace_ns;           /* when that partitioned namespace was created */
    bool purging;
    struct walrus_topic *prev, *next;
};

/* A name that a topic has or had. Other threads may still be reading an old one, so all live as long as the topic. */
struct topic_name {
    struct topic_name *former;
    char text[];
};

/* Where the next append goes. */
struct topic_writer {
    struct block *tail; /* where the next record goes; NULL: a new block first */
    uint64_t tail_place;
    uint64_t next_sequence;
    uint64_t next_offset;
    uint64_t next_block_index;
    uint64_t room_bytes; /* for more blocks of the append that makes some (options.topic_bytes_max) */
    bool must_not_wait;  /* what the append that has its turn was told (WALRUS_NONBLOCK) */
    bool may_draw;       /* likewise (APPEND_MAY_DRAW) */
    bool has_stepped;    /* since open: an append has found the clock behind (topic_clock.c) */
    uint64_t append_ns;  /* time of the newest append, also of one that failed: times never go back within a topic */
    struct durable_probe probe;
    bool leaving;         /* its deletion has begun: it takes part in no more batches over several topics */
    bool shared;          /* it took part in one since the log was opened */
    uint64_t last_shared; /* number of the newest one that waited for its sync (batch_order.h), or 0 */
    uint64_t shared_end;  /* the sequence after the newest one */
    bool appended;        /* since open: a durable mark at close is worth its write */
    /* copy_place.h */
    uint64_t copy_version; /* of the place, while it is open; otherwise 0 */
    bool has_unsaved_place; /* or another note that must be durable before the next entry */
    /* remains.h */
    bool may_have_remains; /* of an unfinished write, after the end; the tail is then NULL or empty */
    struct block *dropped; /* owned: the blocks that recovery found after the end, linked by next_gone */
};

/* The end of a topic, as readers see it. */
struct topic_end_of_stream {
    uint64_t sequence;
    uint64_t offset;
    uint64_t time_ns; /* of the last entry */
};

/* The first retained entry. Changed under trim_lock too (retain/head.h). */
struct topic_first {
    _Atomic uint64_t sequence; /* may be read without a lock */
    uint64_t offset;
    uint64_t planned; /* the sequence that retention is about to move to, or 0; no cursor is set before it */
};

struct topic_blocks {
    struct block **items; /* by growing first_sequence */
    size_t count;
    size_t capacity;
    uint64_t bytes; /* disk space of all of them */
};

/* Freed entries that are still readable (topic/linger.h). */
struct topic_linger {
    uint64_t holders[2];        /* of WALRUS_LINGER_RETENTION, and of WALRUS_LINGER_TRIMS */
    struct topic_blocks blocks; /* they lead up to the topic's first block */
    uint64_t first_sequence;    /* of the oldest such entry */
    uint64_t first_offset;
    uint64_t freed_ns; /* when the head last moved, by the monotonic clock; 0: nothing lingers */
};

/* Segments with writes that the topic needs and that may not be durable. */
struct topic_dirty {
    struct dirty_segment *items; /* oldest first */
    size_t count;
    size_t capacity;
};

/* A topic whose producers or ids have changed since the log was last closed (write/derived.h). */
struct topic_replay {
    _Atomic bool is_listed;
    _Atomic uint64_t from;            /* as in its durable NOTE_REPLAY */
    struct walrus_topic *prev, *next; /* lock of the producers */
};

/* The setting `unique`, and its state (write/unique.h). */
struct topic_unique {
    _Atomic uint32_t time_ms; /* 0: off; changed under the names lock and append_lock */
    struct topic_ids *ids;    /* append_lock; NULL until there is one */
    _Atomic uint64_t id_count;
    _Atomic uint64_t repeat_count;
};

/* The settings of a queue's own group (topic/topic_queue.h). Changed under the names lock and the topic's lock. */
struct topic_queue {
    struct catalog_queue stored;
    char *dead_letter;  /* owned; as in the catalog record, or NULL */
    _Atomic bool is_on; /* these two repeat `stored` for those who hold neither lock */
    struct job_rules rules;
};

/* The end of a replica's topic, noted while its entries were ahead of the cluster's time. See retention.c. */
struct topic_sighting {
    uint64_t sequence;
    uint64_t newest_ns; /* the time of the entry before it */
    uint64_t monotonic_ns;
};

/* The eras after the first, in order. See topic/eras.h. Changed under append_lock and the lock. */
struct topic_eras {
    struct topic_era {
        uint64_t stored_ns; /* where it begins */
        uint64_t clock_ns;
        uint64_t sequence; /* no entry from here on is of an earlier era */
    } * items;
    size_t capacity;
    _Atomic size_t count;
};

/* The last search for expired entries within a block: those before `sequence` are older than `time_ns`. */
struct topic_age_cut {
    uint64_t time_ns;
    uint64_t sequence;
    uint64_t offset;
};

/* What the retention that the open has set frees at once. Fixed after the open. */
struct topic_expired {
    uint64_t entry_count;
    uint64_t stream_bytes;
};

/* The topic's part in the sums of the namespaces above it (topic/directory_space.h), and in their budgets. */
struct topic_share {
    struct directory_space *directory; /* the nearest one; nullptr while the topic has no name */
    uint64_t bytes;                    /* these two as the sums have them */
    uint64_t waiting_bytes;
    bool is_surveyed;      /* by a plan (retain/budget.h); false once its place or retention has changed */
    uint64_t cut_sequence; /* where a plan wants it to begin, or 0 */
};

/* What is known of the topic's dead letters (retain/letter_hold.h). */
struct topic_letters {
    atomic_bool was_appended;                  /* one was, since the log was opened; set before that append */
    atomic_bool has_read_last, last_is_letter; /* of the entries that the log had at its open */
    /* the topic's lock */
    bool is_found;        /* the entry `checked_end` is one */
    uint64_t checked_end; /* no retained entry before it is one */
};

/* The logged times of some entries, in whole seconds. It starts as zeros. */
struct span_bounds {
    uint64_t entry_count;
    uint64_t oldest_s;
    uint64_t newest_s;
    bool steps_back; /* an entry is much older than an earlier one */
};

/* The first entries of a span that is not complete (read/logged_index.h). */
struct begun_span {
    uint64_t span;
    struct span_bounds bounds;
};

struct walrus_topic {
    struct walrus_log *log;
    uint64_t id;
    _Atomic(const char *) name; /* the text of one of `names`; changed under the names lock */
    struct topic_name *names;   /* names lock */
    uint64_t created_ns;
    uint64_t named_ns;           /* names lock; as in its catalog record */
    struct name_turn *turns;     /* names lock; its former names (topic/former_names.h) */
    atomic_bool has_turns;       /* may be read without the lock */
    atomic_bool was_rotated; /* likewise, and only for an unlinked topic: it is a rotation that readers of a name get */
    uint64_t recovered_sequence; /* next_sequence when the log was opened */
    struct gap_list gaps;        /* entries that are gone; as it was when the log was opened */
    /* Changed under names lock and append_lock while the topic is empty, which no reader of entries finds it. */
    enum walrus_framing framing;
    uint32_t delimiter_bytes; /* 0 or 1 */
    char delimiter;
    bool drops_unfinished; /* names lock */
    bool is_framing_guessed; /* names lock; see WALRUS_FRAMING_IS_GUESSED */

    _Atomic uint32_t references;          /* handles and the table's own */
    _Atomic bool deleted;                 /* name gone */
    _Atomic uint64_t catalog_ticket;      /* of the newest catalogue record that the topic's entries need; only grows */
    _Atomic bool batch_running;           /* a batch has append_lock: for appends that rather fail than wait for one */
    _Atomic bool refuses;                 /* after a failed sync: no appends until the log is opened anew */
    _Atomic(struct watch_list *) watches; /* NULL until somebody watches; set under the lock (watch.h) */
    struct key_filters *key_filters;      /* NULL until somebody searches; guarded by the lock (key_filters.h) */
    _Atomic uint64_t sync;                /* topic_own_sync(); changed under the names lock */
    _Atomic uint64_t inherited_sync;      /* likewise: that of `inherited` */
    _Atomic uint64_t partition_of;        /* the id of its partitioned namespace, or 0; changed under the names lock */

    _Atomic uint64_t block_span_ns; /* under an age limit, a block takes entries for only so long; else 0 */
    struct topic_expired expired_by_open;

    /* names lock of the log */
    struct walrus_attributes attributes;
    struct walrus_retention retention; /* may be INHERIT; changed under `lock` too, so that either will do to look */
    uint64_t retention_bytes;          /* likewise; a size limit beside the topic's own age limit, or 0 */
    struct walrus_directory_settings inherited; /* likewise; of the namespaces above it (directory_settings.h) */
    char *annotation;                           /* owned; NULL if it is empty */

    pthread_mutex_t trim_lock;
    /* trim_lock */
    struct head head;

    pthread_mutex_t append_lock;
    struct topic_writer writer; /* append_lock */

    pthread_mutex_t lock;
    /* lock; never held over I/O */
    struct topic_blocks blocks;
    struct topic_share share;
    struct topic_first first;
    struct topic_linger linger;
    struct topic_end_of_stream visible; /* readers see the entries below */
    struct topic_dirty dirty;
    uint64_t due_offset;            /* retention looks when the end of what readers see reaches it */
    uint64_t slow_from_ns;          /* the topic's time when it began to go slowly (topic_now_locked()), */
    _Atomic uint64_t slow_since_ns; /* and the monotonic clock's; 0: it does not. Read anywhere */
    struct topic_eras eras;
    _Atomic bool has_logged_times; /* read/logged_index.h; set before the first such entry, and never cleared */
    struct begun_span begun_span;
    struct topic_sighting sighting;
    struct topic_age_cut age_cut;
    _Atomic uint64_t durable_sequence; /* changed under the lock, read anywhere; entries below survive power loss */
    struct topic_place durable_place;  /* so do the records before it; only rounds keep it up to date (topic/sync.h) */
    uint64_t blotted_from;             /* entries from here on were overwritten after a failed sync; UINT64_MAX: none */
    uint64_t damages;                  /* that recovery met */
    uint64_t damages_read;             /* others, that reads have met since */
    struct topic_faults *faults;       /* NULL: nothing went wrong yet */
    struct group_cursor *cursors;      /* one for each group that handles are or were open for; owned by the topic */
    uint64_t hold_notice_ns;           /* monotonic; job_hold.c gives no further notice before this time */

    struct topic_letters letters;
    struct topic_undo undo;
    struct janitor_note janitor;
    struct topic_packing packing;
    struct topic_replay replay;
    struct topic_unique unique;
    struct topic_queue queue;
};

static inline bool topic_is_queue(const struct walrus_topic *topic)
{
    return atomic_load_explicit(&topic->queue.is_on, memory_order_acquire);
}

/* Deleted, and not even read under a former name. */
static inline bool topic_is_given_up(const struct walrus_topic *topic)
{
    return atomic_load(&topic->deleted) && !atomic_load(&topic->has_turns);
}

#endif
