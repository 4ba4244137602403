#include "service/report/json.h"

#include <stdint.h>
#include <string.h>
#include <sys/param.h>

typedef uint8_t byte_vector __attribute__((vector_size(16)));

constexpr size_t ESCAPE_BYTES_MAX = 6;
constexpr size_t PART_BYTES = 256; /* each part reserves room for its worst case */

static bool needs_no_escape(byte_vector bytes)
{
    const byte_vector special = (byte_vector)((bytes < 0x20) | (bytes == '"') | (bytes == '\\'));
    uint64_t halves[2];
    memcpy(halves, &special, sizeof halves);
    return (halves[0] | halves[1]) == 0;
}

static char *put_control(char *to, uint8_t byte)
{
    static const char letters[0x20] = {['\b'] = 'b', ['\f'] = 'f', ['\n'] = 'n', ['\r'] = 'r', ['\t'] = 't'};
    static const char digits[] = "0123456789abcdef";
    if (letters[byte] != '\0') {
        return mempcpy(to, (char[]){'\\', letters[byte]}, 2);
    }
    return mempcpy(to, (char[]){'\\', 'u', '0', '0', digits[byte >> 4], digits[byte & 15]}, ESCAPE_BYTES_MAX);
}

/* Returns the end of what it has written. Many logs are full of quotes, so a quote takes no branch. */
static inline char *put_escaped(char *to, const uint8_t *bytes, size_t length)
{
    static const uint8_t backslashes[256] = {['"'] = 1, ['\\'] = 1};
    for (size_t i = 0; i < length; i++) {
        const uint8_t byte = bytes[i];
        if (__builtin_expect(byte < 0x20, false)) {
            to = put_control(to, byte);
            continue;
        }
        *to = '\\';
        to += backslashes[byte];
        *to++ = (char)byte;
    }
    return to;
}

void json_add_escaped(struct buffer *text, const void *bytes, size_t length)
{
    const uint8_t *at = bytes;
    while (length > 0) {
        size_t left = MIN(length, PART_BYTES);
        char *to = buffer_reserve(text, left * ESCAPE_BYTES_MAX);
        if (to == nullptr) {
            return;
        }
        length -= left;
        for (byte_vector next; left >= sizeof next; at += sizeof next, left -= sizeof next) {
            memcpy(&next, at, sizeof next);
            to = needs_no_escape(next) ? mempcpy(to, &next, sizeof next) : put_escaped(to, at, sizeof next);
        }
        text->length = (size_t)(put_escaped(to, at, left) - text->chars);
        at += left;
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
