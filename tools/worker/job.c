#include "tools/worker/job.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/signals.h"
#include "tools/cli/output.h"

#define NEVER UINT64_MAX
#define POLL_MS 10         /* where nothing wakes us */
#define SIGNAL_POLL_MS 200 /* the thread that gets a stop signal may be waiting for the log */

constexpr uint64_t FLUSH_HINT_NS = 2'000'000'000;
constexpr int STEP_POLL_MS = 2; /* no event tells that a coprocess has read all that it has got */

struct run {
    struct job *job;
    struct job_processes processes;
    int pidfd;         /* of the leader; -1 where the kernel has none */
    uint64_t began_ns; /* or when a coprocess last answered, because each line has its own time */
    uint64_t timeout_at_ns;
};

static atomic_bool interrupted_again;

static uint64_t later_by(uint64_t time_ns, uint64_t duration_ns)
{
    return duration_ns < NEVER - time_ns ? time_ns + duration_ns : NEVER;
}

/* ---- starting ---- */

/* A worker can lose its terminal, but never gets one. */
static bool has_terminal(void)
{
    static bool has_none;

    if (has_none)
        return false;
    const int terminal = open("/dev/tty", O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    has_none = terminal < 0 && errno == ENXIO;
    if (terminal >= 0)
        close(terminal);
    return terminal >= 0;
}

void job_identify(struct job *job)
{
    struct job_identity *identity = &job->record->identity;

    if (job->coprocess.leader != 0) {
        *identity = job->coprocess.identity;
        return;
    }
    (void)snprintf(identity->mark, sizeof(identity->mark), "%d-%" PRIu64, (int)getpid(), monotonic_ns());
    identity->own_session = job->limits.stop_ns > 0 || !has_terminal();
}

/*
 * A handler must not run in the worker's memory. What the worker's caller has ignored stays so. Each signal costs a
 * system call, and no real-time signal has a handler.
 */
static void reset_signals(const sigset_t *blocked)
{
    const struct sigaction standard = {.sa_handler = SIG_DFL};
    struct sigaction action;

    for (int number = 1; number < SIGRTMIN; number++) {
        if (sigaction(number, NULL, &action) == 0 && action.sa_handler != SIG_DFL && action.sa_handler != SIG_IGN)
            sigaction(number, &standard, NULL);
    }
    sigaction(SIGPIPE, &standard, NULL); /* main() ignores it */
    sigprocmask(SIG_SETMASK, blocked, NULL);
}

/* It runs in the worker's memory, so it must not allocate or take a lock. */
static __attribute__((noinline)) _Noreturn void become_leader(const struct job *job)
{
    struct job_record *record = job->record;

    record->leader = getpid();
    /* From here on the guard can end the job. Until here, the worker may have been frozen. */
    if (job->ends_by_ns > 0 && monotonic_ns() >= job->ends_by_ns - job->limits.kill_after_ns) {
        record->start_failure = JOB_TOO_LATE;
        _exit(127);
    }
    if ((!record->identity.own_session || setsid() >= 0) && dup2(job->input.fd, STDIN_FILENO) >= 0 &&
        (job->output.job_fd < 0 || dup2(job->output.job_fd, STDOUT_FILENO) >= 0) &&
        (job->printed.job_fd < 0 || dup2(job->printed.job_fd, STDOUT_FILENO) >= 0) &&
        (!job->joins_streams || dup2(STDOUT_FILENO, STDERR_FILENO) >= 0) &&
        (job->errors.job_fd < 0 || dup2(job->errors.job_fd, STDERR_FILENO) >= 0) &&
        (job->input.anchor < 0 || fcntl(job->input.anchor, F_SETFD, 0) == 0) && job_progress_inherit(&job->progress)) {
        reset_signals(&job->blocked_signals);
        execvpe(job->arguments[0], job->arguments, job->variables);
    }
    record->start_failure = errno;
    _exit(127);
}

/* With posix_spawn(), a worker that dies in the call would leave a job that its guard does not know. */
static __attribute__((noinline)) pid_t start_leader(const struct job *job)
{
    pid_t leader = vfork(); // NOLINT(clang-analyzer-security.insecureAPI.vfork,bugprone-unsafe-functions)

    if (leader == 0)
        become_leader(job); // NOLINT(clang-analyzer-unix.Vfork)
    return leader;
}

/* ---- waiting ---- */

/* The leader stays a zombie, so that its pid and session id are not reused while we look for its children. */
static bool leader_exited(const struct run *run, bool *succeeded)
{
    siginfo_t info = {0};
    int status = waitid(P_PID, (id_t)run->processes.leader, &info, WEXITED | WNOHANG | WNOWAIT);

    if (succeeded != NULL)
        *succeeded = info.si_code == CLD_EXITED && info.si_status <= run->job->last_success_code;
    return status != 0 || info.si_pid != 0;
}

static bool has_answered(const struct job *job)
{
    return job->dialog.asked > 0 && job->dialog.answered == job->dialog.asked && !job->dialog.has_excess;
}

/* After a success, the processes that the leader has left may still add to its output. */
static bool has_finished(const struct run *run, bool *succeeded)
{
    *succeeded = true;
    if (has_answered(run->job))
        return true;
    return leader_exited(run, succeeded) && (!*succeeded || run->job->output.fd < 0);
}

static bool is_told_to_stop(void)
{
    return cli_stop_signal() != 0;
}

static bool is_interrupted_again(void)
{
    return interrupted_again;
}

bool job_daemon_is_lost(const struct job_limits *limits)
{
    return limits->daemon_fd >= 0 && poll(&(struct pollfd){.fd = limits->daemon_fd, .events = POLLRDHUP}, 1, 0) > 0;
}

/* The first events of each poll(). Both streams are served in each wait, so that a job that cleans up does not block.
 */
enum { AT_DAEMON, AT_OUTPUT, AT_PRINTED, AT_ERRORS, COMMON_EVENTS };

/* Returns whether anything has happened. */
static bool await_events(struct job *job, struct pollfd *events, size_t count, int ms)
{
    events[AT_DAEMON] = (struct pollfd){.fd = job->limits.daemon_fd, .events = POLLRDHUP};
    events[AT_OUTPUT] = (struct pollfd){.fd = job->output.fd, .events = job->output.rests ? 0 : POLLIN};
    ms = job->output.rests ? MIN(ms, JOB_OUTPUT_REST_MS) : ms;
    job->output.rests = false;
    events[AT_PRINTED] = job_relay_event(&job->printed);
    events[AT_ERRORS] = job_relay_event(&job->errors);
    if (poll(events, count, ms) <= 0)
        return false;
    if (events[AT_OUTPUT].revents != 0 && job->dialog.asked > 0)
        (void)job_dialog_receive(&job->dialog, &job->output);
    else if (events[AT_OUTPUT].revents != 0)
        job_output_read(&job->output);
    if (events[AT_PRINTED].revents != 0)
        job_relay_move(&job->printed);
    if (events[AT_ERRORS].revents != 0)
        job_relay_move(&job->errors);
    return true;
}

static bool await_daemon_loss(struct job *job, int ms)
{
    struct pollfd events[COMMON_EVENTS];

    return await_events(job, events, COMMON_EVENTS, ms) && events[AT_DAEMON].revents != 0;
}

static void start_clock(struct run *run)
{
    const struct job *job = run->job;
    const struct job_limits *limits = &job->limits;

    run->began_ns = monotonic_ns();
    run->timeout_at_ns = limits->timeout_ns > 0 ? later_by(run->began_ns, limits->timeout_ns) : NEVER;
    if (job->ends_by_ns > 0)
        run->timeout_at_ns = MIN(run->timeout_at_ns, job->ends_by_ns - limits->kill_after_ns);
    job->record->ends_by_ns = limits->timeout_ns > 0 ? later_by(run->timeout_at_ns, limits->kill_after_ns) : 0;
}

/* A coprocess that has answered a whole job does flush. */
static void hint_at_flush(const struct run *run)
{
    static atomic_flag has_told = ATOMIC_FLAG_INIT;
    const struct job *job = run->job;

    if (job->dialog.asked > 0 && !job->result.was_up && !has_answered(job) &&
        monotonic_ns() >= MIN(run->began_ns + FLUSH_HINT_NS, run->timeout_at_ns) &&
        job_dialog_unread_bytes(&job->dialog) == 0 && !atomic_flag_test_and_set(&has_told))
        cli_error(job->cli, 0,
                  "the command has read its input, but has not answered yet; it must print one line for each line, and "
                  "flush it, as with `python3 -u`, `sed -u`, `jq --unbuffered`, or fflush() in gawk");
}

/* Sleeps until the leader or the feeder exits, output comes, the daemon is lost, the worker wakes us, or for `ms`. */
static void watch(struct run *run, int ms)
{
    enum { AT_FEEDER = COMMON_EVENTS, AT_WAKE, AT_LEADER, AT_DIALOG, EVENT_COUNT };
    struct job *job = run->job;
    bool awaits_only_output = job->output.fd >= 0 && leader_exited(run, NULL);
    struct pollfd events[EVENT_COUNT] = {[AT_FEEDER] = {.fd = job->input.anchor},
                                         [AT_WAKE] = {.fd = job->wake_fd, .events = POLLIN},
                                         [AT_LEADER] = {.fd = awaits_only_output ? -1 : run->pidfd, .events = POLLIN}};
    const size_t answered = job->dialog.answered;

    const bool sends = job_dialog_send(&job->dialog, &job->output) && !job->output.rests;
    ms = job->dialog.phase != DIALOG_FLOWING ? MIN(ms, STEP_POLL_MS) : ms;
    events[AT_DIALOG] = (struct pollfd){.fd = sends ? job->dialog.fd : -1, .events = POLLOUT};
    if (!await_events(job, events, EVENT_COUNT, ms)) {
        hint_at_flush(run);
        return;
    }
    if (job->dialog.answered > answered)
        start_clock(run);
    job->result.cut_off = events[AT_DAEMON].revents != 0;
    job->result.starved = events[AT_FEEDER].revents != 0 && !job_input_complete(&job->input);
    if (events[AT_WAKE].revents != 0)
        (void)eventfd_read(job->wake_fd, &(eventfd_t){0});
}

static bool is_broken(const struct job *job)
{
    return job->result.cut_off || job->result.starved;
}

static bool may_go_on(const struct run *run)
{
    const struct job *job = run->job;
    bool succeeded;

    return !has_finished(run, &succeeded) && !is_broken(job) && !job->is_lost && job->output.lost_errno == 0 &&
           !job->dialog.has_excess;
}

static void await_leader(struct run *run, uint64_t stop_at_ns, bool (*give_up)(void))
{
    uint64_t now_ns;

    while (may_go_on(run) && !give_up() && (now_ns = monotonic_ns()) < MIN(stop_at_ns, run->timeout_at_ns)) {
        uint64_t left_ms = (MIN(stop_at_ns, run->timeout_at_ns) - now_ns) / 1000000U + 1;
        uint64_t most_ms = run->pidfd >= 0 ? SIGNAL_POLL_MS : POLL_MS;

        watch(run, (int)MIN(left_ms, most_ms));
    }
}

static void on_second_interrupt(int number)
{
    (void)number;
    interrupted_again = true;
}

static void let_finish(struct run *run)
{
    static atomic_flag has_told = ATOMIC_FLAG_INIT;
    const struct job *job = run->job;
    uint64_t stop_at_ns = later_by(monotonic_ns(), job->limits.stop_ns);
    char time[NUMBER_TEXT_MAX];

    if (!atomic_flag_test_and_set(&has_told)) {
        signal_set_unless_ignored(SIGINT, &(struct sigaction){.sa_handler = on_second_interrupt});
        cli_error(job->cli, 0, "stopping: waiting up to %s for the running job; press Ctrl-C to end it now",
                  duration_text(job->limits.stop_ns, time));
    }
    await_leader(run, stop_at_ns, is_interrupted_again);
}

/* ---- ending ---- */

static void end_processes(struct run *run, int signal_number)
{
    struct job *job = run->job;
    uint64_t kill_after_ns = job->limits.kill_after_ns;
    uint64_t kill_at_ns = later_by(monotonic_ns(), kill_after_ns);
    char time[NUMBER_TEXT_MAX];

    if (job_processes_signal(&run->processes, signal_number) == 0)
        return;
    (void)job_processes_signal(&run->processes, SIGCONT);
    while (job_processes_signal(&run->processes, 0) > 0) {
        if (monotonic_ns() >= kill_at_ns) {
            cli_error(job->cli, 0, "the job did not exit within %s (--kill-after); sending SIGKILL",
                      kill_after_ns > 0 ? duration_text(kill_after_ns, time) : "0s");
            job_processes_kill(&run->processes);
            return;
        }
        /* The background commands of a shell ignore SIGINT. */
        if (signal_number != SIGTERM && leader_exited(run, NULL)) {
            signal_number = SIGTERM;
            (void)job_processes_signal(&run->processes, SIGTERM);
        }
        if (await_daemon_loss(job, POLL_MS)) {
            job->result.cut_off = true;
            job_processes_kill(&run->processes);
        }
    }
}

static void supervise(struct run *run)
{
    struct job *job = run->job;
    struct job_result *result = &job->result;
    bool succeeded;

    await_leader(run, NEVER, is_told_to_stop);
    if (job->limits.stop_ns > 0 && is_told_to_stop() && may_go_on(run))
        let_finish(run);
    result->was_ended = !has_finished(run, &succeeded);
    if (!result->was_ended && succeeded)
        return;
    /* What a coprocess prints after a signal is no answer. */
    if (job->dialog.asked > 0) {
        while (!result->was_ended && !is_told_to_stop() && job_dialog_receive(&job->dialog, &job->output))
            continue;
        job_output_close(&job->output);
    }
    /* No time to clean up: the next daemon hands the entry out again as soon as it runs. */
    if (is_broken(job)) {
        job_processes_kill(&run->processes);
        return;
    }
    result->timed_out = job->record->was_overdue || (result->was_ended && monotonic_ns() >= run->timeout_at_ns);
    end_processes(run, result->was_ended && !result->timed_out && is_told_to_stop() ? cli_stop_signal() : SIGTERM);
}

static void close_streams(struct job *job)
{
    job_input_close(&job->input);
    job_dialog_close(&job->dialog);
    job_output_close(&job->output);
    /* If the errors are in the middle of a write, the output may have to wait for them. */
    const bool errors_come_first = job_relay_is_writing(&job->errors);
    job_relay_close(errors_come_first ? &job->errors : &job->printed);
    job_relay_close(errors_come_first ? &job->printed : &job->errors);
}

static void reap(struct run *run)
{
    (void)waitpid(run->processes.leader, &run->job->result.wait_status, 0);
    job_processes_free(&run->processes);
    run->job->coprocess = (struct job_processes){0};
    close_streams(run->job);
}

void job_run(struct job *job)
{
    struct job_record *record = job->record;
    struct job_result *result = &job->result;
    struct run run = {.job = job, .processes = job->coprocess};

    start_clock(&run);
    record->was_overdue = false;
    record->start_failure = 0;
    record->leader = job->coprocess.leader;
    *result = (struct job_result){.wait_status = -1, .was_up = job->coprocess.leader != 0};
    if (result->was_up)
        (void)job_dialog_receive(&job->dialog, &job->output); /* nothing is asked yet, so it would be excess */
    else
        run.processes = (struct job_processes){.identity = record->identity, .leader = start_leader(job)};
    if (run.processes.leader < 0) {
        result->start_failure = errno;
        close_streams(job);
        return;
    }
    job_output_hand_over(&job->output);
    job_relay_hand_over(&job->printed);
    job_relay_hand_over(&job->errors);
    job->output.rests = false;
    run.pidfd = (int)syscall(SYS_pidfd_open, run.processes.leader, 0);
    supervise(&run);
    result->start_failure = record->start_failure;
    if (job->dialog.asked > 0) {
        result->left_all = job->dialog.answered == 0 && job_dialog_unread_bytes(&job->dialog) == job->dialog.sent_bytes;
    } else {
        result->left_input = job_input_has_rest(&job->input);
        result->left_all = result->left_input && lseek(job->input.fd, 0, SEEK_CUR) == 0;
    }
    record->leader = 0; /* an idle coprocess has no entry, so it may outlive the guard */
    if (run.pidfd >= 0)
        close(run.pidfd);
    if (has_answered(job) && job->output.fd >= 0)
        job->coprocess = run.processes;
    else
        reap(&run);
}

/* ---- a coprocess between two jobs ---- */

void job_sleep(struct job *job)
{
    const bool is_up = job->coprocess.leader != 0;
    struct pollfd events[2] = {{.fd = job->wake_fd, .events = POLLIN}};

    while (is_up && events[0].revents == 0) {
        events[1] = job_relay_event(&job->errors);
        if (poll(events, 2, -1) > 0 && events[1].revents != 0)
            job_relay_move(&job->errors);
    }
    (void)eventfd_read(job->wake_fd, &(eventfd_t){0});
}

void job_dismiss(struct job *job)
{
    struct run run = {.job = job, .processes = job->coprocess};
    const uint64_t until_ns = later_by(monotonic_ns(), job->limits.kill_after_ns);

    if (run.processes.leader == 0)
        return;
    job->limits.daemon_fd = -1;
    job->dialog.asked = 0;
    job_dialog_close(&job->dialog);
    while (!leader_exited(&run, nullptr) && monotonic_ns() < until_ns)
        (void)await_daemon_loss(job, 1);
    if (!leader_exited(&run, nullptr))
        end_processes(&run, SIGTERM);
    if (job->output.fd >= 0)
        job_output_read(&job->output);
    job->has_late_output = job->output.bytes.length > 0;
    reap(&run);
}
