#include "tools/worker/worker.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include <walrus/walrus_calls.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/parse/words.h"
#include "tools/worker/delivery_time.h"
#include "tools/worker/state_file.h"

constexpr uint64_t RATE_CHECK_NS = 1'000'000'000; /* an operator can change the rate at any time */

#define NS_PER_MS 1000000U
#define HOLD_CHECK_NS 250000000U        /* between two questions to the log whether a running job is still ours */
#define HOLD_CHECK_PER_JOB_NS 10000000U /* the same for each job, if there are many */
#define SPARE_SLOTS_MAX 8U
#define ARGUMENT_BYTES_MAX 131071U /* the kernel's limit, with pages of 4 KiB */
/* $1 of a batch, or of a job that cannot be an argument. An empty one could name a whole directory. */
#define NO_ARGUMENT "/dev/null/the-job-is-only-on-standard-input"

int worker_open(struct worker *worker)
{
    /* A single job is settled before the next is taken, so that a kill repeats no other. */
    unsigned spare_count =
        worker->job_count > 1 && !worker->command.is_filter ? MIN(worker->job_count, SPARE_SLOTS_MAX) : 0;

    worker->slot_count = MIN(worker->job_count + spare_count, WORKER_JOBS_MAX);
    worker->ended_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (worker->ended_fd < 0)
        return errno;
    worker->slots = calloc(worker->slot_count, sizeof(*worker->slots));
    if (worker->slots == NULL) {
        close(worker->ended_fd);
        return ENOMEM;
    }
    for (unsigned i = 0; i < worker->slot_count; i++)
        worker->slots[i].input_fd = -1;
    return 0;
}

bool worker_close(struct worker *worker)
{
    bool has_excess = false;

    if (worker->slots == NULL)
        return true;
    for (struct worker_slot *slot = worker->slots; slot < worker->slots + worker->slot_count; slot++) {
        job_runner_close(&slot->runner);
        has_excess |= slot->runner.job.has_late_output;
        buffer_free(&slot->runner.job.output.bytes);
        job_environment_free(&slot->environment);
        buffer_free(&slot->argument);
        buffer_free(&slot->answers);
        free(slot->arguments);
        if (slot->input_fd >= 0)
            close(slot->input_fd);
        walrus_entries_free(&slot->entries);
    }
    free(worker->slots);
    worker->slots = NULL;
    close(worker->ended_fd);
    if (has_excess)
        cli_error(worker->cli, 0, COPROCESS_EXCESS);
    return !has_excess;
}

void worker_reap(struct worker *worker)
{
    pid_t child;

    /* A job's leader is the child of a runner's thread. */
    while (worker->slots != NULL && (child = waitpid(-1, NULL, WNOHANG | __WNOTHREAD)) > 0) {
        if (child == worker->guard.pid)
            worker->guard.pid = 0;
    }
}

void worker_leave_log(struct worker *worker)
{
    INVARIANT(worker->busy_count == 0);
    job_guard_stop(&worker->guard);
}

uint64_t worker_count_entries(const struct worker *worker)
{
    uint64_t count = 0;

    for (const struct worker_slot *slot = worker->slots; slot < worker->slots + worker->slot_count; slot++)
        count += slot->state != SLOT_FREE ? slot->entries.count : 0;
    return count;
}

unsigned worker_count_successes(const struct worker *worker)
{
    unsigned count = 0;

    for (const struct worker_slot *slot = worker->slots; slot < worker->slots + worker->slot_count; slot++)
        count += slot->state == SLOT_DONE && slot->outcome == CONSUMER_ACKNOWLEDGE;
    return count;
}

bool worker_has_room(const struct worker *worker)
{
    if (worker->busy_count == 0)
        return true;
    /* A guard that was killed can be replaced only between jobs. */
    if (worker->busy_count == worker->slot_count || worker->guard.pid <= 0)
        return false;
    return worker->busy_count - worker_count_successes(worker) < worker->job_count;
}

void worker_select(const struct job_origin *origin)
{
    job_source_use(origin->source, origin->topic, origin->consumer);
    cli_set_subject(origin->subject);
}

