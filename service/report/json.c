#include "service/report/json.h"

#include <stdint.h>
#include <string.h>



static bool stands_for_itself(uint8_t byte)
{
    return byte >= 0x20 && byte != '"' && byte != '\\';
}

static void add_escape(struct buffer *text, uint8_t byte)
{
    static const char short_bytes[] = "\"\\\b\f\n\r\t";
    static const char short_letters[] = "\"\\bfnrt";
    const char *found = byte != '\0' ? strchr(short_bytes, byte) : NULL;
    if (found != NULL) {
        const char escape[2] = {'\\', short_letters[found - short_bytes]};
        buffer_append(text, escape, sizeof escape);
    } else {
        buffer_printf(text, "\\u%04x", byte);
    }
}

void json_add_escaped(struct buffer *text, const void *bytes, size_t length)
{
    const uint8_t *at = bytes;
    const uint8_t *end = at + length;
    while (at < end) {
        const uint8_t *stop = at;
        while (stop < end && stands_for_itself(*stop)) {
            stop++;
        }
        buffer_append(text, at, (size_t)(stop - at));
        if (stop < end) {
            add_escape(text, *stop++);
        }
        at = stop;
    }
}

void json_add_base64(struct buffer *text, const void *bytes, size_t length)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    const uint8_t *at = bytes;
    char *next = buffer_reserve(text, (length + 2) / 3 * 4);
    if (next == NULL) {
        return;
    }
    for (size_t i = 0; i < length; i += 3) {
        size_t left = length - i;
        uint32_t group = (uint32_t)at[i] << 16;
        group |= left > 1 ? (uint32_t)at[i + 1] << 8 : 0;
        group |= left > 2 ? at[i + 2] : 0;
        *next++ = digits[group >> 18];
        *next++ = digits[group >> 12 & 63];
        *next++ = left > 1 ? digits[group >> 6 & 63] : '=';
        *next++ = left > 2 ? digits[group & 63] : '=';
    }
    text->length += (length + 2) / 3 * 4;
}
