/*
 * calls.c - executes one request of a remote client.
 *
 * A request brings its topics by id and name, and they are open until its reply is complete. A read is executed at
 * once. A change gets the session's token and its serial, and its reply always comes from the session's slot,
 * so a repeat takes the same path as the first time. A refusal before the change is submitted is not kept.
 */
#include "network/remote/gateway/gateway_state.h"

#include <errno.h>
#include <stdlib.h>

#include <walrus/walrus_lines.h>

#include "service/core/append_order.h"
#include "service/core/backup.h"
#include "service/core/holders.h"
#include "service/core/refusals.h"
#include "network/remote/gateway/access.h"
#include "network/remote/gateway/additions.h"
#include "network/remote/gateway/packed_reads.h"
#include "network/remote/gateway/session_file.h"
#include "service/request/reply.h"

#define ENTRIES_MAX ((size_t)1 << 20)        /* of an append, as for a write to a mount */
#define CURSORS_MAX 16384U                   /* of one session */
#define KEPT_BYTES_MAX ((uint64_t)256 << 20) /* of one credential's results */

static struct service *service_of(const struct served_call *call)
{
    return call->client->shard->service;
}

static enum walrus_code ask_to_retry(struct served_call *call)
{
    call->flags = GATEWAY_RETRY;
    return service_fail(&call->error, WALRUS_E_TIMED_OUT, ECONNRESET, "the session has left this connection");
}

static enum walrus_code require_writable(struct served_call *call)
{
    if (!*call->client->gateway->config.read_only)
        return WALRUS_OK;
    return service_fail(&call->error, WALRUS_E_READ_ONLY, EROFS, "the server serves its log read-only");
}

/* ---- sessions ---- */

static enum walrus_code leave(struct served_call *call)
{
    struct remote_client *client = call->client;
    client->has_left = true;
    return served_shard_command(client->shard, &(struct session_command){SESSION_END, client->session}, &call->error);
}

/* ---- handles ---- */

/*
 * The handle of a watch also reaches a deleted topic. But below level 5 a change names its topic, so that handle is of
 * no use once the topic has been restored under another name.
 */
static enum walrus_code open_listed(struct served_call *call, struct listed_topic *listed, struct walrus_error *error)
{
    const struct service_topic *wanted = &listed->absent;
    listed->watched = watch_borrow(call->client, wanted->id, &listed->topic);
    if (listed->watched != NULL && strcmp(listed->topic->name, wanted->name) == 0)
        return WALRUS_OK;
    enum walrus_code code = topic_open_exact(call->client, wanted->id, wanted->name, &listed->topic, error);
    if (listed->watched == NULL)
        return code;
    if (code == WALRUS_OK) {
        watch_return(listed->watched);
        listed->watched = NULL;
    }
    return code == WALRUS_E_DELETED ? WALRUS_OK : code;
}

/* A topic that cannot be opened stands in the list anyway, because a repeat needs none. Returns the last failure. */
static enum walrus_code open_topics(struct served_call *call, struct wire_reader *body)
{
    enum walrus_code failure = WALRUS_OK;
    size_t count = (size_t)row_get_bounded(
        body, call->client->shard->id != GATEWAY_DIRECTORY_SHARD ? WALRUS_BATCH_ENTRIES_MAX : 0);
    call->topics = count > 0 && !body->failed ? calloc(count, sizeof *call->topics) : NULL;
    body->failed |= count > 0 && call->topics == NULL;
    while (call->topics != NULL && call->topic_count < count && !body->failed) {
        struct listed_topic *listed = &call->topics[call->topic_count++];
        struct walrus_error error;
        listed->absent.id = wire_number(body);
        listed->absent.name = row_get_text(body);
        listed->topic = &listed->absent;
        enum walrus_code code = open_listed(call, listed, &error);
        if (code != WALRUS_OK) {
            failure = code;
            call->error = error;
        }
    }
    return failure;
}

