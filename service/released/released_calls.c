/*
 * released_calls.c - the adapter for the socket calls of walrus 0.2.0 and 0.2.1.
 *
 * Most calls are one operation with its fields in a fixed order, and have the operation's own reply. An optional field
 * follows the number 1, or is the number 0. MUTATE and QUERY, of 0.2.1, carry the operations that have no call.
 * A body that does not fit its call is malformed. MUTATE and QUERY refuse the kinds that they refused in 0.2.1.
 */
#include "service/released/released_calls.h"

#include <errno.h>
#include <string.h>

#include "service/core/mutation_codec.h"

enum { TOPIC_OPEN = 5, APPEND_ONE = 13, CURSOR_READ = 29, BRIEF_REPORTS = 39, MUTATE = 41, QUERY = 42, CALL_END = 46 };

#define READ(kind) READ_OPERATION(QUERY_##kind)
#define FIELDS_MAX 4

static const struct call {
    unsigned operation;
    enum operation_field fields[FIELDS_MAX + 1]; /* 0 ends them */
} calls[CALL_END] = {
    [2] = {READ(LOG_INFO)},
    [3] = {MUTATION_SYNC},
    [4] = {READ(LIST)},
    [TOPIC_OPEN] = {READ(TOPIC_OPEN), {FIELD_NAME, FIELD_FLAGS, FIELD_SETTINGS}},
    [6] = {READ(TOPIC_CLOSE), {FIELD_TOPIC}},
    [7] = {MUTATION_TOPIC_DELETE, {FIELD_NAME}},
    [8] = {READ(TOPIC_INFO), {FIELD_TOPIC}},
    [9] = {MUTATION_TOPIC_SYNC, {FIELD_TOPIC}},
    [10] = {MUTATION_TOPIC_TRIM, {FIELD_TOPIC, FIELD_START}},
    [11] = {MUTATION_TOPIC_CONFIGURE, {FIELD_TOPIC, FIELD_SETTINGS, FIELD_FLAGS}},
    [12] = {READ(TOPIC_WAIT), {FIELD_TOPIC, FIELD_START, FIELD_MILLISECONDS}},
    [APPEND_ONE] = {MUTATION_APPEND, {FIELD_TOPIC, FIELD_FLAGS}}, /* the rest of the body is the entry */
    [14] = {MUTATION_APPEND, {FIELD_TOPIC, FIELD_FLAGS, FIELD_ENTRIES}},
    [15] = {MUTATION_APPEND_TOPICS, {FIELD_FLAGS, FIELD_BATCH}},
    [16] = {READ(SEEK_SEQUENCE), {FIELD_TOPIC, FIELD_START}},
    [17] = {READ(SEEK_OFFSET), {FIELD_TOPIC, FIELD_START}},
    [18] = {READ(SEEK_TIME), {FIELD_TOPIC, FIELD_START}},
    [19] = {READ(ENTRIES), {FIELD_TOPIC, FIELD_POSITION, FIELD_LIMITS}},
    [20] = {READ(STREAM), {FIELD_TOPIC, FIELD_START, FIELD_COUNT}},
    [21] = {READ(SKIP_DAMAGE), {FIELD_TOPIC, FIELD_POSITION}},
    [22] = {READ(GROUP_LIST)},
    [23] = {MUTATION_GROUP_CREATE, {FIELD_NAME, FIELD_CONSISTENCY}},
    [24] = {MUTATION_GROUP_CONFIGURE, {FIELD_NAME, FIELD_CONSISTENCY}},
    [25] = {MUTATION_GROUP_DELETE, {FIELD_NAME}},
    [26] = {READ(CURSOR_LIST), {FIELD_TOPIC}},
    [27] = {MUTATION_CURSOR_OPEN, {FIELD_TOPIC, FIELD_NAME, FIELD_CONSISTENCY}},
    [28] = {MUTATION_CURSOR_CLOSE, {FIELD_CURSOR}},
    [CURSOR_READ] = {MUTATION_CURSOR_READ, {FIELD_CURSOR, FIELD_FLAGS, FIELD_LIMITS}},
    [30] = {MUTATION_CURSOR_TAKE, {FIELD_CURSOR, FIELD_FLAGS, FIELD_MILLISECONDS, FIELD_LIMITS}},
    [31] = {READ(CURSOR_GET), {FIELD_CURSOR}},
    [32] = {MUTATION_CURSOR_SET, {FIELD_CURSOR, FIELD_START}},
    [33] = {MUTATION_CURSOR_SKIP, {FIELD_CURSOR}},
    [34] = {MUTATION_ACKNOWLEDGE, {FIELD_CURSOR, FIELD_START, FIELD_COUNT}},
    [35] = {MUTATION_GIVE_BACK, {FIELD_CURSOR, FIELD_START, FIELD_COUNT}},
    [36] = {MUTATION_CURSOR_DELETE, {FIELD_TOPIC, FIELD_NAME}},
    [37] = {MUTATION_FORGET_DAMAGED},
    [38] = {READ(GROUP_FIND), {FIELD_NAME}},
    [BRIEF_REPORTS] = {READ(TOPIC_REPORTS), {FIELD_NAMES}},
    [40] = {MUTATION_NAMESPACE_REMOVE, {FIELD_NAME}},
    [44] = {READ(TOPIC_WATCH), {FIELD_TOPIC}},
    [45] = {READ(TOPIC_REPORTS), {FIELD_NAMES}},
};

