/*
 * test_colocation.c - who gets SCHED_IDLE, and that nobody keeps it. The test's thread is the server, and its own
 * caller; how long the CPUs have been idle is said by a file of the test's.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <linux/fuse.h>
#include <linux/ioprio.h>
#include <sys/syscall.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "fs/transport/colocation.h"

#define PATIENCE_S 60

static struct colocation colocation;
static struct colocation_server server;
static cpu_set_t all_cpus;
static int stat_fd;
static char stat_path[64];
static unsigned long idle_ticks;
static atomic_bool restorer_is_there, restorer_may;

void report(const char *format, ...);
void report(const char *format, ...)
{
    (void)format;
}

static bool restore(void *context)
{
    (void)context;
    if (restorer_may) {
        colocation_restore(getpid());
    }
    return restorer_is_there;
}

static void let_cpus_idle(void)
{
    char text[64];
    int length = snprintf(text, sizeof text, "cpu  1 2 3 0 %020lu 6\n", idle_ticks += 100);
    assert_int_equal(pwrite(stat_fd, text, (size_t)length, 0), length);
}

static int prepare(void **state)
{
    (void)state;
    colocation = (struct colocation){.stat_path = stat_path};
    server = (struct colocation_server){.follows = true};
    restorer_is_there = true;
    restorer_may = true;
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    colocation_stop(&colocation);
    return 0;
}

static void start(void)
{
    colocation_start(&colocation, restore, NULL);
    if (colocation.reason != NULL) {
        print_message("no colocation here: %s\n", colocation.reason);
        exit(77);
    }
}

static bool is_as_at_first(pid_t thread_id)
{
    cpu_set_t cpus;
    assert_int_equal(sched_getaffinity(thread_id, sizeof cpus, &cpus), 0);
    return sched_getscheduler(thread_id) == SCHED_OTHER && CPU_EQUAL(&cpus, &all_cpus);
}

#define UNTIL(condition) for (time_t end = time(NULL) + PATIENCE_S; assert_true(time(NULL) < end), !(condition);)

static void note(pid_t caller)
{
    colocation_note(&colocation, &server, &(struct fuse_in_header){.opcode = FUSE_WRITE, .pid = (uint32_t)caller});
}

static void serve(pid_t caller)
{
    let_cpus_idle();
    note(caller);
}

static bool is_lent_and_pinned(void)
{
    cpu_set_t cpus;
    return sched_getaffinity(0, sizeof cpus, &cpus) == 0 && CPU_COUNT(&cpus) == 1 &&
           sched_getscheduler(0) == SCHED_IDLE;
}

static void get_lease(void)
{
    UNTIL(is_lent_and_pinned())
    {
        serve(gettid());
    }
}

/* Requests keep coming, so it is the time on the CPU that is missed. */
static void a_server_that_hardly_runs_loses_its_lease(void **state)
{
    (void)state;
    start();
    get_lease();
    UNTIL(is_as_at_first(0))
    {
        serve(gettid());
        usleep(1000);
    }
}

/* As `cat` does, whose requests of half a megabyte take up to a millisecond each. */
static void few_long_requests_ask_for_one_too(void **state)
{
    (void)state;
    start();
    UNTIL(server.not_before_ns != 0)
    {
        serve(gettid());
        usleep(800);
    }
}

static void other_callers_end_it_and_get_none(void **state)
{
    (void)state;
    start();
    get_lease();
    UNTIL(is_as_at_first(0) && server.not_before_ns != UINT64_MAX)
    {
        serve(gettid());
        serve(colocation.thread_id);
    }
    for (unsigned i = 0; i < 100000; i++) {
        serve(i / 8 % 2 ? gettid() : colocation.thread_id);
        assert_int_not_equal(server.not_before_ns, UINT64_MAX);
    }
}

