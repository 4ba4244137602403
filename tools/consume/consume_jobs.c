#include "tools/consume/consume_jobs.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <walrus/walrus_calls.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/outage.h"
#include "service/base/shell_word.h"
#include "service/consumer/late_take.h"
#include "service/core/result_list.h"
#include "tools/worker/state_file.h"

#define PREDECESSOR_WAIT_MS 60000U /* longer than a server keeps the jobs of a silent client */
#define PREDECESSOR_POLL_MS 5
#define OUTPUT_WAIT_MS 3000U
#define OUTPUT_POLL_MS 20
#define LATE_TAKE_CHECK_MS 1000U

bool consume_jobs_have_room(const struct consume *consume)
{
    return worker_has_room(&consume->worker) && worker_count_entries(&consume->worker) < consume->printing.count;
}

static void count_job(struct consume *consume, struct worker_slot *slot)
{
    /* A job does not count for -n if it was lost with its daemon, or while no command ran. */
    if (slot->was_taken_away)
        consume_count_entries(consume, slot->entries.count);
    else if (!slot->cut_off && !slot->is_split)
        consume_count_outcome(consume, slot->outcome, slot->entries.count);
    if (slot->stops_worker)
        consume->status = CLI_UNAVAILABLE;
    consume->taken++;
    consume->round++;
    consume->last_ns = monotonic_ns();
    worker_free_slot(&consume->worker, slot);
}

/* ---- successes ---- */

/* The one whose entries include `sequence`. */
static struct worker_slot *find_success(const struct worker *worker, const struct consumer *consumer, uint64_t sequence)
{
    for (struct worker_slot *slot = worker->slots; slot < worker->slots + worker->slot_count; slot++) {
        if (slot->state == SLOT_DONE && slot->outcome == CONSUMER_ACKNOWLEDGE && slot->origin.consumer == consumer &&
            !slot->is_call && sequence - slot->entries.items[0].sequence < slot->entries.count)
            return slot;
    }
    return NULL;
}

/* Someone may have given the topic partitions since it was opened. Returns true if so. */
static bool follow_split(struct output_topic *output, struct service *log)
{
    struct topic_set set = {0};
    struct walrus_error error;
    bool is_split = !output->set.found.is_directory &&
                    topic_set_open(&set, log, output->name, 0, NULL, &error) == WALRUS_OK && set.found.is_directory;

    topic_set_close(is_split ? &output->set : &set);
    if (is_split)
        output->set = set;
    return is_split;
}

/* Results go to the name, which a rotation leaves free for a moment. Waits, and returns true to try again. */
static bool awaits_output(const struct consume *consume, enum walrus_code code, uint64_t *until_ms)
{
    if (code != WALRUS_E_NOT_FOUND || !consume->follow)
        return false;
    *until_ms = *until_ms != 0 ? *until_ms : monotonic_ms() + OUTPUT_WAIT_MS;
    return monotonic_ms() < *until_ms && out_idle(&std_out, OUTPUT_POLL_MS);
}

/* Without a daemon the log is closed instead, so that other commands can free space. */
static bool outlasts_full_disk(struct consume *consume, enum walrus_code code, const struct walrus_error *error)
{
    return code != WALRUS_OK && look_is_served(&consume->look) && consume_awaits_space(consume, error) &&
           out_idle(&std_out, CONSUME_SPACE_POLL_MS);
}

/* Stores the results and the extras. *is_certain becomes false if an earlier attempt may have stored them, or lost
 * them. */
