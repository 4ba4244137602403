/*
 * checksum_fold.h - CRC32C by multiplication, for what is neither short nor long: an entry, in most logs.
 *
 * The bytes are a polynomial; a register full of them is multiplied forward onto those that stand some way behind,
 * which leaves the remainder as it was, until so few are left that the processor's own instruction is faster. The
 * library's kernel does the same, but cannot copy on the way, and goes through the last bytes in smaller and smaller
 * steps. Entries are of all lengths, so the processor guesses each of those steps wrongly half the time, which takes it
 * longer than the multiplications do. Here the last bytes are one step, whatever their number.
 */
#ifndef WALRUS_BASE_CHECKSUM_FOLD_H
#define WALRUS_BASE_CHECKSUM_FOLD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* From here on the library is as fast or faster: it has a kernel for AVX-512, too. */
#define CHECKSUM_FOLD_BYTES_MAX 4096u

/* The state (the checksum, not inverted) after `size` further bytes, at least min_bytes; copy() also copies them. */
struct checksum_fold {
    bool (*works)(void); /* on this processor; nothing else may be called where it does not */
    size_t min_bytes;
    uint32_t (*sum)(uint32_t state, const uint8_t *from, size_t size);
    uint32_t (*copy)(uint32_t state, uint8_t *to, const uint8_t *from, size_t size);
};

/* The fastest first. */
#define CHECKSUM_FOLDS 2
extern const struct checksum_fold checksum_folds[CHECKSUM_FOLDS];

/* The fastest that works here and takes so few bytes; or NULL. */
const struct checksum_fold *checksum_fold_for(size_t size);

#endif
