/*
 * call_filter.h - refuses, for good, system calls that the daemon does not need: looking into other processes, changing
 * the kernel, mounting, other namespaces, networks, starting programs.
 *
 * A list of what is refused, not of what is allowed: what the C library, libfuse and liburing call differs from version
 * to version and from kernel to kernel, and a call that is missing in a list of allowed ones would end in a hung mount.
 * What is refused fails with EPERM. Operations of an io_uring are not system calls, and not seen here.
 */
#ifndef WALRUSFS_CALL_FILTER_H
#define WALRUSFS_CALL_FILTER_H

#include <stdbool.h>

/* To be called before the first thread is started, with no_new_privs set. 0 or an errno; ENOPKG: built without
 * libseccomp. `connects` allows IPv4 and IPv6 sockets. */
int call_filter_start(bool connects);

#endif
