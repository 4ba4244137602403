/*
 * test_job_guard.c - a worker dies with one job that runs and one that it has only prepared. The guard must end only
 * the first.
 *
 * The test runs in a PID namespace of its own. There, a process shows session 0 until it starts a session.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

#include "service/base/signals.h"
#include "tests/support/comes_true.h"
#include "tools/worker/job.h"

#define MARK "1-2"
#define KILL_AFTER_NS UINT64_C(60000000000)

enum { GUARD, JOB, BYSTANDER, PROCESS_COUNT };

/* Returns once the process has its new environment. The shell stays, because an execve() would hide that briefly. */
static pid_t start_sleeper(char *variable, bool own_session)
{
    char byte;
    int ends[2];

    if (pipe(ends) != 0)
        _exit(1);
    pid_t child = fork();
    if (child == 0) {
        if (own_session)
            setsid();
        dup2(ends[1], STDOUT_FILENO);
        execve("/bin/sh", (char *[]){"sh", "-c", "echo; sleep 1000; exit", NULL}, (char *[]){variable, NULL});
        _exit(1);
    }
    close(ends[1]);
    if (child < 0 || read(ends[0], &byte, 1) != 1)
        _exit(1);
    close(ends[0]);
    return child;
}

static _Noreturn void be_the_worker(int report_fd)
{
    struct job_guard guard = {0};
    pid_t pids[PROCESS_COUNT];

    if (job_guard_start(&guard, 2) != 0)
        _exit(1);
    guard.records[0].identity = (struct job_identity){.mark = "1-1", .own_session = true};
    guard.records[1].identity = (struct job_identity){.mark = MARK, .own_session = true};
    pids[GUARD] = guard.pid;
    pids[JOB] = start_sleeper(JOB_MARK_VARIABLE "=" MARK, true);
    guard.records[1].leader = pids[JOB];
    pids[BYSTANDER] = start_sleeper("OTHER=1", false);
    _exit(write(report_fd, pids, sizeof(pids)) == sizeof(pids) ? 0 : 1);
}

static int ending_signal(pid_t pid)
{
    int status;

    assert_int_equal(waitpid(pid, &status, 0), pid);
    return WIFSIGNALED(status) ? WTERMSIG(status) : 0;
}

static void a_guard_ends_only_the_job(void **state)
{
    pid_t pids[PROCESS_COUNT];
    int ends[2];

    (void)state;
    assert_int_equal(pipe(ends), 0);
    pid_t worker = fork();
    if (worker == 0)
        be_the_worker(ends[1]);
    close(ends[1]);
    assert_int_equal(read(ends[0], pids, sizeof(pids)), sizeof(pids));
    close(ends[0]);
    assert_int_equal(getsid(pids[BYSTANDER]), 0);

    /* This is the first process, so it inherits the worker's children. */
    assert_int_equal(ending_signal(worker), 0);
    assert_int_equal(ending_signal(pids[GUARD]), 0);
    assert_int_equal(signal_process(pids[JOB], SIGTERM), 0);
    assert_int_equal(signal_process(pids[BYSTANDER], SIGTERM), 0);
    assert_int_equal(ending_signal(pids[JOB]), SIGKILL);
    assert_int_equal(ending_signal(pids[BYSTANDER]), SIGTERM);
}

