/*
 * request.c - encodes and decodes requests by the table of operations.
 *
 * The client puts the fields that its operation has. The server reads them back, and replaces each handle number with
 * the client's handle. The bytes may be anything: a bad field only marks the reader as failed, and request_end()
 * reports it. A request that passes has every field that its operation needs, and asks for no more than fits a reply.
 */
#include "service/core/request.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

void request_set_operation(struct operation_request *request, unsigned number)
{
    request->number = number;
    request->results = operation_of(number)->results;
    request->arguments.kind = request_is_read(request) ? 0 : (enum mutation_kind)number;
}

void request_from_mutation(struct operation_request *request, const struct mutation *mutation)
{
    *request = (struct operation_request){.arguments = *mutation};
    request_set_operation(request, mutation->kind);
}

void request_from_query(struct operation_request *request, const struct query *query)
{
    struct mutation *arguments = &request->arguments;
    *request = (struct operation_request){.arguments = {.topic = query->topic,
                                                        .cursor = query->cursor,
                                                        .name = query->name,
                                                        .flags = query->flags,
                                                        .lease_ms = query->timeout_ms,
                                                        .sequence = query->start,
                                                        .count = query->count,
                                                        .has_settings = query->settings != NULL},
                                          .names = query->names};
    request_set_operation(request, READ_OPERATION(query->kind));
    if (query->cursor != NULL)
        arguments->holder = query->cursor->holder;
    if (query->limits != NULL)
        arguments->limits = *query->limits;
    if (query->settings != NULL)
        arguments->settings = *query->settings;
    if ((operation_of(request->number)->fields & FIELD_POSITION) != 0)
        request->position = *query->position;
    if (query->kind == QUERY_STREAM && query->count > REQUEST_READ_BYTES_MAX)
        arguments->count = REQUEST_READ_BYTES_MAX;
}

struct query request_to_query(const struct operation_request *request)
{
    const struct mutation *arguments = &request->arguments;
    return (struct query){.kind = (enum query_kind)(request->number - READ_OPERATION(0)),
                          .flags = arguments->flags,
                          .timeout_ms = arguments->lease_ms,
                          .topic = arguments->topic,
                          .cursor = arguments->cursor,
                          .name = arguments->name,
                          .start = arguments->sequence,
                          .count = arguments->count,
                          .limits = &arguments->limits,
                          .settings = arguments->has_settings ? &arguments->settings : NULL};
}

unsigned request_fields(const struct operation_request *request)
{
    unsigned fields = operation_of(request->number)->fields & ~operation_absent_fields(&request->arguments);
    return mutation_has_due_time(&request->arguments) ? fields : fields & ~(unsigned)FIELD_DUE_TIME;
}

static enum operation_field lowest(uint64_t fields)
{
    return (enum operation_field)(fields & -fields);
}

/* ---- encoding ---------------------------------------------------------------------------------------------------- */

static void put_lengths(struct buffer *wire, const struct mutation *append, bool names_topics)
{
    wire_put_number(wire, append->count);
    for (size_t i = 0; i < append->count; i++) {
        if (names_topics)
            wire_put_number(wire, append->batch[i].topic->number);
        wire_put_number(wire, names_topics ? append->batch[i].length : append->slices[i].length);
    }
}

static void put_metadata(struct buffer *wire, const struct mutation *append)
{
    size_t start = wire->length;
    wire_put_number(wire, 0);
    for (size_t i = 0; i < append->count; i++)
        wire_put_block(wire, append->metadata[i].data, append->metadata[i].length);
    if (!wire->failed)
        wire_store64(wire->bytes + start, wire->length - start - sizeof(uint64_t));
}

