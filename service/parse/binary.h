/*
 * binary.h - tells binary data from text. A topic of lines ends its last line with a delimiter, which damages a binary
 * file.
 */
#ifndef WALRUS_SERVICE_BINARY_H
#define WALRUS_SERVICE_BINARY_H

#include <stdbool.h>
#include <stddef.h>

/* The name of the file format whose signature `data` begins with, such as "gzip"; or NULL. */
const char *binary_format_of(const void *data, size_t length);

/* True if `data` has a zero byte, as most binary data and text in UTF-16 or UTF-32 do. Not for data that zeros delimit.
 */
bool binary_is_likely(const void *data, size_t length);

#endif
