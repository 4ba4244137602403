/*
 * fs_revival.h - keeps the state of a mount with -o revive in the ledger, and continues from it after a crash.
 * docs/internals/revive.md has the rules.
 */
#ifndef WALRUSFS_FS_REVIVAL_H
#define WALRUSFS_FS_REVIVAL_H

#include <stdbool.h>

struct buffer;
struct fs;
struct open_file;

/* Replaces fs_restore() after a crash, and decides on the requests that still wait. Returns 0 or an errno. */
int fs_revival_restore(struct fs *fs);

/* Writes the whole state to the ledger, and every change from then on. Call before the first request. */
void fs_revival_record(struct fs *fs);

/* Stores a change that was made without the file's lock. It may do nothing while others use the file. */
void fs_revival_keep_again(struct open_file *file);

/* After a crash and fs_revival_record(): answers or repeats the requests that wait. Returns as transport_replay(). */
int fs_revival_replay(struct fs *fs);

/*
 * Before the state of a remote mount is restored: appends, as uint64_t, each lock owner whose close may have an effect,
 * because it holds a lock or was the last to write a file. False without memory.
 */
bool fs_revival_list_owners(struct buffer *owners);

#endif
