/*
 * control_server.c - the life of the control socket and of its sessions.
 *
 * The server binds the socket, and the listener runs one session for each client that may connect. On a stop, new clients
 * get a second to finish. Then the sessions answer the requests that have arrived, and end. On a restart, they stop
 * between two requests and are saved with their sockets. A client that needs more than two seconds for either loses its
 * connection, and so does a client whose session cannot be restored.
 */
#include "service/control/control_server.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/control/control_handover.h"
#include "service/net/listener.h"

#define SERVER_RECORD "control"
#define BALLAST_NAME ".ballast"
#define BALLAST_SMALL_PARTS 16U /* as in engine/io/ballast.h */
#define BALLAST_STEP_BYTES 65536
#define BALLAST_REFILL_BYTES 32768
#define BIND_TRIES_MAX 8
#define LISTEN_BACKLOG SOMAXCONN
#define DESCRIPTORS_PER_CLIENT 5
#define RESERVED_PART 8 /* of the clients; it is for commands such as stat and backup, which open no cursor */
#define STACK_BYTES ((size_t)512 << 10)
#define FINISH_MS 1000
#define LAST_REPLY_MS 2000 /* for a client to take the reply to its last request */

/* ---- the socket -------------------------------------------------------------------------------------------------- */

/* The path of the socket may be longer than an address: it is reached through the directory's descriptor. */
static void make_address(int directory_fd, struct sockaddr_un *address)
{
    *address = (struct sockaddr_un){.sun_family = AF_UNIX};
    snprintf(address->sun_path, sizeof address->sun_path, "/proc/self/fd/%d/%s", directory_fd, CONTROL_SOCKET_NAME);
}

/* Takes a socket away, and nothing else. */
static int remove_socket(int directory_fd)
{
    struct stat st;
    if (fstatat(directory_fd, CONTROL_SOCKET_NAME, &st, AT_SYMLINK_NOFOLLOW) != 0) {
        return errno == ENOENT ? 0 : errno;
    }
    if (!S_ISSOCK(st.st_mode)) {
        return EEXIST;
    }
    return unlinkat(directory_fd, CONTROL_SOCKET_NAME, 0) == 0 ? 0 : errno;
}

/*
 * A daemon of root serves the log of somebody else to that one, too, who may put something else in the socket's place
 * at any moment: by a descriptor, and only a socket. Whoever may not give it away keeps it.
 */
static void give_socket_to_owner(const struct control_server *server)
{
    struct stat st;
    int fd = openat(server->directory_fd, CONTROL_SOCKET_NAME, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0 && server->owner != geteuid() && fstat(fd, &st) == 0 && S_ISSOCK(st.st_mode) && st.st_nlink == 1) {
        (void)!fchownat(fd, "", server->owner, server->owners_group, AT_EMPTY_PATH);
    }
    if (fd >= 0) {
        close(fd);
    }
}

static bool lacks_room(int status)
{
    return status == ENOSPC || status == EDQUOT;
}

static int try_to_bind(const struct control_server *server, const struct sockaddr_un *address)
{
    return bind(server->listen_fd, (const struct sockaddr *)address, sizeof *address) == 0 ? 0 : errno;
}

/* 0 if the file is not the log's own to change. */
static off_t ballast_bytes(int fd)
{
    struct stat st;
    return fstat(fd, &st) == 0 && st.st_nlink == 1 ? st.st_size : 0;
}

struct ballast_part {
    char name[24];
    off_t whole_bytes; /* before the release */
};

static int open_part(const struct control_server *server, const struct ballast_part *part, int flags)
{
    return openat(server->directory_fd, part->name, flags | O_WRONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC, 0600);
}

/* `status` and the result are those of the last try to bind. */
static int bind_with_part(const struct control_server *server, const struct sockaddr_un *address,
                          struct ballast_part *part, int status)
{
    int fd = open_part(server, part, 0);
    if (fd < 0)
        return status;
    off_t size = part->whole_bytes = ballast_bytes(fd);
    for (; size > 0 && lacks_room(status); size = ballast_bytes(fd)) {
        if (ftruncate(fd, size > BALLAST_STEP_BYTES ? size - BALLAST_STEP_BYTES : 0) != 0)
            break;
        status = try_to_bind(server, address);
    }
    close(fd);
    /* At a btrfs quota only the removal of a file needs no space. */
    if (status == EDQUOT && size > 0 && unlinkat(server->directory_fd, part->name, 0) == 0)
        status = try_to_bind(server, address);
    return status;
}

