#include "tools/queue/worker.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/child.h"

#define BACKOFF_MOST_NS ((uint64_t)60 * 1000000000u)

enum attempt {
    ATTEMPT_DONE,
    ATTEMPT_FAILED,
    ATTEMPT_IMPOSSIBLE, /* the reason has been printed, and *status set */
};

static void set_environment(const char *topic, uint64_t sequence, uint64_t attempt)
{
    char number[24];

    setenv("WALRUS_ENTRY_TOPIC", topic, 1);
    snprintf(number, sizeof(number), "%" PRIu64, sequence);
    setenv("WALRUS_ENTRY_SEQUENCE", number, 1);
    snprintf(number, sizeof(number), "%" PRIu64, attempt);
    setenv("WALRUS_ENTRY_ATTEMPT", number, 1);
}

static enum attempt run_once(const struct worker *worker, const struct entry_printer *printer,
                             const struct walrus_entry *entry, char end[CHILD_END_MAX], int *status)
{
    static struct out pipe_out;
    char *arguments[] = {"/bin/sh", "-c", (char *)worker->command, NULL};
    int wait_status;
    int input;
    pid_t child;
    int failed = child_start(arguments, STDIN_FILENO, &child, &input);

    if (failed != 0) {
        *status = cli_error(worker->cli, CLI_UNAVAILABLE, "running sh: %s", strerror(failed));
        return ATTEMPT_IMPOSSIBLE;
    }
    out_init(&pipe_out, input);
    print_entry(&pipe_out, printer, entry);
    out_flush(&pipe_out);
    close(input);
    wait_status = child_wait(child);
    child_end_text(wait_status, end);
    if (pipe_out.error != 0 && pipe_out.error != EPIPE && cli_stop_signal() == 0) {
        *status = cli_error(worker->cli, CLI_IO, "handing entry %" PRIu64 " to the command: %s; it was given back",
                            entry->sequence, strerror(pipe_out.error));
        return ATTEMPT_IMPOSSIBLE;
    }
    return child_succeeded(wait_status) && (pipe_out.error == 0 || pipe_out.error == EPIPE) ? ATTEMPT_DONE
                                                                                            : ATTEMPT_FAILED;
}

/* False when we are told to stop. */
static bool back_off(uint64_t wait_ns)
{
    uint64_t until_ns = cli_clock_ns() + wait_ns;
    uint64_t now_ns;

    while (cli_stop_signal() == 0 && (now_ns = cli_clock_ns()) < until_ns)
        poll(NULL, 0, (int)((until_ns - now_ns) / 1000000u) + 1);
    return cli_stop_signal() == 0;
}

/* Whoever reads the dead letters finds the payload as it was, so that it can be produced again. */
static enum verdict bury(struct worker *worker, const struct entry_printer *printer, const struct walrus_entry *entry,
                         const char *end, int *status)
{
    const struct walrus_topic_settings settings = {.attributes = cli_new_attributes(), .framing = printer->framing};
    struct walrus_receipt receipt;
    struct walrus_error error = {0};

    if (worker->dead_topic == NULL) {
        *status = cli_open_topic(worker->cli, worker->log, worker->dead_letter, WALRUS_CREATE | WALRUS_CREATE_PARENTS,
                                 &settings, &worker->dead_topic);
        if (*status != CLI_OK)
            return VERDICT_GIVE_BACK_AND_END;
    }
    if (service_append(worker->dead_topic, entry->data, entry->length, WALRUS_DURABLE, &receipt, &error) != WALRUS_OK) {
        *status = cli_fail(worker->cli, &error, NULL);
        return VERDICT_GIVE_BACK_AND_END;
    }
    cli_note(worker->cli, "entry %" PRIu64 ": the command %s; it is entry %" PRIu64 " of '%s' now", entry->sequence,
             end, receipt.sequence, worker->dead_letter);
    return VERDICT_ACKNOWLEDGE;
}

enum verdict worker_run(struct worker *worker, const struct entry_printer *printer, const struct walrus_entry *entry,
                        int *status)
{
    uint64_t wait_ns = worker->backoff_ns;
    char end[CHILD_END_MAX];
    char wait[NUMBER_TEXT_MAX];

    for (uint64_t attempt = 1;; attempt++) {
        enum attempt outcome;

        set_environment(printer->topic, entry->sequence, attempt);
        outcome = run_once(worker, printer, entry, end, status);
        if (outcome == ATTEMPT_DONE)
            return VERDICT_ACKNOWLEDGE;
        if (outcome == ATTEMPT_IMPOSSIBLE)
            return VERDICT_GIVE_BACK_AND_END;
        if (cli_stop_signal() != 0 || attempt > worker->retries)
            break;
        cli_note(worker->cli, "entry %" PRIu64 ": the command %s; again in %s (%" PRIu64 " of %" PRIu64 " retries)",
                 entry->sequence, end, duration_text(wait_ns, wait), attempt, worker->retries);
        if (!back_off(wait_ns))
            break;
        wait_ns = wait_ns * 2 < BACKOFF_MOST_NS ? wait_ns * 2 : BACKOFF_MOST_NS;
    }
    if (cli_stop_signal() == 0 && worker->dead_letter != NULL)
        return bury(worker, printer, entry, end, status);
    *status = cli_error(worker->cli, CLI_UNAVAILABLE, "entry %" PRIu64 " was given back: the command %s",
                        entry->sequence, end);
    return VERDICT_GIVE_BACK_AND_END;
}

void worker_end(struct worker *worker)
{
    service_topic_close(worker->dead_topic);
    worker->dead_topic = NULL;
}
