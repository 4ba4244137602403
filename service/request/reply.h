/*
 * reply.h - the results of a request as bytes, which all transports share. docs/internals/control-socket.md has them.
 *
 * The sessions of remote clients keep these bytes, and the digest of a replica covers their length. So the reply to a
 * change must stay the same within a cluster level.
 */
#ifndef WALRUS_REQUEST_REPLY_H
#define WALRUS_REQUEST_REPLY_H

#include "service/request/execute.h"

#define REPLY_ENTRY_ROW_BYTES 32U /* what describes one entry */

/* Follows an empty list of entries if the client should ask again at once. Only a cluster from level 3 on sends it. */
#define REPLY_SEARCHING UINT64_MAX

struct reply {
    struct buffer *bytes;           /* the results are appended */
    struct walrus_entries *entries; /* room for a read; the transport frees it */
    /* If not NULL, a single entry is not copied. This then points into `entries`, and must follow the bytes. */
    struct walrus_slice *payload;
    /* Called before each row of a series. It may send the bytes so far, and empty them. May be NULL. */
    void (*before_row)(void *context);
    void *context;

    /* Set by reply_begin(). */
    const struct operation_request *request;
    size_t ended_reports;
};

/* Returns the sinks for request_execute(), which encode a series while it is read. */
struct result_sinks reply_begin(struct reply *reply, const struct operation_request *request);

/* Encodes the other results, if the request has succeeded. A failed report keeps the rows that it has. */
void reply_finish(struct reply *reply, const struct request_results *results, enum walrus_code code);

/* The steps above around request_execute(), for a transport that does not look at the results. */
enum walrus_code reply_to_request(const struct request_caller *caller, const struct operation_request *request,
                                  struct reply *reply, struct walrus_error *error);

#endif
