#include "service/control/control_message.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define PARTS_PER_SEND 64
#define SHORT_PAYLOAD_BYTES 1024 /* up to this average, a copy costs less than the further calls */

static int send_parts(int fd, struct iovec *parts, size_t count)
{
    while (count > 0) {
        ssize_t sent = sendmsg(fd, &(struct msghdr){.msg_iov = parts, .msg_iovlen = count}, MSG_NOSIGNAL);
        if (sent < 0 && errno != EINTR)
            return errno;
        size_t done = sent > 0 ? (size_t)sent : 0;
        for (; count > 0 && done >= parts->iov_len; parts++, count--)
            done -= parts->iov_len;
        if (count > 0)
            *parts = (struct iovec){(char *)parts->iov_base + done, parts->iov_len - done};
    }
    return 0;
}

static int send_joined(int fd, struct iovec *parts, const struct walrus_slice *payloads, size_t payload_count,
                       uint8_t *joined)
{
    size_t length = 0;
    for (size_t i = 0; i < payload_count; length += payloads[i++].length) {
        if (payloads[i].length > 0)
            memcpy(joined + length, payloads[i].data, payloads[i].length);
    }
    parts[2] = (struct iovec){joined, length};
    int status = send_parts(fd, parts, 3);
    free(joined);
    return status;
}

int control_send(int fd, uint32_t kind, uint32_t flags, const struct buffer *fields,
                 const struct walrus_slice *payloads, size_t payload_count)
{
    uint8_t head[CONTROL_HEADER_BYTES];
    struct iovec parts[PARTS_PER_SEND] = {{head, sizeof head}, {fields->bytes, fields->length}};
    uint64_t length = fields->length;
    size_t count = 2;
    for (size_t i = 0; i < payload_count; i++)
        length += payloads[i].length;
    if (length > CONTROL_BODY_MAX)
        return EFBIG;
    wire_store32(head, (uint32_t)length);
    wire_store32(head + 4, kind);
    wire_store32(head + 8, flags);
    const bool are_short = payload_count > PARTS_PER_SEND && length / payload_count <= SHORT_PAYLOAD_BYTES;
    uint8_t *joined = are_short ? malloc((size_t)length) : NULL;
    if (joined != NULL)
        return send_joined(fd, parts, payloads, payload_count, joined);
    for (size_t i = 0; i < payload_count; i++) {
        int status = count == PARTS_PER_SEND ? send_parts(fd, parts, count) : 0;
        if (status != 0)
            return status;
        count %= PARTS_PER_SEND;
        parts[count++] = (struct iovec){(void *)payloads[i].data, payloads[i].length};
    }
    return send_parts(fd, parts, count);
}

static int receive(int fd, uint8_t *bytes, size_t length)
{
    for (size_t have = 0; have < length;) {
        ssize_t got = recv(fd, bytes + have, length - have, 0);
        if (got == 0)
            return ECONNRESET;
        /* Linux resets a Unix socket only if the peer has left some of our bytes unread. */
        if (got < 0 && errno != EINTR)
            return errno == ECONNRESET ? EPIPE : errno;
        have += got > 0 ? (size_t)got : 0;
    }
    return 0;
}

int control_receive_header(int fd, struct control_header *header)
{
    uint8_t head[CONTROL_HEADER_BYTES] = {0};
    int status = receive(fd, head, sizeof head);
    *header = (struct control_header){wire_load32(head), wire_load32(head + 4), wire_load32(head + 8)};
    return status;
}

int control_receive(int fd, struct buffer *body, size_t length)
{
    uint8_t *room = buffer_extend(body, length);
    return room != NULL ? receive(fd, room, length) : ENOMEM;
}
