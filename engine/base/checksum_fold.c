#include "base/checksum_fold.h"

#include "base/checksum_fold_steps.h"

#ifdef CHECKSUM_HAS_FOLD_STEPS
const uint64_t checksum_powers[STEP_BYTES + 8] = {
    0x1ac21acfc, 0x1ba6df7f8, 0x17de12cbc, 0x1fbc72ac4, 0x100000000, 0x001000000, 0x000010000, 0x000000100, 0x105ec76f0,
    0x1f787f5f2, 0x1164eee86, 0x0a541927e, 0x0dd45aab8, 0x038116fac, 0x1eadc1de8, 0x068032cc8, 0x14cd00bd6, 0x0f43ed648,
    0x1ceba0d54, 0x1929d8130, 0x03171d430, 0x1353e4e94, 0x054075546, 0x162628bf0, 0x0f20c0dfe, 0x15a08aaae, 0x10a8574da,
    0x1bcd73a16, 0x132af814c, 0x108e60b1c, 0x05c15eeb4, 0x075d3f038, 0x0ba4fc28e, 0x12bd8bd6c, 0x12842f2fe, 0x05e3e92a0,
    0x0a2158b34, 0x1f237bdd4, 0x1105737f8, 0x17d4b167c, 0x1384aa63a, 0x15fd55dde, 0x17b18fd20, 0x1242ae0d2, 0x033ccbbbc,
    0x0ff6571a2, 0x0438fa020, 0x020fe017e, 0x1d82c63da, 0x0b9e9e5f0, 0x0f3d78690, 0x197b75d60, 0x165bd52ce, 0x16b7c5240,
    0x0401061ee, 0x04f08075c, 0x01c291d04, 0x0c786be02, 0x1e41080b8, 0x039283a86, 0x0a46ef4aa, 0x0c90df36a, 0x10f01c058,
    0x0daf383dc, 0x09e4addf8, 0x17cc50b96, 0x0b575def4, 0x034418db4, 0x17057d2aa, 0x0c8d9ca4c, 0x00cf00ba6, 0x1810ad4b4,
    0x0740eef02, 0x0e14f7e18, 0x09a66d0de, 0x07f31385c, 0x119f552ca, 0x0a976fbae, 0x00e9a7c7a, 0x11f9890b8, 0x039d3b296,
    0x1b1dcbebc, 0x1fb0b1756, 0x0767f362c, 0x06d883e38, 0x0ba579940, 0x1442d3cd4, 0x0150d5b88, 0x0083a6eec, 0x0ae7b5da4,
    0x0657f59e4, 0x024cf405c, 0x119aeacb2, 0x05237ac92, 0x073c1bb4c, 0x109a76526, 0x102f9b8a2, 0x1479e4a18, 0x09bc001ea,
    0x18da536d2, 0x03365346a, 0x00a17de6e, 0x1c8584d6a, 0x10e0095e6, 0x1c1733996, 0x0b5c868c6, 0x0e5990944, 0x0860413aa,
    0x1ccc3ef7c, 0x03d175832, 0x0d1e52e1e, 0x0bcf79d66, 0x14237f5e6, 0x1c13f0ef6, 0x1d1e2c162, 0x0812c0154, 0x193d2173c,
    0x07c335476, 0x152a9f640, 0x04029b44a, 0x02ad91c30, 0x13525e65c, 0x118bf4614, 0x0d6dcef36, 0x0169472b6, 0x1914e77a2,
    0x042e18b26, 0x103b2fe4c, 0x00d3b6092, 0x0739eb780, 0x18769d33e, 0x198f0e9b4, 0x171fb63ce, 0x06e846280, 0x08298bf1a,
    0x07b3e77e8};

const uint8_t checksum_last_ones[2 * STEP_BYTES] = {[STEP_BYTES... 2 * STEP_BYTES - 1] = 0xff};

BY_32 static uint32_t sum_by_32(uint32_t state, const uint8_t *from, size_t size)
{
    return all_by_32(state, NULL, from, size);
}

BY_32 __attribute__((nonnull)) static uint32_t copy_by_32(uint32_t state, uint8_t *to, const uint8_t *from, size_t size)
{
    return all_by_32(state, to, from, size);
}

static bool works_by_32(void)
{
    return __builtin_cpu_supports("vpclmulqdq") && __builtin_cpu_supports("avx2") && __builtin_cpu_supports("sse4.2");
}

BY_64 static uint32_t sum_by_64(uint32_t state, const uint8_t *from, size_t size)
{
    return all_by_64(state, NULL, from, size);
}

BY_64 __attribute__((nonnull)) static uint32_t copy_by_64(uint32_t state, uint8_t *to, const uint8_t *from, size_t size)
{
    return all_by_64(state, to, from, size);
}

const struct checksum_fold checksum_folds[CHECKSUM_FOLDS] = {
    {works_by_64, BY_64_MIN_BYTES, sum_by_64, copy_by_64},
    {works_by_32, STEP_BYTES, sum_by_32, copy_by_32},
};
#else
static bool works_nowhere(void)
{
    return false;
}

const struct checksum_fold checksum_folds[CHECKSUM_FOLDS] = {{.works = works_nowhere}, {.works = works_nowhere}};
#endif

const struct checksum_fold *checksum_fold_for(size_t size)
{
    for (size_t i = 0; i < CHECKSUM_FOLDS; i++) {
        if (size >= checksum_folds[i].min_bytes && checksum_folds[i].works())
            return &checksum_folds[i];
    }
    return NULL;
}
