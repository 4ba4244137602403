#include "network/cluster/raft/admin.h"

#include <errno.h>
#include <stdio.h>

#include "service/base/clock.h"
#include "network/cluster/raft/member_change.h"
#include "network/cluster/monitor/status.h"

#define RETRY_MS 50

/* ---- changes, on the leader ---- */

static struct change_event observe(struct replica *replica, const struct member_change *change,
                                   struct replica_view *view)
{
    struct change_event event = {.view = view, .is_stopping = replica_is_stopping(replica)};
    /* A quiet replica is slow to ask for reports. */
    replica->applied_ms = monotonic_ms();
    replica_set_quiet(replica, false);
    replica_view(replica, view);
    pthread_mutex_lock(&replica->mutex);
    const struct report *report = replica_report_locked(replica, change->id);
    event.is_unfit = report->answers && report->is_unfit;
    for (unsigned i = 0; i < view->member_count; i++) {
        if (view->members[i].id != view->id)
            event.words[i] = member_change_word(change, replica_report_locked(replica, view->members[i].id));
        else if (view->in_doubt)
            event.words[i] = WORD_IN_DOUBT;
    }
    pthread_mutex_unlock(&replica->mutex);
    return event;
}

/* With a long election timeout, the regular reports could come after the change's deadline. */
static void ask_for_reports(struct replica *replica, const struct member_change *change)
{
    pthread_mutex_lock(&replica->mutex);
    if (member_change_needs_reports(change) && replica->reports_due_ms <= change->began_ms)
        replica->reports_due_ms = change->began_ms + 1;
    pthread_mutex_unlock(&replica->mutex);
}

static void ask_leader(struct replica *replica, const struct member_change *change)
{
    pthread_mutex_lock(&replica->mutex);
    member_change_request(change, replica->config.node_id, &replica->leader_requests);
    pthread_mutex_unlock(&replica->mutex);
    replica_wake_loop(replica);
}

/* The loop may take a request up much later, when the step would no longer allow it. */
static void withdraw(struct replica *replica, const struct member_change *change)
{
    struct leader_requests *requests = &replica->leader_requests;
    pthread_mutex_lock(&replica->mutex);
    if (change->operation == CALL_REMOVE && requests->remove_id == change->id)
        requests->remove_id = 0;
    if (change->operation == CALL_MOVE && requests->moves && requests->add_id == change->id)
        requests->add_id = 0;
    pthread_mutex_unlock(&replica->mutex);
}

enum walrus_code admin_change(struct replica *replica, const struct greeting *caller, const struct peer_call *call,
                              struct buffer *reply, struct walrus_error *error)
{
    struct member_change change = member_change_of(caller, call, &replica->config, monotonic_ms());
    struct replica_view view;
    struct report report;
    struct walrus_error failure;
    ask_for_reports(replica, &change);
    struct change_event event = observe(replica, &change, &view);
    for (;;) {
        uint64_t now_ms = monotonic_ms();
        const struct change_action action = member_change_step(&change, &event, now_ms, error);
        if (action.kind != CHANGE_ASK_LEADER)
            withdraw(replica, &change);
        if (action.kind == CHANGE_REDIRECT)
            buffer_append(reply, action.leader_address, strlen(action.leader_address));
        if (action.kind == CHANGE_REDIRECT || action.kind == CHANGE_REPLY)
            return action.code;
        if (action.kind == CHANGE_PROBE) {
            failure.code = status_fetch(replica, change.address, change.id, &report, NULL, NULL, &failure);
            event = observe(replica, &change, &view);
            event.report = failure.code == WALRUS_OK ? &report : NULL;
            event.failure = &failure;
            continue;
        }
        if (action.kind == CHANGE_ASK_LEADER)
            ask_leader(replica, &change);
        (void)replica_wait(replica, action.next_ms - now_ms);
        event = observe(replica, &change, &view);
    }
}

/* ---- changes, on the node that was asked ---- */

static enum walrus_code request_change(struct replica *replica, enum peer_operation operation,
                                       const struct walrus_slice *argument, struct walrus_error *error)
{
    struct peer_call call = {.operation = operation};
    struct replica_view view;
    char text[ADDRESS_MAX + 24];
    (void)snprintf(text, sizeof text, "%.*s", (int)(argument->length < sizeof text ? argument->length : sizeof text),
                   (const char *)argument->data);
    char *address = operation == CALL_MOVE ? strchr(text, ' ') : NULL;
    if (address != NULL) {
        *address = '\0';
        (void)snprintf(call.address, sizeof call.address, "%s", address + 1);
    }
    enum walrus_code code = walrus_count_parse(text, &call.arguments[0], error);
    replica_view(replica, &view);
    if (code == WALRUS_OK && view_member(&view, call.arguments[0]) == NULL)
        code = service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "the cluster has no node %s", text);
    if (code != WALRUS_OK)
        return code;
    uint64_t deadline_ms = monotonic_ms() + replica->config.write_timeout_ms;
    do
        code = peer_call_leader(replica, replica->config.address, &call, error);
    while (peer_may_recover(code) && monotonic_ms() < deadline_ms && replica_wait(replica, RETRY_MS));
    return code;
}

static enum walrus_code on_remove(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                  struct walrus_error *error)
{
    (void)reply;
    return request_change(context, CALL_REMOVE, argument, error);
}

static enum walrus_code on_transfer(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                    struct walrus_error *error)
{
    (void)reply;
    return request_change(context, CALL_TRANSFER, argument, error);
}

static enum walrus_code on_move(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                struct walrus_error *error)
{
    (void)reply;
    return request_change(context, CALL_MOVE, argument, error);
}

enum walrus_code admin_offer(struct replica *replica, struct walrus_error *error)
{
    const struct service_offer offers[] = {
        {.name = CLUSTER_MOVE_REQUEST, .changes = true, .handle = on_move, .context = replica},
        {.name = CLUSTER_REMOVE_REQUEST, .changes = true, .handle = on_remove, .context = replica},
        {.name = CLUSTER_TRANSFER_REQUEST, .changes = true, .handle = on_transfer, .context = replica},
    };
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < sizeof offers / sizeof offers[0]; i++)
        code = service_offer(replica->service, &offers[i], error);
    return code;
}
