/*
 * fuzz_request.c - the messages of the control socket by themselves, without a log: a header and its body, as a request
 * or, when its header begins none, as the structures that replies consist of.
 */
#include <string.h>

#include "service/control/control_request.h"
#include "fuzz.h"

/* What the request gives out lies in its body. */
static void inside(const uint8_t *body, size_t length, const void *part, size_t part_bytes)
{
    const uint8_t *begin = part;
    MUST(begin >= body && begin <= body + length && part_bytes <= (size_t)(body + length - begin));
}

static void look_at_batch(const uint8_t *body, size_t length, struct control_batch batch)
{
    const uint8_t *next = batch.payload.data;
    for (size_t i = 0; i < batch.count; i++) {
        struct walrus_slice entry;
        uint64_t topic = control_batch_next(&batch, &entry);
        MUST(batch.names_topics == (topic != 0) && topic <= CONTROL_HANDLES_MAX);
        MUST(entry.data == next);
        inside(body, length, entry.data, entry.length);
        next += entry.length;
    }
    MUST(!batch.heads.failed && control_reader_is_done(&batch.payload));
}

static void look_at_request(uint32_t call, const uint8_t *body, size_t length)
{
    struct control_request request;
    if (!control_request_decode(call, body, length, &request)) {
        return;
    }
    MUST(request.topic <= CONTROL_HANDLES_MAX && request.cursor <= CONTROL_HANDLES_MAX);
    MUST(request.size <= CONTROL_READ_BYTES_MAX && request.limits.max_bytes <= CONTROL_READ_BYTES_MAX);
    MUST(request.limits.max_entries <= WALRUS_BATCH_ENTRIES_MAX);
    if (request.name) {
        inside(body, length, request.name, strlen(request.name) + 1);
    }
    if (call == CONTROL_APPEND) {
        inside(body, length, request.payload.data, request.payload.length);
    }
    if (request.batch.count > 0 && request.batch.count <= WALRUS_BATCH_ENTRIES_MAX) {
        look_at_batch(body, length, request.batch);
    }
    while (request.names.left > 0) {
        const char *name = control_get_text(&request.names);
        MUST(!request.names.failed);
        inside(body, length, name, strlen(name) + 1);
    }
}

/* What was read of a structure is read again from what is written of it. */
static void look_at_reply(uint32_t kind, const uint8_t *body, size_t length)
{
    static const struct control_table *const tables[] = {
        &control_error_table,   &control_log_info_table,    &control_topic_info_table, &control_topic_settings_table,
        &control_node_table,    &control_consistency_table, &control_group_info_table, &control_cursor_info_table,
        &control_receipt_table, &control_limits_table};
    const struct control_table *table = tables[kind % (sizeof(tables) / sizeof(*tables))];
    static struct control_writer first, second; /* kept, for speed */
    uint64_t read[128], again[128];
    MUST(table->struct_bytes <= sizeof(read));
    struct control_reader reader = {.data = body, .left = length};
    control_get_struct(&reader, table, read);
    if (reader.failed) {
        return;
    }
    first.used = second.used = 0;
    control_put_struct(&first, table, read);
    reader = (struct control_reader){.data = first.data, .left = first.used};
    control_get_struct(&reader, table, again);
    MUST(control_reader_is_done(&reader));
    control_put_struct(&second, table, again);
    MUST(first.used == second.used && memcmp(first.data, second.data, first.used) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct control_header header;
    if (size < CONTROL_HEADER_BYTES) {
        return 0;
    }
    control_header_decode(data, &header);
    data += CONTROL_HEADER_BYTES;
    size -= CONTROL_HEADER_BYTES;
    /* The body is what is there: its length in the header decides only whether a session would wait for it. */
    if (control_request_may_begin(&header)) {
        MUST(header.body_bytes <= CONTROL_BODY_MAX);
        look_at_request(header.kind, data, size);
    } else {
        look_at_reply(header.kind, data, size);
    }
    return 0;
}