void worker_free_slot(struct worker *worker, struct worker_slot *slot)
{
    slot_set_state(slot, SLOT_FREE);
    job_progress_close(&slot->runner.job.progress);
    worker->busy_count--;
}

/* ---- starting ---- */

void worker_print(struct buffer *bytes, const struct entry_printer *printer, const struct walrus_entry *entries,
                  size_t count)
{
    static struct out printed;

    if (printer_is_plain(printer)) {
        for (size_t i = 0; i < count; i++) {
            char *at = buffer_extend(bytes, entries[i].length + 1);

            if (at != nullptr)
                *(char *)mempcpy(at, entries[i].data, entries[i].length) = '\n';
        }
        return;
    }
    out_init(&printed, -1);
    printed.memory = bytes;
    for (size_t i = 0; i < count; i++)
        bytes->failed |= !print_entry(&printed, printer, &entries[i]);
    printed.memory = NULL;
}

/* Whether the job is a line of a list, to which an editor may have added something. */
static bool is_listed(const struct worker_slot *slot)
{
    return slot->origin.printer->framing == WALRUS_FRAMING_LINE && !slot->origin.printer->json;
}

/* If -f prints the key or the headers, those may be the job. Call it after fill_argument(). */
static bool is_blank_line(const struct worker_slot *slot)
{
    const struct walrus_entry *entry = &slot->entries.items[0];
    const char *format = slot->origin.printer->format;
    const bool shows_metadata =
        format != nullptr && walrus_entry_metadata(entry).length > 0 &&
        (strstr(format, "%k") != nullptr || strstr(format, "%h") != nullptr || strstr(format, "%{") != nullptr);

    if (!is_listed(slot) || slot->argument.failed || !word_is(entry->data, entry->length, ""))
        return false;
    return !shows_metadata || word_is(slot->argument.chars, slot->argument.length - 1, "");
}

/* The payload, or what -f or --json prints without its last newline. Returns why that cannot be an argument, or NULL.
 */
static const char *fill_argument(struct worker_slot *slot, size_t most_bytes)
{
    const struct walrus_entry *entry = &slot->entries.items[0];
    struct entry_printer printer = *slot->origin.printer;
    struct buffer *text = &slot->argument;

    printer.cleans_lines = is_listed(slot);
    if (printer.format == NULL && !printer.json) {
        const struct walrus_slice payload = printed_payload(&printer, entry);

        buffer_append(text, payload.data, MIN(payload.length, ARGUMENT_BYTES_MAX + 1));
    } else {
        worker_print(text, &printer, entry, 1);
        text->length -= text->length > 0 && text->chars[text->length - 1] == '\n';
    }
    const size_t text_bytes = text->length;
    buffer_append(text, "", 1);
    if (text->failed)
        return NULL; /* the attempt reports it */
    if (text_bytes > most_bytes)
        return "it is too long; the limit is just under 128 KiB";
    if (strlen(text->chars) < text_bytes)
        return "it has a NUL byte; if its list is UTF-16, save that as UTF-8";
    return is_listed(slot) && strchr(text->chars, '\r') != NULL
               ? "it has a carriage return inside; if the lines of its list end in CR alone, save that with LF"
               : NULL;
}

static int open_input(const struct worker *worker, struct worker_slot *slot)
{
    struct job_input *input = &slot->runner.job.input;
    struct buffer bytes = {0};
    size_t first_bytes = 0;

    if (worker->is_coprocess)
        return job_dialog_open(&slot->runner.job.dialog, input);
    if (slot->origin.text.data != nullptr) {
        const struct buffer text = {.chars = (char *)slot->origin.text.data, .length = slot->origin.text.length};

        /* A pipe would need a feeder for a large piece. */
        return job_input_open_file(input, &text, worker->reuses_input ? &slot->input_fd : nullptr);
    }
    if (worker->input_kind != JOB_INPUT_NONE) {
        worker_print(&bytes, slot->origin.printer, slot->entries.items, 1);
        first_bytes = bytes.length;
        worker_print(&bytes, slot->origin.printer, slot->entries.items + 1, slot->entries.count - 1);
    }
    int failure = job_input_open(input, worker->input_kind, &bytes, first_bytes);
    buffer_free(&bytes);
    return failure;
}

