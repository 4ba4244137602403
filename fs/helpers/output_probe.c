#include "fs/helpers/output_probe.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/helpers/helper.h"
#include "fs/helpers/notify_sandbox.h"
#include "service/base/clock.h"

#define ANSWER_MS 1000

/* A question and its answer. The number tells an answer from one that came too late for an earlier question. */
struct packet {
    uint64_t number;
    int32_t thread_id;
    int32_t is_file;
};

static struct {
    int fd;
    pthread_mutex_t turn; /* held for a whole question; guards the count */
    uint64_t question_count;
} child = {.fd = -1, .turn = PTHREAD_MUTEX_INITIALIZER};

/* The output may be a topic, or on a network. So this must not ask its file system. */
static bool look(pid_t thread_id)
{
    char path[48];
    struct statx st;
    (void)snprintf(path, sizeof path, "/proc/%ld/fd/%d", (long)thread_id, STDOUT_FILENO);
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_TYPE, &st) != 0)
        return false;
    return S_ISREG(st.stx_mode) || S_ISCHR(st.stx_mode) || S_ISBLK(st.stx_mode);
}

static _Noreturn void serve(enum sandbox_choice sandbox)
{
    struct packet packet;
    if (sandbox != SANDBOX_OFF && probe_sandbox_enter() != 0 && sandbox == SANDBOX_ON)
        _exit(1);
    while (recv(STDIN_FILENO, &packet, sizeof packet, 0) == sizeof packet) {
        packet.is_file = look(packet.thread_id);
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
           recv(child.fd, packet, sizeof *packet, MSG_DONTWAIT) == sizeof *packet;
}

static bool ask_locked(pid_t thread_id, uint64_t end_ms)
{
    struct packet packet = {.number = ++child.question_count, .thread_id = thread_id};
    if (send(child.fd, &packet, sizeof packet, MSG_NOSIGNAL | MSG_DONTWAIT) != sizeof packet)
        return false;
    while (receive(&packet, end_ms)) {
        if (packet.number == child.question_count)
            return packet.is_file != 0;
    }
    return false;
}

bool output_probe_is_file(pid_t thread_id)
{
    uint64_t end_ms = monotonic_ms() + ANSWER_MS;
    pthread_mutex_lock(&child.turn);
    bool is_file = ask_locked(thread_id, end_ms);
    pthread_mutex_unlock(&child.turn);
    return is_file;
}
