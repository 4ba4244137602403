/*
 * raft_links.c - libraft's messages, on the streams that the product's own transport dials and accepts.
 *
 * TCP alone loses messages only with a connection, and never repeats one. Raft must bear more, so the sender also
 * loses, repeats and delays single messages.
 */
#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>

#include <utlist.h>

#include "tests/simulation/checks.h"
#include "tests/simulation/raft_io.h"

#define WAITING_MAX 3 /* messages for a peer that is not connected, as in libraft */

struct letter {
    struct letter *prev, *next;
    uint64_t due_ns;
    struct buffer frame;
};

struct stream {
    struct stream *prev, *next;
    struct raft_links *links;
    raft_id id;
    char address[ADDRESS_MAX];
    uv_stream_t *handle; /* NULL: not connected */
    /* Only of a stream that this node dials. */
    struct raft_uv_connect dial;
    bool is_dialing;
    uint64_t dial_at_ns;
    struct letter *letters; /* that wait for the connection or for their time */
    unsigned letter_count;
};

struct receipt {
    struct receipt *prev, *next;
    struct raft_io_send *request;
};

struct raft_links {
    struct sim_replica *own;
    struct raft_io *io;
    struct raft_uv_transport *transport;
    raft_io_recv_cb receive;
    uint64_t retry_ns;
    bool is_closed;
    struct stream *outgoing;
    struct stream *incoming;
    struct receipt *receipts; /* of sends whose callback is due */
};

/* ---- frames: a length, the struct, and what it points to ---- */

static void encode(const struct raft_message *message, struct buffer *frame)
{
    const struct raft_append_entries *append = &message->append_entries;
    const struct raft_install_snapshot *install = &message->install_snapshot;
    wire_put_number(frame, 0);
    wire_put_block(frame, message, sizeof *message);
    for (unsigned i = 0; message->type == RAFT_APPEND_ENTRIES && i < append->n_entries; i++) {
        wire_put_number(frame, append->entries[i].term);
        wire_put_number(frame, append->entries[i].type);
        wire_put_block(frame, append->entries[i].buf.base, append->entries[i].buf.len);
    }
    if (message->type == RAFT_INSTALL_SNAPSHOT) {
        struct raft_buffer members;
        SIM_CHECK(raft_configuration_encode(&install->conf, &members) == 0, "out of memory");
        wire_put_block(frame, members.base, members.len);
        wire_put_block(frame, install->data.base, install->data.len);
        raft_free(members.base);
    }
    SIM_CHECK(!frame->failed, "out of memory");
    wire_store64(frame->bytes, frame->length - 8);
}

/* The entries stay in the frame, which is their batch. */
static void decode_entries(uint8_t *frame, struct wire_reader *from, struct raft_append_entries *append)
{
    append->entries = NULL;
    if (append->n_entries == 0)
        return;
    append->entries = raft_calloc(append->n_entries, sizeof *append->entries);
    SIM_CHECK(append->entries != NULL, "out of memory");
    for (unsigned i = 0; i < append->n_entries; i++) {
        struct raft_entry *entry = &append->entries[i];
        entry->term = wire_number(from);
        entry->type = (int)wire_number(from);
        const struct walrus_slice bytes = wire_block(from);
        entry->buf = (struct raft_buffer){(void *)bytes.data, bytes.length};
        entry->batch = frame;
    }
}

static void decode_snapshot(struct wire_reader *from, struct raft_install_snapshot *install)
{
    const struct walrus_slice members = wire_block(from);
    const struct walrus_slice ticket = wire_block(from);
    const struct raft_buffer encoded = {(void *)members.data, members.length};
    install->data.base = raft_malloc(ticket.length);
    SIM_CHECK(install->data.base != NULL && raft_configuration_decode(&encoded, &install->conf) == 0, "out of memory");
    memcpy(install->data.base, ticket.data, ticket.length);
}

