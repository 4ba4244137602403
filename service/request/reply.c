#include "service/request/reply.h"

#include <assert.h>

/* The entry's metadata, the length of that, and the payload. */
static struct walrus_slice with_metadata(const struct walrus_entry *entry)
{
    const uint8_t *length = (const uint8_t *)entry->data - REQUEST_METADATA_LENGTH_BYTES;
    const size_t metadata_bytes = length[0] | (size_t)length[1] << 8;
    return (struct walrus_slice){length - metadata_bytes,
                                 metadata_bytes + REQUEST_METADATA_LENGTH_BYTES + entry->length};
}

/* Copying many small payloads costs less than having the kernel gather them. A single one may be large. */
static void put_entries(const struct reply *reply)
{
    const struct walrus_entry *items = reply->entries->items;
    const size_t count = reply->entries->count;
    struct buffer *to = reply->bytes;
    assert(count <= REQUEST_TAKE_ENTRIES_MAX); /* the client would drop entries that are consumed */
    wire_put_number(to, count);
    uint8_t *row = buffer_extend(to, count * REPLY_ENTRY_ROW_BYTES);
    size_t total = 0;
    for (size_t i = 0; i < count && row != NULL; i++, row += REPLY_ENTRY_ROW_BYTES) {
        const struct walrus_entry entry = items[i];
        const size_t length = with_metadata(&entry).length;
        wire_store32(row, (uint32_t)entry.length);
        wire_store32(row + 4, (uint32_t)(length - entry.length));
        wire_store64(row + 8, entry.sequence);
        wire_store64(row + 16, entry.offset);
        wire_store64(row + 24, entry.time_ns);
        total += length;
    }
    if (count == 1 && reply->payload != NULL) {
        *reply->payload = with_metadata(items);
        return;
    }
    uint8_t *at = buffer_extend(to, total);
    for (size_t i = 0; i < count && at != NULL; i++) {
        const struct walrus_slice bytes = with_metadata(&items[i]);
        at = mempcpy(at, bytes.data, bytes.length);
    }
}

/* ---- series ---- */

static int put_typed_row(const struct reply *reply, const struct row_type *type, const void *row)
{
    if (reply->before_row != NULL)
        reply->before_row(reply->context);
    row_put(reply->bytes, type, row);
    return reply->bytes->failed;
}

static int put_row(const void *row, void *context)
{
    const struct reply *reply = context;
    return put_typed_row(reply, operation_of(reply->request->number)->row, row);
}

/* A 0 ends the cursors of a topic, or stands for a topic that is not there. */
static void end_reports(struct reply *reply, size_t count)
{
    for (; reply->ended_reports < count; reply->ended_reports++)
        wire_put_number(reply->bytes, 0);
}

static void put_topic(size_t index, const struct service_topic_report *report, void *context)
{
    struct reply *reply = context;
    end_reports(reply, index);
    wire_put_number(reply->bytes, 1);
    (void)put_typed_row(reply, &row_topic_report, report);
}

static int put_cursor(const struct service_cursor_report *report, void *context)
{
    const struct reply *reply = context;
    wire_put_number(reply->bytes, 1);
    return put_typed_row(reply, &row_report, report);
}

/* ---- a reply ---- */

struct result_sinks reply_begin(struct reply *reply, const struct operation_request *request)
{
    reply->request = request;
    reply->ended_reports = 0;
    return (struct result_sinks){reply->entries, reply->bytes, put_row, put_topic, put_cursor, reply};
}

void reply_finish(struct reply *reply, const struct request_results *results, enum walrus_code code)
{
    unsigned wanted = reply->request->results;
    end_reports(reply, results->report_count);
    if (code != WALRUS_OK)
        return;
    if ((wanted & (RESULT_TOPIC | RESULT_CURSOR)) != 0)
        wire_put_number(reply->bytes, results->handle);
    if ((wanted & RESULT_POSITION) != 0) {
        wire_put_number(reply->bytes, results->position.sequence);
        wire_put_number(reply->bytes, results->position.offset);
    }
    if ((wanted & RESULT_NUMBER) != 0)
        wire_put_number(reply->bytes, results->number);
    for (size_t i = 0; i < results->receipt_count; i++)
        row_put(reply->bytes, &row_receipt, &results->receipts[i]);
    if ((wanted & RESULT_ENTRIES) != 0)
        put_entries(reply);
    if (results->is_searching)
        wire_put_number(reply->bytes, REPLY_SEARCHING);
    if ((wanted & RESULT_ROW) != 0)
        row_put(reply->bytes, operation_of(reply->request->number)->row, &results->row);
}

enum walrus_code reply_to_request(const struct request_caller *caller, const struct operation_request *request,
                                  struct reply *reply, struct walrus_error *error)
{
    struct request_results results;
    const struct result_sinks sinks = reply_begin(reply, request);
    enum walrus_code code = request_execute(caller, request, &sinks, &results, error);
    reply_finish(reply, &results, code);
    request_results_end(&results);
    return code;
}
