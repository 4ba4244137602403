/*
 * codec.h - reads and writes the types of Kafka's protocol, which are big-endian.
 *
 * Newer versions of a call use the compact encoding: lengths are varints, and each struct ends with tagged fields. A
 * reader and a writer know which encoding applies, so a handler has one path for both. The first failure is remembered,
 * so a handler checks once.
 */
#ifndef WALRUS_KAFKA_CODEC_H
#define WALRUS_KAFKA_CODEC_H

#include "service/base/wire.h"

#define KAFKA_UUID_BYTES 16
#define KAFKA_ARRAY_MAX 131072 /* elements of an array in a request */

/* A copy of a reader is a bookmark, so a handler can check a request first and then read it again. */
struct kafka_reader {
    struct wire_reader wire; /* after wire.failed, all reads give zero or empty values */
    bool is_compact;
};

struct kafka_writer {
    struct buffer *buffer; /* fails without memory, and above `limit` */
    size_t limit;
    bool is_compact;
};

int8_t kafka_get_i8(struct kafka_reader *reader);
int16_t kafka_get_i16(struct kafka_reader *reader);
int32_t kafka_get_i32(struct kafka_reader *reader);
int64_t kafka_get_i64(struct kafka_reader *reader);
bool kafka_get_bool(struct kafka_reader *reader);

/* Returns KAFKA_UUID_BYTES, which are zero after a failure. */
const uint8_t *kafka_get_uuid(struct kafka_reader *reader);

/* The slices point into the request and end with no NUL. `data` is NULL for a null value. */
struct walrus_slice kafka_get_string(struct kafka_reader *reader);
struct walrus_slice kafka_get_bytes(struct kafka_reader *reader);

/* The number of elements, or -1 for a null array. Fails above KAFKA_ARRAY_MAX or the number of bytes left. */
int32_t kafka_get_array(struct kafka_reader *reader);

/* Skips an array of 32-bit numbers. */
void kafka_skip_numbers(struct kafka_reader *reader);

/* Skips the tagged fields at the end of a struct. Call it in every version. */
void kafka_get_tags(struct kafka_reader *reader);

/* Copies a string and adds a NUL. False, with `text` empty, if it is null, contains a NUL or does not fit. */
bool kafka_copy_string(struct walrus_slice string, char *text, size_t size);
bool kafka_string_is(struct walrus_slice string, const char *text);

void kafka_put_i8(struct kafka_writer *writer, int8_t value);
void kafka_put_i16(struct kafka_writer *writer, int16_t value);
void kafka_put_i32(struct kafka_writer *writer, int32_t value);
void kafka_put_i64(struct kafka_writer *writer, int64_t value);
void kafka_put_bool(struct kafka_writer *writer, bool value);
void kafka_put_raw(struct kafka_writer *writer, const void *bytes, size_t size);

/* NULL, or a slice whose `data` is NULL, writes a null value. A string has at most INT16_MAX bytes. */
void kafka_put_text(struct kafka_writer *writer, const char *text);
void kafka_put_string(struct kafka_writer *writer, struct walrus_slice string);
void kafka_put_bytes(struct kafka_writer *writer, struct walrus_slice bytes);

/* -1 writes a null array. */
void kafka_put_array(struct kafka_writer *writer, int32_t count);

/*
 * For an array or bytes whose length is known only afterwards. Pass the result of the first call to the second, with
 * the number of elements or bytes. The second call may move what was written between them.
 */
size_t kafka_begin_length(struct kafka_writer *writer);
void kafka_end_length(struct kafka_writer *writer, size_t mark, size_t length);

/* Ends a struct. Call it in every version. */
void kafka_put_tags(struct kafka_writer *writer);

static inline void kafka_store16(void *to, uint16_t value)
{
    value = htobe16(value);
    memcpy(to, &value, sizeof value);
}

static inline void kafka_store32(void *to, uint32_t value)
{
    wire_store32(to, __builtin_bswap32(value));
}

static inline void kafka_store64(void *to, uint64_t value)
{
    wire_store64(to, __builtin_bswap64(value));
}

static inline uint32_t kafka_load32(const void *from)
{
    return __builtin_bswap32(wire_load32(from));
}

#endif
