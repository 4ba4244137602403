#include "service/control/client_connection.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define PARTS_PER_SEND 64

/* ---- opening ----------------------------------------------------------------------------------------------------- */

/* Through descriptors: an address is shorter than a path may be, and a link in its place would lead to any socket. */
static int connect_in(const char *directory)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct stat attributes;
    int directory_fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int socket_fd = directory_fd >= 0 ? openat(directory_fd, CONTROL_SOCKET_NAME, O_PATH | O_NOFOLLOW | O_CLOEXEC) : -1;
    int fd = -1;
    int failed;

    if (socket_fd >= 0 && fstat(socket_fd, &attributes) == 0 && !S_ISSOCK(attributes.st_mode))
        errno = ENOTSOCK;
    else if (socket_fd >= 0)
        fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    snprintf(address.sun_path, sizeof(address.sun_path), "/proc/self/fd/%d", socket_fd);
    failed = fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0 ? 0 : errno;
    if (failed != 0 && fd >= 0) {
        close(fd);
        fd = -1;
    }
    if (socket_fd >= 0)
        close(socket_fd);
    if (directory_fd >= 0)
        close(directory_fd);
    errno = failed;
    return fd;
}

pid_t connection_find_daemon(const char *directory)
{
    struct ucred daemon = {0};
    socklen_t size = sizeof(daemon);
    int fd = connect_in(directory);

    if (fd < 0)
        return 0;
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &daemon, &size) != 0)
        daemon.pid = 0;
    close(fd);
    return daemon.pid;
}

static enum walrus_code greet(struct connection *connection, struct walrus_error *error)
{
    enum walrus_code code;

    control_put_number(connection_begin(connection), CONTROL_VERSION);
    code = connection_call(connection, CONTROL_HELLO, NULL, 0, error);
    if (code == WALRUS_E_VERSION && error != NULL)
        error->system_errno = EPROTO;
    if (code != WALRUS_OK)
        return code;
    if (control_get_number(&connection->reply) != CONTROL_VERSION)
        return service_fail(
            error, WALRUS_E_VERSION, EPROTO,
            "the daemon uses another version of the control protocol; use the walrus that came with it");
    (void)control_get_text(&connection->reply);   /* its version */
    (void)control_get_number(&connection->reply); /* its process */
    if (connection->reply.left > 0)
        connection->call_end = control_get_number(&connection->reply);
    return WALRUS_OK;
}

/* Takes `directory` over; NULL means that there was no memory for it. */
static enum walrus_code open_in(char *directory, struct connection **connection, struct walrus_error *error)
{
    struct connection *made = directory != NULL ? calloc(1, sizeof(*made)) : NULL;
    enum walrus_code code;

    if (made == NULL) {
        free(directory);
        return service_fail_memory(error, "connect to the daemon");
    }
    made->directory = directory;
    made->call_end = CONTROL_FIRST_CALL_END;
    made->fd = connect_in(directory);
    code = made->fd >= 0 ? greet(made, error)
                         : service_fail(error, WALRUS_E_NOT_FOUND, errno, "no daemon serves the log");
    if (code == WALRUS_OK)
        *connection = made;
    else
        connection_close(made);
    return code;
}

enum walrus_code connection_open(const struct walrus_options *options, struct connection **connection,
                                 struct walrus_error *error)
{
    bool has_key = options->instance_key != NULL && options->instance_key[0] != '\0';
    char *directory;

    if (asprintf(&directory, "%s%s%s", options->data_dir, has_key ? "/" : "", has_key ? options->instance_key : "") < 0)
        directory = NULL;
    return open_in(directory, connection, error);
}

enum walrus_code connection_open_another(const struct connection *first, struct connection **connection,
                                         struct walrus_error *error)
{
    return open_in(strdup(first->directory), connection, error);
}

bool connection_knows(const struct connection *connection, enum control_call call)
{
    return call < connection->call_end;
}

void connection_close(struct connection *connection)
{
    if (connection->fd >= 0)
        close(connection->fd);
    free(connection->directory);
    control_writer_fini(&connection->request);
    free(connection->body);
    free(connection);
}

/* ---- calls ------------------------------------------------------------------------------------------------------- */

struct control_writer *connection_begin(struct connection *connection)
{
    connection->request.used = 0;
    connection->request.failed = false;
    return &connection->request;
}

