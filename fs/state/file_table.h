/*
 * file_table.h - the open files and directories of a mount, by file handle. The kernel gets a small number instead of a
 * pointer, so a handle keeps its meaning across a restart. Thread-safe.
 */
#ifndef WALRUSFS_FILE_TABLE_H
#define WALRUSFS_FILE_TABLE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct file_slot;
struct open_file;

#define FILE_TABLE_CHUNKS 26

struct file_table {
    /* Each chunk is twice as large as the one before it. Chunks never move, so a lookup needs no lock. */
    struct file_slot *_Atomic chunks[FILE_TABLE_CHUNKS];
    pthread_mutex_t mutex; /* guards the rest, and changes of slots */
    uint64_t last_handle;  /* the highest one ever used */
    uint64_t first_free;   /* of the list of free handles below it; 0: none */
};

void file_table_init(struct file_table *table);
void file_table_fini(struct file_table *table);

/* Returns the file's handle, or 0 without memory. */
uint64_t file_table_add(struct file_table *table, struct open_file *file);

/* Adds a file under a handle that is above all used so far, or was removed last. Else false, as without memory. */
bool file_table_add_at(struct file_table *table, struct open_file *file, uint64_t handle);

void file_table_remove(struct file_table *table, uint64_t handle);

/* Takes no lock. NULL for an unknown handle, and for 0. */
struct open_file *file_table_find(struct file_table *table, uint64_t handle);

/* Calls `visit` in the order of handles, with the table locked, until it returns true. Returns whether it did. */
bool file_table_any(struct file_table *table, bool (*visit)(struct open_file *file, void *context), void *context);

#endif
