/*
 * splitter.h - finds each delimiter of a text in turn.
 *
 * With memchr() for each line, a search cannot begin before the last one has ended, which takes longer than all else
 * that is done to a short line. So this finds the delimiters of 64 bytes at once.
 */
#ifndef WALRUS_SERVICE_SPLITTER_H
#define WALRUS_SERVICE_SPLITTER_H

#include <stdint.h>
#include <string.h>

#ifdef __SSE2__
#include <emmintrin.h>
#endif

#define SPLITTER_BYTES 64

struct splitter {
    const char *at; /* what lies before it has been searched */
    const char *end;
    char delimiter;
    uint64_t found; /* a bit for each delimiter that is still to come in the SPLITTER_BYTES before `at` */
};

static inline struct splitter splitter_of(const void *text, size_t length, char delimiter)
{
    return (struct splitter){.at = text, .end = (const char *)text + length, .delimiter = delimiter};
}

/* The next delimiter, or NULL. */
static inline const char *splitter_next(struct splitter *splitter)
{
#ifdef __SSE2__
    if (splitter->found == 0 && splitter->end - splitter->at >= SPLITTER_BYTES) {
        const __m128i wanted = _mm_set1_epi8(splitter->delimiter);
        for (unsigned i = 0; i < SPLITTER_BYTES; i += sizeof wanted) {
            const __m128i bytes = _mm_loadu_si128((const void *)(splitter->at + i));
            splitter->found |= (uint64_t)(unsigned)_mm_movemask_epi8(_mm_cmpeq_epi8(bytes, wanted)) << i;
        }
        splitter->at += SPLITTER_BYTES;
    }
#endif
    const uint64_t found = splitter->found;
    if (found != 0) {
        splitter->found = found & (found - 1);
        return splitter->at - SPLITTER_BYTES + __builtin_ctzll(found);
    }
    const size_t left = (size_t)(splitter->end - splitter->at);
    const char *next = left > 0 ? memchr(splitter->at, splitter->delimiter, left) : NULL;
    splitter->at = next != NULL ? next + 1 : splitter->end;
    return next;
}

#endif
