#include "service/control/control_server.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "service/control/control_handover.h"
#include "service/control/control_message.h"
#include "service/control/control_session.h"

#define SERVER_RECORD "control"
#define LISTEN_BACKLOG 64
#define STACK_BYTES ((size_t)512 << 10)
#define LAST_REPLY_SECONDS 2 /* for a client to take the reply to its last request */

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
    if (fchmod(server->listen_fd, 0600) != 0 ||
        bind(server->listen_fd, (struct sockaddr *)&address, sizeof address) != 0) {
        return errno;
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

static void *session_main(void *argument)
{
    struct control_session *session = argument;
    struct control_server *server = session->server;
    pthread_setname_np(pthread_self(), "walrus-control");
    bool is_kept = control_session_serve(session);
    if (!is_kept) {
        control_session_end(session);
    }
    pthread_mutex_lock(&server->mutex);
    struct control_session **link = &server->sessions;
    while (*link != session) {
        link = &(*link)->next;
    }
    *link = session->next;
    if (is_kept) {
        session->next = server->stopped;
        server->stopped = session;
    } else {
        close(session->fd);
        free(session);
    }
    server->session_count--;
    /* The last word to the server, which may be gone when the mutex is free again. */
    pthread_cond_broadcast(&server->gone);
    pthread_mutex_unlock(&server->mutex);
    return NULL;
}

static int start_thread(struct control_session *session)
{
    pthread_attr_t attributes;
    pthread_t thread;
    pthread_attr_init(&attributes);
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    pthread_attr_setstacksize(&attributes, STACK_BYTES);
    int status = pthread_create(&thread, &attributes, session_main, session);
    pthread_attr_destroy(&attributes);
    return status;
}

static void refuse(int fd, enum walrus_code code, int system_errno, const char *message)
{
    struct walrus_error error;
    service_fail(&error, code, system_errno, "%s", message);
    control_send_error(fd, &error);
    close(fd);
}

/* Starts serving a session. 0, or an errno with the session still the caller's. */
static int run_session(struct control_server *server, struct control_session *session)
{
    pthread_mutex_lock(&server->mutex);
    int status = server->session_count >= server->clients_max ? EMFILE : start_thread(session);
    if (status == 0) {
        session->next = server->sessions;
        server->sessions = session;
        server->session_count++;
    }
    pthread_mutex_unlock(&server->mutex);
    return status;
}

static void admit(struct control_server *server, int fd)
{
    if (!is_allowed(server, fd)) {
        refuse(fd, WALRUS_E_PERMISSION, EACCES,
               "only the log's owner, the daemon's user and root may use the control socket");
        return;
    }
    struct control_session *session = malloc(sizeof *session);
    int status = ENOMEM;
    if (session != NULL) {
        *session = (struct control_session){.server = server, .fd = fd};
        status = run_session(server, session);
    }
    if (status != 0) {
        free(session);
        refuse(fd, WALRUS_E_NO_MEMORY, status,
               status == EMFILE ? "the daemon has reached its limit of clients; try again later"
                                : "the daemon is out of memory; try again later");
    }
}

static void discard_session(struct control_session *session)
{
    control_session_end(session);
    close(session->fd);
    free(session);
}

/* All sessions get their entries back before any of them can take more. */
static void resume_sessions(struct control_server *server, const struct handover *state)
{
    struct control_session *restored = NULL;
    for (const struct handover_record *record = handover_first(state, CONTROL_SESSION_RECORD); record != NULL;
         record = handover_next(record)) {
        struct control_session *session = malloc(sizeof *session);
        if (session == NULL) {
            break;
        }
        *session = (struct control_session){.server = server, .fd = handover_fd(record, "socket"), .next = restored};
        if (session->fd >= 0 && control_session_restore(session, record)) {
            restored = session;
        } else {
            discard_session(session);
        }
    }
    while (restored != NULL) {
        struct control_session *session = restored;
        restored = session->next;
        if (run_session(server, session) != 0) {
            discard_session(session);
        }
    }
}

static void *accept_main(void *argument)
{
    struct control_server *server = argument;
    struct pollfd fds[2] = {{.fd = server->listen_fd, .events = POLLIN}, {.fd = server->stop_fd, .events = POLLIN}};
    pthread_setname_np(pthread_self(), "walrus-accept");
    for (;;) {
        if (poll(fds, 2, -1) < 0 && errno != EINTR) {
            break;
        }
        if (fds[1].revents != 0) {
            break;
        }
        int fd = accept4(server->listen_fd, NULL, NULL, SOCK_CLOEXEC);
        if (fd >= 0) {
            admit(server, fd);
        } else if (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED) {
            /* Out of descriptors: the client waits in the queue until there is one. */
            struct timespec pause = {.tv_nsec = 100 * 1000 * 1000};
            nanosleep(&pause, NULL);
        }
    }
    return NULL;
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
    return limit.rlim_cur / 4 < CONTROL_CLIENTS_MAX ? (unsigned)(limit.rlim_cur / 4) : CONTROL_CLIENTS_MAX;
}

static void shut_down_all(struct control_server *server, int how)
{
    for (struct control_session *session = server->sessions; session != NULL; session = session->next) {
        shutdown(session->fd, how);
    }
}

/*
 * A request that has arrived is answered: what was consumed by it would be lost otherwise, and a client would not know
 * whether its entries were appended. One that has not arrived whole is not carried out, and its sender gets EPIPE.
 */
static void end_sessions(struct control_server *server)
{
    struct timespec end;
    clock_gettime(CLOCK_MONOTONIC, &end);
    end.tv_sec += LAST_REPLY_SECONDS;
    pthread_mutex_lock(&server->mutex);
    if (!server->handing_over) {
        shut_down_all(server, SHUT_RD);
    }
    while (server->session_count > 0 && pthread_cond_timedwait(&server->gone, &server->mutex, &end) == 0) {
    }
    shut_down_all(server, SHUT_RDWR);
    while (server->session_count > 0) {
        pthread_cond_wait(&server->gone, &server->mutex);
    }
    pthread_mutex_unlock(&server->mutex);
}

static void close_server(struct control_server *server)
{
    pthread_cond_destroy(&server->gone);
    pthread_mutex_destroy(&server->mutex);
    close_all(server);
    server->running = false;
}

int control_server_start(struct control_server *server, struct service *service, struct consumer_table *consumers,
                         const char *directory, bool read_only)
{
    return control_server_take_over(server, service, consumers, directory, read_only, NULL);
}

int control_server_take_over(struct control_server *server, struct service *service, struct consumer_table *consumers,
                             const char *directory, bool read_only, const struct handover *state)
{
    *server = (struct control_server){.service = service,
                                      .consumers = consumers,
                                      .read_only = read_only,
                                      .clients_max = most_clients(),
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
        status = server->stop_fd >= 0 ? 0 : errno;
    }
    if (status != 0) {
        close_all(server);
        return status;
    }
    pthread_mutex_init(&server->mutex, NULL);
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&server->gone, &attributes);
    pthread_condattr_destroy(&attributes);
    if (state != NULL) {
        resume_sessions(server, state);
    }
    status = pthread_create(&server->thread, NULL, accept_main, server);
    if (status != 0) {
        (void)remove_socket(server->directory_fd);
        end_sessions(server);
        close_server(server);
        return status;
    }
    server->running = true;
    return 0;
}

static void stop_threads(struct control_server *server)
{
    (void)eventfd_write(server->stop_fd, 1);
    pthread_join(server->thread, NULL);
    end_sessions(server);
}

void control_server_stop(struct control_server *server)
{
    if (!server->running) {
        return;
    }
    (void)remove_socket(server->directory_fd);
    stop_threads(server);
    close_server(server);
}

void control_server_hand_over(struct control_server *server, struct handover *state)
{
    if (!server->running) {
        return;
    }
    server->handing_over = true;
    stop_threads(server);
    handover_begin(state, SERVER_RECORD);
    handover_put_fd(state, "socket", server->listen_fd);
    while (server->stopped != NULL) {
        struct control_session *session = server->stopped;
        server->stopped = session->next;
        control_session_save(session, state);
        discard_session(session);
    }
    close_server(server);
}
