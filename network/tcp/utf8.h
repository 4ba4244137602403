/* utf8.h - text as the reference server treats it. */
#ifndef WALRUS_TCP_UTF8_H
#define WALRUS_TCP_UTF8_H

#include "service/base/wire.h"

/* The length of the longest beginning that is valid UTF-8. */
size_t utf8_valid_prefix(const uint8_t *bytes, size_t size);

/* The length of valid UTF-8 without the Unicode white space at its end. */
size_t utf8_trim_end(const uint8_t *bytes, size_t size);

/* Appends the bytes, with U+FFFD for each one that is not valid UTF-8. */
void utf8_put_lossy(struct buffer *to, const uint8_t *bytes, size_t size);

#endif
