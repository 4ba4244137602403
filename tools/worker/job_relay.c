#include "tools/worker/job_relay.h"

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
#define TURN_US 200 /* while another relay writes */
#define CUT_MARK "..."
#define ESCAPE '\033'

constexpr size_t READ_BYTES = 64 << 10;     /* all that a pipe holds, so that a read cuts no write */
constexpr size_t LINE_BYTES_MAX = 16 << 20; /* a longer line is passed on in pieces */

/* A stream of the worker. Other programs share its flags, so a write that must not wait needs its own way. */
struct sink {
    bool is_socket;
    bool is_terminal;
    bool is_file;
    int fd;
    atomic_bool is_stalled;                   /* a process was left to wait for it, and it has taken nothing since */
    _Atomic(const struct job_relay *) writer; /* no other relay writes until this one has sent what it has ready */
};

static struct sink *sinks[STDERR_FILENO + 1];

static void open_sink(struct sink *sink, int stream, struct stat *attributes)
{
    sinks[stream] = sink;
    sink->fd = stream;
    if (fstat(stream, attributes) != 0)
        return;
    sink->is_socket = S_ISSOCK(attributes->st_mode);
    sink->is_file = S_ISREG(attributes->st_mode);
    sink->is_terminal = isatty(stream);
    if (S_ISFIFO(attributes->st_mode) || sink->is_terminal) {
        const char *path = stream == STDOUT_FILENO ? "/proc/self/fd/1" : "/proc/self/fd/2";
        int own = open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);

        sink->fd = own >= 0 ? own : stream;
    }
}

static void find_sinks(void)
{
    static struct sink output, errors;
    struct stat output_file = {}, errors_file = {};

    if (sinks[STDOUT_FILENO] != nullptr)
        return;
    open_sink(&output, STDOUT_FILENO, &output_file);
    open_sink(&errors, STDERR_FILENO, &errors_file);
    if (output_file.st_dev == errors_file.st_dev && output_file.st_ino == errors_file.st_ino)
        sinks[STDERR_FILENO] = &output;
}

bool job_relay_streams_are_one(void)
{
    find_sinks();
    return sinks[STDOUT_FILENO] == sinks[STDERR_FILENO];
}

static void close_end(int *fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

/* The worker's terminal processes the output, so this one must not. */
static bool open_terminal(struct job_relay *relay, struct termios modes)
{
    struct winsize size = {0};

    relay->fd = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC);
    if (relay->fd < 0 || unlockpt(relay->fd) != 0)
        return false;
    relay->job_fd = ioctl(relay->fd, TIOCGPTPEER, O_RDWR | O_NOCTTY | O_CLOEXEC);
    modes.c_oflag &= ~(tcflag_t)OPOST;
    if (ioctl(relay->stream, TIOCGWINSZ, &size) == 0)
        (void)ioctl(relay->fd, TIOCSWINSZ, &size);
    return relay->job_fd >= 0 && tcsetattr(relay->job_fd, TCSANOW, &modes) == 0;
}

static bool open_pipe(struct job_relay *relay)
{
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) != 0)
        return false;
    relay->fd = ends[0];
    relay->job_fd = ends[1];
    return true;
}

void job_relay_open(struct job_relay *relay, int stream, enum job_relay_mode mode)
{
    struct termios modes;

    *relay = (struct job_relay){.stream = stream, .mode = mode, .job_fd = -1, .fd = -1};
    if (mode == JOB_RELAY_NONE)
        return;
    find_sinks();
    bool is_open = tcgetattr(stream, &modes) == 0 ? open_terminal(relay, modes) : open_pipe(relay);
    if (!is_open || fcntl(relay->fd, F_SETFL, O_NONBLOCK) != 0) {
        close_end(&relay->fd);
        close_end(&relay->job_fd);
    }
}

void job_relay_hand_over(struct job_relay *relay)
{
    close_end(&relay->job_fd);
}

/* ---- relaying ---- */

