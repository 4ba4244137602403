/*
 * fuzz_request.c - the messages of the control socket by themselves, without a log: a header and its body, as a request
 * or, when its header begins none, as the structures that replies consist of.
 */
#include <string.h>

#include "service/control/control_message.h"
#include "service/core/request.h"
#include "fuzz.h"

/* What the request gives out lies in its body. */
static void inside(const uint8_t *body, size_t length, const void *part, size_t part_bytes)
{
    const uint8_t *begin = part;
    MUST(begin >= body && begin <= body + length && part_bytes <= (size_t)(body + length - begin));
}

/* The client has the odd numbers open as topics, and the even ones as cursors. */
static struct service_topic *find_topic(void *context, uint64_t number)
{
    static struct service_topic topic = {.name = "t", .number = 1};
    (void)context;
    return number % 2 == 1 ? &topic : NULL;
}

static struct service_cursor *find_cursor(void *context, uint64_t number)
{
    static struct service_cursor cursor = {.holder = {1, 1}, .number = 2};
    (void)context;
    return number > 0 && number % 2 == 0 ? &cursor : NULL;
}

static void look_at_fields(struct operation_request *request, const uint8_t *body, size_t length)
{
    const struct mutation *arguments = &request->arguments;
    /* Decoding finds the fields. The server checks their values afterwards, and that must be safe for any request. */
    if (!request_is_read(request) && mutation_check(arguments, NULL) == WALRUS_OK && arguments->has_choice) {
        inside(body, length, arguments->choice, arguments->count + 1);
    }
    bool appends = (operation_of(request->number)->fields & (FIELD_ENTRIES | FIELD_BATCH)) != 0;
    MUST(!appends || arguments->count == 0 || arguments->slices != NULL || arguments->batch != NULL);
    MUST(arguments->session == 0 && arguments->stamp.time_ns == 0 && arguments->stamp.uid == 0);
    MUST((request->results & RESULT_BYTES) == 0 || arguments->count <= REQUEST_READ_BYTES_MAX);
    MUST(arguments->limits.max_bytes <= REQUEST_READ_BYTES_MAX);
    MUST(arguments->limits.max_entries <= (request->number == MUTATION_CURSOR_READ ? REQUEST_SHORT_ENTRIES_MAX : WALRUS_BATCH_ENTRIES_MAX));
    if (arguments->name) {
        inside(body, length, arguments->name, strlen(arguments->name) + 1);
    }
    for (size_t i = 0; arguments->slices && i < arguments->count; i++) {
        inside(body, length, arguments->slices[i].data, arguments->slices[i].length);
    }
    for (size_t i = 0; arguments->batch && i < arguments->count; i++) {
        inside(body, length, arguments->batch[i].data, arguments->batch[i].length);
    }
    while (request->name_list.left > 0) {
        const char *name = row_get_text(&request->name_list);
        MUST(!request->name_list.failed);
        inside(body, length, name, strlen(name) + 1);
    }
}

static void look_at_request(uint32_t call, const uint8_t *body, size_t length)
{
    struct operation_source source = {{.at = body, .left = length}, find_topic, find_cursor};
    struct operation_request request = {0};
    if (call == CONTROL_OPERATE && request_decode(&source, &request, NULL) == WALRUS_OK) {
        look_at_fields(&request, body, length);
    }
    free(request.storage);
}

/* What was read of a structure is read again from what is written of it. */
static void look_at_reply(uint32_t kind, const uint8_t *body, size_t length)
{
    static const struct row_type *const tables[] = {
        &row_error,   &row_log_info,    &row_topic_info, &row_settings,
        &row_node,    &row_consistency, &row_group, &row_cursor,
        &row_receipt, &row_limits};
    const struct row_type *table = tables[kind % (sizeof(tables) / sizeof(*tables))];
    static struct buffer first, second; /* kept, for speed */
    uint64_t read[128], again[128];
    MUST(table->bytes <= sizeof(read));
    struct wire_reader reader = {.at = body, .left = length};
    row_get(&reader, table, read);
    if (reader.failed) {
        return;
    }
    first.length = second.length = 0;
    row_put(&first, table, read);
    reader = (struct wire_reader){.at = first.bytes, .left = first.length};
    row_get(&reader, table, again);
    MUST(!reader.failed && reader.left == 0);
    row_put(&second, table, again);
    MUST(first.length == second.length && memcmp(first.bytes, second.bytes, first.length) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < CONTROL_HEADER_BYTES) {
        return 0;
    }
    /* The body is what is there: its length in the header decides only whether a session would wait for it. */
    uint32_t kind = wire_load32(data + 4);
    (kind < CONTROL_CALL_END && wire_load32(data + 8) == 0 ? look_at_request : look_at_reply)(
        kind, data + CONTROL_HEADER_BYTES, size - CONTROL_HEADER_BYTES);
    return 0;
}
