/*
 * notice_process.h - sends a notification from a process of its own, so that a killed daemon can exit.
 *
 * A notification that drops or stores a page waits for the kernel's read of that page. One that drops a name waits for
 * the lookups in its directory. No signal ends these waits, and only a daemon can answer the requests that they wait
 * for. A daemon whose own thread waited there could not exit, and the keeper or the mounter would wait for ever.
 */
#ifndef WALRUSFS_NOTICE_PROCESS_H
#define WALRUSFS_NOTICE_PROCESS_H

#include <sys/types.h>
#include <sys/uio.h>

/*
 * As writev(2), except that SIGKILL ends the caller's wait. The child has the daemon's sandbox, and keeps only the
 * device open. It exits once a successor has answered, or the mounter has ended the connection. If there is no room for
 * a process, the caller writes by itself.
 */
ssize_t notice_process_write(int device_fd, const struct iovec *parts, int part_count);

#endif
