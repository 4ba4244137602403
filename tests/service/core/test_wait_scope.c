/* When a wait for a lock ends. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "service/base/wait_scope.h"

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static unsigned look_count;

static int is_interrupted_at_last(struct wait_scope *scope, uint64_t silent_ms)
{
    (void)scope;
    (void)silent_ms;
    return ++look_count == 3 ? EINTR : 0;
}

static int sees_holder_time_out(struct wait_scope *scope, uint64_t silent_ms)
{
    wait_scope_note_timeout();
    return is_interrupted_at_last(scope, silent_ms);
}

/* As a node's own mount, where a signal counts only after some silence. */
static int is_interrupted_after_silence(struct wait_scope *scope, uint64_t silent_ms)
{
    (void)scope;
    if (silent_ms >= WAIT_LOOK_MS)
        return EINTR;
    return ++look_count == 10 ? EDEADLK : 0;
}

struct waiter {
    struct wait_scope scope;
    int status;
};

static void *wait_for_lock(void *argument)
{
    struct waiter *waiter = argument;
    (void)wait_scope_enter(&waiter->scope);
    waiter->status = wait_scope_lock(&mutex);
    return NULL;
}

static int wait_in_vain(int (*gives_up)(struct wait_scope *scope, uint64_t silent_ms))
{
    struct waiter waiter = {.scope = {.timeout_ms = 1, .gives_up = gives_up}};
    pthread_t thread;
    look_count = 0;
    pthread_mutex_lock(&mutex);
    assert_int_equal(pthread_create(&thread, NULL, wait_for_lock, &waiter), 0);
    pthread_join(thread, NULL);
    pthread_mutex_unlock(&mutex);
    return waiter.status;
}

static void test_a_lock_times_out_only_with_a_node(void **state)
{
    (void)state;
    assert_int_equal(wait_in_vain(is_interrupted_at_last), EINTR);
    assert_int_equal(wait_in_vain(sees_holder_time_out), ETIMEDOUT);
    assert_int_equal(wait_in_vain(is_interrupted_at_last), EINTR);
}

static void test_the_wait_for_a_lock_counts_as_silence(void **state)
{
    (void)state;
    assert_int_equal(wait_in_vain(is_interrupted_after_silence), EINTR);
}

static void test_a_loop_has_no_limits_and_stays_a_loop_in_an_optional_wait(void **state)
{
    struct wait_scope loop = {.is_unlimited = true, .is_loop = true};
    struct wait_optional optional;
    (void)state;
    assert_null(wait_scope_enter(&loop));
    assert_null(wait_scope_current());

    wait_optional_begin(&optional);
    assert_true(wait_scope_current()->is_optional);
    assert_true(wait_scope_is_loop());
    assert_false(wait_scope_stays_local());
    wait_optional_end(&optional);

    assert_null(wait_scope_current());
    assert_ptr_equal(wait_scope_of_loop(), &loop);
    (void)wait_scope_enter(NULL);
    assert_false(wait_scope_is_loop());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_lock_times_out_only_with_a_node),
        cmocka_unit_test(test_the_wait_for_a_lock_counts_as_silence),
        cmocka_unit_test(test_a_loop_has_no_limits_and_stays_a_loop_in_an_optional_wait)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
