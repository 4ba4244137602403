/*
 * keeper.c - the first daemon sends the descriptors of the mount once it is mounted. From then on the socket carries
 * the messages of stand_in.h. A daemon that is about to unmount sends an exit code first, and the keeper then closes
 * what it holds. If the socket closes without an exit code, every daemon that had it is dead, and the keeper starts
 * another.
 */
#include "fs/revive/keeper.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/process/daemon.h"
#include "fs/process/mounter.h"
#include "fs/process/notify.h"
#include "fs/process/sandbox.h"
#include "fs/revive/ledger.h"
#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/base/signals.h"
#include "service/core/handover.h"

#define FIRST_DELAY_MS 50
#define DELAY_MS_MAX 5000
#define LINE_FD 3

struct keeper {
    const struct fs_options *options;
    struct handover *mount; /* NULL before the mount and after the last daemon has begun to end */
    int line;               /* to the daemon, or -1 */
    int signals;
    pid_t daemon;    /* 0 once it has been waited for */
    int wait_status; /* of that daemon */
    bool is_stopping;
    uint64_t crashes; /* in a row */
};

/* ---- waiting ---- */

static void take_signal(struct keeper *keeper)
{
    struct signalfd_siginfo received;
    int status = 0;
    if (read(keeper->signals, &received, sizeof received) != sizeof received) {
        return;
    }
    if (received.ssi_signo != SIGCHLD) {
        keeper->is_stopping = keeper->is_stopping || received.ssi_signo != SIGHUP;
        if (keeper->daemon > 0) {
            (void)signal_process(keeper->daemon, (int)received.ssi_signo);
        }
    }
    for (pid_t child; (child = waitpid(-1, &status, WNOHANG)) > 0;) {
        if (child == keeper->daemon) {
            keeper->daemon = 0;
            keeper->wait_status = status;
        }
    }
}

/* Handles signals until `fd` has an event or the time is up. True: it has one. A signal may end the wait early. */
static bool await(struct keeper *keeper, int fd, short events, int timeout_ms)
{
    struct pollfd inputs[] = {{.fd = fd, .events = events}, {.fd = keeper->signals, .events = POLLIN}};
    if (poll(inputs, 2, timeout_ms) > 0 && inputs[1].revents != 0) {
        take_signal(keeper);
    }
    return inputs[0].revents != 0;
}

static void await_line(struct keeper *keeper)
{
    while (!await(keeper, keeper->line, POLLIN, -1)) {
    }
}

/* False: the socket has closed. */
static bool receive(struct keeper *keeper, void *message, size_t size)
{
    await_line(keeper);
    return recv(keeper->line, message, size, MSG_WAITALL) == (ssize_t)size;
}

static bool expect(struct keeper *keeper, char wanted)
{
    char byte = 0;
    return receive(keeper, &byte, 1) && byte == wanted;
}

static bool tell(const struct keeper *keeper, char byte)
{
    return send(keeper->line, &byte, 1, MSG_NOSIGNAL) == 1;
}

/* The socket has closed, so the daemon is about to be gone. */
static void bury(struct keeper *keeper)
{
    if (keeper->daemon > 0 && waitpid(keeper->daemon, &keeper->wait_status, 0) < 0) {
        keeper->wait_status = 0;
    }
    keeper->daemon = 0;
    close(keeper->line);
    keeper->line = -1;
}

static void let_go(struct keeper *keeper)
{
    handover_free(keeper->mount);
    keeper->mount = NULL;
}

/* Returns the last daemon's exit code, or -1 if it died. */
static int watch(struct keeper *keeper)
{
    int exit_code = -1;
    int message = 0;
    while (receive(keeper, &message, sizeof message)) {
        if (message <= 0) {
            exit_code = -message;
            let_go(keeper);
        } else if (waitpid(message, NULL, WNOHANG) == 0) { /* else it is dead, and its number may be another's */
            keeper->daemon = message;
            if (keeper->is_stopping) {
                (void)signal_process(message, SIGTERM);
            }
        }
    }
    bury(keeper);
    return exit_code;
}

/* ---- reviving ---- */

static int held_fd(const struct keeper *keeper, const char *type, const char *name)
{
    return handover_fd(handover_first(keeper->mount, type), name);
}

static void close_if_open(int fd)
{
    if (fd >= 0) {
        close(fd);
    }
}

