#include "tools/queue/job.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/cli/output.h"

#define NEVER UINT64_MAX
#define POLL_MS 10         /* where nothing wakes us */
#define SIGNAL_POLL_MS 200 /* a signal can arrive just before poll() */

struct job {
    struct job_processes processes;
    int pidfd; /* of the leader; -1 where the kernel has none */
    struct job_input *input;
    const struct job_limits *limits;
    struct job_result *result;
};

static volatile sig_atomic_t interrupted_again;

static uint64_t after(uint64_t duration_ns)
{
    uint64_t now_ns = monotonic_ns();

    return duration_ns < NEVER - now_ns ? now_ns + duration_ns : NEVER;
}

static bool has_terminal(void)
{
    int terminal = open("/dev/tty", O_RDONLY | O_CLOEXEC | O_NONBLOCK);

    if (terminal >= 0)
        close(terminal);
    return terminal >= 0;
}

static int spawn(const char *command, const struct job_input *input, struct job_identity *identity)
{
    char *arguments[] = {"/bin/sh", "-c", (char *)command, NULL};
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t defaults;

    if (setenv(JOB_MARK_VARIABLE, identity->mark, 1) != 0)
        return errno;
    sigemptyset(&defaults);
    sigaddset(&defaults, SIGPIPE); /* main() ignores it */
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigdefault(&attributes, &defaults);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF | (identity->own_session ? POSIX_SPAWN_SETSID : 0));
    posix_spawn_file_actions_init(&actions);
    int failure = posix_spawn_file_actions_adddup2(&actions, input->fd, STDIN_FILENO);
    if (failure == 0 && input->anchor >= 0) /* this only clears close-on-exec */
        failure = posix_spawn_file_actions_adddup2(&actions, input->anchor, input->anchor);
    if (failure == 0)
        failure = posix_spawn(&identity->leader, arguments[0], &actions, &attributes, arguments, environ);
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    return failure;
}

/* The leader stays a zombie, so that its pid and session id are not reused while we look for its children. */
static bool leader_exited(const struct job *job, bool *succeeded)
{
    siginfo_t info = {0};
    int status = waitid(P_PID, (id_t)job->processes.identity.leader, &info, WEXITED | WNOHANG | WNOWAIT);

    if (succeeded != NULL)
        *succeeded = info.si_code == CLD_EXITED && info.si_status == 0;
    return status != 0 || info.si_pid != 0;
}

static bool is_told_to_stop(void)
{
    return cli_stop_signal() != 0;
}

static bool is_interrupted_again(void)
{
    return interrupted_again != 0;
}

bool job_daemon_is_lost(const struct job_limits *limits, int ms)
{
    return poll(&(struct pollfd){.fd = limits->daemon_fd, .events = POLLRDHUP}, 1, ms) > 0;
}

/* Sleeps until the leader exits, the daemon is lost, the feeder exits, or `ms` have passed. */
static void watch(const struct job *job, int ms)
{
    struct pollfd events[] = {{.fd = job->limits->daemon_fd, .events = POLLRDHUP},
                              {.fd = job->input->anchor},
                              {.fd = job->pidfd, .events = POLLIN}};

    if (poll(events, 3, ms) <= 0)
        return;
    job->result->cut_off = events[0].revents != 0;
    job->result->starved = events[1].revents != 0 && !job_input_complete(job->input);
}

static bool is_broken(const struct job *job)
{
    return job->result->cut_off || job->result->starved;
}

static void await_leader(const struct job *job, uint64_t deadline_ns, bool (*give_up)(void))
{
    uint64_t now_ns;

    while (!leader_exited(job, NULL) && !give_up() && !is_broken(job) && (now_ns = monotonic_ns()) < deadline_ns) {
        uint64_t left_ms = (deadline_ns - now_ns) / 1000000U + 1;
        uint64_t most_ms = job->pidfd >= 0 ? SIGNAL_POLL_MS : POLL_MS;

        watch(job, (int)(left_ms < most_ms ? left_ms : most_ms));
    }
}

static void on_second_interrupt(int number)
{
    (void)number;
    interrupted_again = 1;
}

