/*
 * stand_in.h - keeps the first process of a foreground daemon alive after a restart.
 *
 * A shell, a container runtime or a supervisor knows only that process, and takes its exit for the end of the mount. So
 * it stays, passes signals on to the current daemon, and exits with the last daemon's code. The daemons reach it
 * through a pipe that each passes to the next.
 */
#ifndef WALRUSFS_STAND_IN_H
#define WALRUSFS_STAND_IN_H

#include <sys/types.h>

/* Both do nothing if `fd` is negative. */
void stand_in_tell_daemon(int fd, pid_t daemon);
void stand_in_tell_exit(int fd, int exit_code);

/* Runs until every write end of the pipe `fd` is closed, and returns the exit code. Closes all other descriptors. */
int stand_in_run(int fd, pid_t daemon);

#endif