/* A successor opens the log by its path, and would serve or create another log if the directory had been moved. */
static bool log_is_in_place(const struct keeper *keeper, int messages_fd)
{
    if (keeper->options->is_remote) {
        return true;
    }
    const char *path = handover_text(handover_first(keeper->mount, "keeper"), "path");
    int directory_fd = held_fd(keeper, "keeper", "directory");
    struct stat held;
    struct stat found;
    bool is_same = path != NULL && fstat(directory_fd, &held) == 0 && stat(path, &found) == 0 &&
                   held.st_dev == found.st_dev && held.st_ino == found.st_ino;
    close_if_open(directory_fd);
    if (!is_same) {
        dprintf(messages_fd, "the data directory %s was moved or replaced; put it back\n", keeper->options->data_dir);
    }
    return is_same;
}

static bool spawn(struct keeper *keeper, int messages_fd)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        return false;
    }
    const struct mounter mounter = {.fd = held_fd(keeper, "mounter", "socket")};
    const struct spawn_fds fds = {ends[1], messages_fd, held_fd(keeper, "keeper", "metrics")};
    char stale;
    while (recv(mounter.fd, &stale, 1, MSG_DONTWAIT) == 1) { /* answers to the dead daemon */
    }
    keeper->line = ends[0];
    bool spawned = tell(keeper, HANDOVER_VERSION) && mounter_spawn(&mounter, &fds) == 0;
    if (!spawned) {
        dprintf(messages_fd, "the walrus-mounter process has exited\n");
    }
    close(ends[1]);
    close_if_open(mounter.fd);
    close_if_open(fds.metrics);
    return spawned;
}

/* True if a new daemon serves the mount. There is no time limit, since recovering a large log may take long. */
static bool start_daemon(struct keeper *keeper)
{
    static const char prefix[] = "walrusfs: ";
    char said[300] = "";
    int messages_fd = memfd_create("walrus-messages", MFD_CLOEXEC);
    bool serves = messages_fd >= 0 && log_is_in_place(keeper, messages_fd) && spawn(keeper, messages_fd) &&
                  receive(keeper, &keeper->daemon, sizeof keeper->daemon) && expect(keeper, SUCCESSOR_STARTED) &&
                  handover_send(keeper->mount, keeper->line) == 0 && expect(keeper, SUCCESSOR_READY) &&
                  tell(keeper, SUCCESSOR_GO);
    if (!serves) {
        /* A successor exits when the socket closes. It must be gone before the next one opens the log. */
        (void)shutdown(keeper->line, SHUT_WR);
        for (char byte; keeper->line >= 0 && receive(keeper, &byte, 1);) {
        }
        bury(keeper);
        (void)!pread(messages_fd, said, sizeof said - 1, 0);
        said[strcspn(said, "\n")] = '\0';
        const char *reason = said + (strncmp(said, prefix, strlen(prefix)) == 0 ? strlen(prefix) : 0);
        if (!keeper->is_stopping) {
            report("%s: the new daemon failed: %s", keeper->options->mountpoint,
                   reason[0] != '\0' ? reason : "it exited without a message");
        }
    }
    close_if_open(messages_fd);
    return serves;
}

/* Waits before the next start. False if the mount was removed or aborted meanwhile. */
static bool back_off(struct keeper *keeper, bool is_retry)
{
    uint64_t delay_ms = keeper->crashes < 2 && !is_retry ? 0 : FIRST_DELAY_MS;
    for (uint64_t i = 2; i < keeper->crashes && delay_ms < DELAY_MS_MAX; i++) {
        delay_ms *= 2;
    }
    uint64_t now_ms = monotonic_ms();
    uint64_t end_ms = now_ms + (delay_ms < DELAY_MS_MAX ? delay_ms : DELAY_MS_MAX);
    int device_fd = held_fd(keeper, "transport", "device");
    bool is_gone;
    do {
        is_gone = await(keeper, device_fd, 0, (int)(end_ms - now_ms));
        now_ms = monotonic_ms();
    } while (!is_gone && !keeper->is_stopping && now_ms < end_ms);
    close_if_open(device_fd);
    return !is_gone;
}

/* Ends the mount while it has no daemon. The device closes first, or the unmount could wait for an answer. */
static void end_mount(struct keeper *keeper, bool unmount)
{
    const struct mounter mounter = {.fd = held_fd(keeper, "mounter", "socket")};
    let_go(keeper);
    if (unmount) {
        mounter_unmount_closed(&mounter);
    }
    mounter_end(&mounter, false);
}

