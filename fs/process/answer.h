/* answer.h - the answer of a child process that works outside the sandbox: one byte, and perhaps a descriptor. */
#ifndef WALRUSFS_ANSWER_H
#define WALRUSFS_ANSWER_H

#include <stdbool.h>
#include <sys/uio.h>

/* `passed_fd` may be -1. */
bool answer_send(int socket_fd, unsigned char code, int passed_fd);

/* Returns the code, or -1 if the other process has exited. *passed_fd is -1 if no descriptor came. */
int answer_receive(int socket_fd, int *passed_fd);

/* The same, but the answer stays in the socket. Each call gets a new descriptor of the same file. */
int answer_peek(int socket_fd, int *passed_fd);

/* The same for a packet of several bytes, with flags of send(2) and recv(2). False unless all of `part` has passed. */
bool answer_send_packet(int socket_fd, struct iovec part, int flags, int passed_fd);
bool answer_receive_packet(int socket_fd, struct iovec part, int flags, int *passed_fd);

#endif