static struct service_topic *find_topic(void *context, uint64_t id)
{
    const struct served_call *call = context;
    for (size_t i = 0; i < call->topic_count; i++) {
        if (call->topics[i].topic->id == id)
            return call->topics[i].topic;
    }
    return NULL;
}

static struct service_cursor *find_cursor(void *context, uint64_t number)
{
    struct served_call *call = context;
    call->cursor = (struct service_cursor){.service = service_of(call), .holder = {call->client->session, number}};
    return number != 0 ? &call->cursor : NULL;
}

void call_release(struct served_call *call)
{
    for (size_t i = 0; i < call->topic_count; i++) {
        if (call->topics[i].watched != NULL)
            watch_return(call->topics[i].watched);
        else if (call->topics[i].topic != &call->topics[i].absent)
            service_topic_close(call->topics[i].topic);
    }
    free(call->topics);
    free(call->request.storage);
    call->topics = NULL;
    call->topic_count = 0;
    call->request.storage = NULL;
}

/* ---- reads ---- */

static enum walrus_code execute_read(struct served_call *call, struct read_positions *positions)
{
    const struct user user = access_credentials_user(&call->client->credential);
    const struct request_caller caller = {service_of(call), RIGHT_ANY, .positions = positions,
                                          .reader = user.uid != 0 ? &user : NULL};
    struct walrus_entries entries = {0};
    struct reply reply = {&call->reply, &entries};
    struct request_results results;
    const struct result_sinks sinks = reply_begin(&reply, &call->request);
    enum walrus_code code = request_execute(&caller, &call->request, &sinks, &results, &call->error);
    const bool takes_columns =
        call->header.kind == GATEWAY_READ_PACKED && call->request.number == READ_OPERATION(QUERY_ENTRIES);
    if (code == WALRUS_OK && takes_columns &&
        packed_put_columns(call->request.arguments.topic, &entries, &results.position, &call->reply))
        call->flags |= GATEWAY_PACKED;
    else
        reply_finish(&reply, &results, code);
    if (results.topic != NULL)
        topic_put_info(results.topic, &call->reply);
    request_results_end(&results);
    walrus_entries_free(&entries);
    return code;
}

/* The reply starts with the position after the bytes. */
static enum walrus_code read_plain_stream(struct served_call *call, bool has_bounds)
{
    const struct mutation *read = &call->request.arguments;
    struct read_positions positions = {0};
    (void)buffer_extend(&call->reply, 3 * sizeof(uint64_t));
    struct kept_position *kept =
        positions_begin(&call->client->positions, read->topic->id, read->sequence, read->count, &positions.stream);
    const size_t whole_length = call->reply.length + read->count;
    const struct walrus_position hint = positions.stream;
    enum walrus_code code = execute_read(call, &positions);
    bool is_whole = code == WALRUS_OK && call->reply.length == whole_length;
    if (kept != NULL)
        positions_end(&call->client->positions, kept, is_whole ? &positions.stream : NULL);
    if (is_whole && read->count > 0 && has_bounds)
        code = additions_put_bounds(read->topic, hint, read->sequence, &positions.stream, &call->reply, &call->error);
    if (!call->reply.failed) {
        wire_store64(call->reply.bytes + GATEWAY_HEADER_BYTES, positions.stream.sequence);
        wire_store64(call->reply.bytes + GATEWAY_HEADER_BYTES + 8, positions.stream.offset);
        wire_store64(call->reply.bytes + GATEWAY_HEADER_BYTES + 16, positions.stream.entry_end);
    }
    return code;
}

static enum walrus_code read_stream(struct served_call *call, uint64_t options)
{
    const struct mutation *read = &call->request.arguments;
    if (call->header.kind != GATEWAY_READ_PACKED)
        return read_plain_stream(call, call->header.kind == GATEWAY_READ_BOUNDED);
    const bool follows_part = (options & GATEWAY_FOLLOWS_PART) != 0;
    if (!packed_put_frames(read->topic, read->sequence, read->count, follows_part, &call->reply))
        return read_plain_stream(call, (options & GATEWAY_ELSE_BOUNDED) != 0);
    call->flags |= GATEWAY_PACKED;
    return WALRUS_OK;
}

