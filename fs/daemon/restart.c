/*
 * restart.c - the exchange between a daemon and its successor; restart.h has the steps. On the channel:
 *
 *   daemon     HANDOVER_VERSION
 *   successor  its process id, then STARTED once it is in its sandbox
 *   daemon     the saved state, with the FUSE device and the log's locks
 *   successor  READY once the log is open and the state is restored
 *   daemon     GO
 *
 * Only one of the two may use the log. The daemon closes it before it sends the state, and the successor serves nobody
 * before GO. If the successor exits, sends another byte or times out, the daemon kills it, waits until the channel
 * closes, and only then opens the log again. If the daemon dies before GO, the successor exits too.
 */
#include "fs/daemon/restart.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/daemon/data_dir.h"
#include "fs/daemon/extension.h"
#include "fs/process/notify.h"
#include "fs/process/spawn.h"
#include "fs/process/stand_in.h"
#include "fs/daemon/remote.h"
#include "fs/revive/keeper.h"
#include "fs/revive/ledger.h"
#include "fs/revive/pending.h"
#include "service/base/say.h"
#include "service/core/file_check.h"
#include "service/base/signals.h"
#include "service/host/mount_table.h"

#define TIMEOUT_MS_DEFAULT 30000
#define NS_PER_MS 1000000U

static void close_fd(int *fd)
{
    if (*fd >= 0) {
        close(*fd);
        *fd = -1;
    }
}

/* Reads one short message. 0, ETIMEDOUT, or EPIPE if the other process is gone. */
static int receive(int fd, void *message, size_t size, int timeout_ms)
{
    struct pollfd input = {.fd = fd, .events = POLLIN};
    int ready;
    do {
        ready = poll(&input, 1, timeout_ms);
    } while (ready < 0 && errno == EINTR);
    if (ready == 0) {
        return ETIMEDOUT;
    }
    return recv(fd, message, size, MSG_DONTWAIT) == (ssize_t)size ? 0 : EPIPE;
}

static int expect(int fd, char wanted, int timeout_ms)
{
    char byte = 0;
    int status = receive(fd, &byte, 1, timeout_ms);
    return status == 0 && byte != wanted ? EPROTO : status;
}

static int tell(int fd, char byte)
{
    return send(fd, &byte, 1, MSG_NOSIGNAL) == 1 ? 0 : EPIPE;
}

void restart_init(struct restart *restart, struct server *server, struct mounted *mounted, int metrics_fd)
{
    *restart = (struct restart){.server = server,
                                .mounted = mounted,
                                .metrics_fd = metrics_fd,
                                .predecessor_fd = server->options->is_successor ? SPAWN_FD_CHANNEL : -1,
                                .stand_in_fds = {-1, -1},
                                .channel_fd = -1,
                                .messages_fd = -1};
    pthread_mutex_init(&restart->mutex, NULL);
}

/* ---- a successor that failed ---- */

/* Afterwards the successor cannot touch the log any more. It holds the channel until it exits. */
static void end_successor(struct restart *restart)
{
    char byte;
    bool killed = false;
    int status = 0;
    while (restart->successor > 0 && status != EPIPE) {
        status = receive(restart->channel_fd, &byte, 1, killed ? -1 : 0);
        if (status == ETIMEDOUT) {
            (void)signal_process(restart->successor, SIGKILL);
            killed = true;
        }
    }
    restart->successor = 0;
}

static void describe_failure(const struct restart *restart, int status, char *text, size_t size)
{
    static const char prefix[] = "walrusfs: ";
    char said[300] = "";
    if (restart->messages_fd >= 0) {
        (void)!pread(restart->messages_fd, said, sizeof said - 1, 0);
    }
    said[strcspn(said, "\n")] = '\0';
    if (status == ETIMEDOUT) {
        snprintf(text, size, "the new daemon was not ready after %g s; raise --timeout", restart->timeout_ms / 1000.0);
    } else if (said[0] != '\0') {
        snprintf(text, size, "the new daemon failed: %s",
                 said + (strncmp(said, prefix, strlen(prefix)) == 0 ? strlen(prefix) : 0));
    } else {
        snprintf(text, size, "the new daemon failed: %s",
                 status == EPIPE ? "it exited without a message" : strerror(status));
    }
}

