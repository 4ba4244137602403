/*
 * held_reply.c - to be preloaded into the daemon: an answer that contains the word in HELD_REPLY never leaves it, by
 * neither transport. That it is there to be sent is told by a file with the name in HELD_REPLY_FILE, which lies in the
 * data directory: the daemon writes nowhere else. With HELD_REPLY_ONCE, no answer is held once that file exists.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <liburing.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "fs/transport/fuse_uring_abi.h"

static bool is_wanted(const void *bytes, size_t length)
{
    const char *word = getenv("HELD_REPLY");
    if (getenv("HELD_REPLY_ONCE") && access(getenv("HELD_REPLY_FILE"), F_OK) == 0)
        return false;
    return word && memmem(bytes, length, word, strlen(word));
}

static void hold(void)
{
    close(open(getenv("HELD_REPLY_FILE"), O_CREAT | O_WRONLY, 0600));
    for (;;)
        pause();
}

ssize_t writev(int fd, const struct iovec *parts, int part_count)
{
    static ssize_t (*next)(int, const struct iovec *, int);
    for (int i = 0; i < part_count; i++) {
        if (is_wanted(parts[i].iov_base, parts[i].iov_len))
            hold();
    }
    if (!next)
        next = (ssize_t(*)(int, const struct iovec *, int))dlsym(RTLD_NEXT, "writev");
    return next(fd, parts, part_count);
}

/* With revival, a short answer leaves in one piece (fs/revive/pending.c). */
ssize_t write(int fd, const void *bytes, size_t length)
{
    static ssize_t (*next)(int, const void *, size_t);
    struct stat status;
    if (is_wanted(bytes, length) && fstat(fd, &status) == 0 && S_ISCHR(status.st_mode))
        hold();
    if (!next)
        next = (ssize_t(*)(int, const void *, size_t))dlsym(RTLD_NEXT, "write");
    return next(fd, bytes, length);
}

/* Answers that are about to be submitted: each names its header and its payload. */
static void look_at_ring(const struct io_uring *ring)
{
    const struct io_uring_sq *queue = &ring->sq;
    unsigned shift = (ring->flags & IORING_SETUP_SQE128) != 0;
    for (unsigned i = *queue->khead; i != queue->sqe_tail; i++) {
        const struct io_uring_sqe *sqe = &queue->sqes[(i & *queue->kring_mask) << shift];
        const struct iovec *parts = (const struct iovec *)(uintptr_t)sqe->addr;
        if (sqe->opcode != IORING_OP_URING_CMD || sqe->cmd_op != FUSE_URING_COMMIT_AND_FETCH)
            continue;
        const struct fuse_uring_header *header = parts[0].iov_base;
        if (is_wanted(parts[1].iov_base, header->payload_bytes))
            hold();
    }
}

static _Thread_local const struct io_uring *own_ring; /* a queue's thread tries its ring before it waits in it */

int io_uring_submit(struct io_uring *ring)
{
    static int (*next)(struct io_uring *);
    if (ring->flags & IORING_SETUP_SQE128)
        own_ring = ring;
    look_at_ring(ring);
    if (!next)
        next = (int (*)(struct io_uring *))dlsym(RTLD_NEXT, "io_uring_submit");
    return next(ring);
}

/* The versions of liburing declare different types for `argument`, so this has another name in C. */
int enter2(unsigned fd, unsigned count, unsigned wanted, unsigned flags, void *argument, size_t size) __asm__("io_uring_enter2");

int enter2(unsigned fd, unsigned count, unsigned wanted, unsigned flags, void *argument, size_t size)
{
    static int (*next)(unsigned, unsigned, unsigned, unsigned, void *, size_t);
    if (own_ring)
        look_at_ring(own_ring);
    if (!next)
        next = (int (*)(unsigned, unsigned, unsigned, unsigned, void *, size_t))dlsym(RTLD_NEXT, "io_uring_enter2");
    return next(fd, count, wanted, flags, argument, size);
}
