#include "base/siphash.h"

#include "base/bytes.h"

#define WORD_BYTES sizeof(uint64_t)
#define FINAL_ROUNDS 3

struct state {
    uint64_t v0, v1, v2, v3;
};

static inline uint64_t rotate(uint64_t word, unsigned bits)
{
    return word << bits | word >> (64 - bits);
}

static inline void mix(struct state *s)
{
    s->v0 += s->v1;
    s->v2 += s->v3;
    s->v1 = rotate(s->v1, 13) ^ s->v0;
    s->v3 = rotate(s->v3, 16) ^ s->v2;
    s->v0 = rotate(s->v0, 32) + s->v3;
    s->v2 += s->v1;
    s->v1 = rotate(s->v1, 17) ^ s->v2;
    s->v3 = rotate(s->v3, 21) ^ s->v0;
    s->v2 = rotate(s->v2, 32);
}

static inline void absorb(struct state *s, uint64_t word)
{
    s->v3 ^= word;
    mix(s);
    s->v0 ^= word;
}

static inline uint64_t squeeze(struct state *s)
{
    for (int round = 0; round < FINAL_ROUNDS; round++)
        mix(s);
    return s->v0 ^ s->v1 ^ s->v2 ^ s->v3;
}

static inline struct state begin(struct bits128 key)
{
    return (struct state){key.low ^ UINT64_C(0x736f6d6570736575), key.high ^ UINT64_C(0x646f72616e646f6d) ^ 0xee,
                          key.low ^ UINT64_C(0x6c7967656e657261), key.high ^ UINT64_C(0x7465646279746573)};
}

/* The state has absorbed the words before `at`. */
static struct bits128 finish(struct state s, const uint8_t *bytes, size_t at, size_t length)
{
    for (; length - at >= WORD_BYTES; at += WORD_BYTES)
        absorb(&s, load_le64(bytes + at));

    uint64_t last = (uint64_t)length << 56;
    if (at > 0 && at < length) { /* one load that overlaps the word before it */
        last |= load_le64(bytes + length - WORD_BYTES) >> 8 * (WORD_BYTES - (length - at));
    } else {
        for (size_t i = 0; at + i < length; i++)
            last |= (uint64_t)bytes[at + i] << 8 * i;
    }
    absorb(&s, last);

    struct bits128 hash;
    s.v2 ^= 0xee;
    hash.low = squeeze(&s);
    s.v1 ^= 0xdd;
    hash.high = squeeze(&s);
    return hash;
}

struct bits128 siphash(struct bits128 key, const void *data, size_t length)
{
    return finish(begin(key), data, 0, length);
}

#ifdef __x86_64__
typedef uint64_t lanes __attribute__((vector_size(SIPHASH_LANES * WORD_BYTES)));

#define ROTATE(words, bits) ((words) << (bits) | (words) >> (64 - (bits)))

/* absorb() for all states at once. Each round of one hash waits for the last, so a single hash leaves the CPU idle. */
__attribute__((target("avx2"))) static void absorb_together(struct state s[SIPHASH_LANES],
                                                            const struct siphash_input in[SIPHASH_LANES], size_t end)
{
    lanes v0 = {s[0].v0, s[1].v0, s[2].v0, s[3].v0}, v1 = {s[0].v1, s[1].v1, s[2].v1, s[3].v1};
    lanes v2 = {s[0].v2, s[1].v2, s[2].v2, s[3].v2}, v3 = {s[0].v3, s[1].v3, s[2].v3, s[3].v3};
    for (size_t at = 0; at < end; at += WORD_BYTES) {
        const lanes words = {load_le64(in[0].bytes + at), load_le64(in[1].bytes + at), load_le64(in[2].bytes + at),
                             load_le64(in[3].bytes + at)};
        v3 ^= words;
        v0 += v1;
        v2 += v3;
        v1 = ROTATE(v1, 13) ^ v0;
        v3 = ROTATE(v3, 16) ^ v2;
        v0 = ROTATE(v0, 32) + v3;
        v2 += v1;
        v1 = ROTATE(v1, 17) ^ v2;
        v3 = ROTATE(v3, 21) ^ v0;
        v2 = ROTATE(v2, 32);
        v0 ^= words;
    }
    for (size_t i = 0; i < SIPHASH_LANES; i++)
        s[i] = (struct state){v0[i], v1[i], v2[i], v3[i]};
}
#endif

/* Absorbs the words that all inputs have, if the CPU can do that at once. Returns their bytes. */
static size_t absorb_common(struct state s[SIPHASH_LANES], const struct siphash_input in[SIPHASH_LANES])
{
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx2")) {
        const size_t shortest = min_u64(min_u64(in[0].length, in[1].length), min_u64(in[2].length, in[3].length));
        absorb_together(s, in, shortest - shortest % WORD_BYTES);
        return shortest - shortest % WORD_BYTES;
    }
#endif
    (void)s, (void)in;
    return 0;
}

void siphash_many(const struct siphash_input *inputs, size_t count, struct bits128 *hashes)
{
    for (; count >= SIPHASH_LANES; count -= SIPHASH_LANES, inputs += SIPHASH_LANES) {
        struct state s[SIPHASH_LANES];
        for (size_t i = 0; i < SIPHASH_LANES; i++)
            s[i] = begin(inputs[i].key);
        const size_t at = absorb_common(s, inputs);
        for (size_t i = 0; i < SIPHASH_LANES; i++)
            *hashes++ = finish(s[i], inputs[i].bytes, at, inputs[i].length);
    }
    for (size_t i = 0; i < count; i++)
        hashes[i] = siphash(inputs[i].key, inputs[i].bytes, inputs[i].length);
}
