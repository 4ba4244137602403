/*
 * kept_file.h - keeps an open file's block of the ledger (-o revive) up to date.
 *
 * Locking the file marks the block as busy. Unlocking it stores the file's new state, which ends the mark. So after a
 * kill, a block that is not busy is exact, and it names the last write that it includes.
 */
#ifndef WALRUSFS_KEPT_FILE_H
#define WALRUSFS_KEPT_FILE_H

#include <stdbool.h>
#include <stdint.h>

#include "fs/revive/ledger.h"

struct open_file;

/* Guarded by the file's mutex. */
struct kept_file {
    struct ledger_block *block;            /* NULL without -o revive */
    struct ledger_marks marks;             /* what the block gets at the next unlock */
    void (*store)(struct open_file *file); /* writes a new version of the block; NULL: the state never changes */
    bool is_unchanged;                     /* a handler says that only the marks have changed under this lock */
};

/* For open_file.c, if there is a block. */
void kept_file_locked(struct kept_file *kept);
void kept_file_unlocking(struct kept_file *kept, struct open_file *file);

/* Stores the state of a locked file now, before a step that a successor must know of. */
void kept_file_store_now(struct kept_file *kept, struct open_file *file);

/* True if the calling thread has the file locked. */
bool kept_file_is_locked_here(const struct kept_file *kept);

/* The state includes this WRITE, which gets `status` as its answer. EINPROGRESS: the answer is not known yet. */
static inline void kept_file_note_write(struct kept_file *kept, uint64_t unique, int status)
{
    atomic_store_explicit(&kept->marks.write, unique, memory_order_relaxed);
    atomic_store_explicit(&kept->marks.write_status, status, memory_order_relaxed);
}

/* The state includes this READ of a consuming file, which gets `bytes`. It must be stored before the answer goes out.
 */
static inline void kept_file_note_taken(struct kept_file *kept, uint64_t unique, size_t bytes)
{
    kept->marks.read = unique;
    kept->marks.read_bytes = (uint32_t)bytes;
    kept->marks.flags = 0;
}

/* For a READ that changes only the position of a locked file, and can be repeated. It spares the block a new version.
 */
static inline void kept_file_note_position(struct kept_file *kept, uint64_t end)
{
    kept->is_unchanged = true;
    if (kept->block != nullptr && ledger_is_on()) {
        atomic_store_explicit(&kept->block->marks.read_end, end, memory_order_relaxed);
    }
}

static inline void kept_file_note_read(struct kept_file *kept, uint64_t end)
{
    if (kept->store == NULL && kept->block != NULL && ledger_is_on()) {
        atomic_store_explicit(&kept->block->marks.read_end, end, memory_order_relaxed);
    }
}

#endif