static void open_relays(const struct worker *worker, struct worker_slot *slot)
{
    struct job *job = &slot->runner.job;
    const bool keeps_tail = slot->origin.source->rules.dead_letter[0] != '\0' || slot->is_call;
    const bool is_parallel = worker->job_count > 1;
    const bool prints_lines = is_parallel && !slot_collects_output(worker, slot);
    enum job_relay_mode errors = keeps_tail ? JOB_RELAY_BYTES : JOB_RELAY_NONE;

    job->joins_streams = prints_lines && !keeps_tail && job_relay_streams_are_one();
    if (is_parallel && !job->joins_streams)
        errors = JOB_RELAY_LINES;
    job_relay_open(&job->printed, STDOUT_FILENO, prints_lines ? JOB_RELAY_LINES : JOB_RELAY_NONE);
    job_relay_open(&job->errors, STDERR_FILENO, errors);
}

/* Fills the runner's job. Returns 0 or an errno. */
static int prepare_attempt(struct worker *worker, struct worker_slot *slot)
{
    struct job *job = &slot->runner.job;
    /* First, so that the guard inherits nothing of the input. */
    int failure = worker->busy_count == 1 ? job_guard_start(&worker->guard, worker->slot_count) : 0;

    if (failure != 0 || (failure = job_runner_open(&slot->runner, worker->ended_fd)) != 0)
        return failure;
    job->cli = worker->cli;
    job->limits = worker->limits;
    job->limits.timeout_ns = slot->timeout_ns;
    job->ends_by_ns = slot->deadline_ns > 0 ? slot->deadline_ns - (uint64_t)DELIVERY_GUARD_MS * NS_PER_MS : 0;
    job->record = &worker->guard.records[slot - worker->slots];
    job->is_lost = false;
    job->last_success_code = worker->command.grep_end > 0;
    job_identify(job);
    if (job->coprocess.leader != 0)
        return 0;
    if (slot->entries.count > 0) /* a piece of a pipe is no job */
        job_progress_open(&job->progress);
    const struct walrus_entry first = {.sequence = slot->run.first};
    const char *argument = slot->argument.length > 0 ? slot->argument.chars : NO_ARGUMENT;
    const struct job_facts facts = {
        .printer = slot->origin.printer,
        .entry = slot->entries.count > 0 ? &slot->entries.items[0] : &first,
        .batch_entries = worker->batch_entries > 0 && !slot->origin.is_empty ? slot_count_entries(slot) : 0,
        .deliveries = slot->deliveries,
        .attempt = slot->attempt,
        .progress_fd = job->progress.number,
        .mark = job->record->identity.mark,
        .argument = worker->command.script != nullptr ? argument : nullptr};
    free(slot->arguments);
    slot->arguments = job_command_arguments(&worker->command, slot->argument.chars, slot->numbers);
    if (slot->arguments == NULL || slot->argument.failed || job_environment_fill(&slot->environment, &facts) != 0)
        return ENOMEM;
    job->arguments = slot->arguments;
    job->variables = slot->environment.variables;
    failure = open_input(worker, slot);
    if (failure == 0 && (failure = job_output_open(&job->output, slot_collects_output(worker, slot))) != 0)
        job_output_close(&job->output);
    if (failure != 0) {
        job_input_close(&job->input);
        job_dialog_close(&job->dialog);
    } else {
        open_relays(worker, slot);
    }
    return failure;
}

/* After a stall of the worker, the attempts that are left may not fit before the log's deadline any more. */
static enum walrus_code secure_time(const struct worker *worker, struct worker_slot *slot, uint64_t next_attempt,
                                    struct walrus_error *error)
{
    const struct delivery_plan rest = {.timeout_ms = (uint32_t)(slot->timeout_ns / NS_PER_MS),
                                       .kill_after_ns = worker->limits.kill_after_ns,
                                       .retries = worker->retries - (next_attempt - 1),
                                       .backoff_ns = slot->pause_ns};
    uint64_t rest_ms = delivery_time_ms(&rest);
    uint64_t call_ms = 0; /* a slow log gets as much more as its last answer took */

