#include "tools/worker/job_guard.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"

#define LOOK_MS 1000
#define KILL_POLL_MS 5
#define LATE_NS 2000000000U /* a busy worker may be this late; the log's grace period is longer */

static bool await_worker_end(int lifeline, int ms)
{
    return poll(&(struct pollfd){.fd = lifeline, .events = POLLIN}, 1, ms) > 0;
}

/* `job` is the record's place among the jobs that are being killed. Its leader is 0 while it is none of them. */
static void add_if_overdue(struct job_record *record, struct job_processes *job)
{
    uint64_t ends_by_ns = record->ends_by_ns;
    uint64_t now_ns = monotonic_ns();

    if (ends_by_ns == 0 || now_ns < ends_by_ns || now_ns - ends_by_ns < LATE_NS || record->was_overdue)
        return;
    struct job_processes processes = {.leader = record->leader};
    processes.identity = record->identity;
    /* The worker may have gone on to its next job meanwhile. */
    if (processes.leader == 0 || record->leader != processes.leader || record->ends_by_ns != ends_by_ns)
        return;
    record->was_overdue = true;
    job_processes_free(job);
    *job = processes;
}

static void add_if_started(const struct job_record *record, struct job_processes *job)
{
    if (record->leader == 0 || record->leader == job->leader)
        return;
    job_processes_free(job);
    *job = (struct job_processes){.identity = record->identity, .leader = record->leader};
}

/*
 * Signals each job once, and returns true if any is left. A killed process can take any time to exit, as in a call to
 * a file system that hangs. The other jobs must not wait for that: they would run on, or end and leave their pids to
 * unrelated processes.
 */
static bool kill_each(struct job_processes *jobs, size_t count)
{
    bool is_any_left = false;

    for (struct job_processes *job = jobs; job < jobs + count; job++) {
        if (job->leader == 0)
            continue;
        if (job_processes_signal(job, SIGKILL) > 0)
            is_any_left = true;
        else
            job->leader = 0;
    }
    return is_any_left;
}

static _Noreturn void run_guard(int lifeline, struct job_record *records, size_t count)
{
    static struct job_processes jobs[JOB_GUARD_RECORDS_MAX];
    sigset_t all;

    /* What kills the worker's process group, or all processes of its name, must spare the guard. */
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    setsid();
    prctl(PR_SET_NAME, "job-guard");
    while (!await_worker_end(lifeline, kill_each(jobs, count) ? KILL_POLL_MS : LOOK_MS)) {
        for (size_t i = 0; i < count; i++)
            add_if_overdue(&records[i], &jobs[i]);
    }
    for (size_t i = 0; i < count; i++)
        add_if_started(&records[i], &jobs[i]);
    while (kill_each(jobs, count))
        poll(NULL, 0, KILL_POLL_MS);
    _exit(0);
}

int job_guard_start(struct job_guard *guard, size_t record_count)
{
    size_t bytes = record_count * sizeof(struct job_record);
    int ends[2];

    INVARIANT(record_count <= JOB_GUARD_RECORDS_MAX);
    if (guard->pid > 0)
        return 0;
    job_guard_stop(guard);
    struct job_record *records = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (records == MAP_FAILED)
        return errno;
    if (pipe2(ends, O_CLOEXEC) != 0) {
        int failure = errno;

        munmap(records, bytes);
        return failure;
    }
    *guard = (struct job_guard){.pid = fork(), .lifeline = ends[1], .records = records, .record_count = record_count};
    int failure = guard->pid < 0 ? errno : 0;
    if (guard->pid == 0) {
        close(ends[1]);
        run_guard(ends[0], records, record_count);
    }
    close(ends[0]);
    if (failure != 0)
        job_guard_stop(guard);
    return failure;
}

void job_guard_stop(struct job_guard *guard)
{
    if (guard->records == NULL)
        return;
    close(guard->lifeline);
    while (guard->pid > 0 && waitpid(guard->pid, NULL, 0) < 0 && errno == EINTR)
        continue;
    munmap(guard->records, guard->record_count * sizeof(*guard->records));
    *guard = (struct job_guard){0};
}