static bool mutate_carries(enum mutation_kind kind)
{
    return (kind > MUTATION_RELOADED && kind <= MUTATION_EXPIRE) || kind == MUTATION_LOG_CONFIGURE ||
           kind == MUTATION_NAMESPACE_CREATE || kind == MUTATION_SET_ATTRIBUTES;
}

bool released_call_writes(uint32_t call)
{
    if (call >= CALL_END || call == CURSOR_READ || calls[call].operation == 0)
        return call == MUTATE;
    return (operation_of(calls[call].operation)->rights & RIGHT_READ) == 0;
}

/* ---- the daemon's side ------------------------------------------------------------------------------------------- */

/* A topic and a cursor, each of which may be the number 0. */
static void get_handles(struct operation_source *source, struct operation_request *request)
{
    for (unsigned field = FIELD_TOPIC; field <= FIELD_CURSOR; field <<= 1) {
        struct wire_reader ahead = source->reader;
        if (wire_number(&ahead) == 0)
            source->reader = ahead;
        else
            request_decode_field(source, request, field);
    }
}

/* The client chooses the arguments. Who it is, when it is, and which handles it may use are the daemon's decisions. */
static enum walrus_code get_mutate(struct operation_source *source, struct operation_request *request,
                                   struct walrus_error *error)
{
    struct mutation *arguments = &request->arguments;
    struct decoded_mutation decoded;
    get_handles(source, request);
    request_decode_field(source, request, FIELD_FLAGS);
    size_t length = source->reader.left;
    const void *bytes = wire_take(&source->reader, length);
    if (source->reader.failed)
        return request_fail_malformed(error);
    enum walrus_code code = mutation_decode(bytes, length, &decoded, error);
    if (code != WALRUS_OK)
        return code == WALRUS_E_VERSION ? request_fail_too_new(error) : code;
    decoded_mutation_free(&decoded); /* only appends have storage */
    if (!mutate_carries(decoded.mutation.kind))
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot %s with a MUTATE request",
                            mutation_name(decoded.mutation.kind));
    const struct mutation own = *arguments;
    *arguments = decoded.mutation;
    arguments->session = arguments->serial = 0;
    arguments->stamp = own.stamp;
    arguments->flags |= own.flags;
    arguments->topic = own.topic;
    arguments->cursor = own.cursor;
    arguments->holder = own.holder;
    request_set_operation(request, arguments->kind);
    request->results |= RESULT_NUMBER;
    code = request_end(source, request, error);
    return code == WALRUS_OK ? mutation_check(arguments, error) : code;
}

static enum walrus_code get_query(struct operation_source *source, struct operation_request *request,
                                  struct walrus_error *error)
{
    uint64_t kind = wire_number(&source->reader);
    get_handles(source, request);
    if (wire_number(&source->reader) != 0)
        request_decode_field(source, request, FIELD_NAME);
    request_decode_field(source, request, FIELD_START);
    request_decode_field(source, request, FIELD_COUNT);
    enum walrus_code code = request_end(source, request, error);
    if (code != WALRUS_OK || kind > QUERY_MISSED)
        return code != WALRUS_OK ? code : request_fail_too_new(error);
    request_set_operation(request, READ_OPERATION((unsigned)kind));
    unsigned absent = operation_absent_fields(&request->arguments, FIELD_TOPIC | FIELD_CURSOR);
    if (kind == 0 || operation_check(operation_of(request->number), absent, NULL) != WALRUS_OK)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "query %d is unknown or lacks an argument", (int)kind);
    return WALRUS_OK;
}

enum walrus_code released_decode(uint32_t call, struct operation_source *source, struct operation_request *request,
                                 struct walrus_error *error)
{
    struct wire_reader *reader = &source->reader;
    if (call == MUTATE || call == QUERY)
        return call == MUTATE ? get_mutate(source, request, error) : get_query(source, request, error);
    if (call >= CALL_END || calls[call].operation == 0)
        return request_fail_malformed(error);
    request_set_operation(request, calls[call].operation);
    for (const enum operation_field *field = calls[call].fields; *field != 0; field++) {
        if ((operation_of(request->number)->optional & *field) == 0 || wire_number(reader) != 0)
            request_decode_field(source, request, *field);
    }
    if (call == APPEND_ONE) {
        request->only_entry = (struct walrus_slice){reader->at, reader->left};
        request->arguments.slices = &request->only_entry;
        request->arguments.count = 1;
        reader->left = 0;
    } else if (call == CURSOR_READ && (request->arguments.flags & WALRUS_PEEK) != 0) {
        request_set_operation(request, READ(CURSOR_PEEK));
    } else if (call == BRIEF_REPORTS) {
        request->is_brief = true;
    }
    return request_end(source, request, error);
}

