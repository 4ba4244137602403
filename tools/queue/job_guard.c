#include "tools/queue/job_guard.h"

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

static void kill_if_overdue(struct job_record *record, int lifeline)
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
    while (job_processes_signal(&processes, SIGKILL) > 0 && !await_worker_end(lifeline, KILL_POLL_MS))
        continue;
    job_processes_free(&processes);
}

/*
 * A killed process can take any time to exit, as in a call to a file system that hangs. The other jobs must not wait
 * for that: they would run on, or end and leave their pids to unrelated processes.
 */
static void kill_all(const struct job_record *records, struct job_processes *jobs, size_t count)
{
    size_t left = 0;

    for (size_t i = 0; i < count; i++) {
        if (records[i].leader > 0)
            jobs[left++] = (struct job_processes){.identity = records[i].identity, .leader = records[i].leader};
    }
    while (left > 0) {
        for (size_t i = left; i-- > 0;) {
            if (job_processes_signal(&jobs[i], SIGKILL) == 0)
                jobs[i] = jobs[--left];
        }
        poll(NULL, 0, left > 0 ? KILL_POLL_MS : 0);
    }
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
    while (!await_worker_end(lifeline, LOOK_MS)) {
        for (size_t i = 0; i < count; i++)
            kill_if_overdue(&records[i], lifeline);
    }
    kill_all(records, jobs, count);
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
