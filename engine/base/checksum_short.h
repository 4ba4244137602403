/*
 * checksum_short.h - CRC32C of a few bytes by the processor's instruction (SSE 4.2), for checksum.h alone.
 *
 * Inline, because a line of a log takes some twenty of these instructions, and the calls around them took longer. As
 * assembly, because the compiler inlines its intrinsics only into code that is built for such processors alone.
 * A state is a checksum that is not inverted yet.
 */
#ifndef WALRUS_BASE_CHECKSUM_SHORT_H
#define WALRUS_BASE_CHECKSUM_SHORT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/bytes.h"

#if defined(__x86_64__)
#define CHECKSUM_HAS_SHORT 1

/* Nothing below may be called where it does not. */
static inline bool checksum_short_works(void)
{
    return __builtin_expect(__builtin_cpu_supports("sse4.2") != 0, 1);
}

/* Whether so many bytes are for checksum_short(): else folding is faster (checksum_fold.h). */
static inline bool checksum_is_short(size_t size)
{
    bool folds_by_64 = __builtin_cpu_supports("avx512f") && __builtin_cpu_supports("vpclmulqdq");
    return size < (folds_by_64 ? 64u : 256u) && checksum_short_works();
}

/* Volatile, or the compiler might move it before the question whether it works. */
static inline uint64_t checksum_step_8(uint64_t state, uint64_t bytes)
{
    __asm__ volatile("crc32q %1, %0" : "+r"(state) : "rm"(bytes));
    return state;
}

static inline uint32_t checksum_step_4(uint32_t state, uint32_t bytes)
{
    __asm__ volatile("crc32l %1, %0" : "+r"(state) : "rm"(bytes));
    return state;
}

static inline uint32_t checksum_step_1(uint32_t state, uint8_t byte)
{
    __asm__ volatile("crc32b %1, %0" : "+r"(state) : "rm"(byte));
    return state;
}

/* The state after `size` more bytes, which are copied to `to` unless that is NULL. */
static inline __attribute__((always_inline)) uint32_t checksum_short(uint32_t before, uint8_t *to, const uint8_t *from,
                                                                     size_t size)
{
    if (size < 8) {
        for (size_t i = 0; i < size; i++) {
            before = checksum_step_1(before, from[i]);
            if (to)
                to[i] = from[i];
        }
        return before;
    }
    uint64_t state = before;
    size_t at = 0;
    for (; at + 32 <= size; at += 32) {
        state = checksum_step_8(checksum_step_8(state, load_le64(from + at)), load_le64(from + at + 8));
        state = checksum_step_8(checksum_step_8(state, load_le64(from + at + 16)), load_le64(from + at + 24));
        if (to)
            memcpy(to + at, from + at, 32);
    }
    for (; at + 8 <= size; at += 8) {
        state = checksum_step_8(state, load_le64(from + at));
        if (to)
            memcpy(to + at, from + at, 8);
    }
    /* The last 0 to 7 bytes are one step, with no branch that the processor could guess wrongly: zeros before them
     * leave a state of 0 as it is, and of the real state what they do not reach is only shifted. */
    uint64_t last = load_le64(from + size - 8);
    unsigned bits = size % 8 * 8;
    if (to)
        store_le64(to + size - 8, last);
    return (uint32_t)(checksum_step_8(0, (last & ~(UINT64_MAX >> bits)) ^ (state << 1 << (63 - bits))) ^ state >> bits);
}
#endif

#endif
