/*
 * client_calls.c - the calls that wait to be sent or answered.
 *
 * A change gets its serial when it is first sent, and keeps it on every later connection, so the session applies it
 * once. A change without a serial has reached no node, and its caller may give it up without any effect.
 */
#include "network/remote/client/client_state.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#include <utlist.h>

#include "service/base/clock.h"
#include "service/base/outage.h"

#define UNAVAILABLE_MS 15000U /* longer than any election */

const struct walrus_error *client_failure_locked(const struct client *client)
{
    if (client->end.code != WALRUS_OK)
        return &client->end;
    return client->refusal.code != WALRUS_OK ? &client->refusal : NULL;
}

void client_expect_answer(struct client *client)
{
    uint64_t none = 0;
    (void)atomic_compare_exchange_strong(&client->silent_since_ms, &none, monotonic_ms());
}

uint64_t client_silent_ms(const struct client *client)
{
    uint64_t since_ms = client->silent_since_ms;
    return since_ms != 0 ? monotonic_ms() - since_ms : 0;
}

struct call *call_create(enum gateway_call kind)
{
    struct call *call = malloc(sizeof *call);
    if (call == NULL)
        return NULL;
    *call = (struct call){.kind = kind, .done = PTHREAD_COND_INITIALIZER};
    (void)buffer_extend(&call->message, GATEWAY_HEADER_BYTES);
    return call;
}

void call_free(struct call *call)
{
    buffer_free(&call->message);
    buffer_free(&call->reply);
    pthread_cond_destroy(&call->done);
    free(call);
}

static void unlist_locked(struct client *client, struct call *call)
{
    struct call **list = call->is_sent ? &client->sent : &client->queue;
    DL_DELETE(*list, call);
    if (call->serial != 0)
        client->used_slots &= ~((uint64_t)1 << call->serial % GATEWAY_SLOTS);
}

static void finish_locked(struct client *client, struct call *call)
{
    call->is_done = true;
    if (!call->is_orphan) {
        pthread_cond_signal(&call->done);
        return;
    }
    if (call->answered_locked != NULL)
        call->answered_locked(client, call);
    call_free(call);
}

static void fail_locked(struct client *client, struct call *call, const struct walrus_error *error)
{
    call->code = error->code;
    row_put(&call->reply, &row_error, error);
    finish_locked(client, call);
}

static bool is_unavailable_locked(const struct client *client, const struct call *call)
{
    uint64_t limit_ms = client->config.dial != NULL ? client->config.timeout_ms : UNAVAILABLE_MS;
    if (call->connect_ms != 0 && call->connect_ms < limit_ms)
        limit_ms = call->connect_ms;
    return client->doubted_ms != 0 && monotonic_ms() >= client->doubted_ms + limit_ms;
}

static enum walrus_code check_locked(const struct client *client, const struct call *call, struct walrus_error *error)
{
    if (client->end.code != WALRUS_OK) {
        *error = client->end;
        return error->code;
    }
    if (call->message.failed)
        return service_fail_memory(error, "send a request");
    if (call->message.length - GATEWAY_HEADER_BYTES > GATEWAY_BODY_MAX)
        return service_fail(error, WALRUS_E_TOO_LARGE, EFBIG, "cannot send more than 1 GiB at once; split the batch");
    if (call->session != 0 && call->session != client->session)
        return service_fail(error, WALRUS_E_IO, ECONNRESET,
                            "the session has just expired, and " OUTAGE_OF_SESSION "; try again");
    return call->arguments != NULL && client->gone != NULL ? topics_check_locked(call->arguments, error) : WALRUS_OK;
}

void call_start_locked(struct client *client, struct call *call)
{
    struct walrus_error error = {0};
    call->queued_ns = monotonic_ns();
    call->round_trip = client->config.family != NULL ? client->config.family->round_trips + 1 : 0;
    enum walrus_code code = check_locked(client, call, &error);
    call->arguments = NULL;
    if (code != WALRUS_OK) {
        fail_locked(client, call, &error);
        return;
    }
    if (++client->last_number == 0)
        client->last_number = 1;
    call->number = client->last_number;
    gateway_header_store(
        call->message.bytes,
        (struct gateway_header){(uint32_t)(call->message.length - GATEWAY_HEADER_BYTES), call->kind, 0, call->number});
    DL_APPEND(client->queue, call);
    client_expect_answer(client);
    (void)eventfd_write(client->wake_fd, 1);
}

void call_post_locked(struct client *client, struct call *call)
{
    if (call != NULL) {
        call->is_orphan = true;
        call_start_locked(client, call);
    }
}

/* A handle that a node may have opened must be closed, so its opening is sent again. */
static bool is_still_needed(const struct call *call)
{
    return !call->is_orphan || call->persists || (call->serial != 0 && call->answered_locked != NULL);
}

void call_abandon_locked(struct client *client, struct call *call)
{
    call->is_orphan = true;
    if (call->is_done) {
        call_free(call);
    } else if (!call->is_sent && !is_still_needed(call)) {
        unlist_locked(client, call);
        call_free(call);
    }
}