static void drop_attempt(struct restart *restart)
{
    close_fd(&restart->channel_fd);
    close_fd(&restart->messages_fd);
    handover_free(restart->state);
    restart->state = NULL;
}

static void fail_attempt(struct restart *restart, int status, struct walrus_error *error)
{
    char failure[sizeof restart->failure];
    end_successor(restart);
    describe_failure(restart, status, failure, sizeof failure);
    drop_attempt(restart);
    report("restart: %s", failure);
    (void)service_fail(error, WALRUS_E_IO, EIO, "%s", failure);
    pthread_mutex_lock(&restart->mutex);
    memcpy(restart->failure, failure, sizeof failure);
    restart->stage = RESTART_IDLE;
    pthread_mutex_unlock(&restart->mutex);
}

/* ---- the requests ---- */

static enum walrus_code check_possible(const struct restart *restart, struct walrus_error *error)
{
    const struct extension *extension = extension_against_successor(restart->server->options);
    struct rlimit file_size;
    if (restart->mounted == NULL || extension != NULL) {
        return service_fail(error, WALRUS_E_INVALID, ENOTSUP,
                            "a daemon %s%s cannot be handed over; stop it and start it again",
                            extension != NULL ? "with " : "without a mount", extension != NULL ? extension->name : "");
    }
    /* This daemon may hold the only copy of some entries. */
    if (service_check_files(restart->server->service, error) != WALRUS_OK) {
        return error->code;
    }
    if (restart->mounted->fs.transport.accepted) {
        return service_fail(error, WALRUS_E_INVALID, ENOTSUP,
                            "the mount uses FUSE-over-io_uring, which cannot be handed to another process; mount with "
                            "-o transport=plain to allow restarts");
    }
    if (restart->server->options->is_remote && remote_check_nodes(restart->server, error) != WALRUS_OK) {
        return error->code;
    }
    if (getrlimit(RLIMIT_FSIZE, &file_size) == 0 && file_size.rlim_cur != RLIM_INFINITY) {
        return service_fail(error, WALRUS_E_INVALID, ENOTSUP,
                            "the daemon's file size limit (ulimit -f) could prevent it from saving its state");
    }
    return WALRUS_OK;
}

/* systemd follows MAINPID, and nobody waits for a daemon in the background. */
static bool needs_new_stand_in(const struct restart *restart)
{
    return restart->server->options->foreground && !notify_is_wanted() && restart->stand_in_fds[1] < 0;
}

static int start_successor(struct restart *restart)
{
    int ends[2];
    restart->state = handover_create();
    restart->messages_fd = restart->state != NULL ? memfd_create("walrus-messages", MFD_CLOEXEC) : -1;
    if (restart->messages_fd < 0 || (needs_new_stand_in(restart) && pipe2(restart->stand_in_fds, O_CLOEXEC) != 0) ||
        socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        return errno;
    }
    restart->channel_fd = ends[0];
    int status = tell(ends[0], HANDOVER_VERSION);
    if (status == 0) {
        struct spawn_fds fds = {ends[1], restart->messages_fd, restart->metrics_fd};
        status = mounter_spawn(&restart->mounted->mounter, &fds);
    }
    close(ends[1]);
    if (status == 0) {
        status = receive(ends[0], &restart->successor, sizeof restart->successor, restart->timeout_ms);
    }
    return status == 0 ? expect(ends[0], SUCCESSOR_STARTED, restart->timeout_ms) : status;
}

static bool change_stage(struct restart *restart, enum restart_stage from, enum restart_stage to)
{
    pthread_mutex_lock(&restart->mutex);
    bool changed = restart->stage == from;
    if (changed) {
        restart->stage = to;
    }
    pthread_mutex_unlock(&restart->mutex);
    return changed;
}

