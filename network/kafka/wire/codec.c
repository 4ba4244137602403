#include "network/kafka/wire/codec.h"

#define LENGTH_BYTES 4 /* that kafka_begin_length() reserves */

static uint64_t get_number(struct kafka_reader *reader, size_t size)
{
    const uint8_t *bytes = wire_take(&reader->wire, size);
    uint64_t value = 0;
    for (size_t i = 0; bytes != NULL && i < size; i++)
        value = value << 8 | bytes[i];
    return value;
}

int8_t kafka_get_i8(struct kafka_reader *reader)
{
    return (int8_t)get_number(reader, 1);
}

int16_t kafka_get_i16(struct kafka_reader *reader)
{
    return (int16_t)get_number(reader, 2);
}

int32_t kafka_get_i32(struct kafka_reader *reader)
{
    return (int32_t)get_number(reader, 4);
}

int64_t kafka_get_i64(struct kafka_reader *reader)
{
    return (int64_t)get_number(reader, 8);
}

bool kafka_get_bool(struct kafka_reader *reader)
{
    return get_number(reader, 1) != 0;
}

const uint8_t *kafka_get_uuid(struct kafka_reader *reader)
{
    static const uint8_t zero[KAFKA_UUID_BYTES];
    const uint8_t *bytes = wire_take(&reader->wire, KAFKA_UUID_BYTES);
    return bytes != NULL ? bytes : zero;
}

/* -1 is null. Each byte or element takes at least one byte of the request. */
static int32_t get_length(struct kafka_reader *reader, bool is_short, int32_t most)
{
    int64_t length = reader->is_compact ? (int64_t)(wire_varint(&reader->wire) - 1)
                     : is_short         ? kafka_get_i16(reader)
                                        : kafka_get_i32(reader);
    if (length < -1 || length > most || length > (int64_t)reader->wire.left)
        reader->wire.failed = true;
    return reader->wire.failed ? 0 : (int32_t)length;
}

static struct walrus_slice get_slice(struct kafka_reader *reader, int32_t length)
{
    if (length <= 0)
        return (struct walrus_slice){length == 0 ? "" : NULL, 0};
    return (struct walrus_slice){wire_take(&reader->wire, (uint64_t)length), (size_t)length};
}

struct walrus_slice kafka_get_string(struct kafka_reader *reader)
{
    return get_slice(reader, get_length(reader, true, INT16_MAX));
}

struct walrus_slice kafka_get_bytes(struct kafka_reader *reader)
{
    return get_slice(reader, get_length(reader, false, INT32_MAX));
}

int32_t kafka_get_array(struct kafka_reader *reader)
{
    return get_length(reader, false, KAFKA_ARRAY_MAX);
}

void kafka_skip_numbers(struct kafka_reader *reader)
{
    int32_t count = kafka_get_array(reader);
    (void)wire_take_rows(&reader->wire, count > 0 ? (uint64_t)count : 0, sizeof(int32_t));
}

void kafka_get_tags(struct kafka_reader *reader)
{
    for (uint64_t left = reader->is_compact ? wire_varint(&reader->wire) : 0; left > 0 && !reader->wire.failed;
         left--) {
        (void)wire_varint(&reader->wire);
        (void)wire_take(&reader->wire, wire_varint(&reader->wire));
    }
}

bool kafka_copy_string(struct walrus_slice string, char *text, size_t size)
{
    text[0] = '\0';
    if (string.data == NULL || string.length >= size || memchr(string.data, '\0', string.length) != NULL)
        return false;
    memcpy(text, string.data, string.length);
    text[string.length] = '\0';
    return true;
}

bool kafka_string_is(struct walrus_slice string, const char *text)
{
    return string.data != NULL && string.length == strlen(text) && memcmp(string.data, text, string.length) == 0;
}

void kafka_put_raw(struct kafka_writer *writer, const void *bytes, size_t size)
{
    if (writer->buffer->length + size > writer->limit)
        writer->buffer->failed = true;
    buffer_append(writer->buffer, bytes, size);
}

static void put_number(struct kafka_writer *writer, int64_t value, size_t size)
{
    uint8_t bytes[8];
    kafka_store64(bytes, (uint64_t)value);
    kafka_put_raw(writer, bytes + sizeof bytes - size, size);
}

void kafka_put_i8(struct kafka_writer *writer, int8_t value)
{
    put_number(writer, value, 1);
}

void kafka_put_i16(struct kafka_writer *writer, int16_t value)
{
    put_number(writer, value, 2);
}

void kafka_put_i32(struct kafka_writer *writer, int32_t value)
{
    put_number(writer, value, 4);
}

void kafka_put_i64(struct kafka_writer *writer, int64_t value)
{
    put_number(writer, value, 8);
}

void kafka_put_bool(struct kafka_writer *writer, bool value)
{
    put_number(writer, value, 1);
}

static void put_length(struct kafka_writer *writer, int64_t length, size_t size)
{
    if (writer->is_compact)
        wire_put_varint(writer->buffer, (uint64_t)(length + 1));
    else
        put_number(writer, length, size);
}

void kafka_put_text(struct kafka_writer *writer, const char *text)
{
    kafka_put_string(writer, (struct walrus_slice){text, text != NULL ? strlen(text) : 0});
}

void kafka_put_string(struct kafka_writer *writer, struct walrus_slice string)
{
    if (string.length > INT16_MAX)
        writer->buffer->failed = true;
    put_length(writer, string.data != NULL ? (int64_t)string.length : -1, 2);
    if (string.data != NULL)
        kafka_put_raw(writer, string.data, string.length);
}

void kafka_put_bytes(struct kafka_writer *writer, struct walrus_slice bytes)
{
    put_length(writer, bytes.data != NULL ? (int64_t)bytes.length : -1, 4);
    if (bytes.data != NULL)
        kafka_put_raw(writer, bytes.data, bytes.length);
}

void kafka_put_array(struct kafka_writer *writer, int32_t count)
{
    put_length(writer, count, 4);
}

size_t kafka_begin_length(struct kafka_writer *writer)
{
    size_t mark = writer->buffer->length;
    put_number(writer, 0, LENGTH_BYTES);
    return mark;
}

/* Some clients compute the size of a varint from its value, so it must have no padding. */
void kafka_end_length(struct kafka_writer *writer, size_t mark, size_t length)
{
    struct buffer *buffer = writer->buffer;
    uint8_t varint[10];
    size_t size = 0;
    if (buffer_reserve(buffer, sizeof varint) == NULL)
        return;
    uint8_t *place = buffer->bytes + mark;
    if (!writer->is_compact) {
        kafka_store32(place, (uint32_t)length);
        return;
    }
    for (length++; length != 0; length >>= 7)
        varint[size++] = (uint8_t)((length & 0x7f) | (length > 0x7f ? 0x80 : 0));
    memmove(place + size, place + LENGTH_BYTES, buffer->length - mark - LENGTH_BYTES);
    memcpy(place, varint, size);
    buffer->length = buffer->length - LENGTH_BYTES + size;
}

void kafka_put_tags(struct kafka_writer *writer)
{
    if (writer->is_compact)
        put_number(writer, 0, 1);
}
