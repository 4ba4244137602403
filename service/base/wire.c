#include "service/base/wire.h"

#include <stdckdint.h>

void wire_put_number(struct buffer *wire, uint64_t value)
{
    uint8_t *to = buffer_extend(wire, sizeof value);
    if (to != NULL)
        wire_store64(to, value);
}

void wire_put_block(struct buffer *wire, const void *bytes, size_t size)
{
    wire_put_number(wire, size);
    buffer_append(wire, bytes, size);
}

constexpr size_t VARINT_BYTES_MAX = 10;

void wire_put_varint(struct buffer *wire, uint64_t value)
{
    uint8_t *bytes = buffer_reserve(wire, VARINT_BYTES_MAX);
    size_t length = 0;
    if (bytes == NULL)
        return;
    for (; value > 0x7f; value >>= 7)
        bytes[length++] = (uint8_t)(value | 0x80);
    bytes[length++] = (uint8_t)value;
    wire->length += length;
}

const uint8_t *wire_take(struct wire_reader *reader, uint64_t size)
{
    reader->failed |= size > reader->left;
    if (reader->failed)
        return NULL;
    reader->at += size;
    reader->left -= size;
    return reader->at - size;
}

const uint8_t *wire_take_rows(struct wire_reader *reader, uint64_t count, size_t row_bytes)
{
    uint64_t size;
    reader->failed |= ckd_mul(&size, count, row_bytes);
    return wire_take(reader, size);
}

uint64_t wire_number(struct wire_reader *reader)
{
    const uint8_t *at = wire_take(reader, sizeof(uint64_t));
    return at != NULL ? wire_load64(at) : 0;
}

uint64_t wire_varint(struct wire_reader *reader)
{
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64 && reader->left > 0 && !reader->failed; shift += 7) {
        const uint8_t *at = reader->at++;
        reader->left--;
        if (shift == 63 && *at > 1)
            break;
        value |= (uint64_t)(*at & 0x7f) << shift;
        if (*at <= 0x7f)
            return value;
    }
    reader->failed = true;
    return 0;
}

struct walrus_slice wire_block(struct wire_reader *reader)
{
    uint64_t size = wire_number(reader);
    const uint8_t *at = wire_take(reader, size);
    return at != NULL ? (struct walrus_slice){at, size} : (struct walrus_slice){"", 0};
}

void wire_text(struct wire_reader *reader, char *text, size_t size)
{
    struct walrus_slice block = wire_block(reader);
    reader->failed |= block.length >= size;
    size_t length = reader->failed ? 0 : block.length;
    memcpy(text, block.data, length);
    text[length] = '\0';
    reader->failed |= strlen(text) != length;
}