/* The argument is empty, or a duration for each of the successor's two steps. */
static enum walrus_code handle_restart(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                       struct walrus_error *error)
{
    (void)reply;
    struct restart *restart = context;
    char text[64] = "";
    uint64_t timeout_ns = (uint64_t)TIMEOUT_MS_DEFAULT * NS_PER_MS;
    enum walrus_code code = check_possible(restart, error);
    if (code == WALRUS_OK && argument->length > 0) {
        memcpy(text, argument->data, argument->length < sizeof text ? argument->length : sizeof text - 1);
        code = walrus_duration_parse(text, 0, &timeout_ns, error);
    }
    if (code != WALRUS_OK) {
        return code;
    }
    if (!change_stage(restart, RESTART_IDLE, RESTART_STARTING)) {
        return service_fail(error, WALRUS_E_BUSY, EBUSY, "another restart is in progress");
    }
    restart->timeout_ms = timeout_ns / NS_PER_MS < INT_MAX ? (int)(timeout_ns / NS_PER_MS) : INT_MAX;
    int status = start_successor(restart);
    if (status != 0) {
        fail_attempt(restart, status, error);
        return error->code;
    }
    (void)change_stage(restart, RESTART_STARTING, RESTART_DUE);
    server_interrupt(restart->server);
    return WALRUS_OK;
}

static enum walrus_code handle_status(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                      struct walrus_error *error)
{
    (void)argument;
    struct restart *restart = context;
    char *text;
    int length;
    pthread_mutex_lock(&restart->mutex);
    if (restart->stage != RESTART_IDLE) {
        length = asprintf(&text, "pending");
    } else if (restart->failure[0] != '\0') {
        length = asprintf(&text, "failed: %s", restart->failure);
    } else {
        length = asprintf(&text, "serving %d", (int)getpid());
    }
    pthread_mutex_unlock(&restart->mutex);
    if (length < 0) {
        return service_fail_memory(error, "report on the restart");
    }
    *reply = (struct service_reply){text, (size_t)length};
    return WALRUS_OK;
}

/* Lets a client tell the daemons of one data directory apart. */
static enum walrus_code handle_device(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                      struct walrus_error *error)
{
    (void)argument;
    const struct restart *restart = context;
    struct mount_entry mount;
    char *text;
    bool found = restart->mounted != NULL && mount_table_find(restart->server->options->mountpoint, &mount);
    int length = asprintf(&text, "%llu", found ? (unsigned long long)mount.device : 0);
    if (length < 0) {
        return service_fail_memory(error, "describe the mount");
    }
    *reply = (struct service_reply){text, (size_t)length};
    return WALRUS_OK;
}

static enum walrus_code handle_through_mount(const char *name, const struct walrus_slice *argument,
                                             struct service_reply *reply, void *context, struct walrus_error *error)
{
    if (strcmp(name, "restart") == 0) {
        return handle_restart(argument, reply, context, error);
    }
    if (strcmp(name, "restart.status") == 0) {
        return handle_status(argument, reply, context, error);
    }
    return service_fail(error, WALRUS_E_VERSION, ENOSYS, "the daemon does not know this request");
}

void restart_offer(struct restart *restart)
{
    if (restart->mounted != NULL && restart->server->options->is_remote) {
        restart->mounted->fs.ask_daemon = handle_through_mount;
        restart->mounted->fs.ask_daemon_context = restart;
        return;
    }
    const struct service_offer offers[] = {
        {.name = "restart", .handle = handle_restart, .context = restart},
        {.name = "restart.status", .handle = handle_status, .context = restart},
        {.name = "mount.device", .handle = handle_device, .context = restart},
    };
    struct walrus_error error;
    for (size_t i = 0; i < sizeof offers / sizeof offers[0]; i++) {
        if (service_offer(restart->server->service, &offers[i], &error) != WALRUS_OK) {
            report("walrus restart will not work: %s", error.message);
        }
    }
}

/* ---- handing over ---- */

bool restart_is_due(struct restart *restart)
{
    return change_stage(restart, RESTART_DUE, RESTART_DUE);
}

