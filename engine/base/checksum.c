#include "base/checksum.h"

#include <string.h>

#include <isa-l/crc.h>

#include "base/checksum_fold.h"

#define POLYNOMIAL 0x82f63b78u  /* Castagnoli's, bits reversed */
#define LONGEST_CALL (1u << 30) /* the library takes the length as an int */

static const struct checksum_fold *fold_for(size_t size)
{
    return size < CHECKSUM_FOLD_BYTES_MAX ? checksum_fold_for(size) : NULL;
}

uint32_t crc32c_copy_long(uint32_t crc, void *to, const void *data, size_t size)
{
    const struct checksum_fold *fold = fold_for(size);

    if (fold)
        return ~fold->copy(~crc, to, data, size);
    if (size > 0)
        memcpy(to, data, size);
    return crc32c(crc, data, size);
}

uint32_t crc32c(uint32_t crc, const void *data, size_t size)
{
#ifdef CHECKSUM_HAS_SHORT
    if (checksum_is_short(size))
        return ~checksum_short(~crc, NULL, data, size);
#endif
    const struct checksum_fold *fold = fold_for(size);
    const uint8_t *p = data;
    uint32_t state = ~crc;

    if (fold)
        return ~fold->sum(state, p, size);
    while (size > 0) {
        size_t part = size < LONGEST_CALL ? size : LONGEST_CALL;
        /* The library declares the buffer without const but only reads it. */
        state = crc32_iscsi((unsigned char *)(uintptr_t)p, (int)part, state);
        p += part;
        size -= part;
    }
    return ~state;
}

/* The checksum is linear: the change by a bit is that by the bit behind it, shifted once more through the register. */
size_t crc32c_wrong_bit(uint32_t difference, size_t size)
{
    uint32_t change = POLYNOMIAL;
    for (size_t bit = size * 8; bit-- > 0; change = change >> 1 ^ (change & 1 ? POLYNOMIAL : 0)) {
        if (change == difference)
            return bit;
    }
    return size * 8;
}
