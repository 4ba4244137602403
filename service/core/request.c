/*
 * request.c - encodes and decodes requests by the tables of operations and fields.
 *
 * The client puts the fields that its operation has. The server reads them back, and replaces each handle number with
 * the client's handle. The bytes may be anything: a bad field only marks the reader as failed, and request_end()
 * reports it. A request that passes has every field that its operation needs, and asks for no more than fits a reply.
 */
#include "service/core/request.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "service/base/spare.h"

static void request_set_operation(struct operation_request *request, unsigned number)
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
                                                        .other_name = query->other_name,
                                                        .flags = query->flags,
                                                        .lease_ms = query->timeout_ms,
                                                        .sequence = query->start,
                                                        .count = query->count,
                                                        .id = query->id,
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
                          .other_name = arguments->other_name,
                          .start = arguments->sequence,
                          .count = arguments->count,
                          .id = arguments->id,
                          .limits = &arguments->limits,
                          .settings = arguments->has_settings ? &arguments->settings : NULL};
}

static unsigned request_fields(const struct operation_request *request)
{
    unsigned fields = operation_of(request->number)->fields;
    return fields & ~operation_absent_fields(&request->arguments, fields);
}

/* ---- encoding ---------------------------------------------------------------------------------------------------- */

static void put_lengths(struct buffer *wire, const struct mutation *append, bool names_topics)
{
    wire_put_number(wire, append->count);
    const size_t step = (names_topics ? 2 : 1) * sizeof(uint64_t);
    uint8_t *to = append->count > 0 ? buffer_extend(wire, append->count * step) : NULL;
    for (size_t i = 0; to != NULL && i < append->count; i++, to += step) {
        if (names_topics)
            wire_store64(to, append->batch[i].topic->number);
        wire_store64(to + step - sizeof(uint64_t), names_topics ? append->batch[i].length : append->slices[i].length);
    }
}

static void put_metadata(struct buffer *wire, const struct mutation *append)
{
    size_t length = append->count * sizeof(uint64_t);
    for (size_t i = 0; i < append->count; i++)
        length += append->metadata[i].length;
    wire_put_number(wire, length);
    uint8_t *to = buffer_extend(wire, length);
    for (size_t i = 0; to != NULL && i < append->count; i++) {
        const struct walrus_slice metadata = append->metadata[i];
        wire_store64(to, metadata.length);
        to += sizeof(uint64_t);
        to = metadata.length > 0 ? mempcpy(to, metadata.data, metadata.length) : to;
    }
}

static void put_part(struct buffer *wire, const struct operation_request *request, const struct field_part *part)
{
    const struct mutation *arguments = &request->arguments;
    const void *member = (const char *)arguments + part->offset;
    switch (part->form) {
    case PART_NONE:
        return;
    case PART_NUMBER:
        return wire_put_number(wire, row_load_number(member, part->bytes));
    case PART_TEXT: {
        const char *text = *(const char *const *)member;
        return row_put_text(wire, text != NULL ? text : "");
    }
    case PART_ROW:
        return row_put(wire, part->row, member);
    case PART_TOPIC:
        return wire_put_number(wire, arguments->topic->number);
    case PART_CURSOR:
        return wire_put_number(wire, arguments->cursor->number);
    case PART_POSITION:
        wire_put_number(wire, request->position.sequence);
        return wire_put_number(wire, request->position.offset);
    case PART_METADATA:
        return put_metadata(wire, arguments);
    case PART_NAMES:
        for (size_t i = 0; i < arguments->count; i++)
            row_put_text(wire, request->names[i]);
        return;
    case PART_SLICES:
    case PART_BATCH:
        return put_lengths(wire, arguments, part->form == PART_BATCH);
    }
}

static void put_field(struct buffer *wire, const struct operation_request *request, const struct field_type *field)
{
    for (size_t i = 0; i < FIELD_PARTS_MAX && field->parts[i].form != PART_NONE; i++)
        put_part(wire, request, &field->parts[i]);
}

void request_encode(struct buffer *wire, const struct operation_request *request)
{
    unsigned fields = request_fields(request);
    wire_put_number(wire, request->number);
    wire_put_number(wire, fields);
    for (; fields != 0; fields &= fields - 1)
        put_field(wire, request, field_of(fields));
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
}

/* Returns false unless the list has one block for each entry. */
static bool get_metadata(struct operation_request *request, struct walrus_slice *metadata)
{
    struct wire_reader list = request->metadata_list;
    request->arguments.metadata = metadata;
    for (size_t i = 0; i < request->arguments.count; i++) {
        if (list.left < sizeof(uint64_t) || wire_load64(list.at) > list.left - sizeof(uint64_t))
            return false;
        const size_t length = (size_t)wire_load64(list.at);
        metadata[i] = (struct walrus_slice){list.at + sizeof(uint64_t), length};
        list.at += sizeof(uint64_t) + length;
        list.left -= sizeof(uint64_t) + length;
    }
    return list.left == 0 && request->arguments.count > 0;
}

