#include "network/cluster/raft/raft_transport.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <utlist.h>

#include "service/base/clock.h"
#include "service/net/tls.h"

#define PUMP_BYTES ((size_t)256 << 10)

struct stream {
    struct stream *next;
    struct raft_transport *transport;
    uint64_t id;
    uint64_t generation_id; /* of the greeting, if the stream was accepted */
    char address[ADDRESS_MAX];
    int fd; /* for libraft; -1: none, or handed over */
    /* Only of a dial. */
    struct raft_uv_connect *request; /* NULL once answered */
    pthread_t thread;
    bool finished; /* `fd` is the result */
    atomic_bool ended;
};

/* A read gives one record of TLS. Passing on all that have arrived saves the loop a wake-up for each. */
static int read_arrived(struct link *from, uint8_t *buffer, size_t *length)
{
    int status = link_read_some(from, buffer, PUMP_BYTES, length, LINK_NEVER);
    for (size_t got = *length; status == 0 && got == TLS_RECORD_BYTES && *length < PUMP_BYTES; *length += got) {
        got = 0;
        status = link_read_some(from, buffer + *length, PUMP_BYTES - *length, &got, 0);
    }
    return status == ETIMEDOUT && *length > 0 ? 0 : status;
}

static void pump(struct link *from, struct link *to)
{
    uint8_t *buffer = malloc(PUMP_BYTES);
    size_t length = 0;
    while (buffer != NULL && read_arrived(from, buffer, &length) == 0 &&
           link_write(to, buffer, length, monotonic_ms() + 2 * (uint64_t)PEER_TIMEOUT_MS) == 0) {
        length = 0;
    }
    free(buffer);
}

/* Returns the descriptor for libraft, or -1. With TLS, `ours` becomes the end to pump. */
static int bridge(const struct link *link, struct link *ours)
{
    int pair[2];
    *ours = (struct link){.fd = -1};
    if (link->tls == NULL)
        return fcntl(link->fd, F_DUPFD_CLOEXEC, 0);
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair) != 0)
        return -1;
    ours->fd = pair[1];
    return pair[0];
}

bool raft_transport_serve(struct raft_transport *transport, struct link *link, const struct greeting *greeting)
{
    struct link ours = {.fd = -1};
    struct stream *stream = calloc(1, sizeof *stream);
    pthread_mutex_lock(&transport->mutex);
    int fd = stream != NULL && !transport->closing ? bridge(link, &ours) : -1;
    if (fd >= 0) {
        stream->id = greeting->from_id;
        stream->generation_id = greeting->generation_id;
        stream->fd = fd;
        memcpy(stream->address, greeting->address, sizeof stream->address);
        LL_APPEND(transport->accepted, stream);
    }
    pthread_mutex_unlock(&transport->mutex);
    if (fd < 0) {
        free(stream);
        return false;
    }
    replica_wake_loop(transport->replica);
    if (ours.fd < 0)
        return true;
    pump(link, &ours);
    link_close(&ours);
    return false;
}

static void *dial(void *argument)
{
    struct stream *stream = argument;
    struct raft_transport *transport = stream->transport;
    struct walrus_error error;
    struct link ours = {.fd = -1};
    struct peer peer;
    enum walrus_code code = peer_dial(transport->replica, stream->address, stream->id, PURPOSE_RAFT, &peer, &error);
    if (code != WALRUS_OK)
        replica_complain(transport->replica, "cannot reach node %" PRIu64 ": %s", stream->id, error.message);
    pthread_mutex_lock(&transport->mutex);
    stream->fd = code == WALRUS_OK && !transport->closing ? bridge(&peer.link, &ours) : -1;
    stream->finished = true;
    pthread_mutex_unlock(&transport->mutex);
    replica_wake_loop(transport->replica);
    if (ours.fd >= 0)
        pump(&ours, &peer.link);
    link_close(&ours);
    peer_close(&peer);
    stream->ended = true;
    return NULL;
}

/* ---- on the loop ---- */

static void free_handle(uv_handle_t *handle)
{
    raft_free(handle);
}

/* Takes the descriptor over. libraft frees the result. */
static uv_stream_t *wrap(struct raft_transport *transport, int fd)
{
    uv_pipe_t *handle = fd >= 0 ? raft_malloc(sizeof *handle) : NULL;
    if (handle != NULL) {
        (void)uv_pipe_init(transport->loop, handle, 0);
        if (uv_pipe_open(handle, fd) == 0)
            return (uv_stream_t *)handle;
        uv_close((uv_handle_t *)handle, free_handle);
    }
    if (fd >= 0)
        close(fd);
    return NULL;
}

