/*
 * segment_set.h - the segment files of a log and the space for blocks in them.
 *
 * Space is handed out from the front of a file to its back and never twice: a freed block is punched out, and a file
 * whose blocks are all free is removed. So no block ever holds an older block's bytes.
 */
#ifndef WALRUS_STORE_SEGMENT_SET_H
#define WALRUS_STORE_SEGMENT_SET_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus_error.h>

#include "io/io.h"
#include "store/files/sync_point.h"

#define SEGMENT_NAME_BYTES 32u
/* Blocks of topics that sync each append share one file, so that one sync serves all; the others spread over the rest,
 * because the kernel lets one writer at a time into a file. */
#define SEGMENT_PLAIN_LANES 13u
#define SEGMENT_LANE_SYNCED 0u
/* Packs live long and plain blocks do not, so they have files of their own. */
#define SEGMENT_LANE_PACKS SEGMENT_PLAIN_LANES
#define SEGMENT_LANES (SEGMENT_PLAIN_LANES + 1)

struct segment_range {
    uint64_t from, end;
};

/* What recovery saw of a file's space; see filled_holes.h. */
struct found_space {
    struct segment_range *holes; /* between its blocks */
    size_t hole_count;
    size_t hole_capacity;
    uint64_t end; /* of its last block */
};

struct segment {
    uint64_t id;
    struct io_file *file;
    struct sync_point sync;
    /* set->lock */
    uint64_t used_end;     /* blocks fill the file up to here */
    uint64_t reserved_end; /* disk space is reserved up to here */
    uint64_t live_blocks;
    uint64_t live_bytes;
    uint64_t idle_at_ns; /* monotonic: when its reserved space goes, unless a block comes; 0: never */
    struct found_space found;
    bool closed;         /* takes no more blocks */
    bool shared_batches; /* fixed: its header says that parts of batches over several topics may be in it */
    bool holds_packs;    /* fixed: its header says that it is for packs */
    bool unclean_end;    /* found at open: whatever lies beyond used_end is to be cleared before it is used */
    bool holds_damage;   /* found at open: a damaged block header, whose block may be worth keeping: the file stays */
    bool keeps_space;    /* blocks were freed, and the disk has their space until the file goes */
    bool removing;       /* its removal is under way */
    bool off_record;     /* the catalogue does not have it, or no more; the file is to be unlinked */
    struct segment *next_removed;
    uint64_t written_back; /* segment_set_write_back()'s: how far it came */
};

/* Keeps the record of which files there are. */
struct segment_register {
    /* After a file was made durable. Called with the set's lock held. */
    enum walrus_code (*created)(void *context, uint64_t id, struct walrus_error *error);
    /* Before a file is removed; durable on return. No lock is held. */
    enum walrus_code (*removed)(void *context, uint64_t id, struct walrus_error *error);
    /* A file may be without blocks: segment_set_remove_empty() is due. Called with the set's lock held. */
    void (*emptied)(void *context);
    /* A block was made. Called with the set's lock held. */
    void (*grown)(void *context, uint64_t bytes);
    /* The set has reserved enough to be worth idle_space_give_back(). Called with the set's lock held. */
    void (*reserved)(void *context);
    void *context;
};

#define REPLICA_RESERVE_AHEAD_BYTES ((uint64_t)1 << 20)

struct segment_set {
    struct io *io;
    struct segment_register files;
    uint64_t log_id;
    uint64_t reserve_ahead_bytes; /* at most */
    uint64_t ahead_spare_bytes;   /* reserving ahead leaves this free, even for a block that has no limit */
    uint64_t idle_ns;             /* a file that gets no block for so long gives that space back */
    uint64_t segment_bytes;
    struct sync_figures *figures; /* of the log */
    struct journal *journal;      /* of the log; NULL: none */
    _Atomic bool keeps_blocks;    /* no block is cleared any more: see walrus_point_preserve() */
    _Atomic bool cannot_punch;    /* the file system keeps the space of a block that is cleared */
    pthread_mutex_t lock;
    pthread_cond_t creation_ended;
    /* lock */
    struct segment **segments;       /* by growing id */
    struct segment *removed;         /* file and name gone; the structs stay, since syncs may still point to them */
    _Atomic size_t count;            /* may be read without the lock, which is held while space is reserved */
    _Atomic uint64_t reserved_bytes; /* for blocks to come, in all files; likewise */
    size_t capacity;
    uint64_t next_id;
    uint64_t created; /* files, since the open */
    bool is_creating; /* a file is being made, without the lock; until then no lane gets another file */
    bool has_tried_punching;
    bool has_asked_about_ahead;
    struct segment *active[SEGMENT_LANES];
};

