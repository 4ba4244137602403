/* test_excerpt_names.c - a list of names must fit into a mount's frame, or each topic would cost its own requests. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "service/mounted/request_file.h"
#include "tools/cli/excerpts.h"

static void each_list_fits_and_is_well_filled(void **state)
{
    static struct excerpts excerpts;
    char name[WALRUS_NAME_MAX + 1] = "";

    (void)state;
    for (size_t length = 1; length <= WALRUS_NAME_MAX; length++) {
        const size_t name_bytes = sizeof(uint64_t) + length + 1;

        name[length - 1] = 'n';
        assert_true(excerpts_need_names(&excerpts));
        while (excerpts_add(&excerpts, name))
            assert_true(excerpts.count * name_bytes < REQUEST_FILE_INLINE_BYTES);
        assert_true(excerpts.count == EXCERPT_NAMES_MAX || excerpts.count * name_bytes > REQUEST_FILE_INLINE_BYTES / 2);
        excerpts.taken = excerpts.count;
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_list_fits_and_is_well_filled)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