/* The options are those of GATEWAY_READ_PACKED. */
static enum walrus_code answer_read(struct served_call *call, uint64_t options)
{
    const struct operation_request *request = &call->request;
    struct read_positions positions = {0};
    if (request->number == READ_OPERATION(QUERY_TOPIC_OPEN) && (request->arguments.flags & WALRUS_CREATE) != 0)
        return call_fail_malformed(call);
    if (request->number == READ_OPERATION(QUERY_STREAM))
        return read_stream(call, options);
    return execute_read(call, request->arguments.topic != NULL ? &positions : NULL);
}

/* ---- changes ---- */

struct cursor_count {
    uint64_t session;
    unsigned count;
};

static int count_cursor(const struct mutation *open, struct walrus_cursor *cursor, void *context)
{
    struct cursor_count *counted = context;
    (void)cursor;
    counted->count += open->holder.session == counted->session;
    return counted->count >= CURSORS_MAX;
}

/* A client that has lost its jobs has no right to room either. Its session ends if a living client needs that. */
static bool make_room_for_entries(struct served_call *call)
{
    struct remote_client *client = call->client;
    struct served_shard *shard = client->shard;
    struct session_command end;
    uint64_t kept_bytes;
    while ((kept_bytes = sessions_kept_bytes(shard->sessions, client->token, call->serial)) > KEPT_BYTES_MAX) {
        if (!sessions_find_largest_silent(shard->sessions, client->credential.name, kept_bytes - KEPT_BYTES_MAX,
                                          client->gateway->config.claim_timeout_ms, &end) ||
            served_shard_command(shard, &end, &call->error) != WALRUS_OK)
            return false;
    }
    return true;
}

static enum walrus_code check_limits(struct served_call *call)
{
    struct remote_client *client = call->client;
    if (call->change.kind == MUTATION_CURSOR_OPEN &&
        holders_list(service_of(call)->holders, count_cursor, &(struct cursor_count){client->session}) != 0)
        return service_fail(&call->error, WALRUS_E_TOO_MANY, EMFILE, "a client may have %u cursors open at most",
                            CURSORS_MAX);
    if ((call->request.results & RESULT_ENTRIES) != 0 && !make_room_for_entries(call))
        return service_fail(&call->error, WALRUS_E_NO_MEMORY, ENOMEM,
                            "the clients of the credential '%s' have too many unconfirmed entries; try again later",
                            client->credential.name);
    return (operation_of(call->change.kind)->rights & RIGHT_READ) == 0 ? require_writable(call) : WALRUS_OK;
}

/* Sets `*is_pending` if the cluster completes the call later. */
static enum walrus_code submit(struct served_call *call, bool *is_pending)
{
    struct remote_client *client = call->client;
    struct service *service = service_of(call);
    struct mutation *change = &call->change;
    *change = call->request.arguments;
    change->flags &= ~mutation_haste_flags(change);
    if ((call->request.results & RESULT_ENTRIES) != 0)
        change->flags &= ~WALRUS_LINES; /* over the network, each item is one entry */
    change->cursor = NULL;
    change->session = client->token | (client->change_count & SESSION_COUNT_MASK);
    change->serial = call->serial;
    change->result.error = &call->error;
    change->complete = client_complete;
    if (change->kind == MUTATION_CURSOR_OPEN)
        change->holder = (struct holder_id){client->session, call->serial};
    enum walrus_code code = mutation_check(change, &call->error);
    if (code == WALRUS_OK)
        code = check_limits(call);
    if (code == WALRUS_OK && change->kind == MUTATION_TOPIC_CREATE && (change->flags & WALRUS_CREATE_PARENTS) != 0)
        code = access_create_parents(service, &client->credential, change->name, &call->error);
    if (code == WALRUS_OK)
        code = append_order_await(client->gateway->config.service, change, &call->error);
    if (code != WALRUS_OK)
        return code;
    call->awaits_result = true;
    if (client->shard->session_file != NULL) {
        code = session_file_change(client->shard->session_file, change, &call->error);
    } else {
        *is_pending = service->backend->submit(service, change) == SUBMIT_PENDING;
        code = *is_pending ? WALRUS_OK : change->result.code;
        if (!*is_pending)
            refusals_note(change, code, &call->error);
    }
    client->change_count += code == WALRUS_OK;
    return code;
}

