#include "service/parse/binary.h"

#include <stdint.h>
#include <string.h>
#include <sys/param.h>

/* Text uses a few control characters as separators, but not many different ones, and no long run of zeros. */
#define CONTROL_KINDS_MAX 4
#define BYTES_PER_CONTROL 32U /* or it has so many bytes for each; random data has about 14 */
#define ZERO_RUN_MAX 7U
/* Wide text may have one unlikely unit in so many, and one stray unit unless it is very short. */
#define UNITS_PER_UNLIKELY 32U
#define UNITS_FOR_STRAY 4U
#define SCRIPT_UNITS 0x180U /* the size of Ethiopic, which has more letters than most */
/* Fewer bytes can be the rest of a wide character, and a stray one. */
#define JUDGED_BYTES_MIN 8U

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

/* The rare control characters of some text. The sets have one bit for each code. */
struct controls {
    size_t count;
    uint32_t kinds;
    uint32_t families;
    uint32_t repeated_families;
};

/* SOH, STX and ETX are used together, and so are the four separators of ASCII. */
static uint32_t family_of(uint32_t code)
{
    enum { SOH = 1, ETX = 3, FS = 0x1c };
    if (code >= SOH && code <= ETX) {
        return SOH;
    }
    return code >= FS ? FS : code;
}

static void add_control(struct controls *controls, uint32_t code)
{
    uint32_t family = 1U << family_of(code);
    controls->count++;
    controls->kinds |= 1U << code;
    controls->repeated_families |= controls->families & family;
    controls->families |= family;
}

static bool has_one_family(const struct controls *controls)
{
    return __builtin_popcount(controls->families) <= 1;
}

/* 0 if these bytes do not begin with a character of UTF-8. */
static size_t utf8_length(const uint8_t *bytes, size_t length)
{
    if (bytes[0] < 0x80) {
        return 1;
    }
    size_t wanted = 2U + (bytes[0] >= 0xe0) + (bytes[0] >= 0xf0);
    if (bytes[0] < 0xc2 || bytes[0] > 0xf4 || wanted > length) {
        return 0;
    }
    for (size_t i = 1; i < wanted; i++) {
        if (bytes[i] >> 6 != 2) {
            return 0;
        }
    }
    return wanted;
}

/* Western text in any encoding is, and so is UTF-8 with a few wrong bytes. Of random bytes, nearly half are wrong. */
static bool is_mostly_utf8(const uint8_t *bytes, size_t length)
{
    size_t wrong_count = 0;
    for (size_t i = 0; i < length;) {
        size_t character_bytes = utf8_length(bytes + i, length - i);
        wrong_count += character_bytes == 0;
        i += MAX(character_bytes, 1);
    }
    return wrong_count <= length / 4;
}

/* Every other byte is a letter in some code page, so only the control characters can tell. */
static bool may_be_narrow_text(const uint8_t *bytes, size_t length)
{
    struct controls controls = {0};
    size_t zero_run = 0;
    for (size_t i = 0; i < length; i++) {
        zero_run = bytes[i] == 0 ? zero_run + 1 : 0;
        if (zero_run > ZERO_RUN_MAX) {
            return false;
        }
        if (is_rare_control(bytes[i])) {
            add_control(&controls, bytes[i]);
        }
    }
    if (has_one_family(&controls)) {
        return true;
    }
    const bool is_utf8 = is_mostly_utf8(bytes, length);
    const size_t bytes_per_control = is_utf8 ? BYTES_PER_CONTROL : 2 * BYTES_PER_CONTROL;
    if (controls.count <= length / bytes_per_control) {
        return true;
    }
    if (__builtin_popcount(controls.kinds) > CONTROL_KINDS_MAX || controls.count > length / 2) {
        return false;
    }
    /* Separators come again. One control character that does not is a stray. */
    return is_utf8 || __builtin_popcount(controls.families & ~controls.repeated_families) <= 1;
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

/* These also stand alone among the characters of another block: Latin, symbols, and the scripts of East Asia. */
static bool is_common_unit(uint32_t unit)
{
    static const struct {
        uint32_t first;
        uint32_t last;
    } ranges[] = {{0, 0xff},        {0x1e00, 0x1eff}, {0x2000, 0x27ff}, {0x3000, 0x33ff},
                  {0x4e00, 0x9fff}, {0xac00, 0xd7a3}, {0xfe00, 0xfffd}, {0x10000, 0x3ffff}};
    for (size_t i = 0; i < sizeof ranges / sizeof ranges[0]; i++) {
        if (unit >= ranges[i].first && unit <= ranges[i].last) {
            return true;
        }
    }
    return false;
}

/* The letters of other scripts come in words, or next to ASCII. */
static bool fits_beside(uint32_t unit, uint32_t neighbour)
{
    if (((unit | neighbour) & 0xff) == 0) { /* small numbers, read from the wrong byte on */
        return false;
    }
    return neighbour < 0x7f || MAX(unit, neighbour) - MIN(unit, neighbour) < SCRIPT_UNITS;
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
    if (unit == 0xffff || unit > 0x10ffff || (unit != 0 && (unit & 0xffff) == 0)) {
        return false;
    }
    return is_common_unit(unit) || (index > 0 && fits_beside(unit, unit_at(text, index - 1))) ||
           (index + 1 < text->unit_count && fits_beside(unit, unit_at(text, index + 1)));
}

static bool are_separators(const struct controls *controls, size_t unit_count)
{
    bool has_zeros = (controls->kinds & 1U) != 0 && controls->count > 1;
    if (has_one_family(controls) && !has_zeros) {
        return controls->count < unit_count;
    }
    return __builtin_popcount(controls->kinds) <= CONTROL_KINDS_MAX && 2 * controls->count < unit_count;
}

static bool is_likely_text(const struct wide_text *text)
{
    struct controls controls = {0};
    size_t unlikely_count = 0;
    for (size_t i = 0; i < text->unit_count; i++) {
        if (is_rare_control(unit_at(text, i))) {
            add_control(&controls, unit_at(text, i));
        }
        unlikely_count += !is_likely_unit(text, i);
    }
    if (!are_separators(&controls, text->unit_count)) {
        unlikely_count += controls.count;
    }
    size_t stray_count = text->unit_count >= UNITS_FOR_STRAY;
    return text->unit_count > 0 && unlikely_count <= MAX(stray_count, text->unit_count / UNITS_PER_UNLIKELY);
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
    if (length < JUDGED_BYTES_MIN) {
        return false;
    }
    if (length > BINARY_SAMPLE_BYTES) {
        length = BINARY_SAMPLE_BYTES;
    }
    return !may_be_narrow_text(data, length) && !may_be_wide_text(data, length, 2) &&
           !may_be_wide_text(data, length, 4);
}