    while (slot->deadline_ns > 0 && monotonic_ms() + rest_ms > slot->deadline_ns / NS_PER_MS + DELIVERY_LATE_MS) {
        uint64_t asked_ms = monotonic_ms();
        uint32_t timeout_ms = (uint32_t)MIN(rest_ms + call_ms, UINT32_MAX);
        enum walrus_code code = job_source_extend_one(slot->origin.source, slot->run, timeout_ms, error);

        if (code != WALRUS_OK)
            return code;
        slot->deadline_ns = (asked_ms + timeout_ms) * NS_PER_MS;
        call_ms = monotonic_ms() - asked_ms;
    }
    return WALRUS_OK;
}

/* Without retries, the log sees every attempt of a worker, and keeps the rate by itself. */
static void follow_group_rate(struct worker *worker, const struct job_source *source)
{
    struct group_rules rules;

    if (worker->retries == 0 || monotonic_ns() < worker->rate_due_ns)
        return;
    worker->rate_due_ns = monotonic_ns() + RATE_CHECK_NS;
    if (service_group_get_rules(source->service, source->group, RULE_BIT(GROUP_RATE), &rules, READ_STALE, nullptr) !=
        WALRUS_OK)
        return;
    worker->rate.entries = rule_rate_entries(rules.rate);
    worker->rate.period_ns = (uint64_t)rule_rate_period_ms(rules.rate) * NS_PER_MS;
}

/* Returns true if it has paused the slot. An attempt that cannot run any more does not wait. */
static bool awaits_rate(struct worker *worker, struct worker_slot *slot)
{
    if (slot->origin.is_empty || cli_stop_signal() != 0)
        return false;
    follow_group_rate(worker, slot->origin.source);
    if (worker->rate.entries == 0 || job_daemon_is_lost(&worker->limits))
        return false;
    const uint64_t wait_ns = attempt_rate_spend(&worker->rate, slot_count_entries(slot));
    /* The wait must not use up the job's time. If the job is lost, the attempt says so. */
    if (wait_ns == 0 || secure_time(worker, slot, slot->attempt + 1, &(struct walrus_error){}) != WALRUS_OK)
        return false;
    slot->retry_at_ns = monotonic_ns() + MIN(wait_ns, RATE_CHECK_NS);
    slot_set_state(slot, SLOT_PAUSED);
    return true;
}

static void start_attempt(struct worker *worker, struct worker_slot *slot)
{
    struct walrus_error error = {0};

    slot_set_state(slot, SLOT_STARTING);
    if (awaits_rate(worker, slot))
        return;
    slot->attempt++;
    if (cli_stop_signal() != 0) {
        slot_explain(slot, "the worker was stopped");
        slot_finish(slot, CONSUMER_RELEASE);
        return;
    }
    if (worker->is_coprocess &&
        !job_dialog_ask(&slot->runner.job.dialog, slot->origin.text, slot_count_entries(slot), worker->delimiter)) {
        slot_explain(slot,
                     "--coprocess needs exactly one line for each entry; add --json, or a --format that gives one");
        slot_finish_as_failed(slot);
        return;
    }
    if (job_daemon_is_lost(&worker->limits)) {
        slot_finish_without_daemon(worker, slot, slot->attempt > 1 ? "is not retried" : "was not started");
        return;
    }
    if (slot->attempt > 1 && job_source_has_lost(slot->origin.source, slot->run)) {
        slot_finish_as_lost(slot);
        return;
    }
    enum walrus_code code = secure_time(worker, slot, slot->attempt, &error);
    if (code != WALRUS_OK) {
        slot_finish_as_lost(slot);
        if (code != WALRUS_E_RANGE)
            (void)snprintf(slot->why, sizeof(slot->why), "too little of its time is left: %.200s", error.message);
        return;
    }
    int failure = worker->state != NULL ? state_file_create(*worker->state) : 0;
    if (failure != 0) {
        slot_finish_without_state(slot, failure);
        return;
    }
    if ((failure = prepare_attempt(worker, slot)) != 0) {
        slot_finish_without_start(worker, slot, failure);
        return;
    }
    slot_set_state(slot, SLOT_RUNNING);
    slot->held_ns = slot->started_ns = monotonic_ns();
    job_runner_start(&slot->runner);
}

