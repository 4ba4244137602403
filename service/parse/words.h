/*
 * words.h - short words as people type them and editors save them: commands such as ack or COMMIT, and group names.
 * These functions never look at payloads.
 */
#ifndef WALRUS_SERVICE_WORDS_H
#define WALRUS_SERVICE_WORDS_H

#include <stdbool.h>
#include <stddef.h>

/* The length of the UTF-8 byte order mark at the start of the bytes: 3, or 0 if there is none. */
size_t word_bom_length(const void *bytes, size_t length);

/*
 * Skips a byte order mark and the white space at both ends, including CR, LF and the no-break space. Returns the start
 * of the rest and stores its length in *length. A blank line has length 0.
 */
const char *word_trim(const void *bytes, size_t *length);

/* True if the trimmed bytes are `word` in any letter case. word_is(bytes, length, "") tests for a blank line. */
bool word_is(const void *bytes, size_t length, const char *word);

/* The name of a group that was typed as "name" or "@name". The result points into `typed`. NULL stays NULL. */
const char *word_group(const char *typed);

/* Adds `word` to a list such as "a, b or c", which starts empty. */
void word_add_alternative(char *list, size_t size, const char *word, bool is_last);

/* A constant phrase that says why walrus_name_is_valid() refuses `name`. */
const char *word_name_problem(const char *name);

#endif
