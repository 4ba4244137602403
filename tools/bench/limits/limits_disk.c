/* Limits of the disk and its file system. */
#include <errno.h>
#include <fcntl.h>
#include <liburing.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/bench/limits/limits.h"

#define DIRECT_DEPTH 8u
#define DIRECT_ALIGNMENT 4096u

static void note(struct limit_run *run, uint64_t begin_ns)
{
    histogram_add(&run->latency, monotonic_ns() - begin_ns);
}

static uint8_t *aligned(size_t bytes)
{
    uint8_t *data = aligned_alloc(DIRECT_ALIGNMENT, (bytes + DIRECT_ALIGNMENT - 1) & ~((size_t)DIRECT_ALIGNMENT - 1));

    if (data != NULL)
        memset(data, 'x', bytes);
    return data;
}

int limit_prewrite(struct limit_run *run, int flags)
{
    size_t piece = (size_t)1 << 20;
    uint8_t *ones = aligned(piece);
    int fd = ones != NULL ? open(run->path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600) : -1;
    bool written = fd >= 0;

    for (uint64_t done = 0; written && done < LIMIT_FILE_BYTES; done += piece)
        written = pwrite(fd, ones, piece, (off_t)done) == (ssize_t)piece;
    written = written && fsync(fd) == 0;
    free(ones);
    int error = errno;
    if (fd >= 0)
        close(fd);
    errno = error;
    return written ? open(run->path, O_RDWR | O_CLOEXEC | flags) : -1;
}

/* What makes a write durable. */
enum durability { BY_OPEN, BY_DSYNC, BY_FDATASYNC };

/* Writes over what is there, round and round. */
static int overwrite(struct limit_run *run, int fd, enum durability durability)
{
    uint8_t *data = aligned(run->bytes);
    struct iovec part = {data, run->bytes};
    uint64_t offset = 0;
    int error = fd < 0 || data == NULL ? errno : 0;

    if (error == EINVAL)
        error = LIMIT_MISSING; /* a file system without O_DIRECT */
    limit_begin(run);
    while (error == 0 && limit_goes_on(run, 0)) {
        uint64_t begin_ns = monotonic_ns();

        if (pwritev2(fd, &part, 1, (off_t)offset, durability == BY_DSYNC ? RWF_DSYNC : 0) != (ssize_t)run->bytes ||
            (durability == BY_FDATASYNC && fdatasync(fd) != 0))
            error = errno;
        note(run, begin_ns);
        offset = (offset + run->bytes) % LIMIT_FILE_BYTES;
        run->count++;
    }
    limit_end(run);
    if (fd >= 0)
        close(fd);
    free(data);
    return error;
}

int limit_durable_direct(struct limit_run *run)
{
    return overwrite(run, limit_prewrite(run, O_DIRECT | O_DSYNC), BY_OPEN);
}

int limit_durable_direct_unwritten(struct limit_run *run)
{
    int fd = open(run->path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC | O_DIRECT | O_DSYNC, 0600);

    if (fd >= 0 && fallocate(fd, 0, 0, (off_t)LIMIT_FILE_BYTES) != 0)
        return errno;
    return overwrite(run, fd, BY_OPEN);
}

int limit_durable_dsync(struct limit_run *run)
{
    return overwrite(run, limit_prewrite(run, 0), BY_DSYNC);
}

int limit_durable_fdatasync(struct limit_run *run)
{
    return overwrite(run, limit_prewrite(run, 0), BY_FDATASYNC);
}

static int append(struct limit_run *run, bool synced)
{
    uint8_t *data = aligned(run->bytes);
    uint64_t offset = 0;
    int fd = open(run->path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    int error = fd < 0 || data == NULL ? errno : 0;

    limit_begin(run);
    while (error == 0 && limit_goes_on(run, offset)) {
        uint64_t begin_ns = monotonic_ns();

        if (pwrite(fd, data, run->bytes, (off_t)offset) != (ssize_t)run->bytes || (synced && fdatasync(fd) != 0))
            error = errno;
        note(run, begin_ns);
        offset += run->bytes;
        run->count++;
    }
    limit_end(run);
    close(fd);
    free(data);
    return error;
}

int limit_growing_fdatasync(struct limit_run *run)
{
    return append(run, true);
}

int limit_buffered(struct limit_run *run)
{
    return append(run, false);
}

static int take_one(struct io_uring *ring, size_t bytes)
{
    struct io_uring_cqe *answer;
    int error = -io_uring_wait_cqe(ring, &answer);

    if (error != 0)
        return error;
    error = answer->res == (int)bytes ? 0 : answer->res < 0 ? -answer->res : EIO;
    io_uring_cqe_seen(ring, answer);
    return error;
}

/* DIRECT_DEPTH writes are always under way; a latency is the time between two that have ended. */
int limit_direct_deep(struct limit_run *run)
{
    uint8_t *data = aligned(run->bytes);
    struct io_uring ring;
    uint64_t offset = 0;
    unsigned under_way = 0;
    int fd = limit_prewrite(run, O_DIRECT);
    int error = fd < 0 || data == NULL ? (errno == EINVAL ? LIMIT_MISSING : errno) : 0;

    if (error == 0 && io_uring_queue_init(DIRECT_DEPTH, &ring, 0) != 0) {
        close(fd);
        free(data);
        return LIMIT_MISSING;
    }
    limit_begin(run);
    while (error == 0 && limit_goes_on(run, 0)) {
        uint64_t begin_ns = monotonic_ns();

        for (; under_way < DIRECT_DEPTH; under_way++) {
            io_uring_prep_write(io_uring_get_sqe(&ring), fd, data, (unsigned)run->bytes, offset);
            offset = (offset + run->bytes) % LIMIT_FILE_BYTES;
        }
        io_uring_submit(&ring);
        error = take_one(&ring, run->bytes);
        under_way--;
        note(run, begin_ns);
        run->count++;
    }
    limit_end(run);
    for (; under_way > 0 && fd >= 0 && data != NULL; under_way--)
        take_one(&ring, run->bytes);
    if (fd >= 0 && data != NULL)
        io_uring_queue_exit(&ring);
    if (fd >= 0)
        close(fd);
    free(data);
    return error;
}
