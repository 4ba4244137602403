/* What is read and not acknowledged: it costs memory by its runs, which count as its reader's. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/state/entry_runs.h"

static void test_runs(void **state)
{
    (void)state;
    struct entry_runs runs = {0};
    for (uint64_t sequence = 7; sequence < 1000007; sequence++) {
        assert_true(entry_runs_reserve(&runs, NULL));
        entry_runs_add(&runs, sequence);
    }
    assert_int_equal(runs.count, 1);
    assert_in_range(runs.capacity, 1, 4096);
    assert_true(entry_runs_reserve(&runs, NULL));
    entry_runs_add(&runs, 3); /* given back by another */
    assert_true(entry_runs_reserve(&runs, NULL));
    entry_runs_add(&runs, 1000007);
    assert_int_equal(runs.count, 3);
    assert_int_equal(entry_runs_get(&runs, 0)->first, 7);
    assert_int_equal(entry_runs_get(&runs, 0)->count, 1000000);
    entry_runs_drop(&runs, 1);
    assert_int_equal(entry_runs_get(&runs, 0)->first, 3);
    entry_runs_drop(&runs, 2);
    assert_int_equal(runs.count, 0);
    entry_runs_free(&runs, NULL);
}

static void test_share(void **state)
{
    (void)state;
    static const _Atomic uint64_t batch_bytes_max = 1;
    struct budget budget;
    struct budget_share share;
    struct entry_runs runs = {0};
    budget_init(&budget, &batch_bytes_max);
    assert_true(budget_join(&budget, 1000, &share));
    uint64_t count = 0;
    while (count < 100000000 && entry_runs_reserve(&runs, &share)) {
        entry_runs_add(&runs, 2 * count++);
    }
    assert_in_range(count, 1000000, 10000000);
    assert_int_equal(runs.count, count);
    entry_runs_free(&runs, &share);
    assert_int_equal(budget.used_bytes, 0);
    budget_leave(&share);
    budget_fini(&budget);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_runs), cmocka_unit_test(test_share)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