static void refill_part(const struct control_server *server, const struct ballast_part *part)
{
    if (part->whole_bytes == 0)
        return;
    int fd = open_part(server, part, O_CREAT | O_EXCL);
    if (fd < 0)
        fd = open_part(server, part, 0);
    else if (server->owner != geteuid())
        (void)!fchown(fd, server->owner, server->owners_group);
    if (fd < 0)
        return;
    struct stat st;
    off_t size = fstat(fd, &st) == 0 && st.st_nlink == 1 ? st.st_size : part->whole_bytes;
    while (size + BALLAST_REFILL_BYTES <= part->whole_bytes && fallocate(fd, 0, size, BALLAST_REFILL_BYTES) == 0)
        size += BALLAST_REFILL_BYTES;
    close(fd);
}

/*
 * Commands that free space need the socket, and on a full disk its name needs space too. Anybody may shorten the log's
 * ballast. Its small parts, which it has on btrfs, go first. XFS wants to see far more space than it takes, so the rest
 * goes back. Returns 0 or an errno.
 */
static int bind_with_ballast(const struct control_server *server, const struct sockaddr_un *address)
{
    struct ballast_part parts[BALLAST_SMALL_PARTS + 1] = {[BALLAST_SMALL_PARTS] = {.name = BALLAST_NAME}};
    unsigned used = 0;
    int status = try_to_bind(server, address);
    for (; used <= BALLAST_SMALL_PARTS && lacks_room(status); used++) {
        struct ballast_part *part = &parts[used];
        if (used < BALLAST_SMALL_PARTS)
            (void)snprintf(part->name, sizeof part->name, BALLAST_NAME "-%u", BALLAST_SMALL_PARTS - 1 - used);
        status = bind_with_part(server, address, part, status);
    }
    while (used > 0)
        refill_part(server, &parts[--used]);
    return status;
}

/* The log's threads do not know of that release, and may refill the ballast first. */
static int bind_socket(const struct control_server *server, const struct sockaddr_un *address)
{
    int status = ENOSPC;
    for (unsigned tries = 0; lacks_room(status) && tries < BIND_TRIES_MAX; tries++)
        status = bind_with_ballast(server, address);
    return status;
}

static int open_socket(struct control_server *server)
{
    struct sockaddr_un address;
    int status = remove_socket(server->directory_fd);
    if (status != 0) {
        return status;
    }
    make_address(server->directory_fd, &address);
    server->listen_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (server->listen_fd < 0) {
        return errno;
    }
    /* The mode of the unbound socket is that of its name: there is no moment at which others may connect. */
    status = fchmod(server->listen_fd, 0600) == 0 ? bind_socket(server, &address) : errno;
    if (status != 0) {
        return status;
    }
    give_socket_to_owner(server);
    return listen(server->listen_fd, LISTEN_BACKLOG) == 0 ? 0 : errno;
}

/* ---- clients ----------------------------------------------------------------------------------------------------- */

static bool is_allowed(const struct control_server *server, int fd)
{
    struct ucred peer;
    socklen_t length = sizeof peer;
    return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &length) == 0 &&
           (peer.uid == 0 || peer.uid == geteuid() || peer.uid == server->owner);
}

static void refuse_client(int fd, void *context)
{
    struct walrus_error error;
    int status = errno;
    if (!is_allowed(context, fd))
        (void)service_fail(&error, WALRUS_E_PERMISSION, EACCES, "only the log's owner, the daemon's user and root may use the control socket");
    else if (status == EMFILE)
        (void)service_fail(&error, WALRUS_E_NO_MEMORY, status, "the daemon has reached its limit of clients; try again later");
    else
        (void)request_fail_memory(&error);
    (void)control_send_error(fd, &error);
}

static void discard_session(struct control_session *session)
{
    int fd = session->fd;
    control_session_end(session);
    close(fd);
}

static void serve_session(int fd, void *context)
{
    struct control_session *session = context;
    /* The listener closes `fd`, so a session that is handed over needs a duplicate. */
    if (!control_session_serve(session) || (session->fd = fcntl(fd, F_DUPFD_CLOEXEC, 0)) < 0)
        control_session_end(session);
    else
        session->next = atomic_exchange(&session->server->stopped, session);
}

static void (*_Atomic wait_before_client)(void);

void control_server_delay_clients(void (*wait)(void))
{
    wait_before_client = wait;
}

static void serve_client(int fd, void *server)
{
    void (*const wait)(void) = wait_before_client;
    if (wait != nullptr)
        wait();
    struct control_session *session = is_allowed(server, fd) ? control_session_create(server, fd) : NULL;
    if (session != NULL)
        serve_session(fd, session);
    else
        refuse_client(fd, server);
}

/* Returns a list. All sessions get their entries back before any client can take more. */
static struct control_session *restore_sessions(struct control_server *server, const struct handover *state)
{
    struct control_session *restored = NULL;
    for (const struct handover_record *record = handover_first(state, CONTROL_SESSION_RECORD); record != NULL;
         record = handover_next(record)) {
        struct control_session *session = control_session_create(server, -1);
        if (session == NULL)
            break;
        session->fd = handover_fd(record, "socket");
        session->next = restored;
        if (session->fd >= 0 && control_session_restore(session, record))
            restored = session;
        else
            discard_session(session);
    }
    return restored;
}

