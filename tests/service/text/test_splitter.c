/* The splitter finds the same delimiters as a look at each byte does. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include <walrus/walrus_lines.h>

#include "support/random.h"

static void check(const char *text, size_t length, char delimiter)
{
    struct splitter splitter = splitter_of(text, length, delimiter);
    for (size_t i = 0; i < length; i++) {
        if (text[i] == delimiter)
            assert_ptr_equal(splitter_next(&splitter), text + i);
    }
    assert_null(splitter_next(&splitter));
    assert_null(splitter_next(&splitter));
}

static void test_every_length_and_density(void **state)
{
    static const char delimiters[] = {'\n', '\0', (char)0xff};
    struct random_source random = {.state = 1};
    (void)state;
    check("", 0, '\0');
    for (size_t length = 1; length <= (size_t)5 * SPLITTER_BYTES; length++) {
        char *text = malloc(length); /* of its own size, so that the sanitizer sees a read past its end */
        assert_non_null(text);
        for (unsigned line_bytes = 1; line_bytes <= 512; line_bytes *= 2) {
            const char delimiter = delimiters[random_below(&random, sizeof delimiters)];
            for (size_t i = 0; i < length; i++)
                text[i] = (char)(random_below(&random, line_bytes) == 0 ? delimiter : 'x');
            check(text, length, delimiter);
        }
        free(text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_every_length_and_density)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