static void keep(struct job_relay *relay, const char *bytes, size_t length)
{
    const size_t added = MIN(length, sizeof(relay->tail));
    const size_t kept = MIN(relay->tail_length, sizeof(relay->tail) - added);

    relay->is_cut |= kept + added < relay->tail_length + length;
    memmove(relay->tail, relay->tail + relay->tail_length - kept, kept);
    memcpy(relay->tail + kept, bytes + length - added, added);
    relay->tail_length = kept + added;
}

static bool has_unsent(const struct job_relay *relay)
{
    return relay->sent_bytes < relay->ready_bytes;
}

/* On a terminal a carriage return ends a line too, so that progress bars move. */
static size_t through_last_line(const struct job_relay *relay, const char *bytes, size_t length)
{
    const bool is_terminal = sinks[relay->stream]->is_terminal;

    while (length > 0 && bytes[length - 1] != '\n' && !(is_terminal && bytes[length - 1] == '\r'))
        length--;
    return length;
}

/* False if there is nothing to read now. */
static bool receive(struct job_relay *relay)
{
    struct buffer *bytes = &relay->bytes;

    if (relay->fd < 0)
        return false;
    if (relay->sent_bytes > 0) {
        bytes->length -= relay->sent_bytes;
        memmove(bytes->chars, bytes->chars + relay->sent_bytes, bytes->length);
        relay->ready_bytes -= relay->sent_bytes;
        relay->sent_bytes = 0;
    }
    char *room = buffer_reserve(bytes, READ_BYTES);
    if (room == nullptr)
        relay->lost_errno = ENOMEM;
    ssize_t count = room != nullptr ? read(relay->fd, room, READ_BYTES) : 0;
    if (count > 0) {
        const size_t whole_bytes = through_last_line(relay, room, (size_t)count);

        keep(relay, room, (size_t)count);
        if (whole_bytes > 0)
            relay->ready_bytes = bytes->length + whole_bytes;
        bytes->length += (size_t)count;
    } else if (count == 0 || (errno != EAGAIN && errno != EINTR)) { /* a terminal ends with EIO */
        close_end(&relay->fd);
    }
    if (relay->mode == JOB_RELAY_BYTES || relay->fd < 0 || bytes->length > LINE_BYTES_MAX)
        relay->ready_bytes = bytes->length;
    return count > 0;
}

bool job_relay_is_writing(const struct job_relay *relay)
{
    return has_unsent(relay) && sinks[relay->stream]->writer == relay;
}

static void leave_sink(const struct job_relay *relay)
{
    (void)atomic_compare_exchange_strong(&sinks[relay->stream]->writer, &relay, nullptr);
}

