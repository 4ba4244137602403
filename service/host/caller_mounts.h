/*
 * caller_mounts.h - finds out whether a caller reaches a file through a read-only bind mount.
 *
 * The kernel refuses writes there, but it takes consuming for reading. A request does not name the mount that it came
 * through, and the sandbox hides the caller's descriptors and memory. The caller's mount table is public, however. So a
 * file counts as read-only for a caller if every mount that shows the file to that caller is read-only. A caller that
 * also has a writable view could consume there anyway.
 *
 * A service manager's sandbox, such as ProtectSystem=strict, makes whole trees read-only. That says nothing about this
 * mount, and the service may well be a consumer. So such a mount counts as writable. It is known by three signs: the
 * caller has the daemon's root file system in another namespace, the mount is at its own path, and the mount that it
 * lies on is read-only too. A container has another root, and a mount that was singled out has a writable parent.
 */
#ifndef WALRUS_SERVICE_CALLER_MOUNTS_H
#define WALRUS_SERVICE_CALLER_MOUNTS_H

#include <stdbool.h>
#include <sys/types.h>

/* Call this once `mountpoint` is mounted, before the first request. The text must stay valid. */
void caller_mounts_start(const char *mountpoint);

/*
 * `path` is the file's path in the whole mount, with a leading slash. Returns false if the caller's table cannot be
 * read, as in another PID namespace, or has no mount that shows the file. Thread-safe.
 */
bool caller_mounts_are_read_only(pid_t caller, const char *path);

#endif
