#include "tools/worker/job_errors.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/cli/cli.h"
#include "tools/worker/job_processes.h"

#define LAST_WAIT_MS 1000U /* for the reader, once the job has ended */
#define LOOK_MS 100
#define STARTING_MS 5
#define CUT_MARK "..."
#define ESCAPE '\033'

/* The worker's standard error. Other programs share its flags, so a write that must not wait needs its own way. */
static struct {
    bool is_known;
    bool is_socket;
    int fd;
    atomic_bool is_stalled; /* a process was left to wait for it, and it has taken nothing since */
} sink = {.fd = STDERR_FILENO};

static void find_sink(void)
{
    struct stat attributes;

    if (sink.is_known || fstat(STDERR_FILENO, &attributes) != 0)
        return;
    sink.is_known = true;
    sink.is_socket = S_ISSOCK(attributes.st_mode);
    if (S_ISFIFO(attributes.st_mode) || isatty(STDERR_FILENO)) {
        int own = open("/proc/self/fd/2", O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);

        sink.fd = own >= 0 ? own : STDERR_FILENO;
    }
}

static void close_end(int *fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

/* The worker's terminal processes the output, so this one must not. */
static bool open_terminal(struct job_errors *errors, struct termios modes)
{
    struct winsize size = {0};

    errors->fd = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC);
    if (errors->fd < 0 || unlockpt(errors->fd) != 0)
        return false;
    errors->job_fd = ioctl(errors->fd, TIOCGPTPEER, O_RDWR | O_NOCTTY | O_CLOEXEC);
    modes.c_oflag &= ~(tcflag_t)OPOST;
    if (ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0)
        (void)ioctl(errors->fd, TIOCSWINSZ, &size);
    return errors->job_fd >= 0 && tcsetattr(errors->job_fd, TCSANOW, &modes) == 0;
}

static bool open_pipe(struct job_errors *errors)
{
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) != 0)
        return false;
    errors->fd = ends[0];
    errors->job_fd = ends[1];
    return true;
}

void job_errors_open(struct job_errors *errors, bool relays)
{
    struct termios modes;

    errors->fd = errors->job_fd = -1;
    errors->unsent_start = errors->unsent_end = errors->tail_length = 0;
    errors->is_cut = false;
    if (!relays)
        return;
    find_sink();
    bool is_open = tcgetattr(STDERR_FILENO, &modes) == 0 ? open_terminal(errors, modes) : open_pipe(errors);
    if (!is_open || fcntl(errors->fd, F_SETFL, O_NONBLOCK) != 0) {
        close_end(&errors->fd);
        close_end(&errors->job_fd);
    }
}

void job_errors_hand_over(struct job_errors *errors)
{
    close_end(&errors->job_fd);
}

/* ---- relaying ---- */

static void keep(struct job_errors *errors, const char *bytes, size_t length)
{
    const size_t added = MIN(length, sizeof(errors->tail));
    const size_t kept = MIN(errors->tail_length, sizeof(errors->tail) - added);

    errors->is_cut |= kept + added < errors->tail_length + length;
    memmove(errors->tail, errors->tail + errors->tail_length - kept, kept);
    memcpy(errors->tail + kept, bytes + length - added, added);
    errors->tail_length = kept + added;
}

static bool has_unsent(const struct job_errors *errors)
{
    return errors->unsent_start < errors->unsent_end;
}

/* False if there is nothing to read now, or no room for it. */
static bool receive(struct job_errors *errors)
{
    if (!has_unsent(errors))
        errors->unsent_start = errors->unsent_end = 0;
    const size_t room = MIN(sizeof(errors->unsent) - errors->unsent_end, JOB_ERRORS_READ_BYTES);
    if (errors->fd < 0 || room == 0)
        return false;
    ssize_t count = read(errors->fd, errors->unsent + errors->unsent_end, room);

    if (count > 0) {
        keep(errors, errors->unsent + errors->unsent_end, (size_t)count);
        errors->unsent_end += (size_t)count;
    } else if (count == 0 || (errno != EAGAIN && errno != EINTR)) { /* a terminal ends with EIO */
        close_end(&errors->fd);
    }
    return count > 0;
}

