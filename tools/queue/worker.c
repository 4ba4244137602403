#include "tools/queue/worker.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "service/base/clock.h"
#include "service/parse/rule_text.h"
#include "tools/cli/child.h"
#include "tools/queue/job_metadata.h"

#define BACKOFF_MOST_NS ((uint64_t)60 * 1000000000u)

static void set_number(const char *name, uint64_t value)
{
    char number[24];

    snprintf(number, sizeof(number), "%" PRIu64, value);
    setenv(name, number, 1);
}

static void set_environment(const struct job_source *source, const struct entry_printer *printer, uint64_t sequence)
{
    uint32_t deliveries = job_source_deliveries(source, sequence);

    setenv("WALRUS_ENTRY_TOPIC", printer->topic, 1);
    if (printer->is_partition)
        set_number("WALRUS_ENTRY_PARTITION", printer->partition);
    else
        unsetenv("WALRUS_ENTRY_PARTITION");
    set_number("WALRUS_ENTRY_SEQUENCE", sequence);
    if (deliveries > 0)
        set_number("WALRUS_ENTRY_DELIVERY", deliveries);
    else
        unsetenv("WALRUS_ENTRY_DELIVERY");
}

/* Returns 0 or an errno. */
static int run_once(struct worker *worker, const struct cli *cli, const struct entry_printer *printer,
                    const struct walrus_entry *entry, struct job_result *result)
{
    static struct out printed;
    struct buffer bytes = {0};
    struct job_input input;
    /* First, so that the guard inherits nothing of the input. */
    int failure = job_guard_start(&worker->guard);

    if (failure == 0)
        failure = job_metadata_export(entry);
    if (failure != 0)
        return failure;
    out_init(&printed, -1);
    printed.memory = &bytes;
    if (!print_entry(&printed, printer, entry))
        bytes.failed = true;
    failure = job_input_open(&input, worker->input_kind, &bytes);
    buffer_free(&bytes);
    if (failure == 0)
        failure = job_run(cli, &worker->guard, worker->command, &input, &worker->limits, result);
    job_input_close(&input);
    return failure;
}

static void explain(struct worker *worker, const struct job_result *result)
{
    char text[CHILD_END_MAX];
    char timeout[RULE_TEXT_MAX];
    const struct group_rules rules = {.queue.job_timeout_ms = (uint32_t)(worker->limits.timeout_ns / 1000000u)};

    if (result->timed_out)
        snprintf(worker->why, sizeof(worker->why), "the command did not finish within %s (--job-timeout)",
                 rule_text(&group_rule_table.rows[GROUP_JOB_TIMEOUT], &rules, timeout));
    else if (result->starved)
        snprintf(worker->why, sizeof(worker->why), "the process that wrote the entry to the command was killed");
    else
        snprintf(worker->why, sizeof(worker->why), "the command %s", child_end_text(result->wait_status, text));
}

/* A stop signal, or the loss of the daemon, ends the pause. */
static void back_off(const struct worker *worker, uint64_t wait_ns)
{
    uint64_t until_ns = monotonic_ns() + wait_ns;
    uint64_t now_ns;

    while (cli_stop_signal() == 0 && (now_ns = monotonic_ns()) < until_ns &&
           !job_daemon_is_lost(&worker->limits, (int)((until_ns - now_ns) / 1000000u) + 1))
        continue;
}

static enum consumer_outcome give_up(struct worker *worker, const struct cli *cli, const struct walrus_entry *entry,
                            const char *what)
{
    cli_note(cli, "entry %" PRIu64 ": the daemon is gone, so the job %s; the entry will be delivered again",
             entry->sequence, what);
    snprintf(worker->why, sizeof(worker->why), "the daemon was lost");
    worker->cut_off = true;
    return CONSUMER_RELEASE;
}

enum consumer_outcome worker_run(struct worker *worker, const struct job_source *source, const struct entry_printer *printer,
                        const struct walrus_entry *entry, int *status)
{
    uint64_t wait_ns = worker->backoff_ns;
    struct job_result result = {0};
    char wait[NUMBER_TEXT_MAX];

    worker->limits.timeout_ns = (uint64_t)source->rules.job_timeout_ms * 1000000u;
    worker->limits.daemon_fd = service_connection_fd(source->service);
    worker->cut_off = false;
    set_environment(source, printer, entry->sequence);
    for (uint64_t attempt = 1;; attempt++) {
        if (cli_stop_signal() != 0) {
            snprintf(worker->why, sizeof(worker->why), "the worker was stopped");
            return CONSUMER_RELEASE;
        }
        if (job_daemon_is_lost(&worker->limits, 0))
            return give_up(worker, source->cli, entry, attempt > 1 ? "is not retried" : "was not started");
        /* The next job of its key may be running by now. Settling reports the loss. */
        if (attempt > 1 && job_source_has_lost(source, entry->sequence)) {
            worker->cut_off = true;
            return CONSUMER_GIVE_BACK;
        }
        set_number("WALRUS_ENTRY_ATTEMPT", attempt);
        int failure = run_once(worker, source->cli, printer, entry, &result);
        if (failure != 0) {
            snprintf(worker->why, sizeof(worker->why), "cannot start the command: %s", strerror(failure));
            *status = CLI_UNAVAILABLE;
            return CONSUMER_RELEASE;
        }
        if (result.cut_off && !child_succeeded(result.wait_status))
            return give_up(worker, source->cli, entry, "was killed");
        if (!result.timed_out && child_succeeded(result.wait_status))
            return CONSUMER_ACKNOWLEDGE;
        explain(worker, &result);
        if (cli_stop_signal() != 0)
            return result.stopped ? CONSUMER_RELEASE : CONSUMER_GIVE_BACK;
        if (attempt > worker->retries)
            break;
        cli_note(source->cli, "entry %" PRIu64 ": %s; retry %" PRIu64 " of %" PRIu64 " in %s", entry->sequence,
                 worker->why, attempt, worker->retries, duration_text(wait_ns, wait));
        back_off(worker, wait_ns);
        wait_ns = wait_ns * 2 < BACKOFF_MOST_NS ? wait_ns * 2 : BACKOFF_MOST_NS;
    }
    if (source->rules.max_deliveries > 0)
        return CONSUMER_REJECT;
    if (source->rules.dead_letter[0] != '\0')
        return CONSUMER_DEAD_LETTER;
    *status = CLI_UNAVAILABLE;
    return CONSUMER_GIVE_BACK;
}

void worker_end(struct worker *worker)
{
    job_guard_stop(&worker->guard);
}