static void let_finish(const struct cli *cli, const struct job *job, uint64_t stop_ns, uint64_t timeout_at_ns)
{
    struct sigaction action = {.sa_handler = on_second_interrupt};
    struct sigaction before;
    char time[NUMBER_TEXT_MAX];
    uint64_t stop_at_ns = after(stop_ns);

    sigaction(SIGINT, &action, &before);
    cli_note(cli, "stopping: waiting up to %s for the running job; press Ctrl-C to end it now",
             duration_text(stop_ns, time));
    await_leader(job, stop_at_ns < timeout_at_ns ? stop_at_ns : timeout_at_ns, is_interrupted_again);
    sigaction(SIGINT, &before, NULL);
}

static void end_processes(const struct cli *cli, struct job *job, int signal_number, uint64_t kill_after_ns)
{
    uint64_t kill_at_ns = after(kill_after_ns);
    char time[NUMBER_TEXT_MAX];

    if (job_processes_signal(&job->processes, signal_number) == 0)
        return;
    (void)job_processes_signal(&job->processes, SIGCONT);
    while (job_processes_signal(&job->processes, 0) > 0) {
        if (monotonic_ns() >= kill_at_ns) {
            cli_note(cli, "the job did not exit within %s (--kill-after); sending SIGKILL",
                     kill_after_ns > 0 ? duration_text(kill_after_ns, time) : "0s");
            job_processes_kill(&job->processes);
            return;
        }
        /* The background commands of a shell ignore SIGINT. */
        if (signal_number != SIGTERM && leader_exited(job, NULL)) {
            signal_number = SIGTERM;
            (void)job_processes_signal(&job->processes, SIGTERM);
        }
        if (job_daemon_is_lost(job->limits, POLL_MS)) {
            job->result->cut_off = true;
            job_processes_kill(&job->processes);
        }
    }
}

static void supervise(const struct cli *cli, struct job *job)
{
    const struct job_limits *limits = job->limits;
    struct job_result *result = job->result;
    uint64_t timeout_at_ns = limits->timeout_ns > 0 ? after(limits->timeout_ns) : NEVER;
    bool succeeded;

    await_leader(job, timeout_at_ns, is_told_to_stop);
    if (limits->stop_ns > 0 && is_told_to_stop() && !leader_exited(job, NULL) && !is_broken(job))
        let_finish(cli, job, limits->stop_ns, timeout_at_ns);
    bool exited = leader_exited(job, &succeeded);
    if (exited && succeeded)
        return;
    /* No time to clean up: the next daemon hands the entry out again as soon as it runs. */
    if (is_broken(job)) {
        job_processes_kill(&job->processes);
        return;
    }
    result->timed_out = !exited && monotonic_ns() >= timeout_at_ns;
    result->stopped = is_told_to_stop() && !result->timed_out && (!exited || limits->stop_ns == 0);
    end_processes(cli, job, result->stopped ? cli_stop_signal() : SIGTERM, limits->kill_after_ns);
}

int job_run(const struct cli *cli, struct job_guard *guard, const char *command, struct job_input *input,
            const struct job_limits *limits, struct job_result *result)
{
    struct job job = {.input = input, .limits = limits, .result = result};
    struct job_identity *identity = &job.processes.identity;

    *result = (struct job_result){.wait_status = -1};
    snprintf(identity->mark, sizeof(identity->mark), "%d-%" PRIu64, (int)getpid(), monotonic_ns());
    identity->own_session = limits->stop_ns > 0 || !has_terminal();
    job_guard_watch(guard, identity);
    int failure = spawn(command, input, identity);
    if (failure == 0) {
        job_guard_watch(guard, identity);
        job.pidfd = (int)syscall(SYS_pidfd_open, identity->leader, 0);
        supervise(cli, &job);
        if (job.pidfd >= 0)
            close(job.pidfd);
    }
    job_guard_watch(guard, NULL);
    while (failure == 0 && waitpid(identity->leader, &result->wait_status, 0) < 0 && errno == EINTR)
        continue;
    job_processes_free(&job.processes);
    return failure;
}