/* Each write is atomic and ends with a line if it can, so that the lines of jobs that run side by side stay whole. */
static void send_some(struct job_errors *errors)
{
    const char *bytes = errors->unsent + errors->unsent_start;
    size_t length = errors->unsent_end - errors->unsent_start;

    if (length > PIPE_BUF) {
        const char *newline = memrchr(bytes, '\n', PIPE_BUF);

        length = newline != NULL ? (size_t)(newline + 1 - bytes) : PIPE_BUF;
    }
    ssize_t count = sink.is_socket ? send(sink.fd, bytes, length, MSG_DONTWAIT) : write(sink.fd, bytes, length);
    if (count < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    sink.is_stalled = false;
    /* The job then gets SIGPIPE, as it would without the relay. Other failures only lose the text. */
    if (count < 0 && errno == EPIPE)
        close_end(&errors->fd);
    errors->unsent_start = count > 0 ? errors->unsent_start + (size_t)count : errors->unsent_end;
}

struct pollfd job_errors_event(const struct job_errors *errors)
{
    return has_unsent(errors) ? (struct pollfd){.fd = sink.fd, .events = POLLOUT}
                              : (struct pollfd){.fd = errors->fd, .events = POLLIN};
}

void job_errors_move(struct job_errors *errors)
{
    if (has_unsent(errors))
        send_some(errors);
    else
        (void)receive(errors);
}

static void await_and_move(struct job_errors *errors, int ms)
{
    struct pollfd event = job_errors_event(errors);

    if (poll(&event, 1, ms) > 0)
        job_errors_move(errors);
}

/* The relay is no child of the worker, so nobody has to wait for it. */
static void leave_relay(struct job_errors *errors)
{
    pid_t child = fork();

    if (child > 0)
        (void)waitpid(child, NULL, 0);
    if (child != 0)
        return;
    if (fork() != 0)
        _exit(0);
    close(STDIN_FILENO);
    close(STDOUT_FILENO);
    errors->fd = errors->fd >= 0 ? dup2(errors->fd, STDIN_FILENO) : -1;
    sink.fd = STDERR_FILENO;
    job_processes_become_helper("job-relay");
    while (errors->fd >= 0 || has_unsent(errors))
        await_and_move(errors, -1);
    _exit(0);
}

/* False if some process may still write. */
static bool receive_all(struct job_errors *errors)
{
    while (receive(errors))
        continue;
    return errors->fd < 0;
}

void job_errors_close(struct job_errors *errors)
{
    const uint64_t until_ms = monotonic_ms() + LAST_WAIT_MS;

    close_end(&errors->job_fd);
    /* Another job that is being started has a copy of `job_fd` until its exec. A relay for that would cost two forks.
     */
    if (!receive_all(errors) && poll(&(struct pollfd){.fd = errors->fd, .events = POLLIN}, 1, STARTING_MS) > 0)
        (void)receive_all(errors);
    /* Further jobs wait for a stalled reader, as they would without the relay. Each would leave a process otherwise. */
    while (has_unsent(errors) && (monotonic_ms() < until_ms || (sink.is_stalled && cli_stop_signal() == 0)))
        await_and_move(errors, LOOK_MS);
    if (has_unsent(errors))
        sink.is_stalled = true;
    if (errors->fd >= 0 || has_unsent(errors))
        leave_relay(errors);
    close_end(&errors->fd);
}

/* ---- the detail ---- */

/* Leaves out colors, which a terminal invites, and the bytes that a header's readers would stumble over. */
static size_t copy_text(const char *from, size_t length, char *to)
{
    size_t count = 0;

    for (size_t i = 0; i < length; i++) {
        if (from[i] == ESCAPE && i + 1 < length && from[i + 1] == '[') {
            for (i += 2; i < length && from[i] >= ' ' && from[i] < '@'; i++)
                continue;
        } else if (from[i] != '\0' && from[i] != '\r') {
            to[count++] = from[i];
        }
    }
    while (count > 0 && isspace((unsigned char)to[count - 1]))
        count--;
    return count;
}

void job_errors_describe(const struct job_errors *errors, const char *why, char detail[WALRUS_DETAIL_MAX + 1])
{
    char text[sizeof(errors->tail)];
    const size_t length = copy_text(errors->tail, errors->tail_length, text);
    const size_t room = WALRUS_DETAIL_MAX - MIN(strlen(why) + strlen(": " CUT_MARK), WALRUS_DETAIL_MAX);
    size_t start = length - MIN(length, room);
    const bool is_cut = errors->is_cut || start > 0;

    while (is_cut && start < length && ((unsigned char)text[start] & 0xc0U) == 0x80U)
        start++; /* to the start of a UTF-8 character */
    if (start == length)
        (void)snprintf(detail, WALRUS_DETAIL_MAX + 1, "%s", why);
    else
        (void)snprintf(detail, WALRUS_DETAIL_MAX + 1, "%s: %s%.*s", why, is_cut ? CUT_MARK : "", (int)(length - start),
                       text + start);
}
