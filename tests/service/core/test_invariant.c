/* What a failed invariant logs, and that it ends the process. */
#define NDEBUG /* must not turn invariants off */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "service/base/invariant.h"
#include "service/base/say.h"
#include "tests/support/aborts.h"

static void describe(void *context)
{
    report("state of %s", (const char *)context);
}

static void describe_badly(void *context)
{
    INVARIANT(context != NULL);
}

static void fail_in_shard_two(void)
{
    int stored = 1;
    (void)say_of_shard(2);
    INVARIANT(stored > 1);
}

static void test_a_condition_is_evaluated_once(void **state)
{
    int count = 0;
    (void)state;
    INVARIANT(++count == 1);
    assert_int_equal(count, 1);
}

static void test_a_failure_names_its_condition_and_place(void **state)
{
    (void)state;
    const char *messages = assert_aborts(fail_in_shard_two, "'stored > 1' is false in fail_in_shard_two() at ");
    assert_non_null(strstr(messages, "tests/service/core/test_invariant.c:"));
}

static void test_a_failure_describes_the_subjects_of_its_shard(void **state)
{
    struct invariant_subject subjects[] = {{.shard = 2, .describe = describe, .context = "two"},
                                           {.shard = 3, .describe = describe, .context = "three"},
                                           {.shard = SAY_NO_SHARD, .describe = describe, .context = "the node"},
                                           {.shard = 2, .describe = describe, .context = "a closed one"}};
    (void)state;
    for (size_t i = 0; i < 4; i++)
        invariant_watch(&subjects[i]);
    invariant_unwatch(&subjects[3]);
    const char *messages = assert_aborts(fail_in_shard_two, "state of two");
    for (size_t i = 0; i < 4; i++)
        invariant_unwatch(&subjects[i]);
    assert_non_null(strstr(messages, "state of the node"));
    assert_null(strstr(messages, "state of three"));
    assert_null(strstr(messages, "state of a closed one"));
}

static void test_a_failure_within_a_description_does_not_hang(void **state)
{
    struct invariant_subject subject = {.shard = 2, .describe = describe_badly};
    (void)state;
    invariant_watch(&subject);
    assert_aborts(fail_in_shard_two, "is false in describe_badly()");
    invariant_unwatch(&subject);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_condition_is_evaluated_once),
        cmocka_unit_test(test_a_failure_names_its_condition_and_place),
        cmocka_unit_test(test_a_failure_describes_the_subjects_of_its_shard),
        cmocka_unit_test(test_a_failure_within_a_description_does_not_hang),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
