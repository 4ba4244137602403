/* test_busy_poll.c - when the loop looks for a request before it sleeps, and how long. Device and clock are played. */
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>

#include <cmocka.h>

#include "fs/transport/busy_poll.h"

#define LOOK_NS 1000u
#define SOON_NS (BUSY_POLL_NS / 4)
#define LATE_NS (BUSY_POLL_NS * 100)

static uint64_t now_ns, arrival_ns, look_ns, look_count;
static int result_on_arrival;
static struct busy_poll polling;

int __wrap_clock_gettime(clockid_t clock, struct timespec *time);
int __wrap_poll(struct pollfd *fds, nfds_t count, int timeout_ms);

int __wrap_clock_gettime(clockid_t clock, struct timespec *time)
{
    (void)clock;
    *time = (struct timespec){.tv_sec = (time_t)(now_ns / 1000000000), .tv_nsec = (long)(now_ns % 1000000000)};
    return 0;
}

int __wrap_poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    assert_int_equal(count, 1);
    assert_int_equal(fds->events, POLLIN);
    assert_int_equal(timeout_ms, 0);
    int result = now_ns >= arrival_ns ? result_on_arrival : 0;
    now_ns += look_ns;
    look_count++;
    return result;
}

static int reset(void **state)
{
    (void)state;
    polling = (struct busy_poll){0};
    look_ns = LOOK_NS;
    result_on_arrival = 1;
    return 0;
}

struct outcome {
    unsigned slept; /* requests that the loop had to sleep for */
    uint64_t looks;
    uint64_t looked_ns;
};

/* Each of `count` requests comes `gap_ns` after the answer to the one before. */
static struct outcome serve(unsigned count, uint64_t gap_ns)
{
    struct outcome outcome = {0};
    look_count = 0;
    while (count-- > 0) {
        uint64_t began_ns = now_ns;
        arrival_ns = now_ns + gap_ns;
        busy_poll(&polling, 0, BUSY_POLL_NS);
        outcome.looked_ns += now_ns - began_ns;
        outcome.slept += now_ns < arrival_ns;
        now_ns = now_ns < arrival_ns ? arrival_ns : now_ns;
    }
    outcome.looks = look_count;
    return outcome;
}

static void who_comes_back_at_once_finds_it_awake(void **state)
{
    (void)state;
    struct outcome outcome = serve(1000, SOON_NS);
    assert_int_equal(outcome.slept, 0);
    assert_true(outcome.looked_ns <= 1000 * (SOON_NS + LOOK_NS));
}

static void rare_requests_cost_next_to_nothing(void **state)
{
    (void)state;
    assert_in_range(serve(1, LATE_NS).looked_ns, BUSY_POLL_NS, BUSY_POLL_NS + 2 * LOOK_NS);
    serve(1000, LATE_NS);
    assert_true(serve(10000, LATE_NS).looked_ns < 10000 * BUSY_POLL_NS / 200);
}

static void it_begins_again_after_any_length_of_calm(void **state)
{
    (void)state;
    serve(100000, LATE_NS);
    assert_true(serve(10000, SOON_NS).slept <= BUSY_POLL_PAUSE_MAX);
}

/* As `date >> topic` in a loop: some requests, then a new process. */
static void the_end_of_a_burst_does_not_spoil_the_next(void **state)
{
    (void)state;
    for (unsigned burst = 0; burst < 100; burst++) {
        assert_true(serve(5, SOON_NS).slept <= 1);
        serve(1, LATE_NS);
    }
}

static void what_came_while_it_had_no_cpu_is_no_success(void **state)
{
    (void)state;
    look_ns = 2 * BUSY_POLL_NS;
    assert_true(serve(10000, SOON_NS).looks < 200);
}

static void a_queue_that_is_never_empty_is_seldom_looked_at(void **state)
{
    (void)state;
    assert_true(serve(10000, 0).looks < 1000);
    assert_true(serve(1000, SOON_NS).slept <= BUSY_POLL_WAITING_MIN);
    serve(1, 0);
    assert_int_equal(serve(100, SOON_NS).slept, 0);
}

/* The read that follows tells what it is. */
static void a_signal_or_an_error_ends_it(void **state)
{
    (void)state;
    result_on_arrival = -1;
    assert_true(serve(1, SOON_NS).looked_ns <= SOON_NS + LOOK_NS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(who_comes_back_at_once_finds_it_awake, reset),
        cmocka_unit_test_setup(rare_requests_cost_next_to_nothing, reset),
        cmocka_unit_test_setup(it_begins_again_after_any_length_of_calm, reset),
        cmocka_unit_test_setup(the_end_of_a_burst_does_not_spoil_the_next, reset),
        cmocka_unit_test_setup(what_came_while_it_had_no_cpu_is_no_success, reset),
        cmocka_unit_test_setup(a_queue_that_is_never_empty_is_seldom_looked_at, reset),
        cmocka_unit_test_setup(a_signal_or_an_error_ends_it, reset),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
