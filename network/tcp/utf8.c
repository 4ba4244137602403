#include "network/tcp/utf8.h"

#include "service/base/escape.h"

size_t utf8_valid_prefix(const uint8_t *bytes, size_t size)
{
    size_t at = 0;
    for (size_t step = 1; at < size && step > 0; at += step) {
        if (size - at >= 8 && (wire_load64(bytes + at) & UINT64_C(0x8080808080808080)) == 0)
            step = 8;
        else
            step = utf8_character_length(bytes + at, size - at);
    }
    return at;
}

static bool is_space(uint32_t c)
{
    return (c >= 9 && c <= 13) || c == 0x20 || c == 0x85 || c == 0xa0 || c == 0x1680 || (c >= 0x2000 && c <= 0x200a) ||
           c == 0x2028 || c == 0x2029 || c == 0x202f || c == 0x205f || c == 0x3000;
}

size_t utf8_trim_end(const uint8_t *bytes, size_t size)
{
    while (size > 0) {
        size_t start = size - 1;
        while (start > 0 && (bytes[start] & 0xc0) == 0x80)
            start--;
        uint32_t character = size - start == 1 ? bytes[start] : bytes[start] & (0x7fU >> (size - start));
        for (size_t i = start + 1; i < size; i++)
            character = character << 6 | (bytes[i] & 0x3fU);
        if (!is_space(character))
            break;
        size = start;
    }
    return size;
}

void utf8_put_lossy(struct buffer *to, const uint8_t *bytes, size_t size)
{
    for (size_t at = 0; at < size; at++) {
        size_t valid = utf8_valid_prefix(bytes + at, size - at);
        buffer_append(to, bytes + at, valid);
        at += valid;
        if (at < size)
            buffer_append(to, "\xef\xbf\xbd", 3);
    }
}
