/* Which command lines make tail follow. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "fs/callers/tail_arguments.h"

static void check_with(bool needs_only_file, const char *command, enum tail_follows wanted)
{
    char words[100], path[PATH_MAX];
    size_t length = strlen(command) + 1;
    memcpy(words, command, length);
    for (char *space = words; (space = memchr(space, ' ', (size_t)(words + length - space))) != NULL;) {
        *space = '\0';
    }
    FILE *file = fmemopen(words, length, "r");
    assert_non_null(file);
    if (tail_arguments_read(file, needs_only_file ? path : nullptr) != wanted) {
        fail_msg("wrong answer for: %s", command);
    }
    assert_int_equal(fclose(file), 0);
}

static void check(const char *command, enum tail_follows wanted)
{
    check_with(false, command, wanted);
}

static void test_one_file_and_nothing_else(void **state)
{
    static const char *const alone[] = {"tail -f t",   "tail -n 0 -f t",      "tail t -fn +1", "tail -n5 -f t",
                                        "tail -20f t", "tail --lines 5 -f t", "tail -f -- -n"};
    static const char *const others[] = {
        "tail t",          "tail -f t u",       "tail -n5 t -f u", "tail -f --pid=1 t",
        "tail -f -- -n t", "tail -f --pid 1 t", "tail -f - t",     "tail --lines=5 t u -f"};
    (void)state;
    for (size_t i = 0; i < sizeof alone / sizeof alone[0]; i++) {
        check_with(true, alone[i], TAIL_FOLLOWS_FILE);
    }
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        check_with(true, others[i], TAIL_FOLLOWS_NOTHING);
    }
}

static void test_following(void **state)
{
    static const char *const commands[] = {"tail -f t",         "tail t -f",         "tail -n 0 -f t",
                                           "tail -fn +1 t",     "tail --follow",     "tail --f=descriptor t",
                                           "tail -20f t",       "tail +1f t",        "tail -5cf t",
                                           "tail -s 0.1 -vf t", "busybox tail -f t", "tail  -f t",
                                           "tail -f -- -F"};
    (void)state;
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        check(commands[i], TAIL_FOLLOWS_FILE);
    }
}

static void test_following_a_name(void **state)
{
    static const char *const commands[] = {"tail -F t",       "tail -qFn5 t", "tail --follow=name", "tail --f=n t",
                                           "tail -n0 - -F t", "tail -f -F t", "tail -F -f t"};
    (void)state;
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        check(commands[i], TAIL_FOLLOWS_NAME);
    }
}

static void test_not_following(void **state)
{
    static const char *const commands[] = {
        "tail",        "tail f",      "tail -n 5 self",  "tail -- -f", "tail --retry t", "tail -20 t",
        "tail -n1F t", "tail --=f t", "tail --followed", "tail +off",  "tail - f",       "-f t"};
    (void)state;
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        check(commands[i], TAIL_FOLLOWS_NOTHING);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_following), cmocka_unit_test(test_following_a_name),
                                       cmocka_unit_test(test_not_following),
                                       cmocka_unit_test(test_one_file_and_nothing_else)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
