/*
 * notify_sandbox.h - confines the processes of notify_process.h and output_probe.h, which take their input from the
 * sandboxed daemon.
 */
#ifndef WALRUSFS_NOTIFY_SANDBOX_H
#define WALRUSFS_NOTIFY_SANDBOX_H

#include <fcntl.h>

/* The only flags with which the confined process can open anything. Such a descriptor can neither read nor write. */
#define NOTIFY_OPEN_FLAGS (O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
/* The number of the socket of mount_clone.h. It is the first that a helper opens. */
#define NOTIFY_CLONE_FD 1

/*
 * Sets no_new_privs, and keeps only CAP_FOWNER and the right to search directories. With libseccomp, all system calls
 * fail with EPERM except those that find a file, set its times, run a thread, or use descriptor 0 or the clone.
 * Returns 0 or the first errno, after taking every step that works.
 */
int notify_sandbox_enter(void);

/*
 * The same with CAP_SYS_PTRACE instead of CAP_FOWNER. It can open no file. It can call statx(2), add a watch for
 * IN_CLOSE, and read a descriptor that the daemon sends.
 */
int probe_sandbox_enter(void);

#endif
