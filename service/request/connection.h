/*
 * connection.h - a client's end of a connection, which carries one call and its reply at a time.
 *
 * The socket, mounted and client back ends encode their calls alike, and differ only in how the bytes travel. Each of
 * them embeds a struct connection, and provides its `exchange`.
 */
#ifndef WALRUS_REQUEST_CONNECTION_H
#define WALRUS_REQUEST_CONNECTION_H

#include "service/base/wire.h"
#include "service/request/call_numbers.h"

struct connection {
    int fd; /* for service_connection_fd(), or -1 */
    _Atomic bool broken;
    struct buffer request;    /* of the current call, without its payloads */
    struct buffer body;       /* of the last reply; the caller may take it over */
    struct wire_reader reply; /* points into `body` */
    /*
     * Sends `request` and the payloads, and fills `body` and `*reply_code`, which is an enum walrus_code. Returns 0 or
     * an errno. EFBIG means that the call was too large and that nothing was sent.
     */
    int (*exchange)(struct connection *connection, uint32_t call, const struct walrus_slice *payloads,
                    size_t payload_count, uint32_t *reply_code);
};

/* Where the fields of the next call go. */
struct buffer *connection_begin(struct connection *connection);

/* Sends the fields and the payloads, and waits for the reply. Returns the failure that the daemon reports, if any. */
enum walrus_code connection_call(struct connection *connection, uint32_t call, const struct walrus_slice *payloads,
                                 size_t payload_count, struct walrus_error *error);

/* Marks the connection as broken, and reports the errno. */
enum walrus_code connection_break(struct connection *connection, int status, struct walrus_error *error);

#endif
