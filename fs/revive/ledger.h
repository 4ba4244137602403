/*
 * ledger.h - the memory of a mount with -o revive that outlives its daemon: one block for each node, open file and
 * unanswered request, and one for the locks. Most blocks hold the records of a restart (handover.h) in their brief
 * form.
 *
 * A kill at any instruction leaves the old or the new version of a block. A process has one ledger at most. Without
 * one, or while it is paused, the calls that change it do nothing. All calls are thread-safe unless they say otherwise.
 */
#ifndef WALRUSFS_LEDGER_H
#define WALRUSFS_LEDGER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct handover;

/*
 * A daemon of another version may read all that follows. Raise LEDGER_LAYOUT in ledger.c with any change, except for a
 * new type at the end: a daemon frees the blocks of a type that it does not know.
 */
enum ledger_type {
    LEDGER_FREE,
    LEDGER_REQUEST,
    LEDGER_NODE_IDS, /* the next id, and the opens that were sent to another node */
    LEDGER_NODE,
    LEDGER_FILE,
    LEDGER_REPLAY,
    LEDGER_LOCKS,
    LEDGER_LINE, /* kept_line.h */
};

/* What an open file changes in place, too often to write a new version for it. */
struct ledger_marks {
    _Atomic uint64_t write; /* the last WRITE whose effect the block includes */
    uint64_t read;          /* likewise for READ, if it takes entries. Of a node: its lookups in an interim */
    uint64_t opened;        /* the request that opened the file */
    _Atomic uint64_t poll_handle;
    _Atomic uint64_t read_end; /* after reads that have changed nothing else; 0: as in the block */
    _Atomic int32_t write_status;
    uint32_t read_bytes;
    _Atomic uint32_t is_busy; /* a thread has the file locked, so the block may be out of date */
    uint32_t flags;
};

struct ledger_block {
    _Atomic uint32_t type; /* stored last */
    uint32_t size_shift;
    uint64_t generation;
    uint64_t version;
    uint64_t key;
    uint64_t length;
    struct ledger_marks marks;
    struct ledger_block *next; /* for the lists of the current process */
    _Alignas(8) unsigned char bytes[];
};

struct ledger_header {
    uint64_t layout;
    _Atomic uint64_t end;        /* of the blocks */
    _Atomic uint64_t generation; /* blocks of other generations are garbage, except requests */
    _Atomic uint64_t revivals;
    _Atomic uint32_t receiving; /* 1 + the buffer that the device is being read into; or 0 */
    _Atomic uint32_t is_full;   /* a change could not be stored, so the mount cannot be revived */
    _Atomic uint32_t read_only;
    uint32_t keeper;                        /* its process id */
    _Alignas(8) unsigned char client[3968]; /* of a remote mount: its struct client_identity */
};

/* The same memory file has room for the buffers of pending.h from here on. */
#define LEDGER_BYTES ((size_t)2 << 30)
#define LEDGER_FILE_BYTES ((uint64_t)8 << 30)

extern atomic_bool ledger_records;

/* True if changes are recorded now. */
static inline bool ledger_is_on(void)
{
    return atomic_load_explicit(&ledger_records, memory_order_relaxed);
}

/* ---- the life of a ledger; only while no other thread uses it ---- */

/* Both return 0 or an errno, and leave the ledger paused. ledger_attach() takes `fd` over; EPROTO: another layout. */
int ledger_create(void);
int ledger_attach(int fd);
void ledger_detach(void);

/* -1 and NULL without a ledger. */
int ledger_fd(void);
struct ledger_header *ledger_header(void);

/* For the keeper, which does not map the ledger. */
bool ledger_file_is_full(int fd);

/* The blocks that ledger_attach() found, by type and then by key. Valid until ledger_commit_generation(). */
struct ledger_block *const *ledger_found(enum ledger_type type, size_t *count);
const struct ledger_block *ledger_find(enum ledger_type type, uint64_t key);

/* A daemon writes its whole state between these two calls. Until the second, a successor sees the old state. */
void ledger_begin_generation(void);
void ledger_commit_generation(void);

/* Stops recording, so that freeing the state for a restart leaves its blocks. */
void ledger_pause(void);

/* ---- blocks ---- */

/* Locks the ledger and returns an empty draft that takes `limit` bytes. Take no lock until ledger_put(). */
struct handover *ledger_draft(size_t limit);

/* Replaces *block, which may be NULL, with the draft, and unlocks the ledger. `marks` may be NULL. */
void ledger_put(struct ledger_block **block, enum ledger_type type, uint64_t key, const struct ledger_marks *marks);

/* Removes *block, which may be NULL, and clears the pointer. */
void ledger_drop(struct ledger_block **block);

/* ---- for pending.c, which fills its blocks itself ---- */

void ledger_lock(void);
void ledger_unlock(void);

/* NULL if the ledger is full. The block counts once its type is stored. */
struct ledger_block *ledger_allocate_locked(uint64_t key, size_t length);
void ledger_free_locked(struct ledger_block *block);

#endif
