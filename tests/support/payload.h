/*
 * payload.h - content of test entries that tells which entry it is: every byte follows from a key.
 */
#ifndef WALRUS_TESTS_PAYLOAD_H
#define WALRUS_TESTS_PAYLOAD_H

#include "random.h"

#include <stdbool.h>
#include <stddef.h>
#include <string.h>

/* If a test sets this, most payloads shrink to a quarter when they are packed. Weak, so that all files share it. */
extern bool payload_shrinks;
__attribute__((weak)) bool payload_shrinks;

/* If a test sets this, no payload has a newline, so that batches can be appended as lines. */
extern bool payload_is_line;
__attribute__((weak)) bool payload_is_line;

static inline void payload_fill(void *buffer, size_t length, uint64_t key)
{
    struct random_source source = {key};
    uint8_t *bytes = buffer;
    bool shrinks = payload_shrinks && random_mix(key, 1) % 8 != 0;
    while (length > 0) {
        uint64_t word = random_next(&source);
        if (shrinks && bytes != buffer)
            word = (word & UINT64_C(0x0303030303030303)) + UINT64_C(0x6161616161616161);
        size_t part = length < sizeof word ? length : sizeof word;
        memcpy(bytes, &word, part);
        for (size_t i = 0; payload_is_line && i < part; i++)
            bytes[i] = bytes[i] == '\n' ? ' ' : bytes[i];
        bytes += part;
        length -= part;
    }
}

#endif
