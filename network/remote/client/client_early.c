/*
 * client_early.c - queries that are sent before their caller asks.
 *
 * Such a call answers one equal query, and only for a thread that accepts answers from the time at which it was queued.
 */
#include "network/remote/client/client_state.h"

#include "service/base/clock.h"

#define EARLY_KEPT_NS UINT64_C(5000000000)

static void forget_locked(struct client *client, struct call **place)
{
    if (*place != NULL)
        call_abandon_locked(client, *place);
    *place = NULL;
}

void early_start(struct client *client, const struct query *query)
{
    struct operation_request request;
    request_from_query(&request, query);
    struct call *call = client_operation_call(&request);
    if (call == NULL)
        return;
    pthread_mutex_lock(&client->mutex);
    struct call **place = &client->early_calls[client->early_count++ % CLIENT_EARLY_CALLS];
    forget_locked(client, place);
    call_start_locked(client, call);
    *place = call;
    pthread_mutex_unlock(&client->mutex);
}

static bool asks_the_same(const struct call *one, const struct call *other)
{
    return !one->message.failed && !other->message.failed && one->message.length == other->message.length &&
           memcmp(one->message.bytes + GATEWAY_HEADER_BYTES, other->message.bytes + GATEWAY_HEADER_BYTES,
                  one->message.length - GATEWAY_HEADER_BYTES) == 0;
}

struct call *early_take(struct client *client, const struct call *wanted)
{
    struct call *found = NULL;
    if (wanted->is_change || client->early_count == 0)
        return NULL;
    pthread_mutex_lock(&client->mutex);
    for (unsigned i = 0; i < CLIENT_EARLY_CALLS && found == NULL; i++) {
        struct call *call = client->early_calls[i];
        if (call != NULL && topics_thread_accepts(call->queued_ns) && asks_the_same(call, wanted)) {
            found = call;
            client->early_calls[i] = NULL;
        }
    }
    pthread_mutex_unlock(&client->mutex);
    return found;
}

void early_forget_locked(struct client *client, bool all)
{
    for (unsigned i = 0; i < CLIENT_EARLY_CALLS; i++) {
        struct call **place = &client->early_calls[i];
        if (*place != NULL && (all || monotonic_ns() > (*place)->queued_ns + EARLY_KEPT_NS))
            forget_locked(client, place);
    }
}
