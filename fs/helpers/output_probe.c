#include "fs/helpers/output_probe.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <linux/major.h>

#include "fs/helpers/helper.h"
#include "fs/helpers/notify_sandbox.h"
#include "fs/process/answer.h"
#include "service/base/clock.h"
#include "service/host/proc.h"

#define ANSWER_MS 1000

enum question { IS_FILE, IS_TERMINAL, WATCH_PIPE, EXIT_STATUS, COUNTS };

/* A question and its answer. The number tells an answer from one that came too late for an earlier question. */
struct packet {
    uint64_t number;
    int32_t question;
    int32_t thread_id;
    int64_t result; /* 0: no, or unknown */
    struct output_counts counts;
};

static struct {
    int fd;
    pthread_mutex_t turn; /* held for a whole question; guards the count */
    uint64_t question_count;
} child = {.fd = -1, .turn = PTHREAD_MUTEX_INITIALIZER};

/* The output may be a topic, or on a network. So this must not ask its file system. */
static int look_at_output(pid_t thread_id, enum question kind, int inotify_fd)
{
    char path[48];
    struct statx st;
    (void)snprintf(path, sizeof path, "/proc/%ld/fd/%d", (long)thread_id, STDOUT_FILENO);
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_TYPE, &st) != 0)
        return 0;
    if (kind == WATCH_PIPE)
        return S_ISFIFO(st.stx_mode) ? inotify_add_watch(inotify_fd, path, IN_CLOSE) : 0;
    if (kind == IS_TERMINAL)
        return S_ISCHR(st.stx_mode) && (st.stx_rdev_major == UNIX98_PTY_SLAVE_MAJOR || st.stx_rdev_major == TTY_MAJOR);
    return S_ISREG(st.stx_mode) || S_ISCHR(st.stx_mode) || S_ISBLK(st.stx_mode);
}

static bool find_count(const char *text, const char *label, uint64_t *count)
{
    const char *at = strstr(text, label);
    if (at != NULL)
        *count = strtoull(at + strlen(label), NULL, 10);
    return at != NULL;
}

static int64_t look(struct packet *packet, int fd)
{
    char text[2048] = "";
    if (packet->question == IS_FILE || packet->question == IS_TERMINAL || packet->question == WATCH_PIPE)
        return look_at_output(packet->thread_id, packet->question, fd);
    if (pread(fd, text, sizeof text - 1, 0) <= 0)
        return 0;
    if (packet->question == EXIT_STATUS)
        return (int)proc_field_in(text, PROC_EXIT_CODE, 0);
    return find_count(text, "\nsyscw:", &packet->counts.write_count) &&
           find_count(text, "\nwchar:", &packet->counts.written_bytes);
}

static _Noreturn void serve(enum sandbox_choice sandbox)
{
    struct packet packet;
    int fd = -1;
    if (sandbox != SANDBOX_OFF && probe_sandbox_enter() != 0 && sandbox == SANDBOX_ON)
        _exit(1);
    while (answer_receive_packet(STDIN_FILENO, (struct iovec){&packet, sizeof packet}, 0, &fd)) {
        packet.result = look(&packet, fd);
        if (fd >= 0)
            close(fd);
        (void)send(STDIN_FILENO, &packet, sizeof packet, MSG_NOSIGNAL);
    }
    _exit(0);
}

void output_probe_start(enum sandbox_choice sandbox)
{
    if (helper_fork("walrus-probe", &child.fd) == 0)
        serve(sandbox);
}

static bool receive(struct packet *packet, uint64_t end_ms)
{
    struct pollfd answer = {.fd = child.fd, .events = POLLIN};
    uint64_t now_ms = monotonic_ms();
    return poll(&answer, 1, now_ms < end_ms ? (int)(end_ms - now_ms) : 0) == 1 &&
           // NOLINTNEXTLINE(clang-analyzer-unix.BlockInCriticalSection): it does not wait
           recv(child.fd, packet, sizeof *packet, MSG_DONTWAIT) == sizeof *packet;
}

static int64_t ask_locked(struct packet *packet, int fd, uint64_t end_ms)
{
    packet->number = ++child.question_count;
    if (!answer_send_packet(child.fd, (struct iovec){packet, sizeof *packet}, MSG_DONTWAIT, fd))
        return 0;
    while (receive(packet, end_ms)) {
        if (packet->number == child.question_count)
            return packet->result;
    }
    return 0;
}

static int64_t ask(struct packet *packet, int fd)
{
    uint64_t end_ms = monotonic_ms() + ANSWER_MS;
    pthread_mutex_lock(&child.turn);
    int64_t result = ask_locked(packet, fd, end_ms);
    pthread_mutex_unlock(&child.turn);
    return result;
}

bool output_probe_is_file(pid_t thread_id)
{
    return ask(&(struct packet){.question = IS_FILE, .thread_id = thread_id}, -1) != 0;
}

bool output_probe_is_terminal(pid_t thread_id)
{
    return ask(&(struct packet){.question = IS_TERMINAL, .thread_id = thread_id}, -1) != 0;
}

int output_probe_watch_pipe(pid_t thread_id, int inotify_fd)
{
    const int64_t number = ask(&(struct packet){.question = WATCH_PIPE, .thread_id = thread_id}, inotify_fd);
    return number > 0 ? (int)number : 0;
}

int output_probe_exit_status(pid_t thread_id)
{
    int fd = proc_open(thread_id, "stat");
    if (fd < 0)
        return 0;
    int status = (int)ask(&(struct packet){.question = EXIT_STATUS}, fd);
    close(fd);
    return status;
}

int output_probe_open_counts(pid_t thread_id)
{
    return proc_open(thread_id, "io");
}

bool output_probe_read_counts(int counts_fd, struct output_counts *counts)
{
    struct packet packet = {.question = COUNTS};
    if (ask(&packet, counts_fd) == 0)
        return false;
    *counts = packet.counts;
    return true;
}
