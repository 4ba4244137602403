#include "service/net/wire.h"

#include <stdlib.h>

uint8_t *wire_extend(struct wire *wire, size_t size)
{
    if (!wire->failed && (wire->bytes == NULL || size > wire->capacity - wire->length)) {
        size_t capacity = wire->length + size + wire->length / 2 + 64;
        uint8_t *grown = realloc(wire->bytes, capacity);
        wire->failed = grown == NULL;
        if (grown != NULL) {
            wire->bytes = grown;
            wire->capacity = capacity;
        }
    }
    if (wire->failed)
        return NULL;
    wire->length += size;
    return wire->bytes + wire->length - size;
}

void wire_put(struct wire *wire, const void *bytes, size_t size)
{
    uint8_t *to = wire_extend(wire, size);
    if (to != NULL && size > 0)
        memcpy(to, bytes, size);
}

void wire_put_number(struct wire *wire, uint64_t value)
{
    uint8_t *to = wire_extend(wire, sizeof value);
    if (to != NULL)
        wire_store64(to, value);
}

void wire_put_block(struct wire *wire, const void *bytes, size_t size)
{
    wire_put_number(wire, size);
    wire_put(wire, bytes, size);
}

void wire_free(struct wire *wire)
{
    free(wire->bytes);
    *wire = (struct wire){0};
}

static const uint8_t *take(struct wire_reader *reader, uint64_t size)
{
    reader->failed |= size > reader->left;
    if (reader->failed)
        return NULL;
    reader->at += size;
    reader->left -= size;
    return reader->at - size;
}

uint64_t wire_number(struct wire_reader *reader)
{
    const uint8_t *at = take(reader, sizeof(uint64_t));
    return at != NULL ? wire_load64(at) : 0;
}

struct walrus_slice wire_block(struct wire_reader *reader)
{
    uint64_t size = wire_number(reader);
    const uint8_t *at = take(reader, size);
    return at != NULL ? (struct walrus_slice){at, size} : (struct walrus_slice){"", 0};
}

void wire_text(struct wire_reader *reader, char *text, size_t size)
{
    struct walrus_slice block = wire_block(reader);
    reader->failed |= block.length >= size;
    size_t length = reader->failed ? 0 : block.length;
    memcpy(text, block.data, length);
    text[length] = '\0';
}