/* Takes the frame over. */
static void decode(uint8_t *frame, size_t size, struct raft_message *message)
{
    struct wire_reader from = {.at = frame, .left = size};
    memcpy(message, wire_block(&from).data, sizeof *message);
    if (message->type == RAFT_APPEND_ENTRIES)
        decode_entries(frame, &from, &message->append_entries);
    if (message->type == RAFT_INSTALL_SNAPSHOT)
        decode_snapshot(&from, &message->install_snapshot);
    if (message->type != RAFT_APPEND_ENTRIES || message->append_entries.n_entries == 0)
        raft_free(frame);
}

/* ---- streams ---- */

static void disconnect(struct stream *stream)
{
    if (stream->handle == NULL)
        return;
    uv_close((uv_handle_t *)stream->handle, NULL);
    raft_free(stream->handle);
    stream->handle = NULL;
}

static struct stream *create_stream(struct raft_links *links, raft_id id, const char *address)
{
    struct stream *stream = sim_allocate(sizeof *stream);
    stream->links = links;
    stream->id = id;
    (void)snprintf(stream->address, sizeof stream->address, "%s", address);
    return stream;
}

static void on_accepted(struct raft_uv_transport *transport, raft_id id, const char *address, uv_stream_t *handle)
{
    struct raft_links *links = transport->data;
    struct stream *stream = create_stream(links, id, address);
    stream->handle = handle;
    DL_APPEND(links->incoming, stream);
}

static void on_dialed(struct raft_uv_connect *dial, uv_stream_t *handle, int status)
{
    struct stream *stream = CONTAINER_OF(dial, struct stream, dial);
    stream->is_dialing = false;
    stream->handle = status == 0 ? handle : NULL;
    stream->dial_at_ns = status == 0 ? 0 : sim.now_ns + stream->links->retry_ns;
    if (stream->links->is_closed)
        disconnect(stream);
}

static void drop_letter(struct stream *stream, struct letter *letter)
{
    DL_DELETE(stream->letters, letter);
    stream->letter_count--;
    buffer_free(&letter->frame);
    free(letter);
}

static void flush(struct stream *stream)
{
    struct raft_uv_transport *transport = stream->links->transport;
    struct letter *next = NULL;
    for (struct letter *letter = stream->letters; letter != NULL && stream->handle != NULL; letter = next) {
        next = letter->next;
        if (letter->due_ns > sim.now_ns)
            continue;
        if (send(stream->handle->u.fd, letter->frame.bytes, letter->frame.length, 0) < 0)
            disconnect(stream);
        drop_letter(stream, letter);
    }
    while (stream->handle == NULL && stream->letter_count > WAITING_MAX)
        drop_letter(stream, stream->letters);
    if (stream->handle != NULL || stream->is_dialing || sim.now_ns < stream->dial_at_ns)
        return;
    stream->is_dialing = transport->connect(transport, &stream->dial, stream->id, stream->address, on_dialed) == 0;
}

static struct stream *stream_to(struct raft_links *links, raft_id id, const char *address)
{
    struct stream *stream = links->outgoing;
    while (stream != NULL && (stream->id != id || strcmp(stream->address, address) != 0))
        stream = stream->next;
    if (stream == NULL) {
        stream = create_stream(links, id, address);
        DL_APPEND(links->outgoing, stream);
    }
    return stream;
}

static void post(struct stream *stream, const struct raft_message *message, bool is_late)
{
    struct letter *letter = sim_allocate(sizeof *letter);
    letter->due_ns = is_late ? sim.now_ns + sim_spread(4 * sim.settings.config.election_timeout_ms * MS_NS) : 0;
    encode(message, &letter->frame);
    DL_APPEND(stream->letters, letter);
    stream->letter_count++;
}

static int send_message(struct raft_io *io, struct raft_io_send *request, const struct raft_message *message,
                        raft_io_send_cb sent)
{
    enum { LOST, LATE, REPEATED, USUAL } fate = USUAL;
    struct raft_links *links = sim_replica_of(io)->links;
    struct receipt *receipt = sim_allocate(sizeof *receipt);
    request->cb = sent;
    receipt->request = request;
    DL_APPEND(links->receipts, receipt);
    if (links->is_closed)
        return 0;
    check_message(links->own, message);
    if (!sim.is_calm && sim_percent(sim.settings.mishap_percent))
        fate = sim_below(USUAL);
    struct stream *stream = stream_to(links, message->server_id, message->server_address);
    if (fate == USUAL || fate == REPEATED)
        post(stream, message, false);
    if (fate == LATE || fate == REPEATED)
        post(stream, message, true);
    flush(stream);
    return 0;
}

