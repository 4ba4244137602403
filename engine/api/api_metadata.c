/* api_metadata.c - building and reading an entry's metadata. api_append.c has the calls that append it. */
#include <walrus/walrus_metadata.h>

#include <errno.h>
#include <string.h>

#include "base/error.h"
#include "format/metadata.h"
#include "format/not_before.h"

static enum walrus_code too_large(struct walrus_error *error)
{
    return error_set(error, WALRUS_E_TOO_LARGE, EMSGSIZE,
                     "the key and headers of an entry are over the limit of %u bytes; move data into the payload",
                     WALRUS_METADATA_MAX);
}

static bool is_missing(struct walrus_slice bytes)
{
    return !bytes.data && bytes.length > 0;
}

enum walrus_code walrus_metadata_add(void *buffer, size_t size, size_t *length, const struct walrus_field *field,
                                     struct walrus_error *error)
{
    if (!buffer || !length || !field || is_missing(field->name) || is_missing(field->value))
        return error_set(error, WALRUS_E_INVALID, 0, "the buffer, its length, the field or the field's data is NULL");
    if (field->kind < WALRUS_FIELD_KEY || field->kind > WALRUS_FIELD_NULL)
        return error_set(error, WALRUS_E_INVALID, 0, "%d is not a walrus_field_kind", (int)field->kind);
    if (field->kind == WALRUS_FIELD_PRODUCER_TIME && field->time_ns > INT64_MAX)
        return error_set(error, WALRUS_E_INVALID, 0, "a producer's time must be before the year 2262");
    if (metadata_add(buffer, size, length, field))
        return WALRUS_OK;
    if (size >= WALRUS_METADATA_MAX)
        return too_large(error);
    return error_set(error, WALRUS_E_TOO_LARGE, EMSGSIZE, "the field does not fit a buffer of %zu bytes", size);
}

enum walrus_code walrus_metadata_check(struct walrus_slice metadata, size_t payload_bytes, struct walrus_error *error)
{
    size_t counted = 0;
    if (metadata.length > WALRUS_METADATA_BUFFER_BYTES)
        return too_large(error);
    const char *problem = is_missing(metadata)
                              ? "its data is NULL"
                              : metadata_problem(metadata_without_mark(metadata), payload_bytes, &counted);
    if (problem)
        return error_set(error, WALRUS_E_INVALID, 0, "the metadata of an entry is invalid: %s", problem);
    return counted > WALRUS_METADATA_MAX ? too_large(error) : WALRUS_OK;
}

bool walrus_metadata_next(struct walrus_slice *rest, struct walrus_field *field)
{
    return rest && rest->data && field && metadata_next(rest, field);
}

bool walrus_metadata_find(struct walrus_slice metadata, enum walrus_field_kind kind, const char *name,
                          struct walrus_field *field)
{
    struct walrus_field next;
    bool found = false;
    while (field && walrus_metadata_next(&metadata, &next)) {
        if (next.kind != kind)
            continue;
        if (kind == WALRUS_FIELD_HEADER &&
            (!name || next.name.length != strlen(name) || memcmp(next.name.data, name, next.name.length) != 0))
            continue;
        *field = next;
        found = true;
    }
    return found;
}

static enum walrus_code read_time(struct walrus_slice metadata, const char *name, uint64_t appended_ns,
                                  uint64_t *time_ns, struct walrus_error *error)
{
    enum not_before_verdict verdict = time_header_read(metadata, name, appended_ns, time_ns);
    if (verdict == NOT_BEFORE_MALFORMED)
        return error_set(error, WALRUS_E_INVALID, EINVAL,
                         "the header %s must be a time such as 2026-01-31T12:00:00Z or @1769860800", name);
    if (verdict == NOT_BEFORE_TOO_LATE)
        return error_set(error, WALRUS_E_INVALID, EINVAL, "the time in the header %s is more than %u days ahead", name,
                         NOT_BEFORE_DAYS_MAX);
    return WALRUS_OK;
}

enum walrus_code walrus_metadata_not_before(struct walrus_slice metadata, uint64_t appended_ns, uint64_t *due_ns,
                                            struct walrus_error *error)
{
    if (!due_ns || is_missing(metadata))
        return error_set(error, WALRUS_E_INVALID, 0, "'due_ns' and the metadata's data must not be NULL");
    *due_ns = 0;
    if (!metadata_may_have_not_before(metadata))
        return WALRUS_OK;
    return read_time(metadata, WALRUS_NOT_BEFORE, appended_ns, due_ns, error);
}

enum walrus_code walrus_metadata_check_expiry(struct walrus_slice metadata, uint64_t appended_ns,
                                              struct walrus_error *error)
{
    if (!metadata_may_have_header(metadata, sizeof WALRUS_EXPIRES - 1))
        return WALRUS_OK;
    return read_time(metadata, WALRUS_EXPIRES, appended_ns, &(uint64_t){0}, error);
}

struct walrus_slice walrus_entry_metadata(const struct walrus_entry *entry)
{
    return entry && entry->data ? metadata_before(entry->data) : NO_METADATA;
}

struct walrus_slice walrus_item_metadata(const struct walrus_item *item)
{
    return item && item->payload ? metadata_before(item->payload) : NO_METADATA;
}

bool walrus_metadata_is_redriven(struct walrus_slice metadata)
{
    return metadata_is_redriven(metadata);
}

void walrus_entries_hide_redrive(struct walrus_entries *entries)
{
    for (size_t i = 0; entries && i < entries->count; i++) {
        const uint8_t *payload = entries->items[i].data;
        uint8_t *buffer = entries->buffer;
        if (metadata_is_redriven(metadata_before(payload)))
            metadata_hide_redrive(buffer + (payload - buffer));
    }
}
