/* The gate behind service_pause(). */
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "service/base/gate.h"

#define THREADS 3

static struct gate *gate;
static atomic_uint inside;
static atomic_uint passes;
static atomic_bool stops;
static atomic_bool has_closed;

static void *pass_repeatedly(void *unused)
{
    while (!stops) {
        (void)gate_enter(gate, true);
        inside++;
        sched_yield();
        passes++;
        inside--;
        gate_leave(gate);
    }
    return unused;
}

static void wait_for_passes(unsigned more)
{
    for (unsigned start = passes; passes - start < more;)
        sched_yield();
}

static void test_nobody_is_inside_a_closed_gate(void **state)
{
    pthread_t threads[THREADS];
    unsigned violations = 0;
    (void)state;
    stops = false;
    for (size_t i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, pass_repeatedly, NULL), 0);
    for (int round = 0; round < 20; round++) {
        wait_for_passes(3);
        gate_close(gate);
        unsigned before = passes;
        violations += inside;
        violations += gate_enter(gate, false);
        sched_yield();
        violations += passes - before;
        gate_open(gate);
    }
    stops = true;
    for (size_t i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    assert_int_equal(violations, 0);
}

static void *close_and_open(void *unused)
{
    gate_close(gate);
    has_closed = true;
    gate_open(gate);
    return unused;
}

static void *wait_until_refused_then_pass(void *unused)
{
    while (gate_enter(gate, false))
        gate_leave(gate);
    (void)gate_enter(gate, true);
    gate_leave(gate);
    return unused;
}

/* If the closer kept the gate closed while it waits, the second thread would never end. */
static void test_others_pass_while_one_is_slow(void **state)
{
    pthread_t closer;
    pthread_t other;
    (void)state;
    assert_true(gate_enter(gate, true));
    assert_int_equal(pthread_create(&closer, NULL, close_and_open, NULL), 0);
    assert_int_equal(pthread_create(&other, NULL, wait_until_refused_then_pass, NULL), 0);
    pthread_join(other, NULL);
    assert_false(has_closed);
    gate_leave(gate);
    pthread_join(closer, NULL);
    assert_true(has_closed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nobody_is_inside_a_closed_gate),
        cmocka_unit_test(test_others_pass_while_one_is_slow),
    };
    gate = gate_create();
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    gate_destroy(gate);
    return failed;
}
