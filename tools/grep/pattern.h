/*
 * pattern.h - the patterns of one search. Threads share them, and each has a matcher.
 *
 * A line passes up to three tests, the fastest first: the clues or a run of usable bytes, the automaton, and with
 * back references the C library.
 */
#ifndef WALRUS_GREP_PATTERN_H
#define WALRUS_GREP_PATTERN_H

#include "tools/grep/automaton.h"

#define CLUES_MAX 8
#define CLUE_PROBES 3

typedef uint8_t byte_vector __attribute__((vector_size(16)));

/* A few bytes of a text that each match of one alternative has. */
struct clue {
    size_t offsets[CLUE_PROBES];
    byte_vector case_bits[CLUE_PROBES];
    byte_vector bytes[CLUE_PROBES]; /* with those bits set */
};

/* Zero-initialize it, and set the first part. */
struct pattern {
    struct buffer texts;    /* each ends with a newline */
    struct program program; /* set its first part, except `is_utf8` */

    struct clue clues[CLUES_MAX];
    size_t clue_count;
    size_t run_bytes; /* without clues: a match is at least so many `usable` bytes; 0: each line must be tried */
    bool usable[256];
    bool begins_with_clues; /* no match begins before its clue */
    struct buffer in_libc;  /* with back references, a regex_t for each pattern */
};

/* Sets the locale. Returns NULL, or why the patterns are invalid. */
const char *pattern_compile(struct pattern *pattern);
void pattern_free(struct pattern *pattern);

/* Set `pattern`, zero the rest, and end it with matcher_free(). */
struct matcher {
    const struct pattern *pattern;
    struct automaton *automaton;
    struct buffer matches;
    bool has_failed; /* for lack of memory */
};

void matcher_free(struct matcher *matcher);

/* Returns a place in the first line that matches, or `end`. `from` and `end` follow a newline or begin the text. */
const char *matcher_find_line(struct matcher *matcher, const char *from, const char *end);

/* The matches that `grep -o` prints, for a line that is followed by a newline. They are valid until the next call. */
const struct match *matcher_list(struct matcher *matcher, const char *line, size_t length, size_t *count);

#endif
