/* remote_watch.c - a watch on a daemon's topic: a connection of its own, and a thread that listens on it. */
#include "service/control/remote_calls.h"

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
    bool goes_on;
    do { /* the end of the connection is a change too */
        goes_on = connection_next_signal(watch->connection, NULL) == WALRUS_OK;
        watch->wake(watch->context);
    } while (goes_on);
    return NULL;
}

static enum walrus_code subscribe(struct connection *connection, const char *name, struct walrus_error *error)
{
    struct control_writer *request = connection_begin(connection);
    uint64_t number = 0;
    control_put_text(request, name);
    control_put_number(request, 0);
    control_put_optional(request, &control_topic_settings_table, NULL);
    enum walrus_code code = connection_ask_number(connection, CONTROL_TOPIC_OPEN, &number, error);
    if (code != WALRUS_OK)
        return code;
    control_put_number(connection_begin(connection), number);
    return connection_subscribe(connection, CONTROL_TOPIC_WATCH, error);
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
    enum walrus_code code = connection_open_another(topic->service->own, &watch->connection, error);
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