static void end_command(struct worker_slot *slot)
{
    slot->runner.job.is_lost = true;
    job_runner_wake(&slot->runner);
}

static void await_runner(struct worker *worker, const struct worker_slot *slot)
{
    while (job_runner_is_busy(&slot->runner)) {
        if (poll(&(struct pollfd){.fd = worker->ended_fd, .events = POLLIN}, 1, -1) > 0)
            (void)eventfd_read(worker->ended_fd, &(eventfd_t){0});
    }
}

void worker_abandon(struct worker *worker, struct worker_slot *slot)
{
    if (slot->state == SLOT_RUNNING)
        end_command(slot);
    await_runner(worker, slot);
    if (worker->is_coprocess)
        slot_take_answers(slot);
    buffer_free(&slot->answers);
    slot_finish_as_lost(slot);
    worker_free_slot(worker, slot);
}

/* Gives back the entries of `run` that lie outside `kept`. A failure leaves them to the close of the cursor. */
static void release_others(const struct worker_slot *slot, struct walrus_run run, struct walrus_run kept)
{
    const struct walrus_run parts[] = {{run.first, kept.first}, {kept.end, run.end}};

    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        if (parts[i].first < parts[i].end)
            (void)consumer_settle_run(slot->origin.consumer, parts[i], CONSUMER_RELEASE, NULL,
                                      &(struct consumer_tally){0}, &(struct walrus_error){0});
    }
}

/* After a move of the cursor, the worker can take a job that it is still running. That run is void, and ends first. */
static uint64_t drop_earlier_runs(struct worker *worker, const struct service_topic *topic, struct walrus_run taken)
{
    uint64_t count = 0;

    for (struct worker_slot *slot = worker->slots; slot < worker->slots + worker->slot_count; slot++) {
        if (slot->state == SLOT_FREE || slot->origin.topic != topic)
            continue;
        const struct walrus_run run = slot->run;
        if (run.end <= taken.first || run.first >= taken.end)
            continue;
        worker_abandon(worker, slot);
        cli_note(worker->cli, "%s was delivered again, so its earlier run was ended", slot->name);
        release_others(slot, run, taken);
        count += MIN(run.end, taken.end) - MAX(run.first, taken.first);
    }
    return count;
}

/* Each call needs an output of its own, so a batch ends before one, or after it if it comes first. */
static void separate_calls(struct worker_slot *slot)
{
    const struct walrus_run taken = slot->run;
    size_t count = 0;

    while (count < slot->entries.count &&
           !walrus_entry_is_call(&slot->entries.items[count], slot->origin.source->group))
        count++;
    slot->is_call = count == 0;
    slot->entries.count = MAX(count, 1);
    slot->run = run_of_entries(&slot->entries);
    release_others(slot, taken, slot->run);
}

/* Returns false if it has finished the job instead, so that no command runs. */
static bool prepare_argument(const struct worker *worker, struct worker_slot *slot)
{
    const struct job_command *command = &worker->command;
    const bool is_script = command->script != nullptr;

    buffer_free(&slot->argument);
    if (worker->batch_entries > 0 || (!is_script && command->argument_use == JOB_ARGUMENT_UNUSED))
        return true;
    const char *problem = fill_argument(slot, ARGUMENT_BYTES_MAX - (is_script ? sizeof(JOB_ARGUMENT_VARIABLE) : 0));
    if (command->argument_use != JOB_ARGUMENT_UNUSED && is_blank_line(slot)) {
        buffer_clear(&slot->runner.job.output.bytes); /* it has no results */
        slot_finish(slot, CONSUMER_ACKNOWLEDGE);
        return false;
    }
    if (problem == nullptr)
        return true;
    buffer_free(&slot->argument);
    if (command->argument_use != JOB_ARGUMENT_NEEDED)
        return true;
    (void)snprintf(slot->why, sizeof(slot->why), "the job cannot be an argument, because %s", problem);
    slot_finish_as_failed(slot);
    return false;
}