/* Short lines make this loop count, so it calls nothing. `lengths` has `count` numbers. */
static void get_slices(const uint8_t *lengths, struct wire_reader *payloads, struct walrus_slice *slices, size_t count)
{
    size_t used = 0;
    for (size_t i = 0; i < count && !payloads->failed; i++) {
        const uint64_t length = wire_load64(lengths + i * sizeof(uint64_t));
        payloads->failed = length > payloads->left - used;
        slices[i] = (struct walrus_slice){payloads->at + used, (size_t)length};
        used += payloads->failed ? 0 : (size_t)length;
    }
    (void)wire_take(payloads, used);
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
    size_t entry_bytes = names_topics ? sizeof(struct service_batch_entry) : sizeof(struct walrus_slice);
    if (!reader->failed && count <= entries_max(source))
        request->storage = spare_allocate((count + 1) * (entry_bytes + metadata_bytes));
    if (request->storage == NULL) {
        (void)wire_take(reader, reader->left);
        return;
    }
    struct service_batch_entry *batch = request->storage;
    struct walrus_slice *slices = request->storage;
    struct wire_reader payloads = *reader;
    (void)wire_take_rows(&payloads, count, sizeof(uint64_t) * (names_topics ? 2 : 1));
    for (size_t i = 0; names_topics && i < count; i++) {
        struct service_topic *topic = get_topic(source, &number);
        size_t length = (size_t)row_get_bounded(reader, SIZE_MAX);
        batch[i] = (struct service_batch_entry){topic, wire_take(&payloads, length), length};
    }
    if (!names_topics)
        get_slices(reader->at, &payloads, slices, count);
    void *after_entries = (char *)request->storage + count * entry_bytes;
    if (request->arguments.has_metadata && !get_metadata(request, after_entries))
        payloads.failed = true;
    payloads.failed |= reader->failed;
    *reader = payloads;
    request->arguments.batch = names_topics ? batch : NULL;
    request->arguments.slices = names_topics ? NULL : slices;
}

static void get_part(struct operation_source *source, struct operation_request *request, const struct field_part *part)
{
    struct wire_reader *reader = &source->reader;
    void *member = (char *)&request->arguments + part->offset;
    switch (part->form) {
    case PART_NONE:
        return;
    case PART_NUMBER:
        reader->failed |= !row_store_number(member, part->bytes, wire_number(reader));
        return;
    case PART_TEXT: {
        const char *text = row_get_text(reader);
        reader->failed |= part->length_max != 0 && strlen(text) > part->length_max;
        *(const char **)member = text;
        return;
    }
    case PART_ROW:
        return row_get(reader, part->row, member);
    case PART_TOPIC:
        request->arguments.topic = get_topic(source, &request->topic_number);
        return;
    case PART_CURSOR:
        return get_cursor(source, request);
    case PART_POSITION:
        request->position.sequence = wire_number(reader);
        request->position.offset = wire_number(reader);
        return;
    case PART_METADATA:
        return keep_metadata(reader, request);
    case PART_NAMES:
        request->name_list = *reader;
        while (reader->left > 0 && !reader->failed)
            (void)row_get_text(reader);
        return;
    case PART_SLICES:
    case PART_BATCH:
        return get_entries(source, request, part->form == PART_BATCH);
    }
}

static void get_field(struct operation_source *source, struct operation_request *request,
                      const struct field_type *field)
{
    if (field->presence.test == PRESENT_IF_FLAG)
        *(bool *)((char *)&request->arguments + field->presence.offset) = true;
    for (size_t i = 0; i < FIELD_PARTS_MAX && field->parts[i].form != PART_NONE; i++)
        get_part(source, request, &field->parts[i]);
}

static enum walrus_code request_end(struct operation_source *source, struct operation_request *request,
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
    struct walrus_read_limits *limits = &arguments->limits;
    bool is_large = request->number == MUTATION_TAKE_JOBS && limits->max_entries > WALRUS_BATCH_ENTRIES_MAX &&
                    limits->max_entries <= REQUEST_TAKE_ENTRIES_MAX;
    limits->max_bytes = MIN(limits->max_bytes, is_large ? REQUEST_TAKE_BYTES_MAX : REQUEST_READ_BYTES_MAX);
    const bool may_be_short = request->number == MUTATION_CURSOR_READ || request->number == MUTATION_CURSOR_TAKE ||
                              request->number == READ_OPERATION(QUERY_LINES);
    size_t most = may_be_short ? REQUEST_SHORT_ENTRIES_MAX : WALRUS_BATCH_ENTRIES_MAX;
    limits->max_entries = MIN(limits->max_entries, is_large ? REQUEST_TAKE_ENTRIES_MAX : most);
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
    for (unsigned left = (unsigned)fields; left != 0; left &= left - 1)
        get_field(source, request, field_of(left));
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
