/*
 * connection_calls.c - sends mutations and queries to the daemon, and reads their results.
 *
 * Each operation becomes one request, and the table of operations says what its reply holds. A malformed reply breaks
 * the connection, so that entries which did not reach the caller are never acknowledged by a later call.
 */
#include "service/request/connection_calls.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "service/base/array.h"
#include "service/request/reply.h"

enum walrus_code connection_send_request(struct connection *connection, struct operation_request *request,
                                         struct walrus_error *error)
{
    const struct mutation *arguments = &request->arguments;
    request_encode(connection_begin(connection), request);
    if (arguments->batch == NULL)
        return connection_call(connection, CONTROL_OPERATE, arguments->slices,
                               arguments->slices != NULL ? arguments->count : 0, error);
    struct walrus_slice *payloads = calloc(arguments->count + 1, sizeof *payloads);
    if (payloads == NULL)
        return service_fail_memory(error, "append a batch");
    for (size_t i = 0; i < arguments->count; i++)
        payloads[i] = (struct walrus_slice){arguments->batch[i].data, arguments->batch[i].length};
    enum walrus_code code = connection_call(connection, CONTROL_OPERATE, payloads, arguments->count, error);
    free(payloads);
    return code;
}

/* ---- results ----------------------------------------------------------------------------------------------------- */

static void get_number(struct wire_reader *reply, uint64_t *number)
{
    uint64_t received = wire_number(reply);
    if (number != NULL && !reply->failed)
        *number = received;
}

/* On failure the daemon keeps its handle until the connection ends. */
static enum walrus_code get_topic(struct connection *connection, struct service *service, const char *name,
                                  struct service_topic **topic, struct walrus_error *error)
{
    uint64_t number = wire_number(&connection->reply);
    if (connection->reply.failed || name == NULL) /* a daemon refuses to open a topic without a name */
        return connection_break(connection, EPROTO, error);
    size_t name_bytes = strlen(name) + 1;
    struct service_topic *made = malloc(sizeof *made + name_bytes);
    if (made == NULL)
        return service_fail_memory(error, "open a topic");
    *made = (struct service_topic){.service = service, .name = memcpy(made + 1, name, name_bytes), .number = number};
    *topic = made;
    return WALRUS_OK;
}

/* Short lines make this loop count, so it calls nothing. */
static void get_items(struct wire_reader *reply, struct walrus_entry *items, size_t count)
{
    const uint8_t *row = wire_take_rows(reply, count, REPLY_ENTRY_ROW_BYTES);
    const struct wire_reader rest = *reply;
    size_t used = 0;
    size_t i = 0;
    for (; i < count && !rest.failed; i++, row += REPLY_ENTRY_ROW_BYTES) {
        const uint64_t length = wire_load32(row);
        const uint64_t before = wire_load32(row + 4); /* the bytes of the metadata and of its length */
        if (before < REQUEST_METADATA_LENGTH_BYTES || before + length > rest.left - used)
            break;
        const uint8_t *payload = rest.at + used + before;
        if ((payload[-2] | (size_t)payload[-1] << 8) != before - REQUEST_METADATA_LENGTH_BYTES)
            break;
        items[i] = (struct walrus_entry){.data = payload,
                                         .length = length,
                                         .sequence = wire_load64(row + 8),
                                         .offset = wire_load64(row + 16),
                                         .time_ns = wire_load64(row + 24)};
        used += before + length;
    }
    reply->failed |= i < count;
    (void)wire_take(reply, used);
}

/* Swaps the memory of the reply with that of `entries`, so that no payload is copied. */
static enum walrus_code get_entries(struct connection *connection, struct walrus_entries *entries,
                                    struct walrus_error *error)
{
    struct wire_reader *reply = &connection->reply;
    const struct buffer body = connection->body;
    size_t count = (size_t)row_get_bounded(reply, REQUEST_TAKE_ENTRIES_MAX);
    if (!ARRAY_RESERVE(&entries->items, &entries->items_capacity, count))
        return connection_break(connection, ENOMEM, error);
    get_items(reply, entries->items, count);
    if (reply->failed)
        return connection_break(connection, EPROTO, error);
    connection->body = (struct buffer){.bytes = entries->buffer, .capacity = entries->buffer_capacity};
    entries->buffer = body.bytes;
    entries->buffer_capacity = body.capacity;
    entries->count = count;
    return WALRUS_OK;
}

static bool next_row(struct wire_reader *reply, const struct row_type *type, void *row)
{
    if (reply->left == 0)
        return false;
    row_get(reply, type, row);
    return !reply->failed;
}

/* For each name: 0, or 1 and the topic's info, then 1 and a row for each cursor, then 0. */
static void get_reports(struct wire_reader *reply, const struct query *query)
{
    const struct service_report_reader *reader = query->reader;
    struct service_topic_report topic;
    for (size_t i = 0; i < query->count; i++) {
        if (wire_number(reply) == 0 || !next_row(reply, &row_topic_report, &topic))
            continue;
        struct service_cursor_report report = {.topic = query->names[i], .next_sequence = topic.info.next_sequence};
        bool wants_more = true;
        if (reader->topic != NULL)
            reader->topic(query->names[i], &topic, reader->context);
        while (wire_number(reply) != 0 && next_row(reply, &row_report, &report))
            wants_more = wants_more && service_give_report(reader, &report) == 0;
    }
}

