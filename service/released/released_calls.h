/*
 * released_calls.h - the socket calls of walrus 0.2.0 and 0.2.1, translated to and from requests (request.h).
 *
 * The daemon answers these calls for older clients, and the client makes them to an older daemon. Their numbers and
 * bytes never change. A new operation gets no call here.
 */
#ifndef WALRUS_SERVICE_RELEASED_CALLS_H
#define WALRUS_SERVICE_RELEASED_CALLS_H

#include "service/core/request.h"

#define RELEASED_0_2_0_CALL_END 41 /* a daemon that does not say which calls it knows has those below this */

/* True if the call needs more than the right to read, whatever its arguments are. */
bool released_call_writes(uint32_t call);

/* As request_decode(), for the body of a released call. */
enum walrus_code released_decode(uint32_t call, struct operation_source *source, struct operation_request *request,
                                 struct walrus_error *error);

/*
 * As request_encode(), for a daemon that knows the calls below `call_end`. Returns the call, or 0 if that daemon has
 * none for the request. Adjusts request->results and request->is_brief to the call's reply.
 */
uint32_t released_encode(struct buffer *wire, struct operation_request *request, uint64_t call_end);

/* Answers QUERY_CURSOR_REPORTS through the calls of 0.2.0. */
enum walrus_code released_cursor_reports(struct service *service, const struct query *query,
                                         struct walrus_error *error);

#endif