/* A request without a lane runs on the connection's thread, which must not wait. */
static enum walrus_code check_access(struct served_call *call, unsigned number, struct mutation *arguments)
{
    const struct remote_client *client = call->client;
    if (client->shard->id == GATEWAY_DIRECTORY_SHARD && !access_is_for_directory(number, arguments))
        return service_fail(&call->error, WALRUS_E_PERMISSION, EACCES, "a client cannot %s in the directory of shards",
                            operation_of(number)->name);
    if (call_lane(call) == NULL)
        return access_check(service_of(call), &client->credential, number, arguments, &call->error);
    const struct permission_scope scope = {service_of(call), client->gateway->config.service, READ_FRESH};
    return access_check_on_shard(scope, &client->credential, number, arguments, &call->error);
}

/* Whether the answer says where a topic ends. A node that lags would hide entries that others have acknowledged. */
static bool shows_end(const struct served_call *call)
{
    const struct operation_request *request = &call->request;
    const struct mutation *read = &request->arguments;
    struct walrus_topic_info info;
    if (request->number == READ_OPERATION(QUERY_TOPIC_INFO))
        return true;
    if (request->number != READ_OPERATION(QUERY_STREAM) || !service_lookups_wait(service_of(call)) ||
        service_topic_info_with(read->topic, &info, READ_NO_WAIT, NULL) != WALRUS_OK)
        return false;
    return read->sequence > info.next_offset || read->count > info.next_offset - read->sequence;
}

static bool kind_fits_operation(const struct served_call *call)
{
    const unsigned number = call->request.number;
    return call->header.kind == GATEWAY_OPERATE || number == READ_OPERATION(QUERY_STREAM) ||
           (call->header.kind == GATEWAY_READ_PACKED && number == READ_OPERATION(QUERY_ENTRIES));
}

static enum walrus_code operate(struct served_call *call, struct wire_reader *body, bool *is_pending)
{
    struct remote_client *client = call->client;
    struct operation_request *request = &call->request;
    struct walrus_error error;
    const uint64_t serial_or_options = wire_number(body);
    call->serial = call->header.kind != GATEWAY_READ_PACKED ? serial_or_options : 0;
    enum walrus_code opened = open_topics(call, body);
    struct operation_source source = {*body, find_topic, find_cursor, call, ENTRIES_MAX};
    enum walrus_code code = request_decode(&source, request, &error);
    if (code != WALRUS_OK)
        call->error = error;
    if (code == WALRUS_OK ? request_is_read(request) != (call->serial == 0)
                          : code == WALRUS_E_INVALID && error.system_errno == EPROTO)
        return call_fail_malformed(call);
    if (code != WALRUS_OK)
        return code;
    if (!kind_fits_operation(call))
        return call_fail_malformed(call);
    call->awaits_result = call->serial != 0 && sessions_recall(client->shard->sessions, client->token, call->serial,
                                                               NULL, NULL) != RECALL_NEW;
    if (call->awaits_result || opened != WALRUS_OK)
        return call->awaits_result ? WALRUS_OK : opened;
    if (shows_end(call))
        code = service_barrier(service_of(call), BARRIER_NAMES, &call->error);
    if (code == WALRUS_OK)
        code = check_access(call, request->number, &request->arguments);
    if (code != WALRUS_OK)
        return code;
    if (call->serial != 0)
        return submit(call, is_pending);
    code = answer_read(call, serial_or_options);
    /* The read has waited for changes that the first check may not have seen. */
    if (code == WALRUS_OK && operation_of(request->number)->barrier != BARRIER_NONE)
        code = check_access(call, request->number, &request->arguments);
    return code;
}

