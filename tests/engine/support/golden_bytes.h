/*
 * golden_bytes.h - what the encoders of engine/format are compared with: bytes that a program made from docs/internals/format.md
 * which shares nothing with the engine. They change only with the format's version.
 */
#ifndef WALRUS_TESTS_GOLDEN_BYTES_H
#define WALRUS_TESTS_GOLDEN_BYTES_H

#include "temp_log.h"

#define LOG_ID UINT64_C(0x1122334455667788)
#define NODE_ID UINT64_C(0x2122232425262728)
#define TIME_NS UINT64_C(0x18d0c0b0a0908070)
#define SALT UINT64_C(0xfeedfacecafebeef)

static inline size_t from_hex(const char *hex, uint8_t *bytes)
{
    size_t size = strlen(hex) / 2;
    for (size_t i = 0; i < size; i++) {
        unsigned value = 0;
        assert_int_equal(sscanf(hex + 2 * i, "%2x", &value), 1);
        bytes[i] = (uint8_t)value;
    }
    return size;
}

static inline void assert_hex(const uint8_t *bytes, size_t size, const char *hex)
{
    uint8_t wanted[4096];
    assert_int_equal(size, strlen(hex) / 2);
    from_hex(hex, wanted);
    assert_memory_equal(bytes, wanted, size);
}

#endif
