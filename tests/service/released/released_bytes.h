/* released_bytes.h - the parts of released_bytes.txt. Each function prints its lines, and fails the test on an error.
 */
#ifndef WALRUS_TESTS_RELEASED_BYTES_H
#define WALRUS_TESTS_RELEASED_BYTES_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

/* These also check that decoding the bytes gives the values back. */
void print_requests(FILE *out);
void print_mutations(FILE *out);
void print_rows(FILE *out);

void print_digests(FILE *out);

/* Ends a line with the bytes in hexadecimal. Words are in quotes, and 00*7 stands for seven zero bytes. */
static inline void print_bytes(FILE *out, const uint8_t *bytes, size_t length)
{
    enum { WORD_BYTES_MIN = 4 };
    size_t at = 0;
    while (at < length) {
        size_t zeros = 0;
        size_t letters = 0;
        while (at + zeros < length && bytes[at + zeros] == 0)
            zeros++;
        while (at + letters < length && bytes[at + letters] >= 'a' && bytes[at + letters] <= 'z')
            letters++;
        if (zeros > 1) {
            fprintf(out, " 00*%zu", zeros);
            at += zeros;
        } else if (letters >= WORD_BYTES_MIN) {
            fprintf(out, " \"%.*s\"", (int)letters, (const char *)bytes + at);
            at += letters;
        } else {
            fprintf(out, " %02x", bytes[at++]);
        }
    }
    fputc('\n', out);
}

#endif
