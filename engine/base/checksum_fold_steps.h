/*
 * checksum_fold_steps.h - the steps of checksum_fold.h, inline: for checksum_fold.c, and for loops over many entries
 * that are built a second time for processors with registers of 64 bytes (crc32c_copy_by_64()).
 */
#ifndef WALRUS_BASE_CHECKSUM_FOLD_STEPS_H
#define WALRUS_BASE_CHECKSUM_FOLD_STEPS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/checksum_short.h"

#if defined(__x86_64__)
#define CHECKSUM_HAS_FOLD_STEPS 1

#include <immintrin.h>

#define BY_32 __attribute__((target("avx2,vpclmulqdq,pclmul,sse4.2")))
#define BY_64 __attribute__((target("avx512f,avx2,vpclmulqdq,pclmul,sse4.2")))
/* So that there is one of it that copies and one that does not. */
#define INLINE static inline __attribute__((always_inline))
/* As many bytes as multiplications can be under way at once. */
#define STEP_BYTES 128u
#define BY_64_MIN_BYTES 64u

/*
 * What carries 128 bits forward by a distance: x^(distance - 32) for their upper and x^(distance + 32) for their lower
 * half, modulo the checksum's polynomial, bits reversed, one to the left.
 */
struct carry {
    uint64_t lower, upper;
};
static const struct carry over_1024_bits = {0x06992cea2, 0x00d3b6092};
static const struct carry over_768_bits = {0x1c1733996, 0x102f9b8a2};
static const struct carry over_512_bits = {0x0740eef02, 0x09e4addf8};
static const struct carry over_256_bits = {0x1384aa63a, 0x0ba4fc28e};

/* The same for distances of whole bytes: checksum_powers[i] is of 8 * (i - 4). */
extern const uint64_t checksum_powers[STEP_BYTES + 8];

static inline struct carry over_bytes(size_t distance)
{
    return (struct carry){.lower = checksum_powers[distance + 8], .upper = checksum_powers[distance]};
}

/* STEP_BYTES bytes from `count` on: the last `count` of them are set. */
extern const uint8_t checksum_last_ones[2 * STEP_BYTES];

/* ---- registers of 32 bytes ---- */

BY_32 INLINE __m256i load_32(const uint8_t *from)
{
    return _mm256_loadu_si256((const void *)from);
}

/* Takes 32 bytes, and leaves a copy if that is wanted. */
BY_32 INLINE __m256i take_32(uint8_t *to, const uint8_t *from)
{
    __m256i bytes = load_32(from);
    if (to)
        _mm256_storeu_si256((void *)to, bytes);
    return bytes;
}

/* Carries `bytes` forward onto `onto`. */
BY_32 INLINE __m256i fold_32(__m256i bytes, struct carry by, __m256i onto)
{
    __m256i carry = _mm256_set_epi64x((int64_t)by.upper, (int64_t)by.lower, (int64_t)by.upper, (int64_t)by.lower);
    return _mm256_xor_si256(onto, _mm256_xor_si256(_mm256_clmulepi64_epi128(bytes, carry, 0x00),
                                                   _mm256_clmulepi64_epi128(bytes, carry, 0x11)));
}

BY_32 INLINE uint32_t finish_32(__m256i bytes)
{
    uint64_t state = _mm_crc32_u64(0, (uint64_t)_mm256_extract_epi64(bytes, 0));
    state = _mm_crc32_u64(state, (uint64_t)_mm256_extract_epi64(bytes, 1));
    state = _mm_crc32_u64(state, (uint64_t)_mm256_extract_epi64(bytes, 2));
    return (uint32_t)_mm_crc32_u64(state, (uint64_t)_mm256_extract_epi64(bytes, 3));
}

static inline uint8_t *behind(uint8_t *to, size_t bytes)
{
    return to ? to + bytes : NULL;
}