static void callers_of_another_pid_namespace_are_others_but_releases_are_not(void **state)
{
    (void)state;
    start();
    for (unsigned i = 0; i < 2000; i++) {
        serve(i < 1000 && i % 8 != 0 ? gettid() : 0);
        assert_int_equal(server.not_before_ns, 0);
    }
    UNTIL(is_lent_and_pinned())
    {
        serve(gettid());
        colocation_note(&colocation, &server, &(struct fuse_in_header){.opcode = FUSE_RELEASE});
    }
}

static void a_server_that_was_given_another_priority_gets_none(void **state)
{
    (void)state;
    start();
    assert_int_equal(sched_setscheduler(0, SCHED_BATCH, &(struct sched_param){0}), 0);
    UNTIL(server.not_before_ns != 0 && server.not_before_ns != UINT64_MAX)
    {
        serve(gettid());
        assert_int_equal(sched_getscheduler(0), SCHED_BATCH);
    }
    assert_int_equal(sched_setscheduler(0, SCHED_OTHER, &(struct sched_param){0}), 0);
}

static void a_way_back_that_fails_is_noticed(void **state)
{
    (void)state;
    start();
    restorer_may = false;
    UNTIL(colocation.reason != NULL)
    {
        serve(gettid());
        serve(sched_getscheduler(0) == SCHED_IDLE ? colocation.thread_id : gettid());
    }
    colocation_restore(getpid());
}

static uint64_t put_off_ns(void)
{
    pthread_mutex_lock(&colocation.mutex);
    uint64_t ns = colocation.has_spare_cpu ? 0 : server.put_off_ns;
    pthread_mutex_unlock(&colocation.mutex);
    return ns;
}

static void without_an_idle_cpu_there_is_none_and_it_asks_less_often(void **state)
{
    (void)state;
    start();
    UNTIL(put_off_ns() > 100000000)
    {
        for (unsigned i = 0; i < 1000; i++) {
            note(gettid());
        }
    }
    assert_true(is_as_at_first(0));
}

struct child {
    pthread_barrier_t barrier;
    pid_t thread_id;
};

static void *child_main(void *argument)
{
    struct child *child = argument;
    child->thread_id = gettid();
    pthread_barrier_wait(&child->barrier);
    pthread_barrier_wait(&child->barrier);
    return NULL;
}

static void a_thread_that_is_made_meanwhile_does_not_keep_what_it_inherits(void **state)
{
    (void)state;
    struct child child;
    pthread_t thread;
    bool inherits = false;
    pthread_barrier_init(&child.barrier, NULL, 2);
    start();
    while (!inherits) {
        get_lease();
        pthread_mutex_lock(&colocation.mutex); /* the lease lasts */
        inherits = is_lent_and_pinned() && pthread_create(&thread, NULL, child_main, &child) == 0;
        pthread_mutex_unlock(&colocation.mutex);
    }
    pthread_barrier_wait(&child.barrier);
    UNTIL(is_as_at_first(child.thread_id))
    {
        serve(gettid());
    }
    pthread_barrier_wait(&child.barrier);
    pthread_join(thread, NULL);
}

static bool is_pinned_with_server(pid_t thread_id)
{
    cpu_set_t own, its;
    return is_lent_and_pinned() && sched_getaffinity(0, sizeof own, &own) == 0 &&
           sched_getaffinity(thread_id, sizeof its, &its) == 0 && CPU_EQUAL(&own, &its);
}

/* A thread with that name stands in for the kernel's. */
static void a_ring_worker_stays_with_its_server(void **state)
{
    (void)state;
    struct child child;
    pthread_t thread;
    char name[32];
    pthread_barrier_init(&child.barrier, NULL, 2);
    assert_int_equal(pthread_create(&thread, NULL, child_main, &child), 0);
    pthread_barrier_wait(&child.barrier);
    snprintf(name, sizeof name, "iou-wrk-%d", (int)gettid());
    assert_int_equal(pthread_setname_np(thread, name), 0);
    start();
    UNTIL(is_pinned_with_server(child.thread_id))
    {
        serve(gettid());
    }
    colocation_stop(&colocation);
    assert_true(is_as_at_first(child.thread_id));
    pthread_barrier_wait(&child.barrier);
    pthread_join(thread, NULL);
}

