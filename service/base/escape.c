#include "service/base/escape.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

size_t utf8_character_length(const void *bytes, size_t length)
{
    const uint8_t *at = bytes;
    static const struct {
        uint8_t mask, lead, length;
        uint32_t least;
    } forms[] = {{0x80, 0x00, 1, 0}, {0xe0, 0xc0, 2, 0x80}, {0xf0, 0xe0, 3, 0x800}, {0xf8, 0xf0, 4, 0x10000}};
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        if ((at[0] & forms[i].mask) != forms[i].lead) {
            continue;
        }
        if (length < forms[i].length) {
            return 0;
        }
        uint32_t value = at[0] & (uint8_t)~forms[i].mask;
        for (size_t k = 1; k < forms[i].length; k++) {
            if ((at[k] & 0xc0) != 0x80) {
                return 0;
            }
            value = value << 6 | (at[k] & 0x3f);
        }
        bool allowed = value >= forms[i].least && value <= 0x10ffff && (value < 0xd800 || value > 0xdfff);
        return allowed ? forms[i].length : 0;
    }
    return 0;
}

/* Length of the run of ASCII that begins here, eight bytes at a time. */
static size_t ascii_length(const uint8_t *at, size_t left)
{
    size_t done = 0;
    while (left - done >= 8) {
        uint64_t word;
        memcpy(&word, at + done, sizeof word);
        if ((word & UINT64_C(0x8080808080808080)) != 0) {
            break;
        }
        done += 8;
    }
    while (done < left && at[done] < 0x80) {
        done++;
    }
    return done;
}

bool utf8_is_valid(const void *bytes, size_t length)
{
    const uint8_t *at = bytes;
    size_t left = length;
    while (left > 0) {
        size_t step = ascii_length(at, left);
        if (step == 0) {
            step = utf8_character_length(at, left);
        }
        if (step == 0) {
            return false;
        }
        at += step;
        left -= step;
    }
    return true;
}

/* U+202A to U+202E and U+2066 to U+2069 change the direction of the text after them. */
static bool changes_direction(const uint8_t at[3])
{
    return at[0] == 0xe2 &&
           ((at[1] == 0x80 && at[2] >= 0xaa && at[2] <= 0xae) || (at[1] == 0x81 && at[2] >= 0xa6 && at[2] <= 0xa9));
}

/* The length of the character that starts here, or 0 if its first byte must be escaped. */
static size_t printable_length(const uint8_t *at, size_t left)
{
    if (at[0] < 0x80) {
        return at[0] >= 0x20 && at[0] != 0x7f ? 1 : 0;
    }
    size_t length = utf8_character_length(at, left);
    bool is_control = (length == 2 && at[0] == 0xc2 && at[1] < 0xa0) || (length == 3 && changes_direction(at));
    return is_control ? 0 : length;
}

size_t escape_plain_length(const void *bytes, size_t length)
{
    size_t done = 0;
    while (done < length) {
        size_t step = printable_length((const uint8_t *)bytes + done, length - done);
        if (step == 0) {
            break;
        }
        done += step;
    }
    return done;
}

static void add(struct buffer *text, const void *bytes, size_t length, bool keep_layout)
{
    const uint8_t *at = bytes;
    while (length > 0) {
        size_t step = escape_plain_length(at, length);
        if (step == 0 && keep_layout && (at[0] == '\n' || at[0] == '\t')) {
            step = 1;
        }
        if (step > 0) {
            buffer_append(text, at, step);
        } else {
            buffer_printf(text, "\\x%02x", at[0]);
            step = 1;
        }
        at += step;
        length -= step;
    }
}

void escape_add(struct buffer *text, const void *bytes, size_t length)
{
    add(text, bytes, length, false);
}

void escape_add_lines(struct buffer *text, const void *bytes, size_t length)
{
    add(text, bytes, length, true);
}

const char *escape_string(const char *string, char *buffer, size_t size)
{
    const uint8_t *at = (const uint8_t *)string;
    size_t left = strlen(string);
    size_t used = 0;
    while (left > 0) {
        size_t step = printable_length(at, left);
        size_t shown = step > 0 ? step : 4;
        if (used + shown >= size) {
            break;
        }
        if (step > 0) {
            memcpy(buffer + used, at, step);
        } else {
            (void)snprintf(buffer + used, size - used, "\\x%02x", at[0]);
            step = 1;
        }
        used += shown;
        at += step;
        left -= step;
    }
    buffer[used] = '\0';
    return buffer;
}

void unescape_percent(char *text)
{
    char *end = text;
    for (const char *at = text; *at != '\0'; at++) {
        if (*at == '%' && strspn(at + 1, "0123456789ABCDEF") >= 2) {
            *end++ = (char)strtol((char[]){at[1], at[2], '\0'}, nullptr, 16);
            at += 2;
        } else {
            *end++ = *at;
        }
    }
    *end = '\0';
}
