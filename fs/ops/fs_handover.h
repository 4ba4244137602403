/*
 * fs_handover.h - saves and restores what the kernel and the callers rely on, for a restart: nodes, open files and
 * directories, locks, errors and topic uses. Buffer limits follow from what the restored files hold.
 */
#ifndef WALRUSFS_FS_HANDOVER_H
#define WALRUSFS_FS_HANDOVER_H

#include <stdbool.h>

struct fs;
struct handover;
struct open_file;

/* After fs_stop(). Changes nothing, but makes the kernel repeat its polls. A failure is kept in `state`. */
void fs_save(struct fs *fs, struct handover *state);

/* Adds a file's fields to the current record. With `is_lost`, the file comes back as one that fails with EIO. */
void fs_save_file(struct open_file *file, bool is_lost, struct handover *state);

/* In front of those fields, has the effect of `is_lost`. */
void fs_save_loss(bool is_directory, struct handover *state);

/* True if the file has come back as one that fails with EIO. */
bool fs_file_is_lost(const struct open_file *file);

/*
 * After fs_start() and before any request. Returns 0 or an errno; then call fs_stop() and fs_abandon(). A file whose
 * topic or group was deleted comes back as one that fails with ESTALE.
 */
int fs_restore(struct fs *fs, const struct handover *state);

#endif
