#include "service/net/listener.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <utlist.h>

#include "service/core/service.h"
#include "service/net/address.h"
#include "service/base/clock.h"

#define TIDY_INTERVAL_MS 100

struct connection {
    struct listener *listener;
    int fd;
    pthread_t thread;
    atomic_bool ended;
    struct connection *next;
};

/* Only the accepting thread uses the list, until it has ended. */
struct listener {
    struct listener_config config;
    pthread_t thread;
    atomic_bool stopping;
    struct connection *connections;
    unsigned count;
};

static void *serve(void *argument)
{
    struct connection *connection = argument;
    const struct listener_config *config = &connection->listener->config;
    config->serve(connection->fd, config->context);
    atomic_store(&connection->ended, true);
    return NULL;
}

static void reap(struct listener *listener, bool all)
{
    struct connection *kept = NULL;
    struct connection *next = NULL;
    for (struct connection *connection = listener->connections; connection != NULL; connection = next) {
        next = connection->next;
        if (!all && !atomic_load(&connection->ended)) {
            LL_PREPEND(kept, connection);
            continue;
        }
        pthread_join(connection->thread, NULL);
        close(connection->fd);
        free(connection);
        listener->count--;
    }
    listener->connections = kept;
}

static void admit(struct listener *listener, int fd)
{
    struct connection *connection =
        listener->count < listener->config.connections_max ? calloc(1, sizeof *connection) : NULL;
    address_tune(fd);
    if (connection != NULL) {
        connection->listener = listener;
        connection->fd = fd;
        if (pthread_create(&connection->thread, NULL, serve, connection) == 0) {
            LL_PREPEND(listener->connections, connection);
            listener->count++;
            return;
        }
    }
    if (listener->config.refuse != NULL)
        listener->config.refuse(fd, listener->config.context);
    free(connection);
    close(fd);
}

static void *accept_all(void *argument)
{
    struct listener *listener = argument;
    struct pollfd wanted = {.fd = listener->config.fd, .events = POLLIN};
    (void)pthread_setname_np(pthread_self(), listener->config.name);
    while (!atomic_load(&listener->stopping)) {
        bool ready = poll(&wanted, 1, TIDY_INTERVAL_MS) > 0;
        reap(listener, false);
        int fd = ready ? accept4(wanted.fd, NULL, NULL, SOCK_CLOEXEC) : -1;
        if (fd >= 0)
            admit(listener, fd);
        else if (ready && errno != EAGAIN)
            sleep_ms(10); /* out of descriptors: the connection stays queued */
    }
    return NULL;
}

enum walrus_code listener_start(const struct listener_config *config, struct listener **listener,
                                struct walrus_error *error)
{
    struct listener *made = calloc(1, sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "accept connections");
    made->config = *config;
    int status =
        fcntl(config->fd, F_SETFL, O_NONBLOCK) == 0 ? pthread_create(&made->thread, NULL, accept_all, made) : errno;
    if (status != 0) {
        free(made);
        return service_fail(error, WALRUS_E_IO, status, "cannot accept connections: %s", strerror(status));
    }
    *listener = made;
    return WALRUS_OK;
}

void listener_stop(struct listener *listener)
{
    if (listener == NULL)
        return;
    atomic_store(&listener->stopping, true);
    pthread_join(listener->thread, NULL);
    for (struct connection *connection = listener->connections; connection != NULL; connection = connection->next)
        (void)shutdown(connection->fd, SHUT_RDWR);
    reap(listener, true);
    free(listener);
}
