#include "service/report/metadata_json.h"

#include <string.h>
#include <sys/param.h>

#include "service/base/escape.h"
#include "service/parse/time_text.h"
#include "service/report/json.h"

#define PART_BYTES ((size_t)192 << 10) /* divisible by 3, for base64 */

static bool set(json_t *object, const char *member, json_t *value)
{
    return json_object_set_new_nocheck(object, member, value) == 0;
}

static bool add_header(json_t *object, const struct walrus_field *field)
{
    if (json_object_get(object, "headers") == NULL && !set(object, "headers", json_array()))
        return false;
    json_t *header = json_object();
    if (json_array_append_new(json_object_get(object, "headers"), header) != 0 ||
        !json_set_bytes(header, "key", "key_base64", field->name.data, field->name.length))
        return false;
    return field->value.data != NULL
               ? json_set_bytes(header, "value", "value_base64", field->value.data, field->value.length)
               : set(header, "value", json_null());
}

static bool set_field(json_t *object, const struct walrus_field *field)
{
    char time[TIME_TEXT_MAX];
    switch (field->kind) {
    case WALRUS_FIELD_KEY:
        return json_set_bytes(object, "key", "key_base64", field->value.data, field->value.length);
    case WALRUS_FIELD_HEADER:
        return add_header(object, field);
    case WALRUS_FIELD_PRODUCER_TIME:
        return set(object, "producer_time", json_string(time_text(field->time_ns, time))) &&
               set(object, "producer_time_ns", json_u64(field->time_ns));
    case WALRUS_FIELD_NULL:
        return set(object, "null", json_true());
    }
    return true;
}

bool json_set_metadata(json_t *object, struct walrus_slice metadata)
{
    struct walrus_field field;
    while (walrus_metadata_next(&metadata, &field)) {
        if (!set_field(object, &field))
            return false;
    }
    return true;
}

void json_add_metadata(struct buffer *text, struct walrus_slice metadata)
{
    if (metadata.length == 0 || text->failed)
        return;
    size_t start = text->length;
    json_t *object = json_object();
    text->failed = object == NULL || !json_set_metadata(object, metadata);
    if (text->failed || json_object_size(object) == 0) {
        json_decref(object);
        return;
    }
    json_add(text, object);
    if (!text->failed) { /* {members} becomes ,members */
        text->chars[start] = ',';
        text->length--;
    }
}

static inline void add_literal(struct buffer *text, const char *literal)
{
    buffer_append(text, literal, strlen(literal));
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
