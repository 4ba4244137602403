/*
 * results.c - the control socket's code encodes the results of every kind of change. It submits the change to a
 * service, so it gets one whose back end only calls the applier.
 */
#include "service/remote/protocol/results.h"

#include "service/control/control_session.h"

struct relay {
    const struct mutation *change;
    change_applier *apply;
    void *context;
};

static enum walrus_code apply_with(const struct relay *relay, struct mutation_result result)
{
    struct mutation change = *relay->change;
    change.result = result;
    return relay->apply(relay->context, &change);
}

static enum submit_outcome submit(struct service *service, struct mutation *mutation)
{
    mutation->result.code = apply_with(service->own, mutation->result);
    return SUBMIT_DONE;
}

static enum walrus_code change_handle(const struct relay *relay, struct buffer *reply, struct walrus_error *error)
{
    struct service_topic *topic = NULL;
    enum walrus_code code = apply_with(relay, (struct mutation_result){.error = error, .topic = &topic});
    if (topic != NULL) {
        wire_put_number(reply, topic->id);
        service_topic_close(topic);
    } else if (relay->change->kind == MUTATION_CURSOR_OPEN) {
        wire_put_number(reply, relay->change->holder.number);
    }
    return code;
}

static enum walrus_code change_other(struct relay *relay, struct buffer *reply, struct walrus_error *error)
{
    static const struct service_backend backend = {.submit = submit};
    struct service service = {.backend = &backend, .own = relay};
    struct control_server server = {.service = &service};
    struct control_session session = {.server = &server, .fd = -1, .rights = RIGHT_ANY};
    struct operation_request request;
    request_from_mutation(&request, relay->change);
    /* The request only selects the results. It must not name a handle or a session of another service. */
    request.arguments.topic = request.arguments.topic != NULL ? &(struct service_topic){0} : NULL;
    request.arguments.cursor = NULL;
    request.arguments.session = 0;
    request.arguments.stamp = (struct walrus_stamp){0};
    enum walrus_code code = control_operate(&session, &request, error);
    if (session.payload.length > 0)
        buffer_append(&session.reply, session.payload.data, session.payload.length);
    walrus_entries_free(&session.entries);
    *reply = session.reply;
    return code;
}

enum walrus_code results_of_change(const struct mutation *change, change_applier *apply, void *context,
                                   struct buffer *reply, struct walrus_error *error)
{
    struct relay relay = {change, apply, context};
    bool is_handle = (operation_of(change->kind)->results & (RESULT_TOPIC | RESULT_CURSOR)) != 0 ||
                     change->kind == MUTATION_CURSOR_CLOSE;
    *reply = (struct buffer){0};
    enum walrus_code code = is_handle ? change_handle(&relay, reply, error) : change_other(&relay, reply, error);
    if (code == WALRUS_OK && reply->failed)
        code = service_fail_memory(error, "keep the result of a change");
    if (code != WALRUS_OK)
        buffer_free(reply);
    return code;
}