/* A number that follows from the sequence is the same after a restart and in other workers, so no output is
 * overwritten. */
static uint64_t number_job(struct job_counter *counter, const struct worker_slot *slot)
{
    const char *topic = slot->origin.printer->topic;
    struct walrus_topic_info info = {};
    const bool is_known = service_topic_info(slot->origin.topic, &info, nullptr) == WALRUS_OK;

    if (counter->highest == 0) {
        (void)snprintf(counter->topic, sizeof counter->topic, "%s", topic);
        counter->topic_id = info.id;
    }
    counter->counts_on |= !is_known || info.id != counter->topic_id || strcmp(topic, counter->topic) != 0;
    const uint64_t number = (counter->counts_on ? MAX(counter->highest, slot->run.first) : slot->run.first) + 1;
    counter->highest = MAX(counter->highest, number);
    return number;
}

/* The lowest number that no other unfinished job has. A slot's index can be beyond --jobs. */
static unsigned number_slot(const struct worker *worker, const struct worker_slot *own)
{
    bool is_taken[WORKER_JOBS_MAX + 1] = {};
    unsigned number = 1;

    for (const struct worker_slot *slot = worker->slots; slot < worker->slots + worker->slot_count; slot++)
        is_taken[slot->numbers.slot] |= slot != own && slot->state != SLOT_FREE && slot->state != SLOT_DONE;
    while (is_taken[number])
        number++;
    return number;
}

static struct worker_slot *occupy_slot(struct worker *worker, const struct job_origin *origin, struct walrus_run run)
{
    struct worker_slot *slot = worker->slots;

    INVARIANT(worker->busy_count < worker->slot_count);
    while (slot->state != SLOT_FREE)
        slot++;
    slot_set_state(slot, SLOT_STARTING);
    worker->busy_count++;
    worker->limits.daemon_fd = service_connection_fd(origin->source->service);
    slot->origin = *origin;
    slot->run = run;
    slot->deliveries = job_source_deliveries(origin->source, run.first);
    slot->timeout_ns = (uint64_t)origin->source->rules.job_timeout_ms * NS_PER_MS;
    /* Each line has its own time with a coprocess, so the pipe extends the hold as long as answers come. */
    slot->deadline_ns = worker->is_coprocess ? 0 : origin->source->deadline_ns;
    slot->pause_ns = worker->backoff_ns;
    slot->attempt = 0;
    if (slot->runner.job.coprocess.leader == 0)
        job_relay_open(&slot->runner.job.errors, STDERR_FILENO, JOB_RELAY_NONE);
    slot->cut_off = slot->was_taken_away = slot->is_split = slot->stops_worker = false;
    return slot;
}

uint64_t worker_start(struct worker *worker, const struct job_origin *origin, struct walrus_entries *entries)
{
    const uint64_t dropped_count = drop_earlier_runs(worker, origin->topic, run_of_entries(entries));
    struct worker_slot *slot = occupy_slot(worker, origin, run_of_entries(entries));
    const struct walrus_entries spare = slot->entries;

    slot->entries = *entries;
    *entries = spare;
    separate_calls(slot);
    (void)job_name(slot->run, slot->name);
    if (worker->command.has_numbers)
        slot->numbers = (struct job_numbers){number_job(&worker->counter, slot), number_slot(worker, slot)};
    if (prepare_argument(worker, slot))
        start_attempt(worker, slot);
    return dropped_count;
}

struct worker_slot *worker_start_piece(struct worker *worker, const struct job_origin *origin, struct walrus_run run)
{
    struct worker_slot *slot = occupy_slot(worker, origin, run);

