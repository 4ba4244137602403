#include "format/metadata.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "format/record_header.h"

enum tag { TAG_KEY = 1, TAG_HEADER, TAG_NULL_HEADER, TAG_PRODUCER_TIME, TAG_NULL, TAG_PRODUCER };

enum {
    FIELD_HEAD_BYTES = METADATA_FIELD_HEAD_BYTES,
    NAME_HEAD_BYTES = 2, /* a header's body starts with the length of its name */
    TIME_BYTES = 8,
    DEAD_LETTER_HEADERS = 5,
};

static const char *const dead_letter_names[DEAD_LETTER_HEADERS] = {"walrus.topic", "walrus.group", "walrus.sequence",
                                                                   "walrus.deliveries", "walrus.reason"};

_Static_assert(WALRUS_METADATA_BUFFER_BYTES == RECORD_EXTENSION_MAX, "metadata is a record's extension");
_Static_assert(WALRUS_METADATA_MAX + WALRUS_NAME_MAX + WALRUS_NAME_COMPONENT_MAX + 256 <= WALRUS_METADATA_BUFFER_BYTES,
               "the headers of a dead letter always fit");

static uint8_t *put(uint8_t *at, struct walrus_slice bytes)
{
    if (bytes.length > 0)
        memcpy(at, bytes.data, bytes.length);
    return at + bytes.length;
}

bool metadata_add(uint8_t *buffer, size_t size, size_t *length, const struct walrus_field *field)
{
    uint8_t fixed[TIME_BYTES];
    struct walrus_slice head = {fixed, 0};
    struct walrus_slice name = NO_METADATA;
    struct walrus_slice value = NO_METADATA;
    enum tag tag = TAG_NULL;
    if (field->kind == WALRUS_FIELD_KEY) {
        tag = TAG_KEY;
        value = field->value;
    } else if (field->kind == WALRUS_FIELD_HEADER) {
        tag = field->value.data != NULL ? TAG_HEADER : TAG_NULL_HEADER;
        name = field->name;
        value = field->value;
        head.length = NAME_HEAD_BYTES;
        store_le16(fixed, (uint16_t)name.length);
    } else if (field->kind == WALRUS_FIELD_PRODUCER_TIME) {
        tag = TAG_PRODUCER_TIME;
        head.length = TIME_BYTES;
        store_le64(fixed, field->time_ns);
    }
    size = (size_t)min_u64(size, WALRUS_METADATA_BUFFER_BYTES);
    if (*length > size || name.length > size || value.length > size)
        return false;
    size_t body = head.length + name.length + value.length;
    if (FIELD_HEAD_BYTES + body > size - *length)
        return false;
    uint8_t *at = buffer + *length;
    at[0] = (uint8_t)tag;
    store_le16(at + 1, (uint16_t)body);
    (void)put(put(put(at + FIELD_HEAD_BYTES, head), name), value);
    *length += FIELD_HEAD_BYTES + body;
    return true;
}

/* Takes the bytes of the first field off `*rest`. They are empty if the field is not whole. */
static struct walrus_slice take_field(struct walrus_slice *rest)
{
    const uint8_t *at = rest->data;
    if (rest->length < FIELD_HEAD_BYTES || load_le16(at + 1) > rest->length - FIELD_HEAD_BYTES)
        return NO_METADATA;
    size_t length = FIELD_HEAD_BYTES + (size_t)load_le16(at + 1);
    *rest = (struct walrus_slice){at + length, rest->length - length};
    return (struct walrus_slice){at, length};
}

/* False if the tag is unknown, or the body does not suit it. */
static inline bool decode_field(struct walrus_slice bytes, struct walrus_field *field)
{
    uint8_t tag = *(const uint8_t *)bytes.data;
    const uint8_t *body = (const uint8_t *)bytes.data + FIELD_HEAD_BYTES;
    size_t length = bytes.length - FIELD_HEAD_BYTES;
    if (tag == TAG_KEY) {
        *field = (struct walrus_field){.kind = WALRUS_FIELD_KEY, .value = {body, length}};
    } else if (tag == TAG_NULL && length == 0) {
        *field = (struct walrus_field){.kind = WALRUS_FIELD_NULL};
    } else if (tag == TAG_PRODUCER_TIME && length == TIME_BYTES && load_le64(body) <= INT64_MAX) {
        *field = (struct walrus_field){.kind = WALRUS_FIELD_PRODUCER_TIME, .time_ns = load_le64(body)};
    } else if ((tag == TAG_HEADER || tag == TAG_NULL_HEADER) && length >= NAME_HEAD_BYTES) {
        size_t name_end = NAME_HEAD_BYTES + (size_t)load_le16(body);
        if (name_end > length || (tag == TAG_NULL_HEADER && name_end < length))
            return false;
        *field = (struct walrus_field){.kind = WALRUS_FIELD_HEADER,
                                       .name = {body + NAME_HEAD_BYTES, name_end - NAME_HEAD_BYTES},
                                       .value = {tag == TAG_HEADER ? body + name_end : NULL, length - name_end}};
    } else {
        return false;
    }
    return true;
}

