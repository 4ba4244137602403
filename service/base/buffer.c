#include "service/base/buffer.h"

#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void *buffer_reserve(struct buffer *buffer, size_t size)
{
    if (!buffer->failed && (buffer->bytes == NULL || size > buffer->capacity - buffer->length)) {
        size_t capacity = 0;
        bool overflows = ckd_add(&capacity, buffer->length + buffer->length / 2 + 256, size);
        uint8_t *grown = overflows ? NULL : realloc(buffer->bytes, capacity);
        buffer->failed = grown == NULL;
        if (grown != NULL) {
            buffer->bytes = grown;
            buffer->capacity = capacity;
        }
    }
    return buffer->failed ? NULL : buffer->bytes + buffer->length;
}

void *buffer_extend(struct buffer *buffer, size_t size)
{
    void *place = buffer_reserve(buffer, size);
    if (place != NULL)
        buffer->length += size;
    return place;
}

void buffer_append(struct buffer *buffer, const void *bytes, size_t size)
{
    void *place = buffer_extend(buffer, size);
    if (place != NULL && size > 0)
        memcpy(place, bytes, size);
}

/* Most of what is written fits, and is formatted once. */
#define FORMATTED_BYTES 256

void buffer_printf(struct buffer *buffer, const char *format, ...)
{
    va_list arguments;
    char *place = buffer_reserve(buffer, FORMATTED_BYTES);
    if (place == NULL) {
        return;
    }
    va_start(arguments, format);
    int length = vsnprintf(place, FORMATTED_BYTES, format, arguments);
    va_end(arguments);
    if (length >= FORMATTED_BYTES) {
        place = buffer_reserve(buffer, (size_t)length + 1);
        if (place == NULL) {
            return;
        }
        va_start(arguments, format);
        vsnprintf(place, (size_t)length + 1, format, arguments);
        va_end(arguments);
    }
    if (length < 0) {
        buffer->failed = true;
        return;
    }
    buffer->length += (size_t)length;
}

void buffer_add_number(struct buffer *buffer, uint64_t value)
{
    char digits[20];
    size_t at = sizeof digits;
    do {
        digits[--at] = (char)('0' + value % 10);
        value /= 10;
    } while (value > 0);
    buffer_append(buffer, digits + at, sizeof digits - at);
}

void buffer_clear(struct buffer *buffer)
{
    buffer->length = 0;
    buffer->failed = false;
}

void buffer_free(struct buffer *buffer)
{
    free(buffer->bytes);
    *buffer = (struct buffer){0};
}