static enum walrus_code store_results(struct consume *consume, struct job_source *source, struct walrus_run run,
                                      bool *is_lost, bool *is_certain, struct walrus_error *error)
{
    struct output_topic *output = &consume->output;
    enum walrus_code code;
    uint64_t until_ms = 0;

    INVARIANT(output->result_count + output->extra_count <= output->result_capacity);
    memcpy(output->results + output->result_count, output->extras, output->extra_count * sizeof(*output->extras));
    do {
        *is_certain = !source->is_repeat;
        code = output_topic_route(output, error);
        if (code == WALRUS_OK)
            code = job_source_finish(source, run, output->results, output->result_count + output->extra_count, is_lost,
                                     error);
    } while (consume_repeats(consume, code, error) || awaits_output(consume, code, &until_ms) ||
             outlasts_full_disk(consume, code, error) ||
             (code != WALRUS_OK && output->name != NULL && !error_is_outage(error) &&
              follow_split(output, source->service)));
    output->extra_count = 0;
    consume->lacks_space &= code != WALRUS_OK;
    return code;
}

/* Neighbors that have succeeded share their syncs. Returns false if there are none, or each must be settled by itself.
 */
static bool acknowledge_with_neighbors(struct consume *consume, const struct worker_slot *slot)
{
    const struct consumer *consumer = slot->origin.consumer;
    const struct worker_slot *other;
    struct walrus_run run = job_run_of(&slot->entries);
    struct walrus_error error;
    bool is_lost = false;

    if (consume->pipe != NULL || consume->worker.busy_count == 1 || slot->is_call)
        return false;
    while (run.first > 0 && (other = find_success(&consume->worker, consumer, run.first - 1)) != NULL)
        run.first = job_run_of(&other->entries).first;
    consume->output.result_count = 0;
    for (run.end = run.first; (other = find_success(&consume->worker, consumer, run.end)) != NULL;) {
        if (output_topic_add(&consume->output, &other->runner.job.output.bytes) != OUTPUT_ADDED)
            return false;
        run.end = job_run_of(&other->entries).end;
    }
    if (run.end - run.first == slot->entries.count)
        return false;
    if (consume->output.name != NULL
            ? store_results(consume, slot->origin.source, run, &is_lost, &(bool){false}, &error) != WALRUS_OK
            : !job_source_acknowledge_run(slot->origin.source, run.first, run.end - run.first))
        return false;
    while (run.first < run.end) {
        struct worker_slot *done = find_success(&consume->worker, consumer, run.first);

        run.first = job_run_of(&done->entries).end;
        done->cut_off = is_lost;
        count_job(consume, done);
    }
    return true;
}

static bool has_answer(const struct worker_slot *slot)
{
    return slot->is_call && slot->runner.job.output.bytes.length > 0;
}

/* If the output cannot be stored as it is, it changes the slot's outcome instead. */
static enum walrus_code finish_with_output(struct consume *consume, struct worker_slot *slot,
                                           struct walrus_error *error)
{
    char why[JOB_WHY_MAX];
    const struct buffer *output = &slot->runner.job.output.bytes;

    consume->output.result_count = 0;
    enum output_verdict verdict =
        output_topic_add(&consume->output, consume->output.name != NULL ? output : &(struct buffer){0});
    if (verdict == OUTPUT_ADDED) {
        bool is_lost = false;

        if (has_answer(slot))
            consume->output.extras[consume->output.extra_count++] =
                (struct walrus_result){WALRUS_ANSWER, {output->bytes, output->length}};
        if (consume->pipe != NULL && !consume->pipe->approve(consume, slot))
            return WALRUS_OK;
        enum walrus_code code =
            store_results(consume, slot->origin.source, job_run_of(&slot->entries), &is_lost, &slot->is_stored, error);
        slot->is_stored &= code == WALRUS_OK && !is_lost;
        slot->cut_off = is_lost && slot->entries.count > 1;
        if (code != WALRUS_E_TOO_LARGE && (code != WALRUS_E_TOO_MANY || error->system_errno == EDQUOT))
            return code;
        (void)snprintf(why, sizeof(why), "its output is too large: %.200s", error->message);
    } else if (verdict == OUTPUT_TOO_MANY_LINES) {
        (void)snprintf(why, sizeof(why), "the command printed more than the limit of %u lines", RESULTS_MAX);
    } else if (verdict == OUTPUT_INVALID_KEY) {
        (void)snprintf(why, sizeof(why), "a result cannot have its key: %.200s", consume->output.refusal.message);
    } else if (verdict == OUTPUT_NO_MEMORY) {
        return service_fail_memory(error, "store results");
    } else {
        (void)snprintf(
            why, sizeof(why),
            "the command printed binary data, which a topic of lines would damage; while the topic is empty, "
            "run `walrus topic config %.300s framing=write`",
            SHELL_OPERAND(consume->output.name));
    }
    /* A command such as gzip prints its format for every job, so dead letters would not help. */
    worker_refuse_output(slot, why, verdict == OUTPUT_BINARY_FILE);
    return WALRUS_OK;
}

