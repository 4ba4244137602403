/*
 * text_protocol.h - the requests and replies of Distributed Walrus. docs/tcp-protocol.md describes them.
 *
 * A session turns received bytes into reply bytes and does no network I/O. One thread uses it at a time.
 */
#ifndef WALRUS_TCP_TEXT_PROTOCOL_H
#define WALRUS_TCP_TEXT_PROTOCOL_H

#include "service/core/service.h"
#include "service/base/wire.h"
#include "service/net/credential.h"

#define TEXT_REQUEST_MAX 65536

/* Where STATE and METRICS get their replies. Each function appends JSON. */
struct text_reports {
    void (*state)(void *context, uint64_t topic_id, uint64_t next_sequence, struct buffer *json);
    void (*metrics)(void *context, struct buffer *json);
    void *context;
};

struct text_session;

/* NULL without memory. */
struct text_session *text_session_create(struct service *service, const struct text_reports *reports);
void text_session_destroy(struct text_session *session);

/* From now on the session may do only what the credential allows. The credential must outlive it. */
void text_session_limit(struct text_session *session, const struct credential *credential);

/*
 * Executes whole requests at the start of `bytes`, in order, and appends their replies. Returns how many bytes it used:
 * 0 if the first request is incomplete. It stops early when there are many replies to send. `*broken` is set if the
 * start of the next request cannot be known; the caller sends the replies and closes the connection.
 */
size_t text_session_run(struct text_session *session, const uint8_t *bytes, size_t size, struct buffer *replies,
                        bool *broken);

/* Closes the topics and cursors that the session keeps open between requests. */
void text_session_rest(struct text_session *session);

/* Appends the frame "ERR text". */
void text_reply_error(struct buffer *replies, const char *text);

#endif