void request_encode_field(struct buffer *wire, const struct operation_request *request, enum operation_field field)
{
    const struct mutation *arguments = &request->arguments;
    switch (field) {
    case FIELD_TOPIC:
        return wire_put_number(wire, arguments->topic->number);
    case FIELD_CURSOR:
        return wire_put_number(wire, arguments->cursor->number);
    case FIELD_NAME:
        return row_put_text(wire, arguments->name);
    case FIELD_OTHER_NAME:
        return row_put_text(wire, arguments->other_name);
    case FIELD_ID:
        return wire_put_number(wire, arguments->id);
    case FIELD_FLAGS:
        return wire_put_number(wire, arguments->flags);
    case FIELD_START:
        return wire_put_number(wire, arguments->sequence);
    case FIELD_COUNT:
        return wire_put_number(wire, arguments->count);
    case FIELD_MILLISECONDS:
        return wire_put_number(wire, arguments->lease_ms);
    case FIELD_DELAY:
        return wire_put_number(wire, arguments->delay_ms);
    case FIELD_TICKET:
        return wire_put_number(wire, arguments->ticket);
    case FIELD_PARTITIONS:
        return wire_put_number(wire, arguments->partitions);
    case FIELD_PRODUCER:
        wire_put_number(wire, arguments->producer.id);
        wire_put_number(wire, arguments->producer.epoch);
        return wire_put_number(wire, arguments->producer.first_number);
    case FIELD_POSITION:
        wire_put_number(wire, request->position.sequence);
        return wire_put_number(wire, request->position.offset);
    case FIELD_LIMITS:
        return row_put(wire, &row_limits, &arguments->limits);
    case FIELD_CONSISTENCY:
        return row_put(wire, &row_consistency, &arguments->consistency);
    case FIELD_SETTINGS:
    case FIELD_DEFAULTS:
        return row_put(wire, &row_settings, &arguments->settings);
    case FIELD_QUEUE:
        wire_put_number(wire, arguments->lease_ms);
        wire_put_number(wire, arguments->max_deliveries);
        return row_put_text(wire, arguments->other_name != NULL ? arguments->other_name : "");
    case FIELD_UNDO:
        return row_put(wire, &row_undo, &arguments->undo);
    case FIELD_DUE_TIME:
        return;
    case FIELD_EXTRAS:
        wire_put_number(wire, arguments->retention_bytes);
        wire_put_number(wire, arguments->extras_version);
        return row_put_text(wire, arguments->annotation);
    case FIELD_METADATA:
        return put_metadata(wire, arguments);
    case FIELD_NAMES:
        for (size_t i = 0; i < arguments->count; i++)
            row_put_text(wire, request->names[i]);
        return;
    case FIELD_ENTRIES:
    case FIELD_BATCH:
        return put_lengths(wire, arguments, field == FIELD_BATCH);
    }
}

void request_encode(struct buffer *wire, const struct operation_request *request)
{
    unsigned fields = request_fields(request);
    wire_put_number(wire, request->number);
    wire_put_number(wire, fields);
    for (; fields != 0; fields &= fields - 1)
        request_encode_field(wire, request, lowest(fields));
}

/* ---- decoding ---------------------------------------------------------------------------------------------------- */

static struct service_topic *get_topic(struct operation_source *source, uint64_t *number)
{
    *number = wire_number(&source->reader);
    struct service_topic *topic = source->topic(source->context, *number);
    source->reader.failed |= topic == NULL;
    return topic;
}

static void get_cursor(struct operation_source *source, struct operation_request *request)
{
    request->cursor_number = wire_number(&source->reader);
    request->arguments.cursor = source->cursor(source->context, request->cursor_number);
    source->reader.failed |= request->arguments.cursor == NULL;
    if (request->arguments.cursor != NULL)
        request->arguments.holder = request->arguments.cursor->holder;
}

static size_t entries_max(const struct operation_source *source)
{
    return source->entries_max != 0 ? source->entries_max : WALRUS_BATCH_ENTRIES_MAX;
}

/* The number of entries is not known yet. */
static void keep_metadata(struct wire_reader *reader, struct operation_request *request)
{
    struct walrus_slice list = wire_block(reader);
    request->metadata_list = (struct wire_reader){.at = list.data, .left = list.length};
    request->arguments.has_metadata = true;
}

