/* test_shell_text.c - what a worker concludes from the text of its command. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tools/worker/shell_text.h"

static void the_main_call_is_found_only_if_it_is_certain(void **state)
{
    static const char *const rows[][2] = {
        {"./a", "./a|"},
        {" 'a b'\"c\"\\ d x y;\n", "a bc d|x"},
        {"~/a \"$x\" # b; c", "/home/u/a|"},
        {"X=1 Y=\"$(b; c)\" exec 2>&1 <in a >>out b", "a|b"},
        {"set -e; read -r x && y=$(cat)\nb | a \"$x\" && c", "a|"},
        {"", NULL},
        {"read x", NULL},
        {"$x", NULL},
        {"./*.sh", NULL},
        {"a; b", NULL},
        {"a & b", NULL},
        {"a && b || c", NULL},
        {"PATH=. a", NULL},
        {"(a)", NULL},
        {"{ a | b; }", NULL},
        {"f() { a; }; f", NULL},
        {"! a", NULL},
        {"case x in a|b|c) d;; esac", NULL},
        {"if a | b && c; then d; fi", NULL},
        {"a <<E\nb\nE", NULL},
        {"`a`", NULL},
    };
    static struct shell_call call;
    char found[200];

    (void)state;
    setenv("HOME", "/home/u", 1);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        bool is_found = shell_find_main_call(rows[i][0], &call);

        (void)snprintf(found, sizeof(found), "%.90s|%.90s", call.words[0], call.words[1]);
        if (is_found != (rows[i][1] != NULL) || (is_found && strcmp(found, rows[i][1]) != 0))
            fail_msg("%s: %s", rows[i][0], is_found ? found : "nothing");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_main_call_is_found_only_if_it_is_certain),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