static bool may_go_on(const struct keeper *keeper)
{
    const struct fs_options *options = keeper->options;
    int ledger = held_fd(keeper, "ledger", "memory");
    bool is_full = ledger_file_is_full(ledger);
    close_if_open(ledger);
    if (is_full) {
        report("%s: cannot revive the mount, because there was no room for its state; mount it again",
               options->mountpoint);
    } else if (keeper->crashes > options->revive_limit) {
        report("%s: giving up after %llu crashes in a row (-o revive_limit); fix the cause and mount it again",
               options->mountpoint, (unsigned long long)keeper->crashes);
    }
    return !is_full && keeper->crashes <= options->revive_limit;
}

/* The last successor lost its node while it restored the open files. That is no crash. */
static bool has_lost_node(const struct keeper *keeper)
{
    return WIFEXITED(keeper->wait_status) && WEXITSTATUS(keeper->wait_status) == EX_TEMPFAIL;
}

/* Returns -1 once a new daemon serves, else the code to exit with. */
static int revive(struct keeper *keeper)
{
    do {
        bool is_retry = keeper->options->is_remote && has_lost_node(keeper);
        keeper->crashes += !is_retry;
        keeper->wait_status = 0;
        if (!keeper->is_stopping && !may_go_on(keeper)) {
            return EX_SOFTWARE;
        }
        bool is_mounted = back_off(keeper, is_retry);
        if (!is_mounted || keeper->is_stopping) {
            end_mount(keeper, is_mounted);
            return 0;
        }
    } while (!start_daemon(keeper));
    return -1;
}

static void report_death(const struct keeper *keeper)
{
    int status = keeper->wait_status;
    if (WIFSIGNALED(status)) {
        report("%s: the daemon was killed by signal %d", keeper->options->mountpoint, WTERMSIG(status));
    } else {
        report("%s: the daemon ended unexpectedly", keeper->options->mountpoint);
    }
}

static int keep(struct keeper *keeper)
{
    const struct fs_options *options = keeper->options;
    struct sandbox sandbox;
    await_line(keeper);
    if (handover_receive(keeper->line, &keeper->mount) != 0) {
        /* Nothing was mounted, and the daemon has said why. */
        (void)shutdown(keeper->line, SHUT_RD);
        bury(keeper);
        return WIFEXITED(keeper->wait_status) ? WEXITSTATUS(keeper->wait_status) : EX_SOFTWARE;
    }
    notify_mounted();
    if (!options->foreground) {
        daemon_leave_terminal();
    }
    (void)!chdir("/");
    (void)sandbox_enter(&sandbox, options->sandbox,
                        &(struct sandbox_rules){.data_dir = options->is_remote ? NULL : options->data_dir});
    for (;;) {
        uint64_t started_ms = monotonic_ms();
        int exit_code = watch(keeper);
        if (exit_code < 0) {
            report_death(keeper);
            keeper->crashes = monotonic_ms() - started_ms >= options->revive_reset_ms.value ? 0 : keeper->crashes;
            exit_code = revive(keeper);
        }
        if (exit_code >= 0) {
            return exit_code;
        }
    }
}

/* ---- starting ---- */

static int daemon_line = -1;

/* The keeper must see the socket close when the daemon dies, so no helper of the daemon may have it. */
static void close_line_in_child(void)
{
    close_if_open(daemon_line);
    daemon_line = -1;
}

void keeper_share_fate(const struct fs_options *options)
{
    if (options->foreground) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    }
}

int keeper_start(struct fs_options *options)
{
    int ends[2];
    sigset_t signals;
    sigset_t before;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        return errno;
    }
    sigemptyset(&signals);
    sigaddset(&signals, SIGHUP);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGCHLD);
    sigprocmask(SIG_BLOCK, &signals, &before);
    /* Successors are orphans. As their parent the keeper learns how they died, and their numbers stay theirs. */
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    pid_t child = fork();
    if (child <= 0) {
        int status = child < 0 ? errno : 0;
        sigprocmask(SIG_SETMASK, &before, NULL);
        close(ends[0]);
        if (child == 0) {
            keeper_share_fate(options);
        }
        options->keeper_fd = daemon_line = ends[1];
        return status != 0 ? status : pthread_atfork(NULL, NULL, close_line_in_child);
    }
    (void)prctl(PR_SET_NAME, "walrus-keeper");
    (void)signal(SIGPIPE, SIG_IGN);
    dup2(ends[0], LINE_FD);
    closefrom(LINE_FD + 1);
    struct keeper keeper = {.options = options, .line = LINE_FD, .signals = signalfd(-1, &signals, 0), .daemon = child};
    _exit(keep(&keeper));
}
