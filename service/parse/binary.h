/*
 * binary.h - tells binary data from text. A topic of lines ends its last line with a delimiter, which damages a binary
 * file.
 */
#ifndef WALRUS_SERVICE_BINARY_H
#define WALRUS_SERVICE_BINARY_H

#include <stdbool.h>
#include <stddef.h>

/* binary_is_likely() reads no more than this. */
#define BINARY_SAMPLE_BYTES ((size_t)1024)

/* The name of the file format whose signature `data` begins with, such as "gzip"; or NULL. */
const char *binary_format_of(const void *data, size_t length);

/*
 * True if `data` is text in no encoding: not in one that is based on bytes, nor in UTF-16 or UTF-32. It may begin and
 * end inside a character. In doubt the answer is false, as it mostly is for fewer than about 30 bytes.
 */
bool binary_is_likely(const void *data, size_t length);

#endif