bool metadata_next(struct walrus_slice *rest, struct walrus_field *field)
{
    for (struct walrus_slice bytes = take_field(rest); bytes.length > 0; bytes = take_field(rest)) {
        if (decode_field(bytes, field))
            return true;
    }
    return false;
}

enum {
    AT_PRODUCER_ID = FIELD_HEAD_BYTES,
    AT_EPOCH = AT_PRODUCER_ID + 8,
    AT_NUMBER = AT_EPOCH + 4,
    AT_COUNT = AT_NUMBER + 4
};

void metadata_put_producer(const struct walrus_producer *producer, uint32_t entry_count, uint8_t *bytes)
{
    bytes[0] = TAG_PRODUCER;
    store_le16(bytes + 1, METADATA_PRODUCER_BYTES - FIELD_HEAD_BYTES);
    store_le64(bytes + AT_PRODUCER_ID, producer->id);
    store_le32(bytes + AT_EPOCH, producer->epoch);
    store_le32(bytes + AT_NUMBER, producer->first_number);
    store_le32(bytes + AT_COUNT, entry_count);
}

static bool has_producer(struct walrus_slice metadata)
{
    const uint8_t *bytes = metadata.data;
    return metadata.length >= METADATA_PRODUCER_BYTES && bytes[0] == TAG_PRODUCER &&
           load_le16(bytes + 1) == METADATA_PRODUCER_BYTES - FIELD_HEAD_BYTES;
}

bool metadata_producer(struct walrus_slice metadata, struct walrus_producer *producer, uint32_t *entry_count)
{
    const uint8_t *bytes = metadata.data;
    if (!has_producer(metadata))
        return false;
    *producer = (struct walrus_producer){load_le64(bytes + AT_PRODUCER_ID), load_le32(bytes + AT_EPOCH),
                                         load_le32(bytes + AT_NUMBER)};
    *entry_count = load_le32(bytes + AT_COUNT);
    return true;
}

size_t metadata_hide_producer(uint8_t *payload)
{
    struct walrus_slice metadata = metadata_before(payload);
    if (!has_producer(metadata))
        return metadata.length;
    store_le16(payload - METADATA_LENGTH_BYTES, (uint16_t)(metadata.length - METADATA_PRODUCER_BYTES));
    return metadata.length - METADATA_PRODUCER_BYTES;
}

static inline bool is_named(const struct walrus_field *field, const char *name)
{
    return field->name.length == strlen(name) && memcmp(field->name.data, name, strlen(name)) == 0;
}

bool metadata_find_job_header(struct walrus_slice metadata, const char *name, struct walrus_slice *value)
{
    bool is_found = false;
    for (struct walrus_slice bytes = take_field(&metadata); bytes.length > 0; bytes = take_field(&metadata)) {
        struct walrus_field field;
        if (!decode_field(bytes, &field) || field.kind != WALRUS_FIELD_HEADER)
            continue;
        if (is_named(&field, name)) {
            is_found = true;
            *value = field.value;
        } else if (is_named(&field, "walrus.reason")) {
            is_found = false;
        }
    }
    return is_found;
}

static bool is_dead_letter_header(const struct walrus_field *field)
{
    for (size_t i = 0; field->kind == WALRUS_FIELD_HEADER && i < DEAD_LETTER_HEADERS; i++) {
        if (is_named(field, dead_letter_names[i]))
            return true;
    }
    return false;
}

const char *metadata_problem(struct walrus_slice metadata, size_t payload_bytes, size_t *counted)
{
    unsigned seen = 0;
    *counted = 0;
    while (metadata.length > 0) {
        struct walrus_field field;
        struct walrus_slice bytes = take_field(&metadata);
        if (bytes.length == 0 || !decode_field(bytes, &field))
            return "its bytes are malformed";
        if (field.kind != WALRUS_FIELD_HEADER && (seen >> field.kind & 1) != 0)
            return field.kind == WALRUS_FIELD_KEY    ? "it has two keys"
                   : field.kind == WALRUS_FIELD_NULL ? "it has two null marks"
                                                     : "it has two times";
        if (field.kind == WALRUS_FIELD_NULL && payload_bytes > 0)
            return "a null entry cannot have a payload";
        seen |= 1U << field.kind;
        *counted += is_dead_letter_header(&field) ? 0 : bytes.length;
    }
    return NULL;
}

