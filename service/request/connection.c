/*
 * connection.c - makes one call over a connection, and reads the failure that its reply may hold.
 *
 * A failure that the daemon reports fails only that call. If sending or receiving fails, or a reply makes no sense, the
 * connection is broken for good: the next bytes could be the rest of any reply.
 */
#include "service/request/connection.h"

#include <errno.h>
#include <string.h>

#include "service/core/request.h"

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
    uint32_t reply_code = WALRUS_OK;
    if (connection->broken)
        return connection_break(connection, ECONNRESET, error);
    if (connection->request.failed)
        return service_fail_memory(error, "send a request to the daemon");
    int status = connection->exchange(connection, call, payloads, payload_count, &reply_code);
    connection->reply = (struct wire_reader){.at = connection->body.bytes, .left = connection->body.length};
    if (status == EFBIG)
        return service_fail(error, WALRUS_E_TOO_LARGE, EFBIG,
                            "cannot send more than 1 GiB at once to the daemon that holds the log; split the batch");
    if (status != 0)
        return connection_break(connection, status, error);
    return reply_code == WALRUS_OK ? WALRUS_OK : read_failure(connection, error);
}
