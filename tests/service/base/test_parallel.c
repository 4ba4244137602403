/* Which thread makes each of several calls, also if threads cannot be started. */
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "service/base/parallel.h"
#include "service/base/say.h"

#define ITEMS 5

struct item {
    pthread_barrier_t *meeting; /* if set, the call waits there for all other calls */
    bool stays_on_caller;
    unsigned call_count;
    pthread_t thread;
    char thread_name[16];
    int shard;
};

static unsigned refused_thread_count; /* so many of the next threads cannot be started */

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names */
int __real_pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *argument);
int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *argument);

int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *argument)
{
    if (refused_thread_count == 0)
        return __real_pthread_create(thread, attributes, run, argument);
    refused_thread_count--;
    return EAGAIN;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void note_call(void *argument)
{
    struct item *item = argument;
    if (item->meeting != NULL)
        (void)pthread_barrier_wait(item->meeting);
    item->call_count++;
    item->thread = pthread_self();
    (void)pthread_getname_np(pthread_self(), item->thread_name, sizeof item->thread_name);
    item->shard = say_of_shard(SAY_NO_SHARD);
    (void)say_of_shard(item->shard);
}

static bool leaves_caller(const void *argument)
{
    const struct item *item = argument;
    return !item->stays_on_caller;
}

static struct parallel_calls calls_on(struct item items[ITEMS])
{
    return (struct parallel_calls){.items = items, .item_bytes = sizeof *items, .count = ITEMS, .call = note_call};
}

/* Each call waits for all others, so this ends only if they run at once. Item `direct` must run on this thread. */
static void run_at_once(struct parallel_calls calls, size_t direct)
{
    struct item *items = calls.items;
    pthread_barrier_t meeting;
    assert_int_equal(pthread_barrier_init(&meeting, NULL, ITEMS), 0);
    for (size_t i = 0; i < ITEMS; i++)
        items[i].meeting = &meeting;
    parallel_run(&calls);
    for (size_t i = 0; i < ITEMS; i++) {
        assert_int_equal(items[i].call_count, 1);
        assert_int_equal(pthread_equal(items[i].thread, pthread_self()) != 0, i == direct);
    }
    pthread_barrier_destroy(&meeting);
}

static void a_direct_call_does_not_delay_the_threads(void **state)
{
    (void)state;
    struct item items[ITEMS] = {[ITEMS / 2].stays_on_caller = true};
    struct parallel_calls calls = calls_on(items);
    calls.needs_thread = leaves_caller;
    run_at_once(calls, ITEMS / 2);
}

static void the_caller_stands_in_for_a_thread_that_cannot_start(void **state)
{
    (void)state;
    struct item items[ITEMS] = {0};
    refused_thread_count = 1;
    run_at_once(calls_on(items), 0);
}

static void threads_get_the_name_and_the_callers_shard(void **state)
{
    (void)state;
    struct item items[ITEMS] = {0};
    struct parallel_calls calls = calls_on(items);
    calls.thread_name = "walrus-test";
    (void)say_of_shard(7);
    parallel_run(&calls);
    assert_int_equal(say_of_shard(SAY_NO_SHARD), 7);
    for (size_t i = 0; i < ITEMS; i++) {
        assert_string_equal(items[i].thread_name, "walrus-test");
        assert_int_equal(items[i].shard, 7);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_direct_call_does_not_delay_the_threads),
                                       cmocka_unit_test(the_caller_stands_in_for_a_thread_that_cannot_start),
                                       cmocka_unit_test(threads_get_the_name_and_the_callers_shard)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
