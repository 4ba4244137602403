/*
 * checksum.h - CRC32C (Castagnoli), as in iSCSI (RFC 3720): the only checksum of the format.
 */
#ifndef WALRUS_BASE_CHECKSUM_H
#define WALRUS_BASE_CHECKSUM_H

#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/checksum_short.h"

/*
 * Checksum of bytes that follow bytes whose checksum is `crc` (0 for none): crc32c(crc32c(0, a), b) is the
 * checksum of a then b. Thread-safe.
 */
uint32_t crc32c(uint32_t crc, const void *data, size_t size);

/* What crc32c_copy() does not do inline. */
uint32_t crc32c_copy_long(uint32_t crc, void *to, const void *data, size_t size);

/* As crc32c(), and copies the bytes, in one pass over them where that is faster. */
static inline __attribute__((always_inline, nonnull(2))) uint32_t crc32c_copy(uint32_t crc, void *to, const void *data,
                                                                              size_t size)
{
#ifdef CHECKSUM_HAS_SHORT
    if (checksum_is_short(size))
        return ~checksum_short(~crc, to, data, size);
#endif
    return crc32c_copy_long(crc, to, data, size);
}

/* crc32c() of these values' 28 bytes, little-endian, which need not be in memory. */
static inline uint32_t crc32c_28(uint32_t crc, uint32_t a, uint64_t b, uint64_t c, uint64_t d)
{
#ifdef CHECKSUM_HAS_SHORT
    if (checksum_short_works())
        return ~(uint32_t)checksum_step_8(checksum_step_8(checksum_step_8(checksum_step_4(~crc, a), b), c), d);
#endif
    uint8_t bytes[28];
    store_le32(bytes, a);
    store_le64(bytes + 4, b);
    store_le64(bytes + 12, c);
    store_le64(bytes + 20, d);
    return crc32c(crc, bytes, sizeof(bytes));
}

/* crc32c() of the value's 4 bytes, little-endian. */
static inline uint32_t crc32c_4(uint32_t crc, uint32_t value)
{
#ifdef CHECKSUM_HAS_SHORT
    if (checksum_short_works())
        return ~checksum_step_4(~crc, value);
#endif
    uint8_t bytes[4];
    store_le32(bytes, value);
    return crc32c(crc, bytes, sizeof(bytes));
}

/*
 * Which one wrong bit, of `size` bytes at the end of what is summed, changes the checksum by `difference` (xor): its
 * number, from the lowest of the first byte on; size * 8 if none does.
 */
size_t crc32c_wrong_bit(uint32_t difference, size_t size);

#endif