static bool is_header(const struct walrus_field *field, const char *name)
{
    return field->kind == WALRUS_FIELD_HEADER && is_named(field, name);
}

static struct walrus_field text_header(const char *name, const char *value, size_t length)
{
    return (struct walrus_field){.kind = WALRUS_FIELD_HEADER, .name = {name, strlen(name)}, .value = {value, length}};
}

/* The fields after a redrive's mark and headers, or all fields if there is no mark. */
static struct walrus_slice without_redrive(struct walrus_slice metadata)
{
    if (!metadata_has_mark(metadata))
        return metadata;
    struct walrus_slice rest = metadata_without_mark(metadata);
    (void)take_field(&rest);
    struct walrus_slice after_origin = rest;
    const struct walrus_slice next = take_field(&after_origin);
    struct walrus_field field;
    return next.length > 0 && decode_field(next, &field) && is_header(&field, WALRUS_ORIGIN) ? after_origin : rest;
}

/* Copies the fields that no move has added, and returns their length. A detail is a letter's only after its reason. */
static size_t copy_own_fields(struct walrus_slice metadata, bool keeps_old_detail, uint8_t *buffer)
{
    struct walrus_slice rest = without_redrive(metadata);
    size_t length = 0;
    bool follows_reason = false;
    for (struct walrus_slice bytes = take_field(&rest); bytes.length > 0; bytes = take_field(&rest)) {
        struct walrus_field field = {0};
        (void)decode_field(bytes, &field);
        bool is_detail = follows_reason && is_header(&field, WALRUS_DETAIL);
        if (!is_dead_letter_header(&field) && (keeps_old_detail || !is_detail))
            length = (size_t)(put(buffer + length, bytes) - buffer);
        follows_reason = is_header(&field, "walrus.reason");
    }
    return length;
}

/* A text that is too long is cut between two characters of UTF-8. */
static size_t detail_length(const char *detail)
{
    enum { TAIL_BYTES_MAX = 3, TAIL_MASK = 0xc0, TAIL_BITS = 0x80 };
    size_t length = strnlen(detail, WALRUS_DETAIL_MAX);
    while (length > WALRUS_DETAIL_MAX - TAIL_BYTES_MAX && ((uint8_t)detail[length] & TAIL_MASK) == TAIL_BITS)
        length--;
    return length;
}

size_t metadata_of_dead_letter(struct walrus_slice metadata, const struct dead_letter_origin *origin, uint8_t *buffer)
{
    char sequence[24];
    char deliveries[12];
    const char *values[DEAD_LETTER_HEADERS] = {origin->topic, origin->group, sequence, deliveries, origin->reason};
    const size_t own_bytes = copy_own_fields(metadata, origin->keeps_old_detail, buffer);
    struct walrus_field field;
    size_t length = own_bytes;
    (void)snprintf(sequence, sizeof(sequence), "%" PRIu64, origin->sequence);
    (void)snprintf(deliveries, sizeof(deliveries), "%" PRIu32, origin->deliveries);
    for (size_t i = 0; i < DEAD_LETTER_HEADERS; i++) {
        field = text_header(dead_letter_names[i], values[i], strlen(values[i]));
        if (!metadata_add(buffer, WALRUS_METADATA_BUFFER_BYTES, &length, &field))
            return (size_t)(put(buffer, metadata) - buffer);
    }
    /* The detail counts for the limit, so that a letter can always be appended to another log. */
    if (origin->detail && origin->detail[0] != '\0') {
        field = text_header(WALRUS_DETAIL, origin->detail, detail_length(origin->detail));
        (void)metadata_add(buffer, WALRUS_METADATA_MAX + (length - own_bytes), &length, &field);
    }
    return length;
}

bool metadata_has_letter_headers(struct walrus_slice metadata)
{
    bool has_topic = false;
    bool has_group = false;
    for (struct walrus_field field; metadata_next(&metadata, &field);) {
        has_topic |= is_header(&field, "walrus.topic");
        has_group |= is_header(&field, "walrus.group");
    }
    return has_topic && has_group;
}

bool metadata_letter_group(struct walrus_slice metadata, char group[WALRUS_NAME_COMPONENT_MAX + 1])
{
    struct walrus_slice name = NO_METADATA;
    for (struct walrus_field field; metadata_next(&metadata, &field);) {
        if (is_header(&field, "walrus.group"))
            name = field.value;
    }
    if (name.length == 0 || name.length > WALRUS_NAME_COMPONENT_MAX || memchr(name.data, '\0', name.length) ||
        memchr(name.data, '/', name.length))
        return false;
    *put((uint8_t *)group, name) = '\0';
    return true;
}