/* Returns false unless the list has one block for each entry. */
static bool get_metadata(struct operation_request *request, struct walrus_slice *metadata)
{
    struct wire_reader *list = &request->metadata_list;
    for (size_t i = 0; i < request->arguments.count; i++)
        metadata[i] = wire_block(list);
    request->arguments.metadata = metadata;
    return !list->failed && list->left == 0 && request->arguments.count > 0;
}

/* Leaves `storage` NULL if there are too many entries or there is no memory. request_end() reports both. */
static void get_entries(struct operation_source *source, struct operation_request *request, bool names_topics)
{
    struct wire_reader *reader = &source->reader;
    size_t count = (size_t)wire_number(reader);
    uint64_t number;
    reader->failed |= count > reader->left / sizeof(uint64_t); /* each entry has at least its length */
    request->arguments.count = count;
    size_t metadata_bytes = request->arguments.has_metadata ? sizeof(struct walrus_slice) : 0;
    if (!reader->failed && count <= entries_max(source))
        request->storage = calloc(count + 1, sizeof(struct service_batch_entry) + metadata_bytes);
    if (request->storage == NULL) {
        (void)wire_take(reader, reader->left);
        return;
    }
    struct service_batch_entry *batch = request->storage;
    struct walrus_slice *slices = request->storage;
    struct wire_reader payloads = *reader;
    (void)wire_take(&payloads, count * sizeof(uint64_t) * (names_topics ? 2 : 1));
    for (size_t i = 0; i < count; i++) {
        struct service_topic *topic = names_topics ? get_topic(source, &number) : NULL;
        size_t length = (size_t)row_get_bounded(reader, SIZE_MAX);
        if (names_topics)
            batch[i] = (struct service_batch_entry){topic, wire_take(&payloads, length), length};
        else
            slices[i] = (struct walrus_slice){wire_take(&payloads, length), length};
    }
    if (request->arguments.has_metadata && !get_metadata(request, (struct walrus_slice *)(batch + count)))
        payloads.failed = true;
    payloads.failed |= reader->failed;
    *reader = payloads;
    request->arguments.batch = names_topics ? batch : NULL;
    request->arguments.slices = names_topics ? NULL : slices;
}

void request_decode_field(struct operation_source *source, struct operation_request *request,
                          enum operation_field field)
{
    struct wire_reader *reader = &source->reader;
    struct mutation *arguments = &request->arguments;
    switch (field) {
    case FIELD_TOPIC:
        arguments->topic = get_topic(source, &request->topic_number);
        return;
    case FIELD_CURSOR:
        return get_cursor(source, request);
    case FIELD_NAME:
    case FIELD_OTHER_NAME:
        *(field == FIELD_NAME ? &arguments->name : &arguments->other_name) = row_get_text(reader);
        return;
    case FIELD_ID:
        arguments->id = wire_number(reader);
        return;
    case FIELD_START:
    case FIELD_COUNT:
        *(field == FIELD_START ? &arguments->sequence : &arguments->count) = wire_number(reader);
        return;
    case FIELD_FLAGS:
    case FIELD_MILLISECONDS:
        *(field == FIELD_FLAGS ? &arguments->flags : &arguments->lease_ms) =
            (uint32_t)row_get_bounded(reader, UINT32_MAX);
        return;
    case FIELD_DELAY:
        arguments->delay_ms = (uint32_t)row_get_bounded(reader, UINT32_MAX);
        return;
    case FIELD_TICKET:
        arguments->ticket = wire_number(reader);
        return;
    case FIELD_PARTITIONS:
        arguments->partitions = (uint32_t)row_get_bounded(reader, UINT32_MAX);
        return;
    case FIELD_PRODUCER:
        arguments->has_producer = true;
        arguments->producer.id = wire_number(reader);
        arguments->producer.epoch = (uint32_t)row_get_bounded(reader, UINT32_MAX);
        arguments->producer.first_number = (uint32_t)row_get_bounded(reader, UINT32_MAX);
        return;
    case FIELD_POSITION:
        request->position.sequence = wire_number(reader);
        request->position.offset = wire_number(reader);
        return;
    case FIELD_LIMITS:
        return row_get(reader, &row_limits, &arguments->limits);
    case FIELD_CONSISTENCY:
        arguments->has_consistency = true;
        return row_get(reader, &row_consistency, &arguments->consistency);
    case FIELD_SETTINGS:
    case FIELD_DEFAULTS:
        arguments->has_settings = field == FIELD_SETTINGS;
        return row_get(reader, &row_settings, &arguments->settings);
    case FIELD_QUEUE:
        arguments->has_queue = true;
        arguments->lease_ms = (uint32_t)row_get_bounded(reader, UINT32_MAX);
        arguments->max_deliveries = (uint32_t)row_get_bounded(reader, UINT32_MAX);
        arguments->other_name = row_get_text(reader);
        return;
    case FIELD_UNDO:
        return row_get(reader, &row_undo, &arguments->undo);
    case FIELD_DUE_TIME:
        return;
    case FIELD_EXTRAS:
        arguments->has_extras = true;
        arguments->retention_bytes = wire_number(reader);
        arguments->extras_version = wire_number(reader);
        arguments->annotation = row_get_text(reader);
        reader->failed |= strlen(arguments->annotation) > WALRUS_ANNOTATION_MAX;
        return;
    case FIELD_METADATA:
        return keep_metadata(reader, request);
    case FIELD_NAMES:
        request->name_list = *reader;
        while (reader->left > 0 && !reader->failed)
            (void)row_get_text(reader);
        return;
    case FIELD_ENTRIES:
    case FIELD_BATCH:
        return get_entries(source, request, field == FIELD_BATCH);
    }
}