/* ---- settling ---- */

static enum walrus_code settle_alone(struct consume *consume, struct worker_slot *slot, struct walrus_error *error)
{
    struct job_source *source = slot->origin.source;

    source->has_delay = false;
    if (slot->outcome == CONSUMER_ACKNOWLEDGE && (consume->output.name != NULL || has_answer(slot))) {
        enum walrus_code code = finish_with_output(consume, slot, error);

        /* It is not the job's fault, so the delivery must not count. */
        if (code != WALRUS_OK && !error_is_outage(error) && !service_is_cut_off(source->service))
            (void)job_source_settle(source, &slot->entries, CONSUMER_RELEASE, "its output could not be stored",
                                    &(struct walrus_error){0});
        slot->cut_off |= code != WALRUS_OK;
        if (slot->outcome == CONSUMER_ACKNOWLEDGE)
            return code;
    }
    if (consume->pipe != NULL)
        consume->pipe->judge_failure(consume, slot);
    job_relay_describe(&slot->runner.job.errors, slot->why, source->detail);
    return consume_settle(consume, source, &slot->entries, slot->outcome, slot->why, error);
}

static enum walrus_code settle(struct consume *consume, struct worker_slot *slot, struct walrus_error *error)
{
    worker_select(slot);
    if (slot->outcome == CONSUMER_ACKNOWLEDGE && acknowledge_with_neighbors(consume, slot))
        return WALRUS_OK;
    enum walrus_code code = settle_alone(consume, slot, error);
    if (consume->pipe != NULL) {
        enum walrus_code settled =
            consume->pipe->settled(consume, slot, code == WALRUS_OK ? error : &(struct walrus_error){0});

        code = code == WALRUS_OK ? settled : code;
    }
    if (consume->worker.busy_count == 1) /* otherwise the file is that of the next batch */
        state_file_remove();
    count_job(consume, slot);
    return code;
}

/* ---- cursors after an outage ---- */

static bool has_jobs_of(const struct worker *worker, const struct consumer *consumer)
{
    for (const struct worker_slot *slot = worker->slots; slot < worker->slots + worker->slot_count; slot++) {
        if (slot->state != SLOT_FREE && slot->origin.consumer == consumer)
            return true;
    }
    return false;
}

/* A close that fails has no job to lose, and the cluster gives back what the cursor still holds. */
static void close_retired(struct consume *consume)
{
    for (unsigned i = consume->retired_count; i-- > 0;) {
        if (has_jobs_of(&consume->worker, consume->retired[i]))
            continue;
        (void)consumer_close(consume->retired[i], &(struct walrus_error){0});
        consume->retired[i] = consume->retired[--consume->retired_count];
    }
}

/* Nothing tells when the cluster applies a take that has timed out, so the check repeats until the cursor is closed. */
static void release_late_takes(struct consume *consume)
{
    if (consume->retired_count == 0 || monotonic_ms() < consume->checks_retired_ms)
        return;
    for (unsigned i = 0; i < consume->retired_count; i++)
        (void)consumer_release_late_takes(consume->retired[i], &(struct walrus_error){0});
    consume->checks_retired_ms = monotonic_ms() + LATE_TAKE_CHECK_MS;
}

