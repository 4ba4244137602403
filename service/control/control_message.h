/* control_message.h - sends and receives the messages of the control socket (docs/internals/control-socket.md). */
#ifndef WALRUS_SERVICE_CONTROL_MESSAGE_H
#define WALRUS_SERVICE_CONTROL_MESSAGE_H

#include "service/base/wire.h"
#include "service/request/call_numbers.h"

#define CONTROL_SOCKET_NAME "control.sock" /* in the directory of the log */
#define CONTROL_VERSION 1U
#define CONTROL_HEADER_BYTES 12U
#define CONTROL_BODY_MAX (WALRUS_ENTRY_MAX + ((uint64_t)16 << 20)) /* the largest entry or batch, with its fields */
#define CONTROL_MORE 1U                                            /* a header flag: the reply has a further part */

#define CONTROL_OTHER_VERSION                                                                                          \
    "the daemon uses another version of the control protocol; use the walrus that came with it"

struct control_header {
    uint32_t body_bytes;
    uint32_t kind; /* of a request: the call; of a reply: enum walrus_code */
    uint32_t flags;
};

/* These three return 0 or an errno. A peer that has gone gives ECONNRESET if it has read all, and otherwise EPIPE. */

/* Sends a message whose body is `fields` and then the payloads. EFBIG, with nothing sent, above CONTROL_BODY_MAX. */
int control_send(int fd, uint32_t kind, uint32_t flags, const struct buffer *fields,
                 const struct walrus_slice *payloads, size_t payload_count);
int control_receive_header(int fd, struct control_header *header);

/* Adds `length` bytes to `body`. */
int control_receive(int fd, struct buffer *body, size_t length);

#endif
