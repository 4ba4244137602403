/*
 * listener.c - the connection server of the control socket, the TCP port and the cluster's peers.
 *
 * One thread accepts. It starts a thread for each connection, or refuses the connection at the limit or without memory.
 * Without a free descriptor, a connection waits in the socket's queue. A thread that has served its connection closes
 * it and joins the thread that ended before it, so that no thread has to wake up to tidy.
 */
#include "service/net/listener.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <utlist.h>

#include "service/base/clock.h"
#include "service/base/failure.h"
#include "service/base/say.h"
#include "service/net/address.h"

#define RETRY_MS 50

struct connection {
    struct listener *listener;
    int fd;
    listener_serve *serve;
    void *context;
    pthread_t thread;
    struct connection *prev, *next;
};

struct listener {
    struct listener_config config;
    pthread_t thread;
    int stop_fd;           /* an eventfd; -1 once the accepting thread has ended */
    pthread_mutex_t mutex; /* guards the rest */
    pthread_cond_t ended;
    struct connection *connections;
    struct connection *last_ended; /* its thread has not been joined */
    unsigned count;
};

static void join(struct connection *connection)
{
    if (connection != NULL)
        pthread_join(connection->thread, NULL);
    free(connection);
}

static void *serve_one(void *argument)
{
    struct connection *connection = argument;
    struct listener *listener = connection->listener;
    (void)pthread_setname_np(pthread_self(), listener->config.name);
    connection->serve(connection->fd, connection->context);
    pthread_mutex_lock(&listener->mutex);
    struct connection *previous = listener->last_ended;
    listener->last_ended = connection;
    DL_DELETE(listener->connections, connection);
    close(connection->fd);
    listener->count--;
    pthread_cond_broadcast(&listener->ended);
    pthread_mutex_unlock(&listener->mutex);
    join(previous);
    return NULL;
}

int listener_adopt(struct listener *listener, int fd, listener_serve *serve, void *context)
{
    struct connection *connection = malloc(sizeof *connection);
    pthread_attr_t attributes;
    if (connection == NULL)
        return ENOMEM;
    *connection = (struct connection){.listener = listener, .fd = fd, .serve = serve, .context = context};
    pthread_attr_init(&attributes);
    if (listener->config.stack_bytes != 0)
        pthread_attr_setstacksize(&attributes, listener->config.stack_bytes);
    pthread_mutex_lock(&listener->mutex);
    int status = pthread_create(&connection->thread, &attributes, serve_one, connection);
    if (status == 0) {
        DL_APPEND(listener->connections, connection);
        listener->count++;
    } else {
        free(connection);
    }
    pthread_mutex_unlock(&listener->mutex);
    pthread_attr_destroy(&attributes);
    return status;
}

unsigned listener_count(struct listener *listener)
{
    pthread_mutex_lock(&listener->mutex);
    unsigned count = listener->count;
    pthread_mutex_unlock(&listener->mutex);
    return count;
}

static void admit(struct listener *listener, int fd)
{
    const struct listener_config *config = &listener->config;
    unsigned uncounted = config->uncounted != NULL ? *config->uncounted : 0;
    int status = listener_count(listener) < config->connections_max + uncounted
                     ? listener_adopt(listener, fd, config->serve, config->context)
                     : EMFILE;
    if (status == 0)
        return;
    errno = status;
    if (config->refuse != NULL)
        config->refuse(fd, config->context);
    close(fd);
}

static void *accept_all(void *argument)
{
    struct listener *listener = argument;
    struct pollfd fds[] = {{.fd = listener->config.fd, .events = POLLIN},
                           {.fd = listener->config.twin_fd > 0 ? listener->config.twin_fd : -1, .events = POLLIN},
                           {.fd = listener->stop_fd, .events = POLLIN}};
    unsigned turn = 0;
    (void)pthread_setname_np(pthread_self(), listener->config.name);
    while (poll(fds, 3, -1) < 0 || fds[2].revents == 0) {
        struct sockaddr peer = {0};
        turn = fds[1 - turn].revents != 0 ? 1 - turn : turn; /* neither socket starves the other */
        int fd = accept4(fds[turn].fd, &peer, &(socklen_t){sizeof peer}, SOCK_CLOEXEC);
        if (fd >= 0 && peer.sa_family != AF_UNIX)
            address_tune(fd);
        if (fd >= 0)
            admit(listener, fd);
        else if (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED)
            sleep_ms(RETRY_MS);
    }
    return NULL;
}