constexpr size_t REDRIVE_VALUE_BYTES = WALRUS_NAME_COMPONENT_MAX + WALRUS_NAME_MAX + 32;

/* Adds WALRUS_ORIGIN, unless the letter does not say where it is from, or `marker` would exceed `most_bytes`. */
static void add_origin(struct walrus_slice letter, uint8_t *marker, size_t most_bytes, size_t *marker_bytes)
{
    struct walrus_slice topic = NO_METADATA;
    struct walrus_slice sequence = NO_METADATA;
    struct walrus_slice time = NO_METADATA;
    struct walrus_field field;
    char value[REDRIVE_VALUE_BYTES];
    while (metadata_next(&letter, &field)) {
        if (is_header(&field, "walrus.topic"))
            topic = field.value;
        else if (is_header(&field, "walrus.sequence"))
            sequence = field.value;
        else if (is_header(&field, WALRUS_APPENDED))
            time = field.value;
    }
    if (topic.length == 0 || sequence.length == 0 || time.length == 0)
        return;
    const int length =
        snprintf(value, sizeof value, "%.*s/%.*s/%.*s", (int)topic.length, (const char *)topic.data,
                 (int)sequence.length, (const char *)sequence.data, (int)time.length, (const char *)time.data);
    field = text_header(WALRUS_ORIGIN, value, (size_t)length);
    if ((size_t)length < sizeof value)
        (void)metadata_add(marker, most_bytes, marker_bytes, &field);
}

size_t metadata_of_redriven(struct walrus_slice letter, const struct dead_letter_origin *origin, uint8_t *buffer)
{
    char value[REDRIVE_VALUE_BYTES];
    uint8_t marker[METADATA_MARK_BYTES + 2 * (sizeof value + 32)] = {METADATA_MARK_TAG, TIME_BYTES};
    size_t marker_bytes = METADATA_MARK_BYTES;
    /* A shard recognizes a copy that it has sent by its bytes. The time tells two redrives of one letter apart. */
    store_le64(marker + FIELD_HEAD_BYTES, origin->time_ns);
    (void)snprintf(value, sizeof value, "%s/%s/%" PRIu64, origin->group, origin->topic, origin->sequence);
    const struct walrus_field field = text_header(WALRUS_REDRIVE, value, strlen(value));
    (void)metadata_add(marker, sizeof marker, &marker_bytes, &field);
    size_t own_bytes = copy_own_fields(letter, false, buffer);
    if (marker_bytes + own_bytes > WALRUS_METADATA_MAX)
        return 0;
    if (origin->names_origin)
        add_origin(letter, marker, min_u64(sizeof marker, WALRUS_METADATA_MAX - own_bytes), &marker_bytes);
    memmove(buffer + marker_bytes, buffer, own_bytes);
    memcpy(buffer, marker, marker_bytes);
    return marker_bytes + own_bytes;
}

bool metadata_mark_counts(struct walrus_slice metadata)
{
    struct walrus_slice rest = metadata_without_mark(metadata);
    struct walrus_slice header = take_field(&rest);
    struct walrus_field field;
    if (header.length == 0 || !decode_field(header, &field) || !is_header(&field, WALRUS_REDRIVE))
        return false;
    while (metadata_next(&rest, &field)) {
        if (is_header(&field, "walrus.reason"))
            return false;
    }
    return true;
}

bool metadata_is_redriven_to(struct walrus_slice metadata, const char *group)
{
    struct walrus_field field = {0};
    size_t length = strlen(group);
    if (!metadata_next(&metadata, &field) || !field.value.data || field.value.length < length)
        return false;
    const char *value = field.value.data;
    return memcmp(value, group, length) == 0 && (field.value.length == length || value[length] == '/');
}

void metadata_hide_redrive(uint8_t *payload)
{
    struct walrus_slice rest = without_redrive(metadata_before(payload));
    store_le16(payload - METADATA_LENGTH_BYTES, (uint16_t)rest.length);
}

void metadata_store(struct walrus_slice metadata, uint8_t *extension)
{
    size_t padding = metadata_extension_bytes(metadata) - metadata.length;
    memset(extension, 0, padding);
    (void)put(extension + padding, metadata);
}

size_t metadata_unpack(uint8_t *payload, size_t extension_bytes)
{
    size_t length = extension_bytes;
    while (length > 0 && *(payload - length) == 0)
        length--;
    memmove(payload - length - METADATA_LENGTH_BYTES, payload - length, length);
    store_le16(payload - METADATA_LENGTH_BYTES, (uint16_t)length);
    return length;
}
