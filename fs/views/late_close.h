/*
 * late_close.h - lets later requests see the line that the last close of a file appends.
 *
 * The daemon hears of the last close through RELEASE, for which close(2) does not wait. So if that request has a line
 * to append, later requests for the same topic wait for it here. A topic is known by its id, because it can be renamed.
 *
 * The kernel queues RELEASE before close(2) returns, so no later request on /dev/fuse can overtake it. A request on
 * another CPU's ring can, and so can a client of the control socket. Those also wait for a moment after each FLUSH of a
 * file that has such a line, because a RELEASE may follow it.
 *
 * Before Linux 6.16, the kernel takes the inode's lock before it sends FLUSH, and a write holds that lock while it
 * waits for a node. Every process that shares the inode would then hang in close(2) or exit, where not even SIGKILL
 * reaches it. So a remote mount opens files with FOPEN_NOFLUSH there, and hears only of the last close.
 */
#ifndef WALRUSFS_LATE_CLOSE_H
#define WALRUSFS_LATE_CLOSE_H

#include <stdbool.h>
#include <stdint.h>

struct fs_options;
struct open_file;
struct request;

/* `protocol_minor` is the kernel's version of the FUSE protocol. */
bool late_close_is_needed(const struct fs_options *options, unsigned protocol_minor);

/* For the answer to an open: true if the kernel must send no FLUSH for the request's new file. */
bool late_close_applies(const struct request *request, const struct open_file *file);

/* Call these when a FLUSH arrives, when a RELEASE arrives, and when that has ended its line. */
void late_close_expect(const struct request *request);
void late_close_begin(const struct request *request);
void late_close_end(const struct request *request);

/* True if the request may have to wait for a close. It must then go through late_close_defer(). */
bool late_close_is_ahead(const struct request *request);

/* For a new client of the control socket: waits for the closes of all topics, but at most for a second. */
void late_close_await_all(void);

/* As request_defer(), but the handler starts after the closes of its topic that have begun earlier. */
void late_close_defer(struct request *request, bool (*handler)(struct request *request, bool may_wait));

/* The topics that had a close under way at one moment. It may seem to include others. */
struct late_closes {
    uint64_t topic_bits;
};

/*
 * A lookup learns its topic only from the log. Call the first before asking, and the second with the answer. If that
 * returns true, the answer may lack a line, so ask again.
 */
struct late_closes late_close_find(const struct request *request);
bool late_close_await(const struct request *request, struct late_closes closes, uint64_t topic_id);

#endif
