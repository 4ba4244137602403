/* control_calls_value.c - the requests that carry a value of the service: a mutation, a query or a named request. */
#include "service/control/control_session.h"

#include <errno.h>
#include <stdlib.h>

#include "service/control/control_rows.h"
#include "service/core/mutation_codec.h"

#define REPLY_PART_BYTES ((size_t)1 << 20)

static struct service_topic *named_topic(struct control_session *session, const struct control_request *request)
{
    return request->topic != 0 ? control_topic_of(session, request)->topic : NULL;
}

static enum walrus_code refuse_as_too_new(struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_VERSION, EPROTO, CONTROL_DAEMON_TOO_OLD);
}

/* ---- mutations --------------------------------------------------------------------------------------------------- */

/* All later kinds may. The other early ones have requests of their own, which keep the session's handles in step, or
 * are not for clients. */
static bool may_travel_encoded(enum mutation_kind kind)
{
    return kind > MUTATION_RELOADED || kind == MUTATION_LOG_CONFIGURE || kind == MUTATION_NAMESPACE_CREATE ||
           kind == MUTATION_SET_ATTRIBUTES;
}

/* The client chooses the arguments. Who it is, when it is, and which handles it may use are the daemon's decisions. */
static enum walrus_code submit(struct control_session *session, const struct control_request *request,
                               struct mutation *mutation, struct walrus_error *error)
{
    struct control_handle *cursor = request->cursor != 0 ? control_cursor_of(session, request) : NULL;
    bool takes = mutation->kind == MUTATION_TAKE_JOBS;
    uint64_t number = 0;
    mutation->session = 0;
    mutation->serial = 0;
    mutation->stamp = (struct walrus_stamp){0};
    mutation->flags |= request->flags;
    mutation->topic = named_topic(session, request);
    mutation->cursor = cursor != NULL ? cursor->cursor : NULL;
    mutation->holder = cursor != NULL ? cursor->cursor->holder : (struct holder_id){0};
    mutation->result.number = &number;
    mutation->result.entries = takes ? &session->entries : NULL;
    control_bound_limits(&mutation->limits);
    enum walrus_code code = mutation_check(mutation, error);
    if (code == WALRUS_OK && takes && cursor != NULL) {
        cursor->lease_ms = mutation->lease_ms;
        cursor->lease_is_groups = !mutation->has_queue;
        code = control_acknowledge_taken(cursor, error);
    }
    if (code == WALRUS_OK)
        code = service_submit(session->server->service, mutation, error);
    if (code == WALRUS_OK) {
        control_put_number(&session->reply, number);
        if (takes)
            control_reply_consumed(session, cursor);
        else if (cursor != NULL && (mutation->kind == MUTATION_REJECT || mutation->kind == MUTATION_RELEASE))
            control_forget_taken(cursor, mutation->sequence, mutation->count);
    }
    mutation->result.number = NULL;
    return code;
}

enum walrus_code control_call_mutate(struct control_session *session, const struct control_request *request,
                                     struct walrus_error *error)
{
    struct decoded_mutation decoded;
    enum walrus_code code = mutation_decode(request->payload.data, request->payload.length, &decoded, error);
    if (code != WALRUS_OK)
        return code == WALRUS_E_VERSION ? refuse_as_too_new(error) : code;
    if (may_travel_encoded(decoded.mutation.kind))
        code = submit(session, request, &decoded.mutation, error);
    else
        code = service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot %s with a MUTATE request",
                            mutation_name(decoded.mutation.kind));
    decoded_mutation_free(&decoded);
    return code;
}

/* ---- queries ----------------------------------------------------------------------------------------------------- */

struct row_sender {
    struct control_session *session;
    const struct control_table *table;
};

static int send_row(const void *row, void *context)
{
    const struct row_sender *sender = context;
    return control_list_item(sender->session, sender->table, row);
}

enum walrus_code control_call_query(struct control_session *session, const struct control_request *request,
                                    struct walrus_error *error)
{
    if (request->value >= QUERY_KIND_END)
        return refuse_as_too_new(error);
    struct row_sender sender = {.session = session, .table = control_row_table(request->value)};
    struct query query = {.kind = (enum query_kind)request->value,
                          .topic = named_topic(session, request),
                          .cursor = request->cursor != 0 ? control_cursor_of(session, request)->cursor : NULL,
                          .name = request->name,
                          .numbers = {request->offset, request->count},
                          .visit = send_row,
                          .context = &sender};
    return service_query(session->server->service, &query, error);
}

/* ---- named requests ---------------------------------------------------------------------------------------------- */

enum walrus_code control_call_request(struct control_session *session, const struct control_request *request,
                                      struct walrus_error *error)
{
    struct service *service = session->server->service;
    const struct service_offer *offer = service_find_offer(service, request->name);
    struct service_reply reply = {0};
    if (offer != NULL && offer->changes && session->server->read_only)
        return control_fail_read_only(error);
    enum walrus_code code = service_answer(service, &session->caller, request->name, &request->payload, &reply, error);
    for (size_t sent = 0; code == WALRUS_OK && sent < reply.length; sent += REPLY_PART_BYTES) {
        size_t left = reply.length - sent;
        if (sent > 0 && !control_session_send_part(session)) {
            session->reply.failed = true;
            break;
        }
        control_put_bytes(&session->reply, (const char *)reply.data + sent,
                          left < REPLY_PART_BYTES ? left : REPLY_PART_BYTES);
    }
    free(reply.data);
    return code;
}