    (void)job_name(run, slot->name);
    start_attempt(worker, slot);
    return slot;
}

/* ---- waiting ---- */

static uint64_t next_hold_check_ns(const struct worker *worker, const struct worker_slot *slot)
{
    return slot->held_ns + MAX(HOLD_CHECK_NS, (uint64_t)worker->busy_count * HOLD_CHECK_PER_JOB_NS);
}

/* The job does not depend on it, so a failure is ignored, such as that of an older daemon. */
static void send_progress(struct worker_slot *slot)
{
    struct job_progress *progress = &slot->runner.job.progress;

    if (job_progress_is_due(progress))
        (void)consumer_set_progress(slot->origin.consumer, &slot->run, progress->text, &(struct consumer_tally){},
                                    &(struct walrus_error){});
}

static void check_hold(const struct worker *worker, struct worker_slot *slot)
{
    if (monotonic_ns() < next_hold_check_ns(worker, slot))
        return;
    bool is_lost = slot_count_entries(slot) > 0 && job_source_has_lost(slot->origin.source, slot->run);
    slot->held_ns = monotonic_ns();
    if (is_lost && slot->state == SLOT_RUNNING)
        end_command(slot);
    else if (is_lost)
        slot_finish_as_lost(slot);
    else
        send_progress(slot);
}

static void tend(struct worker *worker, struct worker_slot *slot)
{
    worker_select(&slot->origin);
    const bool has_ended = slot->state == SLOT_RUNNING && !job_runner_is_busy(&slot->runner);

    /* Not at once, because a command that prints too many lines is best refused before any is stored. */
    if (worker->is_coprocess && slot->state == SLOT_RUNNING && !has_ended &&
        monotonic_ns() - slot->started_ns >= HOLD_CHECK_NS)
        slot_take_answers(slot);
    if (has_ended)
        slot_judge_attempt(worker, slot);
    else if (slot->state == SLOT_PAUSED &&
             (monotonic_ns() >= slot->retry_at_ns || cli_stop_signal() != 0 || job_daemon_is_lost(&worker->limits)))
        start_attempt(worker, slot);
    else
        check_hold(worker, slot);
}

static bool is_active(const struct worker_slot *slot)
{
    return slot->state == SLOT_RUNNING || slot->state == SLOT_PAUSED;
}

static int time_to_sleep_ms(const struct worker *worker, int most_ms)
{
    uint64_t now_ns = monotonic_ns();
    uint64_t until_ns = now_ns + (uint64_t)most_ms * NS_PER_MS;

    for (const struct worker_slot *slot = worker->slots; slot < worker->slots + worker->slot_count; slot++) {
        if (is_active(slot))
            until_ns = MIN(until_ns, next_hold_check_ns(worker, slot));
        if (slot->state == SLOT_RUNNING && !job_runner_is_busy(&slot->runner))
            until_ns = now_ns; /* await_runner() may have used up its event */
        if (slot->state == SLOT_PAUSED)
            until_ns = cli_stop_signal() != 0 ? now_ns : MIN(until_ns, slot->retry_at_ns);
    }
    return until_ns > now_ns ? (int)((until_ns - now_ns + NS_PER_MS - 1) / NS_PER_MS) : 0;
}

void worker_wait(struct worker *worker, int ms)
{
    struct worker_slot *end = worker->slots + worker->slot_count;

    for (const struct worker_slot *slot = worker->slots; cli_stop_signal() != 0 && slot < end; slot++) {
        if (slot->state == SLOT_RUNNING)
            job_runner_wake(&slot->runner);
    }
    if (poll(&(struct pollfd){.fd = worker->ended_fd, .events = POLLIN}, 1, time_to_sleep_ms(worker, ms)) > 0)
        (void)eventfd_read(worker->ended_fd, &(eventfd_t){0});
    worker_reap(worker);
    for (struct worker_slot *slot = worker->slots; slot < end; slot++) {
        if (is_active(slot))
            tend(worker, slot);
    }
}