/* A tracer keeps the first job from exiting, as a file system can that hangs. */
static void end_jobs_beside_a_stuck_one(bool are_overdue)
{
    struct job_guard guard = {0};
    pid_t jobs[2];
    int status;

    assert_int_equal(job_guard_start(&guard, 2), 0);
    for (unsigned i = 0; i < 2; i++) {
        guard.records[i].identity = (struct job_identity){.mark = MARK, .own_session = true};
        guard.records[i].leader = jobs[i] = start_sleeper("OTHER=1", true);
    }
    assert_int_equal(ptrace(PTRACE_SEIZE, jobs[0], NULL, PTRACE_O_TRACEEXIT), 0);
    if (are_overdue) {
        guard.records[0].ends_by_ns = 1;
        assert_true(COMES_TRUE(guard.records[0].was_overdue));
        assert_false(guard.records[1].was_overdue);
        guard.records[1].ends_by_ns = 1;
        assert_true(COMES_TRUE(guard.records[1].was_overdue));
    } else {
        close(guard.lifeline);
        guard.lifeline = -1;
    }
    assert_int_equal(ending_signal(jobs[1]), SIGKILL);
    guard.records[1].leader = 0;
    while (waitpid(jobs[0], &status, 0) == jobs[0] && WIFSTOPPED(status))
        (void)ptrace(PTRACE_CONT, jobs[0], NULL, NULL);
    guard.records[0].leader = 0;
    job_guard_stop(&guard);
}

static void a_job_that_cannot_exit_holds_up_no_other(void **state)
{
    (void)state;
    end_jobs_beside_a_stuck_one(false);
}

static void an_overdue_job_that_cannot_exit_holds_up_no_other(void **state)
{
    (void)state;
    end_jobs_beside_a_stuck_one(true);
}

static void an_unknown_process_gets_no_signal(void **state)
{
    (void)state;
    pid_t other = start_sleeper("OTHER=1", false);
    for (pid_t pid = -1; pid <= 1; pid++) {
        assert_int_equal(signal_process(pid, 0), pid == 1 ? 0 : -1);
        assert_int_equal(signal_group(pid, 0), -1);
    }
    assert_int_equal(signal_process(other, SIGTERM), 0);
    assert_int_equal(ending_signal(other), SIGTERM);
}

static struct job_result run_with_end(uint64_t ends_by_ns)
{
    struct job_record record = {0};
    struct job job = {.arguments = (char *[]){"true", NULL},
                      .variables = (char *[]){NULL},
                      .limits = {.timeout_ns = UINT64_MAX, .kill_after_ns = KILL_AFTER_NS, .daemon_fd = -1},
                      .ends_by_ns = ends_by_ns,
                      .record = &record,
                      .wake_fd = -1};

    assert_int_equal(job_input_open(&job.input, JOB_INPUT_PIPE, &(struct buffer){0}, 0), 0);
    assert_int_equal(job_output_open(&job.output, false), 0);
    job_relay_open(&job.errors, STDERR_FILENO, JOB_RELAY_NONE);
    job_relay_open(&job.printed, STDOUT_FILENO, JOB_RELAY_NONE);
    job_identify(&job);
    job_run(&job);
    return job.result;
}

/* As after a freeze of the worker, which the guard cannot see before the job has a process. */
static void a_job_whose_time_has_passed_does_not_start(void **state)
{
    (void)state;
    assert_int_equal(run_with_end(UINT64_MAX).wait_status, 0);
    assert_int_equal(run_with_end(KILL_AFTER_NS + 1).start_failure, JOB_TOO_LATE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_guard_ends_only_the_job),
        cmocka_unit_test(a_job_that_cannot_exit_holds_up_no_other),
        cmocka_unit_test(an_overdue_job_that_cannot_exit_holds_up_no_other),
        cmocka_unit_test(a_job_whose_time_has_passed_does_not_start),
        cmocka_unit_test(an_unknown_process_gets_no_signal),
    };
    int status;

    if (unshare(CLONE_NEWPID | CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        puts("skipped: a PID namespace needs root, and a / that is a mount point");
        return 77;
    }
    pid_t first = fork();
    if (first == 0)
        return mount("proc", "/proc", "proc", 0, NULL) == 0 ? cmocka_run_group_tests(tests, NULL, NULL) : 99;
    /* The leak checker runs at exit(), and cannot start its thread once the namespace has ended. */
    _exit(first > 0 && waitpid(first, &status, 0) == first && WIFEXITED(status) ? WEXITSTATUS(status) : 1);
}
