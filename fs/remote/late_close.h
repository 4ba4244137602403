/*
 * late_close.h - closing without a FLUSH request, on a remote mount before Linux 6.16.
 *
 * Those kernels take the inode's lock before they send FLUSH, and a write holds that lock while it waits for a node.
 * Every process that shares the inode would then hang in close(2) or exit, where not even SIGKILL reaches it. So the
 * daemon opens files with FOPEN_NOFLUSH there, and hears only of the last close, through RELEASE.
 *
 * close(2) does not wait for RELEASE. If that request has a line to append, later requests for the same topic wait for
 * it here, so programs still see their entries, and in order. A topic is known by its id, because it can be renamed.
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

/* Call these when a RELEASE arrives, and when its file is closed. */
void late_close_begin(struct request *request);
void late_close_end(struct request *request);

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