int listener_open_twin(int fd, const char *host)
{
    char bound[ADDRESS_MAX];
    char address[ADDRESS_MAX];
    struct walrus_error error;
    bool is_loopback = false;
    int twin_fd = 0;
    address_of(fd, false, bound);
    bool is_ipv4 = strncmp(bound, "127.0.0.1:", strlen("127.0.0.1:")) == 0;
    if ((host != NULL && strcmp(host, "localhost") != 0) ||
        (!is_ipv4 && strncmp(bound, "[::1]:", strlen("[::1]:")) != 0))
        return 0;
    (void)snprintf(address, sizeof address, "%s%s", is_ipv4 ? "[::1]" : "127.0.0.1", strrchr(bound, ':'));
    if (address_listen(address, &twin_fd, &is_loopback, &error) == WALRUS_OK) {
        (void)fcntl(twin_fd, F_SETFL, O_NONBLOCK);
        return twin_fd;
    }
    if (error.system_errno == EADDRINUSE)
        say(SAY_WARN, "another program has %s, and may get the clients of localhost; give them %s", address, bound);
    return 0;
}

enum walrus_code listener_start(const struct listener_config *config, struct listener **listener,
                                struct walrus_error *error)
{
    struct listener *made = malloc(sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "accept connections");
    *made = (struct listener){.config = *config,
                              .stop_fd = eventfd(0, EFD_CLOEXEC),
                              .mutex = PTHREAD_MUTEX_INITIALIZER,
                              .ended = PTHREAD_COND_INITIALIZER};
    bool is_ready = made->stop_fd >= 0 && fcntl(config->fd, F_SETFL, O_NONBLOCK) == 0;
    int status = is_ready ? pthread_create(&made->thread, NULL, accept_all, made) : errno;
    if (status != 0) {
        if (made->stop_fd >= 0)
            close(made->stop_fd);
        free(made);
        return service_fail(error, WALRUS_E_IO, status, "cannot accept connections: %s", strerror(status));
    }
    *listener = made;
    return WALRUS_OK;
}

static void shut_down_all(struct listener *listener, int how)
{
    for (struct connection *connection = listener->connections; connection != NULL; connection = connection->next)
        (void)shutdown(connection->fd, how);
}

void listener_drain(struct listener *listener, bool ends_input, uint64_t ms)
{
    uint64_t end_ms = monotonic_ms() + ms;
    if (listener->stop_fd >= 0) {
        (void)eventfd_write(listener->stop_fd, 1);
        pthread_join(listener->thread, NULL);
        close(listener->stop_fd);
        listener->stop_fd = -1;
    }
    pthread_mutex_lock(&listener->mutex);
    if (ends_input)
        shut_down_all(listener, SHUT_RD);
    for (uint64_t now_ms = monotonic_ms(); listener->count > 0 && now_ms < end_ms; now_ms = monotonic_ms())
        wait_ms(&listener->ended, &listener->mutex, end_ms - now_ms);
    pthread_mutex_unlock(&listener->mutex);
}

void listener_stop(struct listener *listener)
{
    if (listener == NULL)
        return;
    listener_drain(listener, false, 0);
    pthread_mutex_lock(&listener->mutex);
    shut_down_all(listener, SHUT_RDWR);
    while (listener->count > 0)
        pthread_cond_wait(&listener->ended, &listener->mutex);
    pthread_mutex_unlock(&listener->mutex);
    join(listener->last_ended);
    pthread_cond_destroy(&listener->ended);
    pthread_mutex_destroy(&listener->mutex);
    free(listener);
}
