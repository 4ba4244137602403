/* wire.h - builds and reads little-endian messages. The first failure is remembered, so callers check once. */
#ifndef WALRUS_SERVICE_WIRE_H
#define WALRUS_SERVICE_WIRE_H

#include <endian.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <walrus/walrus.h>

#include "service/base/buffer.h"

void wire_put_number(struct buffer *wire, uint64_t value);

/* The length as a number, then the bytes. */
void wire_put_block(struct buffer *wire, const void *bytes, size_t size);

/* Unsigned LEB128. */
void wire_put_varint(struct buffer *wire, uint64_t value);

struct wire_reader {
    const uint8_t *at;
    size_t left;
    bool failed; /* the message was too short; all later reads give zero */
};

/* The next `size` bytes, or NULL. */
const uint8_t *wire_take(struct wire_reader *reader, uint64_t size);
/* The next `count` rows of `row_bytes` each, or NULL. */
const uint8_t *wire_take_rows(struct wire_reader *reader, uint64_t count, size_t row_bytes);
uint64_t wire_number(struct wire_reader *reader);
uint64_t wire_varint(struct wire_reader *reader);
struct walrus_slice wire_block(struct wire_reader *reader);

/* Reads a block as a string. Fails if it contains a NUL, or does not fit with one. */
void wire_text(struct wire_reader *reader, char *text, size_t size);

static inline uint32_t wire_load32(const void *from)
{
    uint32_t value;
    memcpy(&value, from, sizeof value);
    return le32toh(value);
}

static inline uint64_t wire_load64(const void *from)
{
    uint64_t value;
    memcpy(&value, from, sizeof value);
    return le64toh(value);
}

static inline void wire_store32(void *to, uint32_t value)
{
    value = htole32(value);
    memcpy(to, &value, sizeof value);
}

static inline void wire_store64(void *to, uint64_t value)
{
    value = htole64(value);
    memcpy(to, &value, sizeof value);
}

#endif
