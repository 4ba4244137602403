#include "tools/bench/compare/wire.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "service/base/signals.h"

/* ---- the server -------------------------------------------------------------------------------------------------- */

bool wire_find_program(const char *name, char *path, size_t size)
{
    const char *places = getenv("PATH");
    char *copy = NULL;
    char *rest;
    char *place;
    bool found = false;

    if (asprintf(&copy, "%s:/usr/sbin:/usr/local/sbin", places != NULL ? places : "/usr/bin") < 0)
        return false;
    rest = copy;
    while (!found && (place = strsep(&rest, ":")) != NULL) {
        int length = snprintf(path, size, "%s/%s", place, name);

        found = place[0] != '\0' && length > 0 && (size_t)length < size && access(path, X_OK) == 0;
    }
    free(copy);
    return found;
}

static int start(char *const argv[], const char *log_path, bool is_daemon, pid_t *server)
{
    int log_fd = open(log_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    pid_t parent = getpid();

    if (log_fd < 0)
        return errno;
    *server = fork();
    if (*server == 0) {
        int null_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);

        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (getppid() != parent || (is_daemon && setsid() < 0))
            _exit(127);
        dup2(null_fd, STDIN_FILENO);
        dup2(log_fd, STDOUT_FILENO);
        dup2(log_fd, STDERR_FILENO);
        execv(argv[0], argv);
        _exit(127);
    }
    int error = *server < 0 ? errno : 0;
    close(log_fd);
    return error;
}

int wire_start(char *const argv[], const char *log_path, pid_t *server)
{
    return start(argv, log_path, false, server);
}

int wire_start_daemon(char *const argv[], const char *log_path, pid_t *server)
{
    return start(argv, log_path, true, server);
}

int wire_wait(pid_t child)
{
    int status = -1;

    while (child > 0 && waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    return status;
}

int wire_run(char *const argv[], const char *log_path)
{
    pid_t child = 0;

    return wire_start(argv, log_path, &child) == 0 ? wire_wait(child) : -1;
}

void wire_stop(pid_t server)
{
    signal_process(server, SIGKILL);
    (void)wire_wait(server);
}

bool wire_has_ended(pid_t server)
{
    siginfo_t ended = {0};

    return waitid(P_PID, (id_t)server, &ended, WEXITED | WNOHANG | WNOWAIT) != 0 || ended.si_pid != 0;
}

/* ---- connections ------------------------------------------------------------------------------------------------- */

static struct wire *connect_to(int family, const struct sockaddr *address, socklen_t size)
{
    struct wire *wire = malloc(sizeof(*wire));
    int one = 1;
    struct timeval patience = {.tv_sec = WIRE_ANSWER_S};

    if (wire == NULL)
        return NULL;
    wire->begin = wire->end = 0;
    wire->put = (struct buffer){0};
    wire->fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (wire->fd < 0 || connect(wire->fd, address, size) != 0) {
        int error = errno;

        wire_close(wire);
        errno = error;
        return NULL;
    }
    setsockopt(wire->fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    if (family == AF_INET)
        setsockopt(wire->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
    return wire;
}

struct wire *wire_connect_unix(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};

    if (strlen(path) >= sizeof(address.sun_path)) {
        errno = ENAMETOOLONG;
        return NULL;
    }
    strcpy(address.sun_path, path);
    return connect_to(AF_UNIX, (struct sockaddr *)&address, sizeof(address));
}

struct wire *wire_connect_loopback(uint16_t port)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    return connect_to(AF_INET, (struct sockaddr *)&address, sizeof(address));
}

void wire_close(struct wire *wire)
{
    if (wire == NULL)
        return;
    if (wire->fd >= 0)
        close(wire->fd);
    buffer_free(&wire->put);
    free(wire);
}

bool wire_queue(struct wire *wire, const void *data, size_t length)
{
    buffer_append(&wire->put, data, length);
    return !wire->put.failed;
}

bool wire_queuef(struct wire *wire, const char *format, ...)
{
    char text[1024];
    va_list arguments;
    int length;

    va_start(arguments, format);
    length = vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    if (length < 0 || (size_t)length >= sizeof(text)) {
        errno = EMSGSIZE;
        return false;
    }
    return wire_queue(wire, text, (size_t)length);
}

bool wire_send(struct wire *wire)
{
    size_t done = 0;

    while (done < wire->put.length) {
        ssize_t sent = send(wire->fd, wire->put.bytes + done, wire->put.length - done, MSG_NOSIGNAL);

        if (sent < 0 && errno != EINTR)
            return false;
        done += sent > 0 ? (size_t)sent : 0;
    }
    buffer_clear(&wire->put);
    return true;
}

/* Reads more behind what is there. */
static bool fill(struct wire *wire)
{
    ssize_t got;

    if (wire->begin > 0) {
        memmove(wire->buffer, wire->buffer + wire->begin, wire->end - wire->begin);
        wire->end -= wire->begin;
        wire->begin = 0;
    }
    if (wire->end == sizeof(wire->buffer)) {
        errno = EMSGSIZE;
        return false;
    }
    do
        got = recv(wire->fd, wire->buffer + wire->end, sizeof(wire->buffer) - wire->end, 0);
    while (got < 0 && errno == EINTR);
    if (got == 0)
        errno = ECONNRESET;
    wire->end += got > 0 ? (size_t)got : 0;
    return got > 0;
}

char *wire_line(struct wire *wire)
{
    size_t seen = 0;

    for (;;) {
        char *begin = wire->buffer + wire->begin;
        char *end = memchr(begin + seen, '\n', wire->end - wire->begin - seen);

        if (end != NULL) {
            wire->begin = (size_t)(end + 1 - wire->buffer);
            if (end > begin && end[-1] == '\r')
                end--;
            *end = '\0';
            return begin;
        }
        seen = wire->end - wire->begin;
        if (!fill(wire))
            return NULL;
    }
}

bool wire_read(struct wire *wire, void *data, size_t length)
{
    while (wire->end - wire->begin < length) {
        if (!fill(wire))
            return false;
    }
    memcpy(data, wire->buffer + wire->begin, length);
    wire->begin += length;
    return true;
}

bool wire_take_answer(struct wire *wire, size_t length, char *data, size_t size)
{
    size_t left = length + 2;
    size_t kept = 0;

    while (left > 0) {
        if (wire->begin == wire->end && !fill(wire))
            return false;
        size_t there = wire->end - wire->begin < left ? wire->end - wire->begin : left;

        for (size_t i = 0; data != NULL && i < there && kept + 1 < size && length + 2 - left + i < length; i++)
            data[kept++] = wire->buffer[wire->begin + i];
        wire->begin += there;
        left -= there;
    }
    if (data != NULL && size > 0)
        data[kept] = '\0';
    return true;
}