static void the_end_takes_it_back(void **state)
{
    (void)state;
    start();
    get_lease();
    colocation_stop(&colocation);
    for (unsigned i = 0; i < 1000; i++) {
        serve(gettid());
    }
    assert_true(is_as_at_first(0));
    assert_null(colocation.servers);
}

static void none_begins_once_the_restorer_is_gone(void **state)
{
    (void)state;
    start();
    restorer_is_there = false;
    UNTIL(colocation.reason != NULL)
    {
        serve(gettid());
    }
    colocation_stop(&colocation);
    assert_true(is_as_at_first(0));
}

static void without_a_way_back_nothing_is_lent(void **state)
{
    (void)state;
    restorer_may = false;
    colocation_start(&colocation, restore, NULL);
    assert_non_null(colocation.reason);
    for (unsigned i = 0; i < 1000; i++) {
        serve(gettid());
    }
    assert_int_equal(server.not_before_ns, 0);
}

static long io_priority(void)
{
    return syscall(SYS_ioprio_get, IOPRIO_WHO_PROCESS, 0);
}

/* Without a class of its own, a thread at SCHED_IDLE has the idle class. */
static void a_lease_does_not_lower_the_io_priority(void **state)
{
    (void)state;
    assert_int_equal(syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0, 0), 0);
    start();
    get_lease();
    assert_int_equal(IOPRIO_PRIO_CLASS(io_priority()), IOPRIO_CLASS_BE);
}

static void an_io_priority_that_was_given_stays(void **state)
{
    const long given = IOPRIO_PRIO_VALUE(IOPRIO_CLASS_BE, 7);
    (void)state;
    assert_int_equal(syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0, given), 0);
    start();
    get_lease();
    assert_int_equal(io_priority(), given);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(without_a_way_back_nothing_is_lent, prepare, tear_down),
        cmocka_unit_test_setup_teardown(a_server_that_hardly_runs_loses_its_lease, prepare, tear_down),
        cmocka_unit_test_setup_teardown(few_long_requests_ask_for_one_too, prepare, tear_down),
        cmocka_unit_test_setup_teardown(other_callers_end_it_and_get_none, prepare, tear_down),
        cmocka_unit_test_setup_teardown(without_an_idle_cpu_there_is_none_and_it_asks_less_often, prepare, tear_down),
        cmocka_unit_test_setup_teardown(a_thread_that_is_made_meanwhile_does_not_keep_what_it_inherits, prepare, tear_down),
        cmocka_unit_test_setup_teardown(callers_of_another_pid_namespace_are_others_but_releases_are_not, prepare,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_server_that_was_given_another_priority_gets_none, prepare, tear_down),
        cmocka_unit_test_setup_teardown(a_way_back_that_fails_is_noticed, prepare, tear_down),
        cmocka_unit_test_setup_teardown(a_lease_does_not_lower_the_io_priority, prepare, tear_down),
        cmocka_unit_test_setup_teardown(an_io_priority_that_was_given_stays, prepare, tear_down),
        cmocka_unit_test_setup_teardown(a_ring_worker_stays_with_its_server, prepare, tear_down),
        cmocka_unit_test_setup_teardown(the_end_takes_it_back, prepare, tear_down),
        cmocka_unit_test_setup_teardown(none_begins_once_the_restorer_is_gone, prepare, tear_down),
    };
    sched_getaffinity(0, sizeof all_cpus, &all_cpus);
    stat_fd = memfd_create("stat", MFD_CLOEXEC);
    snprintf(stat_path, sizeof stat_path, "/proc/self/fd/%d", stat_fd);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
