/*
 * test_syscalls.c - on real files: every system call of the engine, and every completion of its io_uring, fails once
 * and for good, is interrupted, comes back short. The caller gets a clean error or never notices, what was acknowledged
 * is there, what failed is not, and the log opens again.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "file_work.h"
#include "support/some_sites.h"
#include "syscall_faults.h"

static struct file_work work;
static struct some_sites some;
static uint64_t sites_tried;

static uint64_t try_site(enum syscall_faults_of what, uint64_t nth, int error, bool for_good)
{
    snprintf(work.fault, sizeof work.fault, "%s %llu%s: %s",
             what == FAULTS_OF_COMPLETIONS   ? "completion"
             : what == FAULTS_OF_SUBMISSIONS ? "submission"
                                             : "call",
             (unsigned long long)nth, for_good ? " and all later ones" : "", error != 0 ? strerror(error) : "short");
    file_work_forget(&work);
    syscall_faults_arm(what, nth, error, for_good);
    file_work_run(&work);
    uint64_t count = syscall_faults_disarm();
    work.failed_may_appear = for_good && syscall_faults_hit_sync();
    file_work_compare(&work);
    sites_tried += nth > 0;
    return count;
}

/* Every site by each way of reaching the files, and how many calls failed of those that were made. */
static void sweep(enum syscall_faults_of what, int error, bool for_good, bool must_work)
{
    for (unsigned way = 0; way < FILE_WORK_WAYS; way++) {
        file_work_choose(&work, way);
        if (what >= FAULTS_OF_COMPLETIONS && way != FILE_WORK_FD)
            continue;
        uint64_t count = try_site(what, 0, error, false);
        for (uint64_t nth = some_sites_begin(&some); nth <= count; nth += some.step) {
            try_site(what, nth, error, for_good);
            if (must_work && work.failures > 0)
                fail_msg("%s, %s: no reason to fail: %s", work.way, work.fault, work.error.message);
        }
    }
}

static void every_call_fails_once(void **state)
{
    (void)state;
    sweep(FAULTS_OF_CALLS, EIO, false, false);
}

static void every_call_fails_for_good(void **state)
{
    (void)state;
    sweep(FAULTS_OF_CALLS, EIO, true, false);
}

/* What only looks is never told so. */
static void there_is_no_room(void **state)
{
    static const int errors[] = {ENOSPC, EDQUOT};
    (void)state;
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        sweep(FAULTS_OF_ROOM, errors[i], false, false);
        sweep(FAULTS_OF_ROOM, errors[i], true, false);
    }
}

/* Once: who is interrupted tries again, and would do so for ever. */
static void every_call_is_interrupted(void **state)
{
    (void)state;
    sweep(FAULTS_OF_CALLS, EINTR, false, false);
}

static void every_transfer_comes_back_short(void **state)
{
    (void)state;
    sweep(FAULTS_OF_TRANSFERS, 0, false, true);
}

static void there_are_no_descriptors_left(void **state)
{
    (void)state;
    sweep(FAULTS_OF_DESCRIPTORS, EMFILE, false, false);
    sweep(FAULTS_OF_DESCRIPTORS, EMFILE, true, false);
}

static void completions_fail(void **state)
{
    static const int errors[] = {EIO, ECANCELED, ENOSPC};
    (void)state;
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        sweep(FAULTS_OF_COMPLETIONS, errors[i], false, false);
        sweep(FAULTS_OF_COMPLETIONS, errors[i], true, false);
    }
}

static void completions_are_short_or_to_be_repeated(void **state)
{
    (void)state;
    sweep(FAULTS_OF_COMPLETIONS, 0, false, true);
    sweep(FAULTS_OF_COMPLETIONS, 0, true, true);
    sweep(FAULTS_OF_COMPLETIONS, EINTR, false, true);
    sweep(FAULTS_OF_COMPLETIONS, EAGAIN, true, true);
}

/* System calls take over. */
static void submissions_are_refused(void **state)
{
    static const int errors[] = {EINTR, EBUSY, EPERM, ENOMEM, EIO};
    (void)state;
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++)
        sweep(FAULTS_OF_SUBMISSIONS, errors[i], false, true);
    sweep(FAULTS_OF_SUBMISSIONS, EPERM, true, true);
}

static void the_sweeps_reach_what_they_should(void **state)
{
    static const char *const wanted[] = {
        "pread",    "pwrite",   "pwritev",   "fdatasync", "fsync",      "fallocate",      "fstat",
        "renameat", "unlinkat", "mkdirat",   "flock",     "fdopendir",  "readdir",        "openat2",
        "openat",   "mmap",     "ftruncate", "lseek",     "completion", "io_uring_enter", "io_uring_setup"};
    char names[400];
    (void)state;
    unsigned known = syscall_faults_names(names, sizeof names);
    print_message("%llu calls and completions failed in turn, of %u kinds: %s\n", (unsigned long long)sites_tried,
                  known, names);
    for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
        if (some.step == 1 && !strstr(names, wanted[i]))
            fail_msg("%s never failed", wanted[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_call_fails_once),
        cmocka_unit_test(every_call_fails_for_good),
        cmocka_unit_test(there_is_no_room),
        cmocka_unit_test(every_call_is_interrupted),
        cmocka_unit_test(every_transfer_comes_back_short),
        cmocka_unit_test(there_are_no_descriptors_left),
        cmocka_unit_test(completions_fail),
        cmocka_unit_test(completions_are_short_or_to_be_repeated),
        cmocka_unit_test(submissions_are_refused),
        cmocka_unit_test(the_sweeps_reach_what_they_should),
    };
    file_work_begin(&work);
    work.was_hit = syscall_faults_hit;
    some = some_sites();
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    file_work_end(&work);
    return failed;
}
