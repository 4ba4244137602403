/*
 * escape.h - shows names and other users' text safely. Each byte of a control character (C0, DEL, C1, or a change
 * of the text's direction) and each byte that is not valid UTF-8 becomes \xHH. All other text stays as it is. Never
 * apply this to a payload that is output as data.
 */
#ifndef WALRUS_SERVICE_ESCAPE_H
#define WALRUS_SERVICE_ESCAPE_H

#include <stdbool.h>
#include <stddef.h>

#include "service/base/buffer.h"

/* The length of the UTF-8 character at the start of the bytes, or 0 if they are invalid. `length` must not be 0. */
size_t utf8_character_length(const void *bytes, size_t length);

bool utf8_is_valid(const void *bytes, size_t length);

/* The number of bytes at the start that need no escaping. */
size_t escape_plain_length(const void *bytes, size_t length);

/* Adds the escaped bytes. */
void escape_add(struct buffer *text, const void *bytes, size_t length);

/* The same for text that has a layout of its own: newlines and tabs stay. */
void escape_add_lines(struct buffer *text, const void *bytes, size_t length);

/* Escapes `string` into `buffer` and returns the buffer. A result that is too long is cut between two characters. */
const char *escape_string(const char *string, char *buffer, size_t size);

/* Replaces each %XX, in capitals, by its byte. A credential's directory and the group of a pipe are written so. */
void unescape_percent(char *text);

#endif