/* The slot has the results that every node agrees on. The topics' info is this node's, as it is now. */
static enum walrus_code recall(struct served_call *call)
{
    struct remote_client *client = call->client;
    enum walrus_code code = WALRUS_OK;
    call->is_recalled = true;
    enum recollection found =
        sessions_recall(client->shard->sessions, client->token, call->serial, &code, &call->reply);
    if (found == RECALL_CONFIRMED)
        return service_fail(&call->error, WALRUS_E_INVALID, EALREADY, "a later change has replaced this one");
    if (found != RECALL_KEPT || call->reply.failed)
        return ask_to_retry(call);
    call->kept_code = code;
    for (size_t i = 0; code == WALRUS_OK && (call->request.results & RESULT_RECEIPTS) != 0 && i < call->topic_count;
         i++)
        topic_put_info(call->topics[i].topic, &call->reply);
    if (code == WALRUS_OK && (call->request.results & RESULT_TOPIC) != 0 &&
        call->reply.length == GATEWAY_HEADER_BYTES + 8) {
        struct service_topic absent = {.id = wire_load64(call->reply.bytes + GATEWAY_HEADER_BYTES)};
        struct service_topic *topic = &absent;
        (void)topic_open_exact(client, absent.id, call->request.arguments.name, &topic, NULL);
        topic_put_info(topic, &call->reply);
        if (topic != &absent)
            service_topic_close(topic);
    }
    return WALRUS_OK;
}

bool call_lacks_cursor_state(const struct served_call *call)
{
    return call->code == WALRUS_OK && call->awaits_result && !call->is_recalled &&
           (call->request.results & RESULT_ENTRIES) != 0;
}

/* The sequence of the first entry in the reply to a take, or WALRUS_NOWHERE. */
static uint64_t first_taken(const struct served_call *call)
{
    struct wire_reader reply = {.at = call->reply.bytes, .left = call->reply.length};
    (void)wire_take(&reply, GATEWAY_HEADER_BYTES);
    if ((call->request.results & RESULT_NUMBER) != 0)
        (void)wire_number(&reply);
    const uint8_t *row = wire_number(&reply) > 0 ? wire_take(&reply, REPLY_ENTRY_ROW_BYTES) : NULL;
    return row != NULL && call->request.number != MUTATION_CURSOR_READ ? wire_load64(row + 8) : WALRUS_NOWHERE;
}

static enum walrus_code recall_with_cursor_state(struct served_call *call)
{
    enum walrus_code code = recall(call);
    if (code == WALRUS_OK && call->kept_code == WALRUS_OK)
        additions_put_cursor(&call->cursor, first_taken(call), &call->reply);
    return code;
}

/* ---- the other calls ---- */

static enum walrus_code answer_named(struct served_call *call, struct wire_reader *body)
{
    struct remote_client *client = call->client;
    struct service_reply reply = {0};
    const char *name = row_get_text(body);
    struct service *service = client->gateway->config.service;
    if (service_find_offer(service, name) == NULL)
        service = service_of(call);
    const struct service_offer *offer = service_find_offer(service, name);
    bool keeps_state = offer != NULL && offer->release != NULL;
    enum walrus_code code =
        body->failed ? call_fail_malformed(call) : access_check_request(&client->credential, name, *body, &call->error);
    if (code == WALRUS_OK && offer != NULL && offer->changes)
        code = require_writable(call);
    if (code != WALRUS_OK)
        return code;
    if (keeps_state)
        pthread_mutex_lock(&client->asking);
    const struct walrus_slice argument = {body->at, body->left};
    code = service_answer(service, &client->caller, name, &argument, &reply, &call->error);
    if (keeps_state)
        pthread_mutex_unlock(&client->asking);
    if (code == WALRUS_OK && reply.length > 0)
        buffer_append(&call->reply, reply.data, reply.length);
    free(reply.data);
    return code;
}

