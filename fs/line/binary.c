#include "fs/line/binary.h"

#include <stdint.h>
#include <string.h>

/* Text uses a few control characters as separators, but not many different ones, and no long run of zeros. */
#define CONTROL_KINDS_MAX 4
#define BYTES_PER_CONTROL 32U /* or it has so many bytes for each; random data has about 14 */
#define ZERO_RUN_MAX 7U
/* Wide text may have one unlikely unit in so many, such as a character for private use. */
#define UNITS_PER_UNLIKELY 32U

struct signature {
    const char *format;
    size_t offset;
    const char *bytes;
    size_t length;
};

#define SIGNATURE(format, offset, bytes)                                                                               \
    {                                                                                                                  \
        format, offset, bytes, sizeof(bytes) - 1                                                                       \
    }

/* No line of text may begin with one of these. So formats whose signature is a plain word are missing. */
static const struct signature signatures[] = {
    SIGNATURE("gzip", 0, "\x1f\x8b\x08"),
    SIGNATURE("compress", 0, "\x1f\x9d\x90"),
    SIGNATURE("xz", 0, "\xfd\x37zXZ\0"),
    SIGNATURE("lzma", 0, "\x5d\0\0\x80\0\xff\xff\xff\xff"),
    SIGNATURE("zstd", 0, "\x28\xb5\x2f\xfd"),
    SIGNATURE("zstd", 0, "\x50\x2a\x4d\x18"),          /* pzstd begins with a skippable frame */
    SIGNATURE("bzip2", 4, "\x17\x72\x45\x38\x50\x90"), /* of an empty file */
    SIGNATURE("lz4", 0, "\x04\x22\x4d\x18"),
    SIGNATURE("lzip", 0, "LZIP\x01"),
    SIGNATURE("lzop", 0, "\x89LZO\0"),
    SIGNATURE("snappy", 0, "\xff\x06\0\0sNaPpY"),
    SIGNATURE("zip", 0, "PK\x03\x04"),
    SIGNATURE("7z", 0, "7z\xbc\xaf\x27\x1c"),
    SIGNATURE("rar", 0, "Rar!\x1a\x07"),
    SIGNATURE("tar", 257, "ustar\0\x30\x30"),
    SIGNATURE("tar", 257, "ustar  \0"),
    SIGNATURE("ELF", 0, "\177ELF"),
    SIGNATURE("WebAssembly", 0, "\0asm\x01\0"),
    SIGNATURE("PNG", 0, "\x89PNG\r\n\x1a\n"),
    SIGNATURE("JPEG", 0, "\xff\xd8\xff\xe0"),
    SIGNATURE("JPEG", 0, "\xff\xd8\xff\xe1"),
    SIGNATURE("JPEG", 0, "\xff\xd8\xff\xdb"),
    SIGNATURE("SQLite", 0, "SQLite format 3\0"),
    SIGNATURE("Parquet", 0, "PAR1\x15"),
    SIGNATURE("Avro", 0, "Obj\x01\x04\x14"),
    SIGNATURE("Avro", 0, "Obj\x01\x04\x16"),
    SIGNATURE("Avro", 0, "Obj\x01\x02\x16"),
    SIGNATURE("pcap", 0, "\xd4\xc3\xb2\xa1\x02\0"),
    SIGNATURE("pcap", 0, "\x4d\x3c\xb2\xa1\x02\0"),
    SIGNATURE("pcapng", 8, "\x4d\x3c\x2b\x1a\x01\0"),
};

/* Its signature is printable. But after the block's checksum comes a number below 900,000, whose first byte is not. */
static bool is_bzip2(const uint8_t *bytes, size_t length)
{
    return length > 14 && memcmp(bytes, "BZh", 3) == 0 && memcmp(bytes + 4, "1AY&SY", 6) == 0 && bytes[14] < 7;
}

