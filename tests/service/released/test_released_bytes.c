/*
 * Requests, mutations, the rows of replies and digests are byte for byte those of version 0.2.3.
 *
 *     test_released_bytes FIXTURE    compares this build with the fixture
 *     test_released_bytes --print    prints what the fixture would be for this build
 *
 * released_bytes.txt is the output of --print, with this folder compiled against the headers and libraries of commit
 * 0cc4f60a. Other versions read these bytes, so a difference is a bug in the product: do not print the fixture again.
 * The test names only what that version had. A new operation, field or setting needs no change here.
 */
#include <stdlib.h>
#include <string.h>

#include "released_bytes.h"

static void print_all(FILE *out)
{
    fputs("# What commit 0cc4f60a (version 0.2.3) encodes. Never change this file; see test_released_bytes.c.\n", out);
    print_requests(out);
    print_mutations(out);
    print_rows(out);
    print_digests(out);
}

static void the_bytes_are_those_of_the_release(void **state)
{
    char *printed = NULL;
    size_t printed_bytes = 0;
    FILE *out = open_memstream(&printed, &printed_bytes);
    assert_non_null(out);
    print_all(out);
    assert_int_equal(fclose(out), 0);

    FILE *fixture = fopen(*state, "r");
    assert_non_null(fixture);
    char *expected = NULL;
    size_t capacity = 0;
    char *rest = printed;
    while (getline(&expected, &capacity, fixture) > 0) {
        expected[strcspn(expected, "\n")] = '\0';
        assert_non_null(rest);
        assert_string_equal(strsep(&rest, "\n"), expected);
    }
    assert_non_null(rest);
    assert_string_equal(rest, "");
    assert_int_equal(fclose(fixture), 0);
    free(expected);
    free(printed);
}

int main(int argc, char **argv)
{
    if (argc != 2) {
        fputs("usage: test_released_bytes FIXTURE | --print\n", stderr);
        return 2;
    }
    if (strcmp(argv[1], "--print") == 0) {
        print_all(stdout);
        return 0;
    }
    const struct CMUnitTest tests[] = {cmocka_unit_test_prestate(the_bytes_are_those_of_the_release, argv[1])};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