static void save_locks(struct handover *state)
{
    int locks[RESTART_LOCKS_MAX];
    int count = walrus_locks_export(locks, RESTART_LOCKS_MAX);
    if (count < 0) {
        handover_fail(state, -count);
    }
    for (int i = 0; i < count; i++) {
        handover_begin(state, "log lock");
        handover_put_fd(state, "descriptor", locks[i]);
        close(locks[i]);
    }
}

static void save_ledger(struct handover *state)
{
    if (ledger_fd() >= 0) {
        handover_begin(state, "ledger");
        handover_put_fd(state, "memory", ledger_fd());
    }
}

bool restart_enlist(struct restart *restart)
{
    char path[PATH_MAX];
    int keeper_fd = restart->server->options->keeper_fd;
    struct handover *state = handover_create();
    int status = state != NULL ? 0 : errno;
    if (state != NULL) {
        handover_begin(state, "keeper");
        handover_put_fd(state, "metrics", restart->metrics_fd);
        handover_put_fd(state, "directory", restart->server->directory_fd);
        handover_put_text(state, "path", data_dir_log_path(&restart->server->options->log, path));
        save_ledger(state);
        save_locks(state);
        mounted_save_connection(restart->mounted, state);
        status = handover_seal(state);
    }
    status = status == 0 ? handover_send(state, keeper_fd) : status;
    handover_free(state);
    if (status != 0) {
        report("cannot set up -o revive: %s", strerror(status));
        return false;
    }
    restart->stand_in_fds[1] = keeper_fd;
    return true;
}

void restart_dismiss(struct restart *restart)
{
    if (restart->server->options->revive) {
        stand_in_tell_exit(restart->stand_in_fds[1], EX_SOFTWARE); /* restart_finish() sends the real code */
    }
}

struct handover *restart_save(struct restart *restart)
{
    struct server *server = restart->server;
    struct handover *state = restart->state;
    assert(restart_is_due(restart) && state != NULL);
    restart->state = NULL;
    handover_begin(state, "daemon");
    handover_put_number(state, "read_only", server->options->read_only);
    handover_put_fd(state, "stand_in", restart->stand_in_fds[1]);
    save_ledger(state);
    save_locks(state);
    if (server->options->is_remote) {
        remote_save(state);
    } else {
        control_server_hand_over(&server->control, state);
    }
    mounted_save(restart->mounted, state);
    int status = handover_seal(state);
    if (status != 0) {
        report("restart: cannot save the daemon's state: %s; unmounting", strerror(status));
        handover_free(state);
        return NULL;
    }
    return state;
}

bool restart_hand_over(struct restart *restart, const struct handover *state)
{
    /* Without the process id, a failed successor could not be stopped before the log is opened again. */
    assert(restart->successor > 0);
    struct timeval timeout = {.tv_sec = restart->timeout_ms / 1000 + 1};
    (void)setsockopt(restart->channel_fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    int status = handover_send(state, restart->channel_fd);
    if (status == 0) {
        status = expect(restart->channel_fd, SUCCESSOR_READY, restart->timeout_ms);
    }
    if (status == 0) {
        /* systemd ignores the successor's own messages until it has heard this one. */
        notify_main_process(restart->successor);
        status = tell(restart->channel_fd, SUCCESSOR_GO);
    }
    if (status != 0) {
        fail_attempt(restart, status == EAGAIN ? ETIMEDOUT : status, NULL);
        return false;
    }
    return true;
}

/* Signals have been blocked since the pause began. */
static void pass_on_signals(pid_t successor)
{
    const int numbers[] = {SIGHUP, SIGINT, SIGTERM};
    sigset_t pending;
    sigpending(&pending);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        if (sigismember(&pending, numbers[i]) == 1) {
            (void)signal_process(successor, numbers[i]);
        }
    }
}

int restart_finish(struct restart *restart, bool handed_over, int exit_code)
{
    if (!handed_over) {
        end_successor(restart);
        stand_in_tell_exit(restart->stand_in_fds[1], exit_code);
    }
    drop_attempt(restart);
    pthread_mutex_destroy(&restart->mutex);
    if (handed_over && restart->stand_in_fds[0] >= 0) {
        close_fd(&restart->stand_in_fds[1]);
        return stand_in_run(restart->stand_in_fds[0], restart->successor);
    }
    if (handed_over) {
        pass_on_signals(restart->successor);
    }
    return exit_code;
}