void segment_set_init(struct segment_set *set, struct io *io, uint64_t segment_bytes, struct sync_figures *figures,
                      struct journal *journal);
/* Closes the files. */
void segment_set_fini(struct segment_set *set);

void segment_name(uint64_t id, char name[SEGMENT_NAME_BYTES]);
/* False unless `name` is exactly what segment_name() gives for some id. */
bool segment_name_parse(const char *name, uint64_t *id);

/* For recovery, which calls it for each number that anything tells of: no new file gets it, or one below. */
void segment_set_note_number(struct segment_set *set, uint64_t id);

/* For recovery: takes over an open file. Ids must grow from call to call. NULL when out of memory. */
struct segment *segment_set_adopt(struct segment_set *set, uint64_t id, struct io_file *file);

/* The file's header says that the journal may hold what it lacks after a crash: small writes to it may go there. */
void segment_set_use_journal(struct segment_set *set, struct segment *segment);

/* Reverses that, so that each sync is a sync of the file. Call it before the first append. */
void segment_bypass_journal(struct segment *segment);

/*
 * Space for a block of `bytes` (a multiple of BLOCK_ALIGNMENT), reserved on disk and zero. Counts as live. Where
 * the file would have to grow, the file system must keep `spare_bytes` free: WALRUS_E_NO_SPACE else. Without
 * `may_wait` WALRUS_E_WOULD_BLOCK where a file would have to be made, or readied, which takes syncs.
 */
enum walrus_code segment_set_allocate(struct segment_set *set, unsigned lane, uint64_t bytes, uint64_t spare_bytes,
                                      bool may_wait, struct segment **segment, uint64_t *segment_offset,
                                      struct walrus_error *error);

/* Gives a block's space back. False when the block could not be cleared, and so keeps its place: to be tried again, by
 * the next open at the latest. Nobody may read or write the block any more. */
bool segment_set_release(struct segment_set *set, struct segment *segment, uint64_t segment_offset, uint64_t bytes);

/* The same for adjacent blocks of `bytes` in all. */
bool segment_set_release_run(struct segment_set *set, struct segment *segment, uint64_t segment_offset, uint64_t bytes,
                             uint64_t block_count);

/* Sets cannot_punch without clearing a block. It asks the file system once. The caller holds a block of the segment. */
void segment_set_try_punching(struct segment_set *set, struct segment *segment);

/* Removes the files that have no block left and that no lane fills. Waits for syncs, but holds no lock meanwhile. One
 * caller at a time. False when a file could not be removed: to be tried again. */
bool segment_set_remove_empty(struct segment_set *set);

/* NULL: there is none. */
struct segment *segment_set_find(struct segment_set *set, uint64_t id);

/* Calls visit for every segment, with the set's lock held, until it returns false. False then. */
bool segment_set_each(struct segment_set *set, bool (*visit)(struct segment *segment, void *context), void *context);

/* Number of writes, frees and reservations so far: 0 as long as no segment file was changed. */
uint64_t segment_set_changes(struct segment_set *set);

/*
 * Has what came to the segments since the last call written to the disk, a piece at a time, and calls settle() after
 * each until it returns an error. Leaves out files that are made meanwhile. Promises nothing. One caller at a time.
 */
int segment_set_write_back(struct segment_set *set, uint64_t piece_bytes, int (*settle)(void *context), void *context);

/* Starts to write every unsynced segment to the disk, and does not wait for that. Promises nothing. */
void segment_set_write_back_all(struct segment_set *set);

/* Gives back the disk space that is reserved for blocks to come; the files keep their sizes. */
void segment_set_unreserve(struct segment_set *set);

/* The same for one file. */
void segment_unreserve_locked(struct segment_set *set, struct segment *segment);

/* Whether a crash has left space after the file's last block, which goes together with reserved space. */
bool segment_has_leftovers(const struct segment *segment);

/* Makes durable all that was written to any segment before the call. */
[[nodiscard]] enum walrus_code segment_set_sync(struct segment_set *set, struct walrus_error *error);

#endif