static bool send_parts(int fd, struct iovec *parts, size_t count)
{
    while (count > 0) {
        struct msghdr message = {.msg_iov = parts, .msg_iovlen = count};
        ssize_t sent = sendmsg(fd, &message, MSG_NOSIGNAL);
        size_t done;

        if (sent < 0 && errno == EINTR)
            continue;
        if (sent < 0)
            return false;
        for (done = (size_t)sent; count > 0 && done >= parts->iov_len; parts++, count--)
            done -= parts->iov_len;
        if (count > 0) {
            parts->iov_base = (char *)parts->iov_base + done;
            parts->iov_len -= done;
        }
    }
    return true;
}

static bool send_request(const struct connection *connection, const struct control_header *header,
                         const struct iovec *payload, size_t payload_count)
{
    uint8_t head[CONTROL_HEADER_BYTES];
    struct iovec parts[PARTS_PER_SEND] = {
        {.iov_base = head, .iov_len = sizeof(head)},
        {.iov_base = connection->request.data, .iov_len = connection->request.used},
    };
    size_t count = 2;

    control_header_encode(header, head);
    for (size_t i = 0; i < payload_count; i++) {
        if (count == PARTS_PER_SEND) {
            if (!send_parts(connection->fd, parts, count))
                return false;
            count = 0;
        }
        parts[count++] = payload[i];
    }
    return send_parts(connection->fd, parts, count);
}

/* 0, or an errno; ECONNRESET when the daemon has gone. */
static int receive(int fd, uint8_t *bytes, size_t length)
{
    while (length > 0) {
        ssize_t got = recv(fd, bytes, length, 0);

        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            return got < 0 ? errno : ECONNRESET;
        bytes += got;
        length -= (size_t)got;
    }
    return 0;
}

/* Adds the bytes of one part of a reply to the body. */
static int receive_part(struct connection *connection, size_t used, const struct control_header *header)
{
    if (header->body_bytes > CONTROL_BODY_MAX)
        return EPROTO;
    if (used + header->body_bytes > connection->body_capacity) {
        size_t capacity = used * 2 > used + header->body_bytes ? used * 2 : used + header->body_bytes;
        uint8_t *body = realloc(connection->body, capacity);

        if (body == NULL)
            return ENOMEM;
        connection->body = body;
        connection->body_capacity = capacity;
    }
    return header->body_bytes > 0 ? receive(connection->fd, connection->body + used, header->body_bytes) : 0;
}

static int receive_reply(struct connection *connection, struct control_header *header, bool only_one_part)
{
    size_t used = 0;

    do {
        uint8_t head[CONTROL_HEADER_BYTES];
        int failed = receive(connection->fd, head, sizeof(head));

        if (failed == 0) {
            control_header_decode(head, header);
            if (header->kind != WALRUS_OK)
                used = 0;
            failed = receive_part(connection, used, header);
        }
        if (failed != 0)
            return failed;
        used += header->body_bytes;
    } while ((header->flags & CONTROL_MORE) != 0 && !only_one_part);
    connection->reply = (struct control_reader){.data = connection->body, .left = used};
    return 0;
}

static enum walrus_code broken(struct connection *connection, struct walrus_error *error, int failed)
{
    connection->broken = true;
    if (failed == ENOMEM)
        return service_fail_memory(error, "receive the daemon's reply");
    return service_fail(error, WALRUS_E_IO, failed, "the daemon that holds the log ended the connection: %s",
                           strerror(failed));
}

static enum walrus_code exchange(struct connection *connection, enum control_call call, const struct iovec *payload,
                                 size_t payload_count, bool only_one_part, struct walrus_error *error)
{
    struct control_header header = {.kind = call};
    struct walrus_error reported;
    uint64_t length = connection->request.used;
    int failed;

    for (size_t i = 0; i < payload_count; i++)
        length += payload[i].iov_len;
    if (connection->broken) /* what comes next would be the rest of some reply */
        return broken(connection, error, ECONNRESET);
    if (!connection_knows(connection, call))
        return service_fail(error, WALRUS_E_VERSION, EPROTO, CONTROL_DAEMON_TOO_OLD);
    if (connection->request.failed)
        return service_fail_memory(error, "send a request to the daemon");
    if (length > CONTROL_BODY_MAX)
        return service_fail(error, WALRUS_E_TOO_LARGE, EFBIG,
                            "cannot send more than 1 GiB at once to the daemon that holds the log; split the batch");
    header.body_bytes = (uint32_t)length;
    /* A daemon that refuses a request may end the connection before it has all of it, and its reply says why. */
    failed = send_request(connection, &header, payload, payload_count) ? 0 : errno;
    if (failed == 0 || failed == EPIPE || failed == ECONNRESET) {
        int receive_failed = receive_reply(connection, &header, only_one_part);

        failed = failed == 0 || receive_failed == 0 ? receive_failed : failed;
    }
    if (failed != 0)
        return broken(connection, error, failed);
    if (header.kind == WALRUS_OK)
        return WALRUS_OK;
    control_get_struct(&connection->reply, &control_error_table, &reported);
    if (connection->reply.failed || reported.code == WALRUS_OK)
        return broken(connection, error, EPROTO);
    if (reported.code == WALRUS_E_INVALID && reported.system_errno == EPROTO) /* no call that the daemon knows */
        return service_fail(error, WALRUS_E_VERSION, EPROTO, CONTROL_DAEMON_TOO_OLD);
    if (error != NULL)
        *error = reported;
    return reported.code;
}

