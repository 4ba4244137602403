#include "fs/daemon/server.h"

#include <stdio.h>
#include <sysexits.h>

#include "fs/transport/transport.h"
#include "service/base/say.h"
#include "service/core/file_check.h"

void server_init(struct server *server, struct fs_options *options)
{
    *server = (struct server){.options = options, .directory_fd = -1};
    pthread_mutex_init(&server->mutex, NULL);
    pthread_cond_init(&server->changed, NULL);
}

void server_fini(struct server *server)
{
    pthread_cond_destroy(&server->changed);
    pthread_mutex_destroy(&server->mutex);
}

void server_interrupt(struct server *server)
{
    pthread_mutex_lock(&server->mutex);
    if (server->transport != NULL) {
        transport_interrupt(server->transport);
    }
    pthread_mutex_unlock(&server->mutex);
}

void server_stop(struct server *server, int exit_code)
{
    pthread_mutex_lock(&server->mutex);
    server->stopping = true;
    if (server->exit_code == 0) {
        server->exit_code = exit_code;
    }
    pthread_cond_broadcast(&server->changed);
    pthread_mutex_unlock(&server->mutex);
    server_interrupt(server);
}

bool server_is_stopping(struct server *server)
{
    pthread_mutex_lock(&server->mutex);
    bool stopping = server->stopping;
    pthread_mutex_unlock(&server->mutex);
    return stopping;
}

void server_wait(struct server *server)
{
    pthread_mutex_lock(&server->mutex);
    while (!server->stopping) {
        pthread_cond_wait(&server->changed, &server->mutex);
    }
    pthread_mutex_unlock(&server->mutex);
}

void server_set_transport(struct server *server, struct transport *transport)
{
    pthread_mutex_lock(&server->mutex);
    server->transport = transport;
    if (transport != NULL && server->stopping) {
        transport_interrupt(transport);
    }
    pthread_mutex_unlock(&server->mutex);
}

bool server_find_lost_files(struct server *server)
{
    struct walrus_error error;
    if (server->has_lost_files || service_check_files(server->service, &error) == WALRUS_OK) {
        return false;
    }
    (void)snprintf(server->loss, sizeof server->loss,
                   "%.150s: %.120s; changes are refused. Copy the topics out before you stop the daemon, or their "
                   "entries may be lost",
                   server->options->data_dir, error.message);
    server->has_lost_files = true;
    report("%s", server->loss);
    return true;
}

int server_exit_code(const struct walrus_error *error)
{
    switch (error->code) {
    case WALRUS_E_BUSY:
        return EX_TEMPFAIL;
    case WALRUS_E_INVALID:
    case WALRUS_E_NOT_EMPTY:
        return EX_USAGE;
    case WALRUS_E_DAMAGED:
    case WALRUS_E_VERSION:
        return EX_DATAERR;
    case WALRUS_E_NOT_FOUND:
        return EX_NOINPUT;
    case WALRUS_E_PERMISSION:
    case WALRUS_E_READ_ONLY:
        return EX_NOPERM;
    case WALRUS_E_NO_MEMORY:
        return EX_OSERR;
    default:
        return EX_IOERR;
    }
}
