/*
 * fs_handover.h - saves and restores what the kernel and the callers rely on, for a restart: nodes, open files and
 * directories, locks, errors and topic uses. Buffer limits follow from what the restored files hold.
 */
#ifndef WALRUSFS_FS_HANDOVER_H
#define WALRUSFS_FS_HANDOVER_H

struct fs;
struct handover;

/* After fs_stop(). Changes nothing, but makes the kernel repeat its polls. A failure is kept in `state`. */
void fs_save(struct fs *fs, struct handover *state);

/*
 * After fs_start() and before any request. Returns 0 or an errno; then call fs_stop() and fs_abandon(). A file whose
 * topic or group was deleted comes back as one that fails with ESTALE.
 */
int fs_restore(struct fs *fs, const struct handover *state);

#endif