const char *binary_format_of(const void *data, size_t length)
{
    const char *bytes = data;
    if (is_bzip2(data, length)) {
        return "bzip2";
    }
    for (size_t i = 0; i < sizeof signatures / sizeof signatures[0]; i++) {
        const struct signature *signature = &signatures[i];
        if (length >= signature->offset + signature->length && bytes[signature->offset] == signature->bytes[0] &&
            memcmp(bytes + signature->offset, signature->bytes, signature->length) == 0) {
            return signature->format;
        }
    }
    return NULL;
}

/* Terminals and ISO 2022 use BEL to SI, and ESC. EBCDIC has its tab, newline and backspace elsewhere. */
static bool is_rare_control(uint32_t code)
{
    const uint32_t usual = 0xff80U | 1U << 0x1b | 1U << 0x05 | 1U << 0x15 | 1U << 0x16;
    return code < ' ' && (usual & 1U << code) == 0;
}

static bool may_be_narrow_text(const uint8_t *bytes, size_t length)
{
    uint32_t kinds = 0;
    size_t control_count = 0;
    size_t zero_run = 0;
    for (size_t i = 0; i < length; i++) {
        zero_run = bytes[i] == 0 ? zero_run + 1 : 0;
        if (zero_run > ZERO_RUN_MAX) {
            return false;
        }
        if (is_rare_control(bytes[i])) {
            kinds |= 1U << bytes[i];
            control_count++;
        }
    }
    return __builtin_popcount(kinds) <= CONTROL_KINDS_MAX || control_count <= length / BYTES_PER_CONTROL;
}

struct wide_text {
    const uint8_t *bytes;
    size_t unit_count;
    size_t unit_bytes;
    bool is_big_endian;
};

static uint32_t unit_at(const struct wide_text *text, size_t index)
{
    const uint8_t *bytes = text->bytes + index * text->unit_bytes;
    uint32_t unit = 0;
    for (size_t i = 0; i < text->unit_bytes; i++) {
        unit = unit << 8 | bytes[text->is_big_endian ? i : text->unit_bytes - 1 - i];
    }
    return unit;
}

static bool is_likely_unit(const struct wide_text *text, size_t index)
{
    enum { HIGH_SURROGATE = 0xd800, LOW_SURROGATE = 0xdc00 };
    uint32_t unit = unit_at(text, index);
    if (unit >= HIGH_SURROGATE && unit < LOW_SURROGATE) {
        return index + 1 == text->unit_count || unit_at(text, index + 1) >> 10 == LOW_SURROGATE >> 10;
    }
    if (unit >> 10 == LOW_SURROGATE >> 10) {
        return index == 0 || unit_at(text, index - 1) >> 10 == HIGH_SURROGATE >> 10;
    }
    bool is_private = unit >= 0xe000 && unit <= 0xf8ff;
    return !is_private && !is_rare_control(unit) && unit != 0xffff && unit <= 0x10ffff;
}

static bool is_likely_text(const struct wide_text *text)
{
    size_t unlikely_count = 0;
    for (size_t i = 0; i < text->unit_count; i++) {
        unlikely_count += !is_likely_unit(text, i);
    }
    return unlikely_count <= text->unit_count / UNITS_PER_UNLIKELY;
}

static bool may_be_wide_text(const uint8_t *bytes, size_t length, size_t unit_bytes)
{
    for (size_t shift = 0; shift < unit_bytes && shift < length; shift++) {
        const struct wide_text little = {bytes + shift, (length - shift) / unit_bytes, unit_bytes, false};
        const struct wide_text big = {little.bytes, little.unit_count, unit_bytes, true};
        if (is_likely_text(&little) || is_likely_text(&big)) {
            return true;
        }
    }
    return false;
}

bool binary_is_likely(const void *data, size_t length)
{
    if (length > BINARY_SAMPLE_BYTES) {
        length = BINARY_SAMPLE_BYTES;
    }
    return !may_be_narrow_text(data, length) && !may_be_wide_text(data, length, 2) &&
           !may_be_wide_text(data, length, 4);
}
