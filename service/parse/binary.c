#include "service/parse/binary.h"

#include <stdint.h>
#include <string.h>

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
    /* Byte order marks. A newline has several bytes in these encodings. */
    SIGNATURE("UTF-32", 0, "\xff\xfe\0\0"),
    SIGNATURE("UTF-32", 0, "\0\0\xfe\xff"),
    SIGNATURE("UTF-16", 0, "\xff\xfe"),
    SIGNATURE("UTF-16", 0, "\xfe\xff"),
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

bool binary_is_likely(const void *data, size_t length)
{
    return length > 0 && memchr(data, 0, length) != NULL;
}
