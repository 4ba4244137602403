#include "tools/worker/job_input.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/worker/job_processes.h"

#define PIPE_DEFAULT_BYTES ((size_t)64 << 10)
#define PIPE_MOST_BYTES ((size_t)1 << 20) /* the kernel's default limit */
#define ANCHOR_FD_MIN 10                  /* shells leave the lower numbers to scripts */

struct feed {
    const struct buffer *bytes;
    size_t first_bytes;
    size_t done;
};

/* Returns 0 or an errno. */
static int write_until(int fd, struct feed *feed, size_t end)
{
    while (feed->done < end) {
        ssize_t count = write(fd, feed->bytes->bytes + feed->done, end - feed->done);

        if (count < 0 && errno != EINTR)
            return errno;
        feed->done += count > 0 ? (size_t)count : 0;
    }
    return 0;
}

static void await_any(struct pollfd *events, nfds_t count)
{
    while (poll(events, count, -1) < 0 && errno == EINTR) {
    }
}

/* The kernel rounds the size up, to at least a page. */
static void resize_pipe(int fd, size_t bytes)
{
    (void)fcntl(fd, F_SETPIPE_SZ, (int)(bytes < PIPE_MOST_BYTES ? bytes : PIPE_MOST_BYTES));
}

int job_input_open_file(struct job_input *input, const struct buffer *bytes, int *kept_fd)
{
    const bool is_reused = kept_fd != nullptr && *kept_fd >= 0;
    struct rlimit limit;

    *input = (struct job_input){.fd = -1, .anchor = -1};
    /* The write would raise SIGXFSZ. */
    if (getrlimit(RLIMIT_FSIZE, &limit) == 0 && bytes->length > limit.rlim_cur)
        return EFBIG;
    input->fd = is_reused ? fcntl(*kept_fd, F_DUPFD_CLOEXEC, 0) : memfd_create("walrus-entry", MFD_CLOEXEC);
    if (input->fd < 0 ||
        (is_reused && (lseek(input->fd, 0, SEEK_SET) != 0 || ftruncate(input->fd, (off_t)bytes->length) != 0)))
        return errno;
    if (kept_fd != nullptr && !is_reused)
        *kept_fd = fcntl(input->fd, F_DUPFD_CLOEXEC, 0);
    int failure = write_until(input->fd, &(struct feed){.bytes = bytes}, bytes->length);
    if (failure != 0)
        return failure;
    /* The time of access then tells whether the job has read the file at all. */
    const struct timespec never_read[2] = {{0}, {.tv_nsec = UTIME_OMIT}};
    return lseek(input->fd, 0, SEEK_SET) == 0 && futimens(input->fd, never_read) == 0 ? 0 : errno;
}

static int send_descriptor(int socket, int fd)
{
    union {
        struct cmsghdr header;
        char room[CMSG_SPACE(sizeof(int))];
    } control = {0};
    struct iovec byte = {.iov_base = "", .iov_len = 1};
    struct msghdr message = {
        .msg_iov = &byte, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof(control)};

    control.header =
        (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof(int)), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(CMSG_DATA(&control.header), &fd, sizeof(fd));
    return sendmsg(socket, &message, MSG_NOSIGNAL) == 1 ? 0 : errno;
}

/* The feeder keeps only these three descriptors, so that it holds neither the log nor the worker's output. */
static _Noreturn void run_feeder(int pipe_end, int anchor, int lifeline, struct feed *feed)
{
    char byte;

    if (dup2(anchor, 0) < 0 || dup2(pipe_end, 1) < 0 || dup2(lifeline, 2) < 0 || fcntl(1, F_SETFL, 0) != 0)
        _exit(1);
    job_processes_become_helper("job-feeder");
    int failure = write_until(1, feed, feed->first_bytes);
    if (failure == 0 && feed->done < feed->bytes->length) {
        /* The pipe has one page, so it counts as writable only when it is empty. */
        await_any(&(struct pollfd){.fd = 1, .events = POLLOUT}, 1);
        resize_pipe(1, feed->bytes->length);
        failure = write_until(1, feed, feed->bytes->length);
    }
    /* Receiving the byte without room for its descriptor closes that descriptor. */
    _exit((failure == 0 || failure == EPIPE) && recv(0, &byte, 1, MSG_DONTWAIT) == 1 ? 0 : 1);
}

static int start_feeder(struct job_input *input, int pipe_end, struct feed *feed)
{
    int ends[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return errno;
    input->anchor = fcntl(ends[0], F_DUPFD_CLOEXEC, ANCHOR_FD_MIN);
    int failure = input->anchor < 0 ? errno : send_descriptor(ends[1], pipe_end);
    if (failure == 0) {
        pid_t feeder = fork();

        if (feeder == 0)
            run_feeder(pipe_end, ends[0], ends[1], feed);
        failure = feeder < 0 ? errno : 0;
    }
    close(ends[0]);
    close(ends[1]);
    return failure;
}

static int open_pipe(struct job_input *input, struct feed *feed)
{
    const bool is_batch = feed->first_bytes < feed->bytes->length;
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) != 0)
        return errno;
    input->fd = ends[0];
    if (is_batch || feed->first_bytes > PIPE_DEFAULT_BYTES)
        resize_pipe(ends[1], is_batch ? 1 : feed->first_bytes);
    const bool fits_any_pipe = !is_batch && feed->first_bytes <= PIPE_BUF;
    int failure = fits_any_pipe || fcntl(ends[1], F_SETFL, O_NONBLOCK) == 0
                      ? write_until(ends[1], feed, feed->first_bytes)
                      : errno;
    if (failure == EAGAIN || (failure == 0 && is_batch))
        failure = start_feeder(input, ends[1], feed);
    close(ends[1]);
    return failure;
}

int job_input_open(struct job_input *input, enum job_input_kind kind, const struct buffer *bytes, size_t first_bytes)
{
    *input = (struct job_input){.fd = -1, .anchor = -1};
    if (bytes->failed)
        return ENOMEM;
    if (kind == JOB_INPUT_NONE) {
        input->fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
        return input->fd >= 0 ? 0 : errno;
    }
    if (kind == JOB_INPUT_FILE)
        return job_input_open_file(input, bytes, nullptr);
    return open_pipe(input, &(struct feed){bytes, first_bytes, 0});
}

bool job_input_complete(struct job_input *input)
{
    char byte;

    if (recv(input->anchor, &byte, 1, MSG_PEEK | MSG_DONTWAIT) != 0)
        return false;
    close(input->anchor);
    input->anchor = -1;
    return true;
}

bool job_input_has_rest(const struct job_input *input)
{
    int unread_bytes = 0;
    struct stat file;

    /* A feeder that finds the pipe empty writes more, or ends. */
    if (input->anchor >= 0)
        await_any((struct pollfd[]){{.fd = input->fd, .events = POLLIN}, {.fd = input->anchor}}, 2);
    if (ioctl(input->fd, FIONREAD, &unread_bytes) != 0 || unread_bytes <= 1)
        return false;
    /* A file's offset stays 0 if the job maps it, or opens /dev/stdin. */
    return lseek(input->fd, 0, SEEK_CUR) != 0 || (fstat(input->fd, &file) == 0 && file.st_atime == 0);
}

void job_input_close(struct job_input *input)
{
    if (input->fd >= 0)
        close(input->fd);
    if (input->anchor >= 0)
        close(input->anchor);
    *input = (struct job_input){.fd = -1, .anchor = -1};
}
