#include "fs/process/answer.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>

bool answer_send_packet(int socket_fd, struct iovec part, int flags, int passed_fd)
{
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof(int))];
    } control = {.bytes = {0}};
    struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1};
    if (passed_fd >= 0) {
        message.msg_control = &control;
        message.msg_controllen = sizeof control;
        control.header = (struct cmsghdr){CMSG_LEN(sizeof passed_fd), SOL_SOCKET, SCM_RIGHTS};
        memcpy(CMSG_DATA(&control.header), &passed_fd, sizeof passed_fd);
    }
    return sendmsg(socket_fd, &message, flags | MSG_NOSIGNAL) == (ssize_t)part.iov_len;
}

bool answer_send(int socket_fd, unsigned char code, int passed_fd)
{
    return answer_send_packet(socket_fd, (struct iovec){&code, 1}, 0, passed_fd);
}

bool answer_receive_packet(int socket_fd, struct iovec part, int flags, int *passed_fd)
{
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof(int))];
    } control = {.bytes = {0}};
    struct msghdr message = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control};
    ssize_t got;
    do {
        got = recvmsg(socket_fd, &message, flags | MSG_CMSG_CLOEXEC);
    } while (got < 0 && errno == EINTR);
    *passed_fd = -1;
    if (got > 0 && message.msg_controllen >= CMSG_LEN(sizeof *passed_fd) && control.header.cmsg_type == SCM_RIGHTS) {
        memcpy(passed_fd, CMSG_DATA(&control.header), sizeof *passed_fd);
    }
    return got == (ssize_t)part.iov_len;
}

static int receive(int socket_fd, int flags, int *passed_fd)
{
    unsigned char code = 0;
    return answer_receive_packet(socket_fd, (struct iovec){&code, 1}, flags, passed_fd) ? code : -1;
}

int answer_receive(int socket_fd, int *passed_fd)
{
    return receive(socket_fd, 0, passed_fd);
}

int answer_peek(int socket_fd, int *passed_fd)
{
    return receive(socket_fd, MSG_PEEK, passed_fd);
}