void consume_jobs_retire_cursor(struct consume *consume)
{
    if (consume->lane->consumer == NULL)
        return;
    INVARIANT(consume->retired_count <= consume->worker.busy_count);
    consume->retired[consume->retired_count++] = consume->lane->consumer;
    consume->lane->consumer = NULL;
    close_retired(consume);
}

/* ---- starting and waiting ---- */

/* Of another machine's worker, nothing is known. This process itself has no job, so it can only have lost a cursor. */
bool consume_worker_has_ended(const struct service_worker *worker)
{
    const struct service_worker self = service_worker_here((uint32_t)getpid());

    if (worker->pid == 0 || strcmp(worker->machine, self.machine) != 0)
        return false;
    int fd = (int)syscall(SYS_pidfd_open, (pid_t)worker->pid, 0);
    if (fd < 0)
        return errno == ESRCH;
    bool is_zombie = poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0) > 0;
    close(fd);
    return is_zombie || worker->pid == self.pid;
}

void consume_jobs_await_predecessor(struct consume *consume)
{
    const uint64_t until_ms = monotonic_ms() + PREDECESSOR_WAIT_MS;
    uint64_t awaited = WALRUS_NO_JOB;

    if (consume->output.name == NULL || consume->worker.job_count > 1)
        return;
    do {
        struct service_cursor_report report;
        struct walrus_error error;

        if (service_cursor_find(consume->lane->topic, consume->group, &report, &error) != WALRUS_OK) {
            if (!consume->on_cluster || !error_is_outage(&error))
                return;
            continue;
        }
        /* A live worker in another PID namespace can look ended, but it moves on to its next job. */
        if (!consume_worker_has_ended(&report.held_worker) ||
            (awaited != WALRUS_NO_JOB && report.held_sequence != awaited))
            return;
        awaited = report.held_sequence;
    } while (monotonic_ms() < until_ms && out_idle(&std_out, PREDECESSOR_POLL_MS));
}

static enum walrus_code settle_done(struct consume *consume, bool with_successes, struct walrus_error *error)
{
    const struct worker *worker = &consume->worker;
    enum walrus_code first_failure = WALRUS_OK;
    struct walrus_error own;

    for (struct worker_slot *slot = worker->slots; slot < worker->slots + worker->slot_count; slot++) {
        if (slot->state != SLOT_DONE || (slot->outcome == CONSUMER_ACKNOWLEDGE && !with_successes))
            continue;
        enum walrus_code code = settle(consume, slot, &own);

        if (code != WALRUS_OK && first_failure == WALRUS_OK) {
            first_failure = code;
            *error = own;
        }
    }
    close_retired(consume);
    release_late_takes(consume);
    return first_failure;
}

enum walrus_code consume_jobs_start(struct consume *consume, struct walrus_error *error)
{
    struct job_origin origin = {.source = &consume->topic->source,
                                .topic = consume->lane->topic,
                                .consumer = consume->lane->consumer,
                                .printer = &consume->lane->printer,
                                .subject = consume_subject(consume),
                                .search = &consume->lane->search};
    bool is_ready = true;
    enum walrus_code code =
        consume->pipe != NULL ? consume->pipe->prepare(consume, &origin, &is_ready, error) : WALRUS_OK;

    if (!is_ready)
        return code;
    consume_count_entries(consume, worker_start(&consume->worker, &origin, &consume->entries));
    return settle_done(consume, false, error);
}

enum walrus_code consume_jobs_wait(struct consume *consume, int ms, struct walrus_error *error)
{
    if (worker_count_successes(&consume->worker) > 0)
        return settle_done(consume, true, error);
    /*
     * An acknowledgement waits for a sync. So if more jobs may be waiting, they start first and run meanwhile. That is
     * not done with several topics: a success holds back the next job of its key, and a later topic would get the slot.
     */
    bool takes_first = consume->topic_count == 1 && !worker_has_room(&consume->worker);

    if (consume->pipe != NULL)
        consume->pipe->while_running(consume);
    worker_wait(&consume->worker, ms);
    return settle_done(consume, !takes_first, error);
}
