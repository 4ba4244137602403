/* checksum_wide.h - crc32c_copy() inlined, for processors with 64-byte registers. */
#ifndef WALRUS_BASE_CHECKSUM_WIDE_H
#define WALRUS_BASE_CHECKSUM_WIDE_H

#include "base/checksum.h"
#include "base/checksum_fold.h"
#include "base/checksum_fold_steps.h"

#ifdef CHECKSUM_HAS_FOLD_STEPS
/* crc32c_copy(), where works_by_64(), in a function that is marked BY_64. */
BY_64 __attribute__((nonnull(2))) static inline uint32_t crc32c_copy_by_64(uint32_t crc, void *to, const void *data,
                                                                           size_t size)
{
    if (size < BY_64_MIN_BYTES)
        return ~checksum_short(~crc, to, data, size);
    return size < CHECKSUM_FOLD_BYTES_MAX ? ~all_by_64(~crc, to, data, size) : crc32c_copy_long(crc, to, data, size);
}
#endif

#endif
