#include "format/entry_id.h"

#include <walrus/walrus_once.h>

#include "format/metadata.h"

/* Each kind of bytes has its own key, so that a header never equals a payload. The numbers are part of the format. */
enum { OF_PAYLOAD = 0, OF_NULL = 1, OF_KEY = 2, OF_HEADER = 3 };

static bool is_id_header(const struct walrus_field *field)
{
    return field->kind == WALRUS_FIELD_HEADER && field->name.length == strlen(WALRUS_ID) &&
           memcmp(field->name.data, WALRUS_ID, field->name.length) == 0;
}

bool entry_id_is_empty(struct walrus_slice metadata)
{
    bool is_empty = false;
    for (struct walrus_field field; metadata.length > 0 && metadata_next(&metadata, &field);) {
        if (is_id_header(&field))
            is_empty = field.value.data && field.value.length == 0;
    }
    return is_empty;
}

struct siphash_input entry_id_input(uint64_t log_id, struct walrus_slice payload, struct walrus_slice metadata)
{
    struct walrus_slice header = {0};
    struct walrus_slice key = {0};
    bool is_null = false;
    for (struct walrus_field field; metadata.length > 0 && metadata_next(&metadata, &field);) {
        if (is_id_header(&field))
            header = field.value;
        else if (field.kind == WALRUS_FIELD_KEY)
            key = field.value;
        is_null |= field.kind == WALRUS_FIELD_NULL;
    }
    if (header.data)
        return (struct siphash_input){{log_id, OF_HEADER}, header.data, header.length};

    struct bits128 secret = {log_id, 0};
    if (key.data)
        secret = siphash((struct bits128){log_id, OF_KEY}, key.data, key.length);
    secret.high ^= is_null ? OF_NULL : OF_PAYLOAD;
    return (struct siphash_input){secret, payload.data, payload.length};
}

struct bits128 entry_id(uint64_t log_id, struct walrus_slice payload, struct walrus_slice metadata)
{
    const struct siphash_input input = entry_id_input(log_id, payload, metadata);
    return siphash(input.key, input.bytes, input.length);
}
