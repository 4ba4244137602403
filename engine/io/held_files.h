/*
 * held_files.h - the files that a backend has open, with the names that they should have.
 *
 * Writes and syncs go on succeeding when somebody deletes an open file or puts another in its place, but the next open
 * of the log would not find them. The backend notes here each name that it opens, renames or removes,
 * so any other difference from the directory is somebody else's work.
 */
#ifndef WALRUS_IO_HELD_FILES_H
#define WALRUS_IO_HELD_FILES_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>

struct held_file {
    int fd;
    char *name; /* NULL once the backend has removed or replaced it */
    struct held_file *prev;
    struct held_file *next;
};

struct held_files {
    pthread_mutex_t mutex; /* guards the list and its names */
    struct held_file *list;
};

void held_files_init(struct held_files *files);
void held_files_fini(struct held_files *files);

/* Returns false without memory. */
bool held_files_add_locked(struct held_files *files, struct held_file *file, int fd, const char *name);

/* Call it before the descriptor is closed. */
void held_files_remove(struct held_files *files, struct held_file *file);

/* As renameat(2) and unlinkat(2). Both return 0 or a negated errno. */
int held_files_rename(struct held_files *files, int directory_fd, const char *from, const char *to);
int held_files_unlink(struct held_files *files, int directory_fd, const char *name);

/* True if a name no longer leads to its file, and copies that name. A name that cannot be looked up now is not lost. */
bool held_files_find_lost(struct held_files *files, int directory_fd, char *name, size_t size);

#endif