BY_32 INLINE uint32_t all_by_32(uint32_t state, uint8_t *to, const uint8_t *from, size_t size)
{
    size_t rest = size % STEP_BYTES;
    const uint8_t *end = from + size - rest, *ones = checksum_last_ones + rest;
    __m256i a = _mm256_xor_si256(take_32(to, from), _mm256_set_epi64x(0, 0, 0, state));
    __m256i b = take_32(behind(to, 32), from + 32);
    __m256i c = take_32(behind(to, 64), from + 64);
    __m256i d = take_32(behind(to, 96), from + 96);
    while ((from += STEP_BYTES) < end) {
        to = behind(to, STEP_BYTES);
        a = fold_32(a, over_1024_bits, take_32(to, from));
        b = fold_32(b, over_1024_bits, take_32(behind(to, 32), from + 32));
        c = fold_32(c, over_1024_bits, take_32(behind(to, 64), from + 64));
        d = fold_32(d, over_1024_bits, take_32(behind(to, 96), from + 96));
    }
    /* The last STEP_BYTES again, of which all but the rest are in the sum already. */
    from -= STEP_BYTES - rest;
    to = behind(to, rest);
    a = fold_32(a, over_bytes(rest), _mm256_and_si256(take_32(to, from), load_32(ones)));
    b = fold_32(b, over_bytes(rest), _mm256_and_si256(take_32(behind(to, 32), from + 32), load_32(ones + 32)));
    c = fold_32(c, over_bytes(rest), _mm256_and_si256(take_32(behind(to, 64), from + 64), load_32(ones + 64)));
    d = fold_32(d, over_bytes(rest), _mm256_and_si256(take_32(behind(to, 96), from + 96), load_32(ones + 96)));
    return finish_32(fold_32(a, over_768_bits, fold_32(b, over_512_bits, fold_32(c, over_256_bits, d))));
}

/* ---- registers of 64 bytes ---- */

BY_64 INLINE __m512i load_64(const uint8_t *from)
{
    return _mm512_loadu_si512(from);
}

BY_64 INLINE __m512i take_64(uint8_t *to, const uint8_t *from)
{
    __m512i bytes = load_64(from);
    if (to)
        _mm512_storeu_si512(to, bytes);
    return bytes;
}

BY_64 INLINE __m512i fold_64(__m512i bytes, struct carry by, __m512i onto)
{
    __m512i carry = _mm512_broadcast_i32x4(_mm_set_epi64x((int64_t)by.upper, (int64_t)by.lower));
    enum { XOR_OF_THREE = 0x96 }; /* without optimisation a constant object is no immediate */
    return _mm512_ternarylogic_epi64(_mm512_clmulepi64_epi128(bytes, carry, 0x00),
                                     _mm512_clmulepi64_epi128(bytes, carry, 0x11), onto, XOR_OF_THREE);
}

BY_64 INLINE __m512i first_64(uint32_t state, uint8_t *to, const uint8_t *from)
{
    return _mm512_xor_si512(take_64(to, from), _mm512_zextsi128_si512(_mm_cvtsi32_si128((int)state)));
}

BY_64 INLINE uint32_t finish_64(__m512i bytes)
{
    return finish_32(fold_32(_mm512_castsi512_si256(bytes), over_256_bits, _mm512_extracti64x4_epi64(bytes, 1)));
}

/* 64 to 127 bytes. */
BY_64 INLINE uint32_t few_by_64(uint32_t state, uint8_t *to, const uint8_t *from, size_t size)
{
    size_t rest = size - 64;
    __m512i a = first_64(state, to, from);
    __m512i last = take_64(behind(to, rest), from + rest);
    return finish_64(fold_64(a, over_bytes(rest), _mm512_and_si512(last, load_64(checksum_last_ones + 64 + rest))));
}

BY_64 INLINE uint32_t all_by_64(uint32_t state, uint8_t *to, const uint8_t *from, size_t size)
{
    if (size < STEP_BYTES)
        return few_by_64(state, to, from, size);
    size_t rest = size % STEP_BYTES;
    const uint8_t *end = from + size - rest, *ones = checksum_last_ones + rest;
    __m512i a = first_64(state, to, from);
    __m512i b = take_64(behind(to, 64), from + 64);
    while ((from += STEP_BYTES) < end) {
        to = behind(to, STEP_BYTES);
        a = fold_64(a, over_1024_bits, take_64(to, from));
        b = fold_64(b, over_1024_bits, take_64(behind(to, 64), from + 64));
    }
    from -= STEP_BYTES - rest;
    to = behind(to, rest);
    a = fold_64(a, over_bytes(rest), _mm512_and_si512(take_64(to, from), load_64(ones)));
    b = fold_64(b, over_bytes(rest), _mm512_and_si512(take_64(behind(to, 64), from + 64), load_64(ones + 64)));
    return finish_64(fold_64(a, over_512_bits, b));
}

/* Who has the wide registers has all of the narrow ones. */
static inline bool works_by_64(void)
{
    return __builtin_cpu_supports("vpclmulqdq") && __builtin_cpu_supports("avx512f");
}

#endif

#endif
