/* array_reserve() of the engine or of the service; ARRAY_HEADER says which. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

static int is_out_of_memory;
static unsigned allocations;

static void *counted_realloc(void *memory, size_t bytes)
{
    allocations++;
    return is_out_of_memory ? NULL : realloc(memory, bytes);
}

#define realloc counted_realloc
#include ARRAY_HEADER
#undef realloc

struct numbers {
    uint64_t *items;
    size_t count;
    size_t capacity;
};

static struct numbers count_up_to(size_t count)
{
    struct numbers numbers = {0};
    is_out_of_memory = false;
    allocations = 0;
    while (numbers.count < count && ARRAY_RESERVE(&numbers.items, &numbers.capacity, numbers.count + 1)) {
        numbers.items[numbers.count] = numbers.count;
        numbers.count++;
    }
    assert_int_equal(numbers.count, count);
    return numbers;
}

static void check_and_free(struct numbers *numbers)
{
    for (size_t i = 0; i < numbers->count; i++)
        assert_int_equal(numbers->items[i], i);
    free(numbers->items);
}

static void the_capacity_doubles_and_the_items_stay(void **state)
{
    struct numbers numbers = count_up_to(1024);
    (void)state;
    assert_int_equal(numbers.capacity, 1024);
    assert_int_equal(allocations, 9); /* 4, 8, ..., 1024 */
    check_and_free(&numbers);
}

static void a_large_step_gets_all_that_it_needs(void **state)
{
    struct numbers numbers = count_up_to(3);
    (void)state;
    assert_true(ARRAY_RESERVE(&numbers.items, &numbers.capacity, 100));
    assert_int_equal(numbers.capacity, 100);
    check_and_free(&numbers);
}

static void a_lack_of_memory_changes_nothing(void **state)
{
    struct numbers numbers = count_up_to(8);
    const uint64_t *before = numbers.items;
    (void)state;
    is_out_of_memory = true;
    assert_true(ARRAY_RESERVE(&numbers.items, &numbers.capacity, 8));
    assert_false(ARRAY_RESERVE(&numbers.items, &numbers.capacity, 9));
    assert_ptr_equal(numbers.items, before);
    assert_int_equal(numbers.capacity, 8);
    check_and_free(&numbers);
}

static void a_size_that_overflows_is_not_allocated(void **state)
{
    struct numbers numbers = count_up_to(4);
    (void)state;
    /* The product would wrap around to the size of one item. */
    assert_false(ARRAY_RESERVE(&numbers.items, &numbers.capacity, SIZE_MAX / sizeof(uint64_t) + 2));
    assert_int_equal(allocations, 1);
    assert_int_equal(numbers.capacity, 4);
    check_and_free(&numbers);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_capacity_doubles_and_the_items_stay),
        cmocka_unit_test(a_large_step_gets_all_that_it_needs),
        cmocka_unit_test(a_lack_of_memory_changes_nothing),
        cmocka_unit_test(a_size_that_overflows_is_not_allocated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
