#include "service/report/metadata_json.h"

#include <string.h>
#include <sys/param.h>

#include "service/base/escape.h"
#include "service/parse/time_text.h"
#include "service/report/json.h"

#define PART_BYTES ((size_t)192 << 10) /* divisible by 3, for base64 */

static inline void add_literal(struct buffer *text, const char *literal)
{
    buffer_append(text, literal, strlen(literal));
}

/* `start` is the text up to the end of the member's name, which gets "_base64" if the bytes are not UTF-8. */
static void add_bytes(struct buffer *text, const char *start, struct walrus_slice bytes)
{
    const bool is_text = utf8_is_valid(bytes.data, bytes.length);
    add_literal(text, start);
    add_literal(text, is_text ? "\":\"" : "_base64\":\"");
    (is_text ? json_add_escaped : json_add_base64)(text, bytes.data, bytes.length);
    add_literal(text, "\"");
}

static void add_headers(struct buffer *text, struct walrus_slice metadata)
{
    struct walrus_field field;
    for (const char *start = ",\"headers\":[{\"key"; walrus_metadata_next(&metadata, &field);) {
        if (field.kind != WALRUS_FIELD_HEADER)
            continue;
        add_bytes(text, start, field.name);
        if (field.value.data != nullptr)
            add_bytes(text, ",\"value", field.value);
        else
            add_literal(text, ",\"value\":null");
        start = "},{\"key";
    }
    add_literal(text, "}]");
}

/* Of several keys or times, the last one counts. */
static void add_kind(struct buffer *text, struct walrus_slice metadata, enum walrus_field_kind kind)
{
    struct walrus_field field = {};
    if (kind == WALRUS_FIELD_HEADER) {
        add_headers(text, metadata);
    } else if (kind == WALRUS_FIELD_NULL) {
        add_literal(text, ",\"null\":true");
    } else if (kind == WALRUS_FIELD_KEY && walrus_metadata_find(metadata, kind, nullptr, &field)) {
        add_bytes(text, ",\"key", field.value);
    } else if (kind == WALRUS_FIELD_PRODUCER_TIME && walrus_metadata_find(metadata, kind, nullptr, &field)) {
        add_literal(text, ",\"producer_time\":\"");
        time_text_add(text, field.time_ns);
        add_literal(text, "\",\"producer_time_ns\":");
        if (field.time_ns <= INT64_MAX)
            buffer_add_number(text, field.time_ns);
        else
            add_literal(text, "null");
    }
}

void json_add_metadata(struct buffer *text, struct walrus_slice metadata)
{
    struct walrus_field field;
    uint64_t added_kinds = 0;
    for (struct walrus_slice rest = metadata; walrus_metadata_next(&rest, &field);) {
        const uint64_t bit = field.kind < 64 ? UINT64_C(1) << field.kind : 0;
        if ((added_kinds & bit) == 0)
            add_kind(text, metadata, field.kind);
        added_kinds |= bit;
    }
}

bool json_set_metadata(json_t *object, struct walrus_slice metadata)
{
    struct buffer text = {};
    if (metadata.length == 0)
        return true;
    json_add_metadata(&text, metadata);
    if (text.length == 0)
        return !text.failed;
    text.chars[0] = '{'; /* in place of the first comma */
    add_literal(&text, "}");
    const bool is_set = !text.failed && json_object_update_new(
                                            object, json_loadb(text.chars, text.length, JSON_ALLOW_NUL, nullptr)) == 0;
    buffer_free(&text);
    return is_set;
}

void json_begin_entry(struct buffer *text, const struct walrus_entry *entry, bool has_date)
{
    add_literal(text, "{\"sequence\":");
    buffer_add_number(text, entry->sequence);
    add_literal(text, ",\"offset\":");
    buffer_add_number(text, entry->offset);
    if (has_date) {
        add_literal(text, ",\"time\":\"");
        time_text_add(text, entry->time_ns);
        add_literal(text, "\"");
    }
    add_literal(text, ",\"time_ns\":");
    buffer_add_number(text, entry->time_ns);
    add_literal(text, ",\"length\":");
    buffer_add_number(text, entry->length);
}

bool json_begin_payload(struct buffer *text, const struct walrus_entry *entry)
{
    const bool is_text = utf8_is_valid(entry->data, entry->length);
    json_add_metadata(text, walrus_entry_metadata(entry));
    add_literal(text, is_text ? ",\"data\":\"" : ",\"base64\":\"");
    return is_text;
}

bool json_add_payload(struct buffer *text, const struct walrus_entry *entry, bool is_text, size_t *done)
{
    const size_t length = MIN(entry->length - *done, PART_BYTES);
    if (length > 0)
        (is_text ? json_add_escaped : json_add_base64)(text, (const uint8_t *)entry->data + *done, length);
    *done += length;
    if (*done == entry->length)
        add_literal(text, "\"}\n");
    return *done == entry->length;
}