/* A request may need many calls, and may have waited for a lock. Only the time without a node counts against it. */
static bool has_timed_out(const struct client *client, const struct wait_scope *scope, uint64_t waited_ms)
{
    uint64_t timeout_ms = client->config.timeout_ms;
    if (scope != NULL)
        waited_ms = MAX(waited_ms, MIN(monotonic_ms() - scope->began_ms, client_silent_ms(client)));
    return timeout_ms != 0 && waited_ms >= timeout_ms;
}

static bool is_spared_locked(const struct client *client, const struct wait_scope *scope)
{
    bool has_lost_node = client->status.node[0] == '\0' && client->status.connections > 0;
    return scope != NULL && scope->is_optional && (has_lost_node || client_silent_ms(client) >= WAIT_SPARE_MS);
}

/* Returns 0, or the errno with which the wait ends. Unlocks the mutex for a moment. */
static int reason_to_stop_locked(struct client *client, const struct call *call, uint64_t waited_ms)
{
    const struct client_config *config = &client->config;
    struct wait_scope *scope = wait_scope_current();
    bool is_connected = client->status.node[0] != '\0';
    if (has_timed_out(client, scope, waited_ms) || is_spared_locked(client, scope))
        return ETIMEDOUT;
    if (call->connect_ms != 0 && !is_connected && waited_ms >= call->connect_ms)
        return ETIMEDOUT;
    /* The thread of the events does not wait while no node is connected, and serves no request that could give up. */
    if (pthread_equal(pthread_self(), client->event_thread))
        return is_connected && !client->is_closing ? 0 : EINTR;
    uint64_t silent_ms = client_silent_ms(client);
    int reason = 0;
    pthread_mutex_unlock(&client->mutex);
    if (config->gives_up != NULL)
        reason = config->gives_up(config->context, MAX(waited_ms, silent_ms), is_connected);
    if (reason == 0 && scope != NULL && scope->gives_up != NULL)
        reason = scope->gives_up(scope, silent_ms);
    pthread_mutex_lock(&client->mutex);
    return reason == ESTALE && (call->serial != 0 || (scope != NULL && scope->has_sent_change)) ? 0 : reason;
}

static enum walrus_code give_up_locked(struct client *client, struct call *call, int reason, struct walrus_error *error)
{
    const struct walrus_error *refusal = &client->refusal;
    const struct wait_scope *scope = wait_scope_current();
    bool lacks_shard = refusal->code == WALRUS_OK && (reason == 0 || (reason == ETIMEDOUT && client->doubted_ms != 0));
    bool is_unknown = call->serial != 0 || (scope != NULL && scope->has_sent_change && !lacks_shard);
    call_abandon_locked(client, call);
    /* Programs repeat a call after EINTR. That could apply a change twice, also an earlier one of the same request. */
    if (is_unknown)
        return service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                            "no node has answered; the change may have been applied%s%s",
                            refusal->code != WALRUS_OK ? "; " : "", refusal->message);
    if (refusal->code != WALRUS_OK)
        return service_fail(error, refusal->code, refusal->system_errno, "%s", refusal->message);
    if (lacks_shard)
        return service_fail(error, WALRUS_E_IO, EIO, "shard %u " OUTAGE_OF_SHARD, (unsigned)client->config.shard);
    return service_fail(error, WALRUS_E_TIMED_OUT, reason, "no node has answered");
}

/* Calls that were started during the same round trip count once. */
static void count_round_trip(struct client_family *family, const struct call *call)
{
    uint64_t before = call->round_trip - 1;
    if (family != NULL)
        (void)atomic_compare_exchange_strong(&family->round_trips, &before, call->round_trip);
}

static enum walrus_code await_locked(struct client *client, struct call *call, struct walrus_error *error)
{
    struct wait_scope *scope = wait_scope_current();
    uint64_t began_ms = monotonic_ms();
    /* The mutex is still held, so a new call that fails here is not sent. */
    int reason = has_timed_out(client, scope, 0) || is_spared_locked(client, scope) ? ETIMEDOUT : 0;
    if (reason == 0 && !call->is_done && client_silent_ms(client) >= WAIT_SPARE_MS)
        reason = reason_to_stop_locked(client, call, 0);
    client->status.requests++;
    if (client->config.family != NULL)
        client->config.family->requests++;
    while (!call->is_done && reason == 0 && !is_unavailable_locked(client, call) && client->refusal.code == WALRUS_OK) {
        if (wait_until_ms(&call->done, &client->mutex, monotonic_ms() + WAIT_LOOK_MS) != 0 && !call->is_done)
            reason = reason_to_stop_locked(client, call, monotonic_ms() - began_ms);
    }
    count_round_trip(client->config.family, call);
    if (!call->is_done && has_timed_out(client, scope, monotonic_ms() - began_ms))
        wait_scope_note_timeout();
    if (scope != NULL && call->serial != 0)
        scope->has_sent_change = true;
    return call->is_done ? WALRUS_OK : give_up_locked(client, call, reason, error);
}

