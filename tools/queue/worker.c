#include "tools/queue/worker.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "tools/cli/child.h"

#define BACKOFF_MOST_NS ((uint64_t)60 * 1000000000u)

static void set_number(const char *name, uint64_t value)
{
    char number[24];

    snprintf(number, sizeof(number), "%" PRIu64, value);
    setenv(name, number, 1);
}

static void set_environment(const struct holder *holder, const char *topic, uint64_t sequence)
{
    uint32_t deliveries = holder_deliveries(holder, sequence);

    setenv("WALRUS_ENTRY_TOPIC", topic, 1);
    set_number("WALRUS_ENTRY_SEQUENCE", sequence);
    if (deliveries > 0)
        set_number("WALRUS_ENTRY_DELIVERY", deliveries);
    else
        unsetenv("WALRUS_ENTRY_DELIVERY");
}

/* The input is a file in memory. With a pipe, a job that does not read would block the worker, and a worker that dies
 * would leave the job half an entry. Returns 0 or an errno. */
static int run_once(struct worker *worker, const struct cli *cli, const struct entry_printer *printer,
                    const struct walrus_entry *entry, struct job_result *result)
{
    static struct out input;
    int fd = memfd_create("walrus-entry", MFD_CLOEXEC);
    int failure;

    if (fd < 0)
        return errno;
    out_init(&input, fd);
    print_entry(&input, printer, entry);
    if (!out_flush(&input))
        failure = input.error;
    else if (lseek(fd, 0, SEEK_SET) != 0)
        failure = errno;
    else
        failure = job_run(cli, &worker->guard, worker->command, fd, &worker->limits, result);
    close(fd);
    return failure;
}

static void explain(struct worker *worker, const struct job_result *result)
{
    char text[CHILD_END_MAX];

    if (result->timed_out)
        snprintf(worker->why, sizeof(worker->why), "the command did not finish within %s (--job-timeout)",
                 duration_text(worker->limits.timeout_ns, text));
    else
        snprintf(worker->why, sizeof(worker->why), "the command %s", child_end_text(result->wait_status, text));
}

/* A stop signal ends the pause. */
static void back_off(uint64_t wait_ns)
{
    uint64_t until_ns = cli_clock_ns() + wait_ns;
    uint64_t now_ns;

    while (cli_stop_signal() == 0 && (now_ns = cli_clock_ns()) < until_ns)
        poll(NULL, 0, (int)((until_ns - now_ns) / 1000000u) + 1);
}

enum outcome worker_run(struct worker *worker, const struct holder *holder, const struct entry_printer *printer,
                        const struct walrus_entry *entry, int *status)
{
    uint64_t wait_ns = worker->backoff_ns;
    struct job_result result = {0};
    char wait[NUMBER_TEXT_MAX];

    worker->limits.timeout_ns = (uint64_t)holder->rules.job_timeout_ms * 1000000u;
    set_environment(holder, printer->topic, entry->sequence);
    for (uint64_t attempt = 1;; attempt++) {
        if (cli_stop_signal() != 0) {
            snprintf(worker->why, sizeof(worker->why), "the worker was stopped");
            return OUTCOME_INTERRUPTED;
        }
        set_number("WALRUS_ENTRY_ATTEMPT", attempt);
        int failure = run_once(worker, holder->cli, printer, entry, &result);
        if (failure != 0) {
            snprintf(worker->why, sizeof(worker->why), "cannot start the command: %s", strerror(failure));
            *status = CLI_UNAVAILABLE;
            return OUTCOME_INTERRUPTED;
        }
        if (!result.timed_out && child_succeeded(result.wait_status))
            return OUTCOME_DONE;
        explain(worker, &result);
        if (cli_stop_signal() != 0)
            return result.stopped ? OUTCOME_INTERRUPTED : OUTCOME_ABANDONED;
        if (attempt > worker->retries)
            break;
        cli_note(holder->cli, "entry %" PRIu64 ": %s; retry %" PRIu64 " of %" PRIu64 " in %s", entry->sequence,
                 worker->why, attempt, worker->retries, duration_text(wait_ns, wait));
        back_off(wait_ns);
        wait_ns = wait_ns * 2 < BACKOFF_MOST_NS ? wait_ns * 2 : BACKOFF_MOST_NS;
    }
    if (holder->rules.max_deliveries > 0)
        return OUTCOME_FAILED;
    if (holder->rules.dead_letter[0] != '\0')
        return OUTCOME_DEAD;
    *status = CLI_UNAVAILABLE;
    return OUTCOME_ABANDONED;
}

void worker_end(struct worker *worker)
{
    job_guard_stop(&worker->guard);
}
