/* test_pipe_pause.c - how long a pipe rests for a delayed line. The test stands in for the log and the clocks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "service/base/clock.h"
#include "tools/pipe/pipe_retry.h"

constexpr uint64_t STEP_NS = 1'000'000;
constexpr uint64_t DUE_NS = 1000 * STEP_NS;

static uint64_t real_now_ns;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names */
typeof(clock_gettime) __wrap_clock_gettime;
typeof(service_cursor_find) __wrap_service_cursor_find;
typeof(service_jobs_list) __wrap_service_jobs_list;

/* Each reading of the real time takes one step. The monotonic clock stays at 0. */
int __wrap_clock_gettime(clockid_t clock, struct timespec *time)
{
    *time = timespec_of(clock == CLOCK_REALTIME ? real_now_ns : 0);
    if (clock == CLOCK_REALTIME)
        real_now_ns += STEP_NS;
    return 0;
}

enum walrus_code __wrap_service_cursor_find(struct service_topic *, const char *, struct service_cursor_report *report,
                                            struct walrus_error *)
{
    *report = (struct service_cursor_report){.backlog.delayed_entries = 1};
    return WALRUS_OK;
}

enum walrus_code __wrap_service_jobs_list(struct service_topic *, const char *, struct service_job_page *page,
                                          struct walrus_error *)
{
    page->visit(&(struct service_job){.deliveries = 1, .due_ns = DUE_NS}, page->context);
    return WALRUS_OK;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static uint64_t pause_ns_at(uint64_t now_ns)
{
    struct job_source source = {};
    struct intake_lane lane = {.source = &source};
    struct pipe_stage stage = {.lane = &lane};

    real_now_ns = now_ns;
    assert_true(pipe_retry_awaits_backoff(&stage, UINT64_MAX));
    return stage.pauses_until_ns;
}

/* Also if the line becomes due between two readings of the clock. */
static void test_the_pause_is_the_time_that_is_left(void **)
{
    const uint64_t slack_ns = pause_ns_at(DUE_NS + STEP_NS);

    for (uint64_t left_ns = 0; left_ns <= 3 * STEP_NS; left_ns += STEP_NS / 2)
        assert_int_equal(pause_ns_at(DUE_NS - left_ns), left_ns + slack_ns);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_the_pause_is_the_time_that_is_left)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