enum walrus_code call_await(struct client *client, struct call *call, struct walrus_error *error)
{
    pthread_mutex_lock(&client->mutex);
    enum walrus_code code = await_locked(client, call, error);
    pthread_mutex_unlock(&client->mutex);
    return code;
}

enum walrus_code call_start_and_await(struct client *client, struct call *call, struct walrus_error *error)
{
    pthread_mutex_lock(&client->mutex);
    call_start_locked(client, call);
    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): only an orphan is freed when it fails at once */
    enum walrus_code code = await_locked(client, call, error);
    pthread_mutex_unlock(&client->mutex);
    return code;
}

enum walrus_code call_outcome(uint32_t code, const struct buffer *reply, struct walrus_error *error)
{
    struct wire_reader reader = {.at = reply->bytes, .left = reply->length};
    struct walrus_error reported;
    if (code == WALRUS_OK)
        return WALRUS_OK;
    row_get(&reader, &row_error, &reported);
    if (reader.failed || reported.code == WALRUS_OK)
        return service_fail(error, WALRUS_E_IO, EPROTO, "the node sent a malformed reply");
    if (error != NULL)
        *error = reported;
    return reported.code;
}

/* ---- for the link thread ----------------------------------------------------------------------------------------- */

/* False if all slots are in use. */
static bool give_serial_locked(struct client *client, struct call *call)
{
    if (client->used_slots == UINT64_MAX)
        return false;
    unsigned slot = (unsigned)__builtin_ctzll(~client->used_slots);
    client->used_slots |= (uint64_t)1 << slot;
    call->serial = ++client->last_change * GATEWAY_SLOTS + slot;
    call->session = client->session;
    wire_store64(call->message.bytes + GATEWAY_HEADER_BYTES, call->serial);
    return true;
}

static bool prepare_to_send_locked(struct client *client, struct call *call)
{
    if (gateway_call_has_operation(call->kind) && client->unconfirmed_count > 0)
        return false;
    return !call->is_change || call->serial != 0 || give_serial_locked(client, call);
}

struct call *calls_take_next_locked(struct client *client)
{
    struct call *call = client->queue;
    while (call != NULL && !prepare_to_send_locked(client, call))
        call = call->next;
    if (call != NULL) {
        DL_DELETE(client->queue, call);
        DL_APPEND(client->sent, call);
        call->is_sent = true;
    }
    return call;
}

bool calls_answer_locked(struct client *client, struct gateway_header header, struct buffer *body)
{
    struct call *call;
    DL_SEARCH_SCALAR(client->sent, call, number, header.number);
    if (call == NULL)
        return false;
    unlist_locked(client, call);
    call->code = header.kind;
    call->is_packed = header.kind == WALRUS_OK && (header.flags & GATEWAY_PACKED) != 0;
    call->connection = client->status.connections;
    call->reply = *body;
    *body = (struct buffer){0};
    finish_locked(client, call);
    return true;
}

void calls_rewind_locked(struct client *client)
{
    struct call *call;
    struct call *next;
    DL_CONCAT(client->sent, client->queue);
    client->queue = client->sent;
    client->sent = NULL;
    DL_FOREACH_SAFE(client->queue, call, next)
    {
        call->is_sent = false;
        if (!is_still_needed(call)) {
            unlist_locked(client, call);
            call_free(call);
        }
    }
}

void calls_fail_locked(struct client *client, bool all, const struct walrus_error *error)
{
    struct call *call;
    struct call *next;
    DL_FOREACH_SAFE(client->queue, call, next)
    {
        if (all || call->session != 0) {
            unlist_locked(client, call);
            fail_locked(client, call, error);
        }
    }
}

static bool lists_topic(const struct call *call, uint64_t id)
{
    struct wire_reader message = {.at = call->message.bytes, .left = call->message.length};
    (void)wire_take(&message, GATEWAY_HEADER_BYTES + sizeof call->serial);
    for (uint64_t left = gateway_call_has_operation(call->kind) ? wire_number(&message) : 0; left > 0; left--) {
        if (wire_number(&message) == id)
            return true;
        (void)row_get_text(&message);
    }
    return false;
}

void calls_fail_topic_locked(struct client *client, uint64_t id, const char *name)
{
    struct walrus_error error = {0};
    struct call *call;
    struct call *next;
    DL_FOREACH_SAFE(client->queue, call, next)
    {
        if (!lists_topic(call, id))
            continue;
        if (call->serial != 0) /* it may have changed other topics too */
            (void)service_fail(&error, WALRUS_E_IO, ECONNRESET, "topic '%s' is gone; the change may have been applied",
                               name);
        else
            (void)service_fail(&error, WALRUS_E_DELETED, ESTALE, "topic '%s' was deleted", name);
        unlist_locked(client, call);
        fail_locked(client, call, &error);
    }
}