/* ---- the client's side ------------------------------------------------------------------------------------------- */

/* The newest call that carries all fields of the request, or 0. */
static uint32_t find_call(const struct operation_request *request, uint64_t call_end)
{
    if (request->arguments.has_extras)
        return 0;
    if (request->number == MUTATION_TOPIC_CREATE || request->number == READ(CURSOR_PEEK))
        return request->number == MUTATION_TOPIC_CREATE ? TOPIC_OPEN : CURSOR_READ;
    for (uint32_t call = CALL_END - 1; call > 0; call--) {
        unsigned left = request_fields(request);
        for (const enum operation_field *field = calls[call].fields; *field != 0; field++)
            left &= ~*field;
        if (call < call_end && calls[call].operation == request->number && left == 0)
            return call;
    }
    return 0;
}

static void put_handles(struct buffer *wire, const struct mutation *arguments)
{
    wire_put_number(wire, arguments->topic != NULL ? arguments->topic->number : 0);
    wire_put_number(wire, arguments->cursor != NULL ? arguments->cursor->number : 0);
}

static void put_optional(struct buffer *wire, const struct operation_request *request, enum operation_field field)
{
    wire_put_number(wire, (request_fields(request) & field) != 0);
    if ((request_fields(request) & field) != 0)
        request_encode_field(wire, request, field);
}

static uint32_t put_mutate(struct buffer *wire, struct operation_request *request)
{
    put_handles(wire, &request->arguments);
    wire_put_number(wire, mutation_haste_flags(&request->arguments));
    void *room = buffer_extend(wire, mutation_encoded_size(&request->arguments));
    if (room != NULL)
        (void)mutation_encode(&request->arguments, room);
    request->results |= RESULT_NUMBER;
    return MUTATE;
}

static uint32_t put_query(struct buffer *wire, const struct operation_request *request)
{
    wire_put_number(wire, request->number - READ_OPERATION(0));
    put_handles(wire, &request->arguments);
    put_optional(wire, request, FIELD_NAME);
    request_encode_field(wire, request, FIELD_START);
    request_encode_field(wire, request, FIELD_COUNT);
    return QUERY;
}

uint32_t released_encode(struct buffer *wire, struct operation_request *request, uint64_t call_end)
{
    uint32_t call = find_call(request, call_end);
    if (call == 0 && call_end > QUERY && mutate_carries(request->arguments.kind))
        return put_mutate(wire, request);
    if (call == 0 && call_end > QUERY && request_is_read(request) && request->number <= READ(MISSED))
        return put_query(wire, request);
    for (const enum operation_field *field = calls[call].fields; *field != 0; field++)
        ((operation_of(request->number)->optional & *field) != 0 ? put_optional : request_encode_field)(wire, request,
                                                                                                        *field);
    if (call == BRIEF_REPORTS)
        request->is_brief = true;
    return call;
}

/* ---- cursor reports from a daemon of 0.2.0 ----------------------------------------------------------------------- */

struct report_walk {
    struct service *service;
    const struct query *query;
    struct walrus_error *error;
    enum walrus_code code;
    bool ended;
};

static int filter_report(const struct service_cursor_report *report, void *context)
{
    struct report_walk *walk = context;
    if (walk->query->name == NULL || strcmp(walk->query->name, report->cursor.group) == 0)
        walk->ended = walk->query->visit(report, walk->query->context) != 0;
    return walk->ended;
}

static int report_topic(const struct walrus_node *node, void *context)
{
    struct report_walk *walk = context;
    const struct service_report_reader reader = {.report = filter_report, .context = walk};
    walk->code = service_topic_reports(walk->service, (char *const *)&node->name, 1, &reader, walk->error);
    return walk->ended || walk->code != WALRUS_OK;
}

enum walrus_code released_cursor_reports(struct service *service, const struct query *query, struct walrus_error *error)
{
    struct report_walk walk = {.service = service, .query = query, .error = error};
    enum walrus_code code = WALRUS_OK;
    if (query->topic != NULL)
        (void)report_topic(&(struct walrus_node){.name = query->topic->name}, &walk);
    else
        code = service_list_topics(service, report_topic, &walk, error);
    return code != WALRUS_OK ? code : walk.code;
}
