/*
 * automaton.h - runs a program of syntax.h in a time that is linear in the length of the text. Each thread needs its
 * own.
 *
 * It follows all ways through the program at once. To select lines, it keeps each set of steps that it meets as a state
 * of a table, so that most bytes cost one lookup. A full table is emptied.
 *
 * No library does this job. The C library's matcher and PCRE2 need quadratic time or more on long lines. Vectorscan has
 * no rules for invalid UTF-8 or locales, and loading it would slow down every command.
 */
#ifndef WALRUS_GREP_AUTOMATON_H
#define WALRUS_GREP_AUTOMATON_H

#include "tools/grep/syntax.h"

/* A part of a line that matches. */
struct match {
    size_t start;
    size_t end;
};

struct automaton;

/* NULL without memory. */
struct automaton *automaton_create(const struct program *program);
void automaton_destroy(struct automaton *automaton);

/*
 * Returns a place in the first line that has a match from `from` on, or `end`, which follows a newline. `before` is the
 * character before `from`.
 */
const char *automaton_find(struct automaton *automaton, uint32_t before, const char *from, const char *end);

/* Adds the matches that `grep -o` prints: each is the longest of those that begin first. A newline ends the line. */
void automaton_list(struct automaton *automaton, const char *line, struct buffer *matches);

#endif
