/*
 * socket_calls.c - the client's end of the control socket.
 *
 * The client connects, sends HELLO, and learns which calls the daemon knows. Then it sends one call at a time and
 * collects the parts of the reply. A failure that the daemon reports fails only that call. If sending or receiving
 * fails, or a reply makes no sense, the connection is broken for good: the next bytes could be the rest of any reply.
 */
#include "service/control/socket_calls.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "service/released/released_calls.h"

/* ---- opening ----------------------------------------------------------------------------------------------------- */

/* Connects through descriptors, because a path may be too long for an address, and a link could lead to any socket. */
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

/* A copy made of hard links has the original's socket, so a call would change the original. */
static bool is_linked_copy(const char *directory, uint64_t served_inode)
{
    struct stat own;
    struct stat socket_file;
    int fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_copy = fstat(fd, &own) == 0 && own.st_ino != served_inode &&
                   fstatat(fd, CONTROL_SOCKET_NAME, &socket_file, AT_SYMLINK_NOFOLLOW) == 0 && socket_file.st_nlink > 1;
    close(fd);
    return is_copy;
}

static enum walrus_code greet(struct connection *connection, struct walrus_error *error)
{
    wire_put_number(connection_begin(connection), CONTROL_VERSION);
    enum walrus_code code = connection_call(connection, CONTROL_HELLO, NULL, 0, error);
    if (code == WALRUS_E_VERSION && error != NULL)
        error->system_errno = EPROTO;
    if (code != WALRUS_OK)
        return code;
    if (wire_number(&connection->reply) != CONTROL_VERSION)
        return service_fail(error, WALRUS_E_VERSION, EPROTO, CONTROL_OTHER_VERSION);
    (void)row_get_text(&connection->reply); /* its version */
    (void)wire_number(&connection->reply);  /* its process */
    if (connection->reply.left > 0)
        connection->call_end = wire_number(&connection->reply);
    if (connection->reply.left > 0 && is_linked_copy(connection->directory, wire_number(&connection->reply)))
        return service_fail(error, WALRUS_E_NOT_FOUND, ECONNREFUSED, "no daemon serves the log");
    return WALRUS_OK;
}

enum walrus_code connection_open(const struct walrus_options *options, struct connection **connection,
                                 struct walrus_error *error)
{
    const char *key = options->instance_key != NULL ? options->instance_key : "";
    struct connection *made = calloc(1, sizeof *made);
    if (made == NULL || asprintf(&made->directory, "%s%s%s", options->data_dir, key[0] != '\0' ? "/" : "", key) < 0) {
        free(made);
        return service_fail_memory(error, "connect to the daemon");
    }
    made->call_end = RELEASED_0_2_0_CALL_END;
    made->fd = connect_in(made->directory);
    enum walrus_code code =
        made->fd >= 0 ? greet(made, error) : service_fail(error, WALRUS_E_NOT_FOUND, errno, "no daemon serves the log");
    if (code == WALRUS_OK)
        *connection = made;
    else
        connection_close(made);
    return code;
}

void connection_close(struct connection *connection)
{
    if (connection->fd >= 0)
        close(connection->fd);
    free(connection->directory);
    buffer_free(&connection->request);
    buffer_free(&connection->body);
    free(connection);
}

/* ---- calls ------------------------------------------------------------------------------------------------------- */

struct buffer *connection_begin(struct connection *connection)
{
    buffer_clear(&connection->request);
    return &connection->request;
}

enum walrus_code connection_break(struct connection *connection, int status, struct walrus_error *error)
{
    connection->broken = true;
    if (status == ENOMEM)
        return service_fail_memory(error, "receive the daemon's reply");
    return service_fail(error, WALRUS_E_IO, status, "the daemon that holds the log ended the connection: %s",
                        strerror(status));
}

int connection_receive(struct connection *connection, struct control_header *header)
{
    int status;
    buffer_clear(&connection->body);
    do {
        status = control_receive_header(connection->fd, header);
        if (header->kind != WALRUS_OK) /* a failure replaces the parts before it */
            buffer_clear(&connection->body);
        if (status == 0)
            status = header->body_bytes <= CONTROL_BODY_MAX
                         ? control_receive(connection->fd, &connection->body, header->body_bytes)
                         : EPROTO;
    } while (status == 0 && (header->flags & CONTROL_MORE) != 0 && !connection->by_parts);
    connection->reply = (struct wire_reader){.at = connection->body.bytes, .left = connection->body.length};
    return status;
}

static int exchange(struct connection *connection, uint32_t call, const struct walrus_slice *payloads,
                    size_t payload_count, struct control_header *header)
{
    if (connection->exchange != NULL) {
        int status = connection->exchange(connection, payloads, payload_count, header);
        connection->reply = (struct wire_reader){.at = connection->body.bytes, .left = connection->body.length};
        return status;
    }
    int status = control_send(connection->fd, call, 0, &connection->request, payloads, payload_count);
    /* A daemon that refuses a request may end the connection before it has all of it, and its reply says why. */
    if (status != 0 && status != EPIPE && status != ECONNRESET)
        return status;
    int received = connection_receive(connection, header);
    return status == 0 || received == 0 ? received : status;
}

static enum walrus_code read_failure(struct connection *connection, struct walrus_error *error)
{
    struct walrus_error reported;
    row_get(&connection->reply, &row_error, &reported);
    if (connection->reply.failed || reported.code == WALRUS_OK)
        return connection_break(connection, EPROTO, error);
    if (reported.code == WALRUS_E_INVALID && reported.system_errno == EPROTO) /* no call that the daemon knows */
        return request_fail_too_new(error);
    if (error != NULL)
        *error = reported;
    return reported.code;
}

enum walrus_code connection_call(struct connection *connection, uint32_t call, const struct walrus_slice *payloads,
                                 size_t payload_count, struct walrus_error *error)
{
    struct control_header header = {0};
    if (connection->broken)
        return connection_break(connection, ECONNRESET, error);
    if (call == 0 || call >= connection->call_end)
        return request_fail_too_new(error);
    if (connection->request.failed)
        return service_fail_memory(error, "send a request to the daemon");
    int status = exchange(connection, call, payloads, payload_count, &header);
    if (status == EFBIG)
        return service_fail(error, WALRUS_E_TOO_LARGE, EFBIG,
                            "cannot send more than 1 GiB at once to the daemon that holds the log; split the batch");
    if (status != 0)
        return connection_break(connection, status, error);
    return header.kind == WALRUS_OK ? WALRUS_OK : read_failure(connection, error);
}
