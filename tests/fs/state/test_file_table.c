/*
 * File handles: each finds its file across the chunks, freed ones are reused, and a restart can choose them.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/state/file_table.h"
#include "fs/state/open_file.h"

#define FILES 1000

static struct open_file files[FILES];

static void test_handles_find_their_files(void **state)
{
    (void)state;
    struct file_table table;
    file_table_init(&table);
    for (uint64_t i = 0; i < FILES; i++) {
        assert_int_equal(file_table_add(&table, &files[i]), i + 1);
    }
    for (uint64_t i = 0; i < FILES; i++) {
        assert_ptr_equal(file_table_find(&table, i + 1), &files[i]);
    }
    assert_null(file_table_find(&table, 0));
    assert_null(file_table_find(&table, FILES + 1));
    assert_null(file_table_find(&table, UINT64_MAX));
    file_table_remove(&table, 65);
    assert_null(file_table_find(&table, 65));
    assert_int_equal(file_table_add(&table, &files[0]), 65);
    file_table_fini(&table);
}

static void test_restored_handles(void **state)
{
    (void)state;
    struct file_table table;
    file_table_init(&table);
    assert_true(file_table_add_at(&table, &files[0], 2));
    assert_true(file_table_add_at(&table, &files[1], 200));
    assert_false(file_table_add_at(&table, &files[2], 2));
    assert_false(file_table_add_at(&table, &files[2], UINT64_MAX));
    file_table_remove(&table, 200);
    assert_true(file_table_add_at(&table, &files[2], 200));
    for (int i = 0; i < 198; i++) {
        assert_in_range(file_table_add(&table, &files[3]), 1, 199);
    }
    assert_int_equal(file_table_add(&table, &files[3]), 201);
    assert_ptr_equal(file_table_find(&table, 2), &files[0]);
    assert_ptr_equal(file_table_find(&table, 200), &files[2]);
    file_table_fini(&table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_handles_find_their_files),
        cmocka_unit_test(test_restored_handles),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