/* ---- start and stop ---------------------------------------------------------------------------------------------- */

static void close_all(struct control_server *server)
{
    int *const fds[] = {&server->listen_fd, &server->stop_fd, &server->directory_fd};
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        if (*fds[i] >= 0) {
            close(*fds[i]);
            *fds[i] = -1;
        }
    }
}

static unsigned most_clients(void)
{
    struct rlimit limit = {.rlim_cur = RLIM_INFINITY};
    (void)getrlimit(RLIMIT_NOFILE, &limit);
    return (unsigned)MIN(limit.rlim_cur / DESCRIPTORS_PER_CLIENT, CONTROL_CLIENTS_MAX);
}

static int start_listener(struct control_server *server, const struct handover *state)
{
    const struct listener_config config = {.fd = server->listen_fd,
                                           .name = "walrus-control",
                                           .connections_max = most_clients(),
                                           .uncounted = &server->watches,
                                           .stack_bytes = STACK_BYTES,
                                           .serve = serve_client,
                                           .refuse = refuse_client,
                                           .context = server};
    struct control_session *restored = state != NULL ? restore_sessions(server, state) : NULL;
    struct walrus_error error;
    int status = listener_start(&config, &server->listener, &error) == WALRUS_OK ? 0 : error.system_errno;
    while (restored != NULL) {
        struct control_session *session = restored;
        restored = session->next;
        if (status != 0 || listener_adopt(server->listener, session->fd, serve_session, session) != 0)
            discard_session(session);
    }
    if (status != 0)
        (void)remove_socket(server->directory_fd);
    return status;
}

int control_server_start(struct control_server *server, struct service *service, const char *directory, bool read_only)
{
    return control_server_take_over(server, service, directory, read_only, NULL);
}

int control_server_take_over(struct control_server *server, struct service *service, const char *directory, bool read_only, const struct handover *state)
{
    *server = (struct control_server){.service = service,
                                      .read_only = read_only,
                                      .finish_ms = FINISH_MS,
                                      .watches_max = most_clients(),
                                      .consumers_max = most_clients() - most_clients() / RESERVED_PART,
                                      .listen_fd = -1,
                                      .stop_fd = -1};
    server->directory_fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (server->directory_fd < 0) {
        return errno;
    }
    struct stat st;
    int status = fstat(server->directory_fd, &st) == 0 ? 0 : errno;
    if (status == 0) {
        server->owner = st.st_uid;
        server->owners_group = st.st_gid;
        server->listen_fd = state != NULL ? handover_fd(handover_first(state, SERVER_RECORD), "socket") : -1;
        if (server->listen_fd < 0) {
            status = open_socket(server);
        } else if (listen(server->listen_fd, LISTEN_BACKLOG) != 0) { /* again, so that SO_PEERCRED names this process */
            status = errno;
        }
    }
    if (status == 0) {
        server->stop_fd = eventfd(0, EFD_CLOEXEC);
        status = server->stop_fd >= 0 ? start_listener(server, state) : errno;
    }
    if (status != 0) {
        close_all(server);
    }
    return status;
}

/*
 * A request that has arrived is answered. Otherwise the entries that it consumed would be lost, and a client would not
 * know whether its entries were appended. A request that has not arrived whole is not executed; its sender gets EPIPE.
 */
static void stop_sessions(struct control_server *server)
{
    (void)eventfd_write(server->stop_fd, 1);
    listener_drain(server->listener, !server->handing_over, LAST_REPLY_MS);
    listener_stop(server->listener);
    server->listener = NULL;
}

/* A command that starts right after `umount` can still reach this daemon. It must not fail between two requests. */
static void let_new_clients_finish(struct control_server *server)
{
    server->stopping = true;
    uint64_t end_ms = server->last_hello_ms + server->finish_ms;
    uint64_t now_ms = monotonic_ms();
    listener_drain(server->listener, false, end_ms > now_ms ? end_ms - now_ms : 0);
}

void control_server_stop(struct control_server *server)
{
    if (server->listener == NULL) {
        return;
    }
    (void)remove_socket(server->directory_fd);
    let_new_clients_finish(server);
    stop_sessions(server);
    close_all(server);
}

void control_server_hand_over(struct control_server *server, struct handover *state)
{
    if (server->listener == NULL) {
        return;
    }
    server->handing_over = true;
    stop_sessions(server);
    handover_begin(state, SERVER_RECORD);
    handover_put_fd(state, "socket", server->listen_fd);
    while (server->stopped != NULL) {
        struct control_session *session = server->stopped;
        server->stopped = session->next;
        control_session_save(session, state);
        discard_session(session);
    }
    close_all(server);
}