enum walrus_code connection_call(struct connection *connection, enum control_call call, const struct iovec *payload,
                                 size_t payload_count, struct walrus_error *error)
{
    return exchange(connection, call, payload, payload_count, false, error);
}

enum walrus_code connection_subscribe(struct connection *connection, enum control_call call, struct walrus_error *error)
{
    return exchange(connection, call, NULL, 0, true, error);
}

enum walrus_code connection_next_signal(struct connection *connection, struct walrus_error *error)
{
    struct control_header header;
    int failed = receive_reply(connection, &header, true);

    if (failed == 0 && (header.flags & CONTROL_MORE) == 0)
        failed = ECONNRESET;
    return failed == 0 ? WALRUS_OK : broken(connection, error, failed);
}

enum walrus_code connection_get_number(struct connection *connection, uint64_t *number, struct walrus_error *error)
{
    uint64_t received = control_get_number(&connection->reply);

    if (number != NULL && !connection->reply.failed)
        *number = received;
    return connection_end(connection, error);
}

enum walrus_code connection_ask_number(struct connection *connection, enum control_call call, uint64_t *number,
                                       struct walrus_error *error)
{
    enum walrus_code code = connection_call(connection, call, NULL, 0, error);

    return code == WALRUS_OK ? connection_get_number(connection, number, error) : code;
}

enum walrus_code connection_ask_struct(struct connection *connection, enum control_call call,
                                       const struct control_table *table, void *answer, struct walrus_error *error)
{
    enum walrus_code code = connection_call(connection, call, NULL, 0, error);

    if (code != WALRUS_OK)
        return code;
    control_get_struct(&connection->reply, table, answer);
    return connection_end(connection, error);
}

uint8_t *connection_take_reply(struct connection *connection, struct control_reader *reply)
{
    uint8_t *body = connection->body;

    *reply = connection->reply;
    connection->body = NULL;
    connection->body_capacity = 0;
    return body;
}

enum walrus_code connection_end(struct connection *connection, struct walrus_error *error)
{
    return connection->reply.failed ? broken(connection, error, EPROTO) : WALRUS_OK;
}

enum walrus_code connection_take_entries(struct connection *connection, struct walrus_entries *entries,
                                         struct walrus_error *error)
{
    struct control_reader *reply = &connection->reply;
    uint64_t count = control_get_bounded(reply, WALRUS_BATCH_ENTRIES_MAX);
    uint8_t *body = connection->body;
    size_t body_capacity = connection->body_capacity;

    if (count > entries->items_capacity) {
        struct walrus_entry *items = realloc(entries->items, count * sizeof(*items));

        if (items == NULL)
            return broken(connection, error, ENOMEM); /* so that they do not count as arrived */
        entries->items = items;
        entries->items_capacity = count;
    }
    for (size_t i = 0; i < count; i++) {
        struct walrus_entry *entry = &entries->items[i];

        entry->length = (size_t)control_get_bounded(reply, CONTROL_BODY_MAX);
        entry->sequence = control_get_number(reply);
        entry->offset = control_get_number(reply);
        entry->time_ns = control_get_number(reply);
    }
    for (size_t i = 0; i < count; i++)
        entries->items[i].data = control_get_bytes(reply, entries->items[i].length);
    if (reply->failed)
        return broken(connection, error, EPROTO);
    connection->body = entries->buffer;
    connection->body_capacity = entries->buffer_capacity;
    entries->buffer = body;
    entries->buffer_capacity = body_capacity;
    entries->count = (size_t)count;
    return WALRUS_OK;
}
