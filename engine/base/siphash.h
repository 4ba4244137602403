/* siphash.h - SipHash-1-3 with 128 bits of output (Aumasson and Bernstein, "SipHash: a fast short-input PRF", 2012). */
#ifndef WALRUS_BASE_SIPHASH_H
#define WALRUS_BASE_SIPHASH_H

#include <stddef.h>
#include <stdint.h>

/* A key or a hash. As bytes, `low` comes first, and both are little-endian. */
struct bits128 {
    uint64_t low, high;
};

struct bits128 siphash(struct bits128 key, const void *data, size_t length);

#define SIPHASH_LANES 4U /* so many hashes can be computed at once */

struct siphash_input {
    struct bits128 key;
    const uint8_t *bytes;
    size_t length;
};

/* The same hashes, but faster if neighbors have similar lengths. */
void siphash_many(const struct siphash_input *inputs, size_t count, struct bits128 *hashes);

#endif