/* Each write is atomic and ends with a line if it can, because other programs may share the stream. */
static void send_some(struct job_relay *relay)
{
    struct sink *sink = sinks[relay->stream];
    const struct job_relay *writer = nullptr;
    const char *bytes = relay->bytes.chars + relay->sent_bytes;
    size_t length = relay->ready_bytes - relay->sent_bytes;

    if (!atomic_compare_exchange_strong(&sink->writer, &writer, relay) && writer != relay) {
        (void)usleep(TURN_US);
        return;
    }
    if (length > PIPE_BUF && !sink->is_file) {
        const size_t whole_bytes = through_last_line(relay, bytes, PIPE_BUF);

        length = whole_bytes > 0 ? whole_bytes : PIPE_BUF;
    }
    ssize_t count = sink->is_socket ? send(sink->fd, bytes, length, MSG_DONTWAIT) : write(sink->fd, bytes, length);
    if (count < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    sink->is_stalled = false;
    if (count < 0)
        relay->lost_errno = errno;
    /* The job then gets SIGPIPE, as it would without the relay. */
    if (relay->lost_errno == EPIPE)
        close_end(&relay->fd);
    relay->sent_bytes = count > 0 ? relay->sent_bytes + (size_t)count : relay->ready_bytes;
    if (!has_unsent(relay))
        leave_sink(relay);
}

struct pollfd job_relay_event(const struct job_relay *relay)
{
    return has_unsent(relay) ? (struct pollfd){.fd = sinks[relay->stream]->fd, .events = POLLOUT}
                             : (struct pollfd){.fd = relay->fd, .events = POLLIN};
}

void job_relay_move(struct job_relay *relay)
{
    if (has_unsent(relay))
        send_some(relay);
    else
        (void)receive(relay);
}

static void await_and_move(struct job_relay *relay, int ms)
{
    struct pollfd event = job_relay_event(relay);

    if (poll(&event, 1, ms) > 0)
        job_relay_move(relay);
}

/* The relay is no child of the worker, so nobody has to wait for it. */
static void leave_relay(struct job_relay *relay)
{
    pid_t child = fork();

    if (child > 0)
        (void)waitpid(child, NULL, 0);
    if (child != 0)
        return;
    if (fork() != 0)
        _exit(0);
    close(STDIN_FILENO);
    close(relay->stream == STDOUT_FILENO ? STDERR_FILENO : STDOUT_FILENO);
    relay->fd = relay->fd >= 0 ? dup2(relay->fd, STDIN_FILENO) : -1;
    sinks[relay->stream]->fd = relay->stream;
    sinks[relay->stream]->writer = nullptr;
    job_processes_become_helper("job-relay");
    while (relay->fd >= 0 || has_unsent(relay))
        await_and_move(relay, -1);
    _exit(0);
}

/* False if some process may still write. One that never pauses must not fill the memory. */
static bool receive_all(struct job_relay *relay)
{
    while (relay->ready_bytes - relay->sent_bytes < LINE_BYTES_MAX && receive(relay))
        continue;
    return relay->fd < 0;
}

void job_relay_close(struct job_relay *relay)
{
    const uint64_t until_ms = monotonic_ms() + LAST_WAIT_MS;
    struct sink *sink = sinks[relay->stream];

    if (relay->mode == JOB_RELAY_NONE)
        return;
    close_end(&relay->job_fd);
    /* Another job that is being started has a copy of `job_fd` until its exec. A relay for that would cost two forks.
     */
    if (!receive_all(relay) && poll(&(struct pollfd){.fd = relay->fd, .events = POLLIN}, 1, STARTING_MS) > 0)
        (void)receive_all(relay);
    /*
     * A job is not done before its output is written. Further jobs also wait for a stalled reader of the errors, as
     * they would without the relay. Each would leave a process otherwise.
     */
    while (has_unsent(relay) && (monotonic_ms() < until_ms ||
                                 ((relay->stream == STDOUT_FILENO || sink->is_stalled) && cli_stop_signal() == 0)))
        await_and_move(relay, LOOK_MS);
    if (has_unsent(relay))
        sink->is_stalled = true;
    if (relay->fd >= 0 || has_unsent(relay))
        leave_relay(relay);
    leave_sink(relay);
    close_end(&relay->fd);
    buffer_free(&relay->bytes);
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

void job_relay_describe(const struct job_relay *relay, const char *why, char detail[WALRUS_DETAIL_MAX + 1])
{
    char text[sizeof(relay->tail)];
    const size_t length = copy_text(relay->tail, relay->tail_length, text);
    const size_t room = WALRUS_DETAIL_MAX - MIN(strlen(why) + strlen(": " CUT_MARK), WALRUS_DETAIL_MAX);
    size_t start = length - MIN(length, room);
    const bool is_cut = relay->is_cut || start > 0;

    while (is_cut && start < length && ((unsigned char)text[start] & 0xc0U) == 0x80U)
        start++; /* to the start of a UTF-8 character */
    if (start == length)
        (void)snprintf(detail, WALRUS_DETAIL_MAX + 1, "%s", why);
    else
        (void)snprintf(detail, WALRUS_DETAIL_MAX + 1, "%s: %s%.*s", why, is_cut ? CUT_MARK : "", (int)(length - start),
                       text + start);
}