static enum walrus_code watch(struct served_call *call, struct wire_reader *body)
{
    uint64_t id = wire_number(body);
    const char *name = call->header.kind == GATEWAY_WATCH ? row_get_text(body) : NULL;
    if (body->failed || body->left != 0)
        return call_fail_malformed(call);
    if (name == NULL) {
        watch_end(call->client, id);
        return WALRUS_OK;
    }
    enum walrus_code code = check_access(call, READ_OPERATION(QUERY_TOPIC_OPEN), &(struct mutation){.name = name});
    return code == WALRUS_OK ? watch_begin(call->client, id, name, &call->reply, &call->error) : code;
}

struct lane *call_lane(const struct served_call *call)
{
    bool is_change =
        call->header.kind == GATEWAY_OPERATE && call->body.length >= 8 && wire_load64(call->body.bytes) != 0;
    if (call->client->token == 0)
        return NULL;
    if (is_change || call->header.kind == GATEWAY_BYE)
        return &call->client->changes;
    if (gateway_call_has_operation(call->header.kind) || call->header.kind == GATEWAY_REQUEST)
        return &call->client->reads;
    return NULL;
}

static enum walrus_code run(struct served_call *call, bool *is_pending)
{
    struct wire_reader body = {.at = call->body.bytes, .left = call->body.length};
    if (call->header.kind == GATEWAY_HELLO)
        return call_greet(call, &body);
    if (call->client->token == 0)
        return service_fail(&call->error, WALRUS_E_INVALID, EPROTO, "the first request must be HELLO");
    switch (call->header.kind) {
    case GATEWAY_OPERATE:
    case GATEWAY_READ_BOUNDED:
    case GATEWAY_READ_PACKED:
        return operate(call, &body, is_pending);
    case GATEWAY_REQUEST:
        return answer_named(call, &body);
    case GATEWAY_WATCH:
    case GATEWAY_UNWATCH:
        return watch(call, &body);
    case GATEWAY_PING:
        served_shard_put_addresses(call->client->shard, &call->reply);
        return WALRUS_OK;
    case GATEWAY_BYE:
        return leave(call);
    default:
        return service_fail(&call->error, WALRUS_E_VERSION, ENOSYS, "the server is too old for this request");
    }
}

bool call_run(struct served_call *call)
{
    bool is_pending = false;
    if (call_lacks_cursor_state(call)) {
        call->code = recall_with_cursor_state(call);
        return true;
    }
    (void)buffer_extend(&call->reply, GATEWAY_HEADER_BYTES);
    enum walrus_code code = call->reply.failed ? request_fail_memory(&call->error) : run(call, &is_pending);
    if (!is_pending)
        call->code = code;
    return !is_pending;
}

void call_finish(struct served_call *call)
{
    bool may_repeat = call->header.kind == GATEWAY_HELLO || gateway_call_has_operation(call->header.kind);
    if (call->code == WALRUS_OK && call->awaits_result && !call->is_recalled)
        call->code = recall(call);
    call->header.kind = call->kept_code;
    if (call->code == WALRUS_OK && call->reply.length > GATEWAY_BODY_MAX)
        call->code = service_fail(&call->error, WALRUS_E_TOO_LARGE, EMSGSIZE, "the reply is too large to send");
    if (call->code == WALRUS_OK && call->reply.failed)
        call->code = call->awaits_result ? ask_to_retry(call) : request_fail_memory(&call->error);
    if (call->code == WALRUS_E_TIMED_OUT && may_repeat)
        call->flags = GATEWAY_RETRY;
    if ((call->flags & GATEWAY_ELSEWHERE) != 0) {
        call->header.kind = call->code;
    } else if (call->code != WALRUS_OK) {
        buffer_free(&call->reply);
        (void)buffer_extend(&call->reply, GATEWAY_HEADER_BYTES);
        call->header.kind = call->error.code = call->code;
        row_put(&call->reply, &row_error, &call->error);
    }
    call->header.body_bytes = (uint32_t)(call->reply.length - GATEWAY_HEADER_BYTES);
    call->header.flags = call->flags | (gateway_is_sharded(call->client->gateway) ? GATEWAY_SHARDED : 0);
    if (!call->reply.failed)
        gateway_header_store(call->reply.bytes, call->header);
    call_release(call);
}
