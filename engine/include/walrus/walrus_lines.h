/*
 * walrus_lines.h - many lines as one piece of text: how to append and read them, and how to find and count them.
 */
#ifndef WALRUS_LINES_H
#define WALRUS_LINES_H

#include <stdint.h>
#include <string.h>

#include <walrus/walrus_once.h>

#ifdef __SSE2__
#include <emmintrin.h>
#endif

/* This header is not installed; see walrus_daemon.h. */
#pragma GCC visibility push(hidden)

/*
 * A flag for appending a batch without metadata to one topic. Each slice is then one or more entries, with a newline
 * between each two and none after the last. A topic with framing=line that is not unique stores them in runs
 * (docs/internals/format.md). A replica below level 8 refuses the flag.
 */
#define WALRUS_LINES (1U << 23)

/*
 * With a cursor's read or take, the flag lets the lines of a run stay together as one item, which is text as above. The
 * item has the sequence and offset of its first line, so the next item tells how many it has. The last item is a single
 * entry, and so is each one before an entry with metadata. The limits count entries as usual. An ordered group joins
 * nothing, and neither does a replica below level 9.
 *
 * This is walrus_read_entries() with such items.
 */
enum walrus_code walrus_read_lines(struct walrus_topic *topic, struct walrus_position *position,
                                   const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                   struct walrus_error *error);

/* The sequences of a read or take, whether or not its lines are joined. */
static inline struct walrus_run run_of_entries(const struct walrus_entries *entries)
{
    struct walrus_run run = {0, 0};
    if (entries->count > 0) {
        run.first = entries->items[0].sequence;
        run.end = entries->items[entries->count - 1].sequence + 1;
    }
    return run;
}

/* The number of entries, of which `count` has fewer if lines are joined. */
static inline uint64_t count_entries(const struct walrus_entries *entries)
{
    const struct walrus_run run = run_of_entries(entries);
    return run.end - run.first;
}

/*
 * As walrus_cursor_finish(), but the results for the topic of the first one are text as with WALRUS_LINES, and have no
 * metadata. A replica below level 9 refuses it with WALRUS_E_INVALID.
 */
enum walrus_code walrus_cursor_finish_lines(struct walrus_cursor *cursor, const struct walrus_run *runs,
                                            size_t run_count, const struct walrus_result *results, size_t result_count,
                                            struct walrus_error *error);

/* How often the delimiter is in the text. */
static inline size_t count_delimiters(const void *text, size_t length, char delimiter)
{
    typedef uint8_t lanes __attribute__((vector_size(16)));
    const uint8_t *at = (const uint8_t *)text;
    size_t count = 0;
    while (length >= sizeof(lanes)) {
        lanes sums = {0};
        const size_t steps = length / sizeof sums < UINT8_MAX ? length / sizeof sums : UINT8_MAX;
#pragma GCC unroll 4
        for (size_t i = 0; i < steps; i++, at += sizeof sums) {
            lanes bytes;
            memcpy(&bytes, at, sizeof bytes);
            sums -= (lanes)(bytes == (uint8_t)delimiter); /* true is -1 */
        }
        length -= steps * sizeof sums;
        for (size_t i = 0; i < sizeof sums; i++)
            count += sums[i];
    }
    for (size_t i = 0; i < length; i++)
        count += at[i] == (uint8_t)delimiter;
    return count;
}

/*
 * A splitter finds each delimiter of a text in turn. With memchr() for each line, a search cannot begin before the last
 * one has ended, which takes longer than all else that is done to a short line. So this searches 64 bytes at once.
 */
#define SPLITTER_BYTES 64

struct splitter {
    const char *at; /* what lies before it has been searched */
    const char *end;
    char delimiter;
    uint64_t found; /* a bit for each delimiter that is still to come in the SPLITTER_BYTES before `at` */
};

/* A splitter at the start of the text. */
static inline struct splitter splitter_of(const void *text, size_t length, char delimiter)
{
    const struct splitter splitter = {(const char *)text, (const char *)text + length, delimiter, 0};
    return splitter;
}

/* The next delimiter, or NULL. */
static inline const char *splitter_next(struct splitter *splitter)
{
#ifdef __SSE2__
    if (splitter->found == 0 && splitter->end - splitter->at >= SPLITTER_BYTES) {
        const __m128i wanted = _mm_set1_epi8(splitter->delimiter);
        for (unsigned i = 0; i < SPLITTER_BYTES; i += sizeof wanted) {
            const __m128i bytes = _mm_loadu_si128((const __m128i *)(const void *)(splitter->at + i));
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
    const char *next = left > 0 ? (const char *)memchr(splitter->at, splitter->delimiter, left) : NULL;
    splitter->at = next != NULL ? next + 1 : splitter->end;
    return next;
}

/* The bytes of the first `count` lines, each with the newline after it. The text must have so many newlines. */
static inline size_t bytes_of_lines(const void *text, size_t length, uint64_t count)
{
    struct splitter splitter = splitter_of(text, length, '\n');
    const char *last = NULL;
    while (count-- > 0)
        last = splitter_next(&splitter);
    return last != NULL ? (size_t)(last + 1 - (const char *)text) : 0;
}

#pragma GCC visibility pop

#endif
