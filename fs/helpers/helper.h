/*
 * helper.h - starts a small process that answers the daemon's packets, with one right that the daemon's sandbox lacks.
 */
#ifndef WALRUSFS_HELPER_H
#define WALRUSFS_HELPER_H

#include <sys/types.h>

/*
 * As fork(2), while the process has one thread. The child has `name`, and no descriptor but its end of a packet socket
 * as number 0. It ignores the daemon's signals, and must exit when that socket closes. The parent gets its end in *fd.
 */
pid_t helper_fork(const char *name, int *fd);

#endif
