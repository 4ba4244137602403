/*
 * fs_life.h - starts and ends the state behind a mount. The daemon calls these in the order of this file.
 */
#ifndef WALRUSFS_FS_LIFE_H
#define WALRUSFS_FS_LIFE_H

struct fs;

/* Once per process, while it has one thread and before the sandbox. fs->options is set. */
void fs_prepare(struct fs *fs);

/* Creates the tables. Returns 0 or an errno; fs_fini() follows in both cases. */
int fs_init(struct fs *fs);

/* Starts the threads. Returns 0, or an errno with no thread left. */
int fs_start(struct fs *fs);

/* Runs the work that is queued, then ends the threads. */
void fs_stop(struct fs *fs);

/* Closes the files that are still open, which appends unfinished lines, and frees the tables. The log is still open. */
void fs_fini(struct fs *fs);

/* Replaces fs_fini() in a restart, and after a failed fs_restore(). Frees everything without changing the log. */
void fs_abandon(struct fs *fs);

#endif
