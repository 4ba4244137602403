/*
 * syntax.h - compiles the patterns of GNU grep into one program for automaton.h.
 *
 * The C library checks each pattern, and decides which characters belong to a set such as [а-я] or \w. GNU grep leaves
 * both to it too, so the two agree in every locale.
 */
#ifndef WALRUS_GREP_SYNTAX_H
#define WALRUS_GREP_SYNTAX_H

#include <regex.h>
#include <stdatomic.h>

#include "service/base/buffer.h"

/* A character is a code point in a UTF-8 locale, and otherwise a byte. A byte of invalid UTF-8 is STRAY_BYTES + byte.
 */
#define STRAY_BYTES 0x110000U
#define CHARACTERS_END (STRAY_BYTES + 256)

/* What is on one side of a place in a line. A stray byte that is a letter in Latin-1 is one for \b, but not for -w. */
enum side { SIDE_EDGE, SIDE_WORD, SIDE_OTHER, SIDE_STRAY_LETTER, SIDE_COUNT };

struct step {
    enum {
        STEP_CHARACTER, /* takes a character that folds to `value` */
        STEP_SET,       /* takes a character of the set with the index `value` */
        STEP_ANY,       /* takes any character or stray byte */
        STEP_TEST,      /* goes on if `value` has the bit number (side before * SIDE_COUNT + side after) */
        STEP_PASS,      /* goes on; if it begins a group or a repetition, `value` is the number of their steps */
        STEP_STOP,
        STEP_MATCH,
    } kind;
    uint32_t value;
    int32_t other; /* the distance to a step that is tried too, or 0 */
};

struct set {
    char *text;
    regex_t compiled;
    _Atomic uint8_t *answers; /* for each character: 0 until it is asked for, then 1 for no or 2 for yes */
};

/* Zero-initialize it, and set the first part. */
struct program {
    enum { SYNTAX_BASIC, SYNTAX_EXTENDED, SYNTAX_FIXED } syntax;
    bool ignores_case;
    bool is_word;
    bool is_line;
    bool is_utf8;

    struct buffer steps;        /* a match begins at the first */
    struct buffer sets;         /* of pointers */
    struct buffer alternatives; /* a size_t for each: its first step */
    bool has_back_references;   /* each matches any text here, so the program accepts too much */
};

/* Adds a pattern that has no newline, and is followed by one. Returns NULL, or why it is invalid. */
const char *program_add(struct program *program, const char *pattern, size_t length);
void program_free(struct program *program);

/* Compiles a pattern with the C library. Returns NULL, or why it is invalid. */
const char *program_compile_in_libc(const struct program *program, const char *pattern, size_t length,
                                    regex_t *compiled);

/* Takes one character. The text must end with a newline. */
uint32_t program_decode(const struct program *program, const char **text);

/* Returns the number of bytes. */
size_t program_encode(const struct program *program, uint32_t character, char bytes[4]);

uint32_t program_fold(const struct program *program, uint32_t character);
enum side program_side(const struct program *program, uint32_t character);

/* Thread-safe. */
bool program_set_has(const struct program *program, uint32_t index, uint32_t character);

static inline struct step *program_steps(const struct program *program)
{
    return (void *)program->steps.bytes;
}

static inline size_t program_length(const struct program *program)
{
    return program->steps.length / sizeof(struct step);
}

#endif