/* ---- restoring ---- */

struct handover *restart_receive(struct restart *restart)
{
    unsigned char version = 0;
    struct handover *state = NULL;
    int status = receive(restart->predecessor_fd, &version, 1, -1);
    if (status == 0 && version > HANDOVER_VERSION) {
        report("version %s is too old to take over from the running daemon; unmount and mount again", walrus_version());
        return NULL;
    }
    if (status == 0) {
        status = tell(restart->predecessor_fd, SUCCESSOR_STARTED);
    }
    if (status == 0) {
        status = handover_receive(restart->predecessor_fd, &state);
    }
    if (status != 0) {
        report("cannot receive the state of the running daemon: %s", strerror(status));
    }
    return state;
}

bool restart_open_ledger(struct restart *restart, const struct handover *state)
{
    struct fs_options *options = restart->server->options;
    const struct handover_record *saved = state != NULL ? handover_first(state, "ledger") : NULL;
    options->revive = state != NULL ? saved != NULL : options->revive;
    if (!options->revive) {
        return true;
    }
    int status = saved != NULL ? ledger_attach(handover_fd(saved, "memory")) : ledger_create();
    status = status == 0 ? pending_attach() : status;
    if (status != 0) {
        report("cannot set up -o revive: %s",
               status == EPROTO ? "this version cannot read the mount's state; mount it again" : strerror(status));
        return false;
    }
    if (saved == NULL) {
        ledger_header()->keeper = (uint32_t)getppid();
        ledger_header()->read_only = options->read_only;
    }
    notify_fix_main_process((pid_t)ledger_header()->keeper);
    return true;
}

void restart_adopt(struct restart *restart, const struct handover *state)
{
    restart->server->options->read_only = mounted_is_revival(state)
                                              ? ledger_header()->read_only != 0
                                              : handover_number(handover_first(state, "daemon"), "read_only") != 0;
    for (const struct handover_record *lock = handover_first(state, "log lock");
         lock != NULL && restart->lock_count < RESTART_LOCKS_MAX; lock = handover_next(lock)) {
        restart->locks[restart->lock_count++] = handover_fd(lock, "descriptor");
    }
    walrus_locks_import(restart->locks, restart->lock_count);
}

void restart_drop_locks(struct restart *restart)
{
    walrus_locks_import(NULL, 0);
    while (restart->lock_count > 0) {
        close_fd(&restart->locks[--restart->lock_count]);
    }
}

void restart_take_messages(struct restart *restart)
{
    if (restart->predecessor_fd < 0 || restart->has_messages) {
        return;
    }
    restart->has_messages = true;
    dup2(SPAWN_FD_STDERR, STDERR_FILENO);
    close(SPAWN_FD_STDERR);
    if (restart->server->options->foreground) {
        say_to_stderr();
    } else {
        say_to_syslog();
    }
}

bool restart_commit(struct restart *restart, const struct handover *state)
{
    if (restart->predecessor_fd < 0) {
        return true;
    }
    if (tell(restart->predecessor_fd, SUCCESSOR_READY) != 0 || expect(restart->predecessor_fd, SUCCESSOR_GO, -1) != 0) {
        return false;
    }
    restart->stand_in_fds[1] = mounted_is_revival(state) ? fcntl(restart->predecessor_fd, F_DUPFD_CLOEXEC, 0)
                                                         : handover_fd(handover_first(state, "daemon"), "stand_in");
    restart_take_messages(restart);
    close_fd(&restart->predecessor_fd);
    restart->mounted->owns_mount = true;
    if (restart->server->options->revive && getppid() == (pid_t)ledger_header()->keeper) {
        keeper_share_fate(restart->server->options);
    }
    stand_in_tell_daemon(restart->stand_in_fds[1], getpid());
    return true;
}