enum walrus_code request_end(struct operation_source *source, struct operation_request *request,
                             struct walrus_error *error)
{
    struct mutation *arguments = &request->arguments;
    bool appends = (operation_of(request->number)->fields & (FIELD_ENTRIES | FIELD_BATCH)) != 0;
    if (source->reader.failed || source->reader.left != 0 ||
        ((request->results & RESULT_BYTES) != 0 && arguments->count > REQUEST_READ_BYTES_MAX))
        return request_fail_malformed(error);
    if (appends && arguments->count > entries_max(source))
        return service_fail(error, WALRUS_E_TOO_MANY, E2BIG, "cannot append a batch of more than %zu entries; split it",
                            entries_max(source));
    if (appends && arguments->count > 0 && arguments->slices == NULL && arguments->batch == NULL)
        return request_fail_memory(error);
    if (arguments->limits.max_bytes > REQUEST_READ_BYTES_MAX)
        arguments->limits.max_bytes = REQUEST_READ_BYTES_MAX;
    if (arguments->limits.max_entries > WALRUS_BATCH_ENTRIES_MAX)
        arguments->limits.max_entries = WALRUS_BATCH_ENTRIES_MAX;
    return WALRUS_OK;
}

enum walrus_code request_decode(struct operation_source *source, struct operation_request *request,
                                struct walrus_error *error)
{
    uint64_t number = wire_number(&source->reader);
    uint64_t fields = wire_number(&source->reader);
    const struct operation_type *operation = operation_of(number);
    if (source->reader.failed)
        return request_fail_malformed(error);
    if (!operation_is_known(number) || (fields & ~(uint64_t)operation->fields) != 0)
        return request_fail_too_new(error);
    request_set_operation(request, (unsigned)number);
    for (uint64_t left = fields; left != 0; left &= left - 1)
        request_decode_field(source, request, lowest(left));
    enum walrus_code code = request_end(source, request, error);
    return code == WALRUS_OK ? operation_check(operation, ~(unsigned)fields, error) : code;
}

enum walrus_code request_fail_malformed(struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_INVALID, EPROTO,
                        "the daemon received a malformed request on its control socket");
}

enum walrus_code request_fail_too_new(struct walrus_error *error)
{
    return service_fail(
        error, WALRUS_E_VERSION, EPROTO,
        "the daemon that holds the log is older than this program and lacks this feature; restart the daemon");
}

enum walrus_code request_fail_memory(struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_NO_MEMORY, ENOMEM, "the daemon is out of memory; try again later");
}
