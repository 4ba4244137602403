/*
 * request_file.h - how a request (service/core/request.h) and its reply travel through a file of the mount.
 *
 * The client opens .requests/TOPIC, or .walrus/requests for questions about the log. The kernel checks that open like
 * any other, and its access mode decides what the file allows. One ioctl then carries the request and brings back the
 * start of the reply. A longer request is written to the file first, and the rest of a longer reply is read from it.
 * Offsets in the file are offsets in the message.
 */
#ifndef WALRUS_SERVICE_REQUEST_FILE_H
#define WALRUS_SERVICE_REQUEST_FILE_H

#include <stdint.h>
#include <sys/ioctl.h>

#define REQUEST_FILE_INLINE_BYTES 4072U
#define PARTITIONS_XATTR "user.walrus.partitions" /* of a directory: its count, in decimal */
#define REQUEST_FILE_REPLICA 1U                   /* a flag: the daemon is a cluster node */

struct request_frame {
    uint64_t length; /* of the whole message; a request of 0 bytes asks only for the next three fields */
    uint32_t code;   /* of a reply: enum walrus_code. After a failure the message is a row_error */
    uint32_t daemon; /* of a reply: the process id */
    uint64_t flags;
    uint8_t bytes[REQUEST_FILE_INLINE_BYTES];
};

#define REQUEST_FILE_IOCTL _IOWR('w', 0xa1, struct request_frame)

/*
 * A named request for the mount's own daemon, such as "restart", since a remote mount has no control socket. Only root
 * and the daemon's user may send one. The message is the name, a NUL and the argument. The reply is a text, which after
 * a failure is the error's message. Both fit into the frame.
 */
#define REQUEST_FILE_DAEMON_IOCTL _IOWR('w', 0xa2, struct request_frame)

#endif