static void answer_dial(struct raft_transport *transport, struct stream *stream)
{
    struct raft_uv_connect *request = stream->request;
    pthread_mutex_lock(&transport->mutex);
    bool due = request != NULL && (stream->finished || transport->closing);
    int fd = due ? stream->fd : -1;
    int failure = transport->closing ? RAFT_CANCELED : RAFT_NOCONNECTION;
    pthread_mutex_unlock(&transport->mutex);
    if (!due)
        return;
    stream->request = NULL;
    uv_stream_t *connected = wrap(transport, fd);
    request->cb(request, connected, connected != NULL ? 0 : failure);
}

static void reap_dials(struct raft_transport *transport, bool all)
{
    for (struct stream **link = &transport->dials; *link != NULL;) {
        struct stream *stream = *link;
        if (!all && (stream->request != NULL || !stream->ended)) {
            link = &stream->next;
            continue;
        }
        *link = stream->next;
        pthread_join(stream->thread, NULL);
        free(stream);
    }
}

void raft_transport_deliver(struct raft_transport *transport)
{
    struct stream *next = NULL;
    pthread_mutex_lock(&transport->mutex);
    struct stream *accepted = transport->accepted;
    bool closing = transport->closing;
    transport->accepted = NULL;
    pthread_mutex_unlock(&transport->mutex);
    for (struct stream *stream = accepted; stream != NULL; stream = next) {
        next = stream->next;
        bool is_wanted = !closing && stream->generation_id == transport->replica->recovery.generation_id;
        uv_stream_t *handle = is_wanted ? wrap(transport, stream->fd) : NULL;
        if (handle != NULL)
            transport->accept(&transport->uv, stream->id, stream->address, handle);
        else if (!is_wanted)
            close(stream->fd);
        free(stream);
    }
    for (struct stream *stream = transport->dials; stream != NULL; stream = stream->next)
        answer_dial(transport, stream);
    reap_dials(transport, false);
}

/* The only pipes of the loop are those of wrap(). */
static void cut_stream(uv_handle_t *handle, void *context)
{
    uv_os_fd_t fd = -1;
    (void)context;
    if (handle->type == UV_NAMED_PIPE && uv_fileno(handle, &fd) == 0)
        (void)shutdown(fd, SHUT_RDWR);
}

void raft_transport_cut(struct raft_transport *transport)
{
    uv_walk(transport->loop, cut_stream, NULL);
}

static int on_init(struct raft_uv_transport *uv, raft_id id, const char *address)
{
    (void)uv, (void)id, (void)address;
    return 0;
}

static int on_listen(struct raft_uv_transport *uv, raft_uv_accept_cb accept)
{
    ((struct raft_transport *)uv->impl)->accept = accept;
    return 0;
}

static int on_connect(struct raft_uv_transport *uv, struct raft_uv_connect *request, raft_id id, const char *address,
                      raft_uv_connect_cb connected)
{
    struct raft_transport *transport = uv->impl;
    struct stream *stream = malloc(sizeof *stream);
    if (stream == NULL)
        return RAFT_NOMEM;
    *stream = (struct stream){.transport = transport, .id = id, .fd = -1, .request = request};
    (void)snprintf(stream->address, sizeof stream->address, "%s", address);
    request->cb = connected;
    if (replica_start_thread(&stream->thread, "walrus-dial", dial, stream, NULL) != WALRUS_OK) {
        free(stream);
        return RAFT_NOMEM;
    }
    LL_PREPEND(transport->dials, stream);
    return 0;
}

static void finish_close(uv_handle_t *handle)
{
    struct raft_transport *transport = handle->data;
    raft_transport_deliver(transport);
    if (transport->closed != NULL)
        transport->closed(&transport->uv);
}

/* libraft expects the callbacks in a later turn of the loop. Closing a handle gives one. */
static void on_close(struct raft_uv_transport *uv, raft_uv_transport_close_cb closed)
{
    struct raft_transport *transport = uv->impl;
    pthread_mutex_lock(&transport->mutex);
    transport->closing = true;
    pthread_mutex_unlock(&transport->mutex);
    transport->closed = closed;
    (void)uv_idle_init(transport->loop, &transport->closer);
    transport->closer.data = transport;
    uv_close((uv_handle_t *)&transport->closer, finish_close);
}

void raft_transport_init(struct raft_transport *transport, struct replica *replica, uv_loop_t *loop)
{
    *transport = (struct raft_transport){.uv = {.version = 1,
                                                .impl = transport,
                                                .init = on_init,
                                                .listen = on_listen,
                                                .connect = on_connect,
                                                .close = on_close},
                                         .replica = replica,
                                         .loop = loop,
                                         .mutex = PTHREAD_MUTEX_INITIALIZER};
}

void raft_transport_fini(struct raft_transport *transport)
{
    reap_dials(transport, true);
}
