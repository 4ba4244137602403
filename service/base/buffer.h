/* buffer.h - bytes or text that grow as they are written. A lack of memory is remembered, so callers check once. */
#ifndef WALRUS_SERVICE_BUFFER_H
#define WALRUS_SERVICE_BUFFER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Zero-initialize it, and end it with buffer_free(). Not thread-safe. */
struct buffer {
    union { /* without a NUL at the end; NULL until the first write */
        uint8_t *bytes;
        char *chars;
    };
    size_t length;
    size_t capacity;
    bool failed; /* out of memory; nothing more is added */
};

/* Makes room for `size` more bytes and returns where it starts, or NULL. The caller adds what it uses to `length`. */
void *buffer_reserve(struct buffer *buffer, size_t size);

/* Adds `size` bytes and returns where they start, or NULL. */
void *buffer_extend(struct buffer *buffer, size_t size);

void buffer_append(struct buffer *buffer, const void *bytes, size_t size);
void buffer_printf(struct buffer *buffer, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* In decimal. */
void buffer_add_number(struct buffer *buffer, uint64_t value);

/* Empties the buffer and keeps its memory. */
void buffer_clear(struct buffer *buffer);
void buffer_free(struct buffer *buffer);

#endif
