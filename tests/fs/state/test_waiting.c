/*
 * No parked read misses a job, however many workers serve the reads.
 *
 * The test has one thread. Jobs, reads and other workers arrive while a worker is inside its look for a job.
 */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "fs/process/workers.h"
#include "fs/state/waiting.h"
#include "fs/transport/request.h"
#include "support/random.h"

#define ROUNDS 20000U
#define EVENTS_IN_A_ROUND 12U

static struct random_source source;
static struct waiting *waiting;
static struct work *queued;
static unsigned events_left;
static unsigned job_count;
static unsigned read_count;
static unsigned looking_count;
static unsigned looking_count_max;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names */
__typeof__(workers_submit_or_follow) __wrap_workers_submit_or_follow;
__typeof__(service_watch_create) __wrap_service_watch_create;
__typeof__(service_watch_destroy) __wrap_service_watch_destroy;
__typeof__(fuse_req_interrupt_func) __wrap_fuse_req_interrupt_func;
__typeof__(fuse_reply_iov) __wrap_fuse_reply_iov;

void __wrap_workers_submit_or_follow(struct workers *workers, struct work *work)
{
    (void)workers;
    assert_null(queued);
    queued = work;
}

enum walrus_code __wrap_service_watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                             struct service_watch **watch, struct walrus_error *error)
{
    (void)topic, (void)wake, (void)context, (void)error;
    *watch = NULL;
    return WALRUS_OK;
}

void __wrap_service_watch_destroy(struct service_watch *watch)
{
    (void)watch;
}

void __wrap_fuse_req_interrupt_func(fuse_req_t req, fuse_interrupt_func_t func, void *data)
{
    (void)req, (void)func, (void)data;
}

int __wrap_fuse_reply_iov(fuse_req_t req, const struct iovec *iov, int count)
{
    (void)req, (void)iov, (void)count;
    read_count--;
    return 0;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void run_queued(void)
{
    struct work *work = queued;
    queued = NULL;
    if (work != NULL) {
        work->run(work);
    }
}

static void add_job(void)
{
    job_count++;
    waiting_wake(waiting);
}

static void let_something_happen(void)
{
    uint64_t choice = random_below(&source, 3);
    events_left--;
    if (choice == 0 && job_count < 4) {
        add_job();
    } else if (choice == 1 && read_count < 4) {
        read_count++;
        waiting_park_read(waiting, &(struct request){0}, NULL, 0, NULL);
    } else {
        run_queued();
    }
}

static bool serve(struct waiting_read *read)
{
    bool has_job = job_count > 0;
    job_count -= has_job;
    if (++looking_count > looking_count_max) {
        looking_count_max = looking_count;
    }
    while (events_left > 0 && random_percent(&source, 60)) {
        let_something_happen();
    }
    looking_count--;
    if (has_job) {
        waiting_widen(waiting);
        waiting_answer(read, 0, NULL, 0);
    }
    return has_job;
}

static void no_read_waits_beside_a_job(void **state)
{
    struct waiting_list list;
    (void)state;
    source.state = test_seed();
    printf("seed %" PRIu64 "\n", source.state);
    waiting_list_init(&list);
    waiting = waiting_open(&list, NULL, NULL, NULL, serve);
    assert_non_null(waiting);
    for (unsigned round = 0; round < ROUNDS; round++) {
        events_left = EVENTS_IN_A_ROUND;
        while (events_left > 0) {
            let_something_happen();
        }
        while (queued != NULL) {
            run_queued();
        }
        assert_true(job_count == 0 || read_count == 0);
    }
    assert_true(looking_count_max > 2);
    while (read_count > 0) {
        add_job();
        run_queued();
    }
    run_queued();
    assert_true(waiting_is_idle(waiting));
    waiting_close(waiting);
    waiting_list_fini(&list);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(no_read_waits_beside_a_job)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
