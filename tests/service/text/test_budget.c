/*
 * What clients may make the daemon keep, without a mount: nobody has more than half of what the others leave, and all
 * that was taken comes back.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "service/host/budget.h"

#define MIB ((size_t)1 << 20)

static _Atomic uint64_t batch_bytes_max = 32 * MIB; /* 128 MiB in all, 64 for who is alone */

static size_t take_all(struct budget_share *share)
{
    size_t taken = 0;
    while (budget_take(share, MIB)) {
        taken += MIB;
    }
    return taken;
}

static void test_half_of_what_others_leave(void **state)
{
    (void)state;
    struct budget budget;
    struct budget_share first[2];
    struct budget_share second;
    budget_init(&budget, &batch_bytes_max);
    assert_true(budget_join(&budget, 1, &first[0]));
    assert_true(budget_join(&budget, 1, &first[1]));
    assert_true(budget_join(&budget, 2, &second));
    assert_int_equal(take_all(&first[0]), 64 * MIB);
    assert_int_equal(take_all(&first[1]), 0); /* another file, but the same user */
    assert_int_equal(take_all(&second), 32 * MIB);
    budget_leave(&first[0]);
    assert_int_equal(take_all(&second), 32 * MIB);
    assert_int_equal(take_all(&first[1]), 32 * MIB);
    /* Whatever others have, there is some for each. */
    budget_leave(&first[1]);
    assert_true(budget_join(&budget, 1, &first[1]));
    size_t counted = 0;
    assert_false(budget_count(&second, &counted, 1000 * MIB));
    assert_int_equal(take_all(&first[1]), 32 * MIB);
    budget_leave(&second);
    budget_leave(&first[1]);
    assert_int_equal(budget.used_bytes, 0);
    assert_null(budget.users);
    budget_fini(&budget);
}

static void test_memory(void **state)
{
    (void)state;
    struct budget budget;
    struct budget_share share;
    uint8_t *memory = NULL;
    size_t capacity = 0;
    budget_init(&budget, &batch_bytes_max);
    assert_true(budget_join(&budget, 1, &share));
    assert_true(budget_grow(&share, &memory, &capacity, 40 * MIB, false));
    assert_in_range(capacity, 40 * MIB, 64 * MIB);
    memset(memory, 'x', 40 * MIB);
    assert_true(budget_grow(&share, &memory, &capacity, 64 * MIB, false));
    assert_false(budget_grow(&share, &memory, &capacity, 64 * MIB + 1, false));
    assert_int_equal(capacity, 64 * MIB);
    assert_int_equal(memory[40 * MIB - 1], 'x');
    /* The end of what was begun finds room, and is counted. */
    assert_true(budget_grow(&share, &memory, &capacity, 64 * MIB + 1, true));
    assert_int_equal(capacity, 64 * MIB + 1);
    assert_int_equal(budget.used_bytes, capacity);
    budget_shrink(&share, &memory, &capacity, 10);
    assert_int_equal(budget.used_bytes, 10);
    assert_int_equal(memory[9], 'x');
    budget_shrink(&share, &memory, &capacity, 0);
    assert_null(memory);
    assert_int_equal(budget.used_bytes, 0);
    budget_leave(&share);
    budget_fini(&budget);
}

static void test_counting(void **state)
{
    (void)state;
    struct budget budget;
    struct budget_share share;
    size_t counted = 0;
    budget_init(&budget, &batch_bytes_max);
    assert_true(budget_join(&budget, 1, &share));
    assert_true(budget_count(&share, &counted, 50 * MIB));
    assert_true(budget_is_kept(&share, 0));
    assert_false(budget_count(&share, &counted, 65 * MIB));
    assert_int_equal(budget.used_bytes, 65 * MIB);
    assert_false(budget_is_kept(&share, 0));
    assert_true(budget_is_kept(&share, MIB));
    assert_true(budget_count(&share, &counted, 20 * MIB));
    assert_int_equal(budget.used_bytes, 20 * MIB);
    budget_leave(&share);
    assert_int_equal(budget.used_bytes, 0);
    budget_fini(&budget);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_half_of_what_others_leave),
        cmocka_unit_test(test_memory),
        cmocka_unit_test(test_counting),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
