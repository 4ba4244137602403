/* socket_watch.c - a watch on a daemon's topic: a connection of its own, and a thread that listens on it. */
#include "service/request/connection_calls.h"

#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>

struct remote_watch {
    struct connection *connection;
    pthread_t thread;
    void (*wake)(void *context);
    void *context;
};

static void *listen_for_wakes(void *argument)
{
    const struct remote_watch *watch = argument;
    struct control_header header;
    bool goes_on;
    do { /* the end of the connection is a change too */
        goes_on = connection_receive(watch->connection, &header) == 0 && (header.flags & CONTROL_MORE) != 0;
        watch->wake(watch->context);
    } while (goes_on);
    return NULL;
}

/* The daemon answers a watch with an empty part at once, and with another one after each change. */
static enum walrus_code subscribe(struct connection *connection, const char *name, struct walrus_error *error)
{
    struct service_topic topic = {0};
    struct operation_request request;
    request_from_query(&request, &(struct query){QUERY_TOPIC_OPEN, .name = name});
    enum walrus_code code = remote_call(connection, &request, error);
    if (code != WALRUS_OK)
        return code;
    topic.number = wire_number(&connection->reply);
    connection->by_parts = true;
    request_from_query(&request, &(struct query){QUERY_TOPIC_WATCH, .topic = &topic});
    return remote_call(connection, &request, error);
}

static enum walrus_code start_thread(struct remote_watch *watch, struct walrus_error *error)
{
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int status = pthread_create(&watch->thread, NULL, listen_for_wakes, watch);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return status == 0 ? WALRUS_OK
                       : service_fail(error, WALRUS_E_NO_MEMORY, status, "cannot start a thread to watch a topic");
}

enum walrus_code remote_watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                     void **own, struct walrus_error *error)
{
    struct remote_watch *watch = malloc(sizeof *watch);
    if (watch == NULL)
        return service_fail_memory(error, "watch a topic");
    *watch = (struct remote_watch){.wake = wake, .context = context};
    const struct walrus_options options = {.data_dir = ((const struct connection *)topic->service->own)->directory};
    enum walrus_code code = connection_open(&options, &watch->connection, error);
    if (code == WALRUS_OK)
        code = subscribe(watch->connection, topic->name, error);
    if (code == WALRUS_OK)
        code = start_thread(watch, error);
    if (code == WALRUS_OK) {
        *own = watch;
        return WALRUS_OK;
    }
    if (watch->connection != NULL)
        connection_close(watch->connection);
    free(watch);
    return code;
}

void remote_watch_destroy(void *own)
{
    struct remote_watch *watch = own;
    shutdown(watch->connection->fd, SHUT_RDWR);
    pthread_join(watch->thread, NULL);
    connection_close(watch->connection);
    free(watch);
}
