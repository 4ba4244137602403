/*
 * confinement.h - Landlock: this process, and all that it starts, writes to files of one directory only.
 *
 * Whatever path it is made to open elsewhere: it makes, changes, renames and removes nothing there, and runs no
 * program. Reading is left: of /proc, of the configuration file, wherever that is. What is open already stays as it is.
 * Whoever is under Landlock may not mount or unmount either, for which there is the mounter (mounter.h).
 */
#ifndef WALRUSFS_CONFINEMENT_H
#define WALRUSFS_CONFINEMENT_H

#include <stdbool.h>

/* To be called before the first thread is started, with no_new_privs set. 0, or an errno: ENOSYS, EOPNOTSUPP: the
 * kernel has no Landlock. `moves_files` allows renaming and linking between subdirectories, from Linux 5.19 on. */
int confine_writes_to(const char *directory, bool moves_files);

#endif