/* A frame is one packet, so its rest has arrived with its length. */
static bool receive_one(struct raft_links *links, struct stream *stream)
{
    struct raft_message message;
    uint8_t length[8];
    ssize_t got = recv(stream->handle->u.fd, length, sizeof length, 0);
    if (got < 0 && errno == EAGAIN)
        return false;
    if (got <= 0) {
        disconnect(stream);
        DL_DELETE(links->incoming, stream);
        free(stream);
        return false;
    }
    size_t size = wire_load64(length);
    uint8_t *frame = raft_malloc(size);
    SIM_CHECK(frame != NULL && recv(stream->handle->u.fd, frame, size, 0) == (ssize_t)size, "a Raft message is cut");
    decode(frame, size, &message);
    message.server_id = stream->id;
    message.server_address = stream->address;
    const raft_term term = raft_current_term(&links->own->raft->raft);
    links->own->answers_old_term = (message.type == RAFT_APPEND_ENTRIES && message.append_entries.term < term) ||
                                   (message.type == RAFT_INSTALL_SNAPSHOT && message.install_snapshot.term < term);
    links->receive(links->io, &message);
    links->own->answers_old_term = false;
    return true;
}

/* ---- for the loop ---- */

bool raft_links_work(struct raft_links *links)
{
    struct receipt *receipt = links->receipts;
    struct stream *next = NULL;
    if (receipt != NULL) {
        DL_DELETE(links->receipts, receipt);
        receipt->request->cb(receipt->request, 0);
        free(receipt);
        return true;
    }
    if (links->is_closed)
        return false;
    for (struct stream *stream = links->incoming; stream != NULL; stream = next) {
        next = stream->next;
        if (receive_one(links, stream))
            return true;
    }
    for (struct stream *stream = links->outgoing; stream != NULL; stream = stream->next)
        flush(stream);
    return false;
}

size_t raft_links_list(const struct raft_links *links, struct pollfd fds[RAFT_STREAMS_MAX])
{
    size_t count = 0;
    for (const struct stream *stream = links->incoming; stream != NULL; stream = stream->next) {
        SIM_CHECK(count < RAFT_STREAMS_MAX, "too many Raft streams");
        fds[count++] = (struct pollfd){.fd = stream->handle->u.fd, .events = POLLIN};
    }
    return count;
}

uint64_t raft_links_due_ns(const struct raft_links *links)
{
    uint64_t due_ns = SIM_NEVER;
    for (const struct stream *stream = links->outgoing; stream != NULL; stream = stream->next) {
        if (stream->handle == NULL && !stream->is_dialing && stream->dial_at_ns < due_ns)
            due_ns = stream->dial_at_ns;
        for (const struct letter *letter = stream->letters; letter != NULL; letter = letter->next) {
            if (stream->handle != NULL && letter->due_ns < due_ns)
                due_ns = letter->due_ns;
        }
    }
    return due_ns;
}

void raft_links_open(struct sim_replica *own, struct raft_io *io, struct raft_uv_transport *transport)
{
    own->links = sim_allocate(sizeof *own->links);
    *own->links = (struct raft_links){.own = own, .io = io, .transport = transport};
    transport->data = own->links;
    io->send = send_message;
}

REPLACE(void, raft_uv_set_connect_retry_delay, struct raft_io *io, unsigned ms)
{
    sim_replica_of(io)->links->retry_ns = ms * MS_NS;
}

void raft_links_start(struct raft_links *links, raft_io_recv_cb receive)
{
    links->receive = receive;
    (void)links->transport->listen(links->transport, on_accepted);
}

void raft_links_close(struct raft_links *links, raft_uv_transport_close_cb closed)
{
    links->is_closed = true;
    for (struct stream *stream = links->incoming; stream != NULL; stream = stream->next)
        disconnect(stream);
    for (struct stream *stream = links->outgoing; stream != NULL; stream = stream->next)
        disconnect(stream);
    links->transport->close(links->transport, closed);
}