/* Takes the reply away from the connection first, so that the visitor may make further calls. */
static enum walrus_code get_rows(struct connection *connection, const struct operation_request *request,
                                 const struct query *query, struct walrus_error *error)
{
    struct wire_reader reply = connection->reply;
    struct buffer body = connection->body;
    union any_row row;
    connection->body = (struct buffer){0};
    if ((request->results & RESULT_REPORTS) != 0) {
        get_reports(&reply, query);
    } else {
        while (next_row(&reply, operation_of(request->number)->row, &row) && query->visit(&row, query->context) == 0) {
        }
    }
    buffer_free(&body);
    return reply.failed ? service_fail(error, WALRUS_E_IO, EPROTO, "the daemon sent a malformed list") : WALRUS_OK;
}

static enum walrus_code end_reply(struct connection *connection, struct walrus_error *error)
{
    return connection->reply.failed ? connection_break(connection, EPROTO, error) : WALRUS_OK;
}

/* ---- mutations --------------------------------------------------------------------------------------------------- */

static enum walrus_code get_taken(struct connection *connection, const struct mutation_result *result)
{
    struct wire_reader rest = connection->reply;
    if (wire_number(&rest) != 0 || wire_number(&rest) != REPLY_SEARCHING || rest.failed)
        return get_entries(connection, result->entries, result->error);
    connection->reply = rest;
    result->entries->count = 0;
    if (result->is_searching != NULL)
        *result->is_searching = true;
    return WALRUS_OK;
}

enum walrus_code connection_change(struct connection *connection, struct service *service,
                                   const struct mutation *mutation)
{
    const struct mutation_result *result = &mutation->result;
    struct operation_request request;
    request_from_mutation(&request, mutation);
    enum walrus_code code = connection_send_request(connection, &request, result->error);
    if (code != WALRUS_OK)
        return code;
    if ((request.results & RESULT_TOPIC) != 0)
        return get_topic(connection, service, mutation->name, result->topic, result->error);
    if ((request.results & (RESULT_CURSOR | RESULT_NUMBER)) != 0)
        get_number(&connection->reply,
                   (request.results & RESULT_CURSOR) != 0 ? &mutation->cursor->number : result->number);
    for (size_t i = 0; i < request_receipt_count(&request); i++)
        row_get(&connection->reply, &row_receipt,
                result->receipts != NULL ? &result->receipts[i] : &(struct walrus_receipt){0});
    return (request.results & RESULT_ENTRIES) != 0 ? get_taken(connection, result)
                                                   : end_reply(connection, result->error);
}

enum submit_outcome connection_submit(struct service *service, struct mutation *mutation)
{
    mutation->result.code = connection_change(service->own, service, mutation);
    if (mutation->result.code == WALRUS_OK)
        service_tell_applied(service, mutation);
    return mutation->result.code == WALRUS_E_WOULD_BLOCK ? SUBMIT_WOULD_WAIT : SUBMIT_DONE;
}

/* ---- queries ----------------------------------------------------------------------------------------------------- */

/* The position moves only if the whole reply was good. */
static enum walrus_code get_values(struct connection *connection, const struct operation_request *request,
                                   const struct query *query, struct walrus_error *error)
{
    struct wire_reader *reply = &connection->reply;
    struct walrus_position position = {0};
    struct walrus_position *moved = (request->results & RESULT_POSITION) != 0 ? query->position : NULL;
    if ((request->results & RESULT_POSITION) != 0) {
        position.sequence = wire_number(reply);
        position.offset = wire_number(reply);
    }
    if ((request->results & RESULT_NUMBER) != 0)
        get_number(reply, query->number);
    if ((request->results & RESULT_ROW) != 0)
        row_get(reply, operation_of(request->number)->row, query->row);
    if ((request->results & RESULT_BYTES) != 0 && (*query->got = MIN(reply->left, query->count)) > 0)
        memcpy(query->bytes, reply->at, *query->got);
    enum walrus_code code = (request->results & RESULT_ENTRIES) != 0 ? get_entries(connection, query->entries, error)
                                                                     : end_reply(connection, error);
    if (code == WALRUS_OK && moved != NULL)
        *moved = position;
    return code;
}

enum walrus_code connection_ask(struct connection *connection, struct service *service, struct query *query,
                                struct walrus_error *error)
{
    struct operation_request request;
    struct walrus_error own;
    if (query->at_hand)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "cannot read through a daemon without waiting");
    request_from_query(&request, query);
    if ((request.results & RESULT_ENTRIES) != 0)
        query->entries->count = 0;
    enum walrus_code code = connection_send_request(connection, &request, &own);
    if (code == WALRUS_E_IO && own.system_errno == EREMOTEIO && connection->reply.left > 0 &&
        (request.results & (RESULT_ROWS | RESULT_REPORTS)) != 0)
        (void)get_rows(connection, &request, query, NULL); /* those of the shards that have answered */
    if (code != WALRUS_OK && error != NULL)
        *error = own;
    if (code != WALRUS_OK)
        return code;
    if ((request.results & RESULT_TOPIC) != 0)
        return get_topic(connection, service, query->name, query->opened, error);
    return (request.results & (RESULT_ROWS | RESULT_REPORTS)) != 0 ? get_rows(connection, &request, query, error)
                                                                   : get_values(connection, &request, query, error);
}

enum walrus_code connection_query(struct service *service, struct query *query, struct walrus_error *error)
{
    return connection_ask(service->own, service, query, error);
}

void connection_topic_close(struct service_topic *topic)
{
    (void)connection_query(topic->service, &(struct query){QUERY_TOPIC_CLOSE, .topic = topic}, NULL);
    free(topic);
}
