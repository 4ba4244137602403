#include "fs/views/held_entries.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/state/access.h"
#include "fs/state/fs_state.h"
#include "fs/state/refusal.h"
#include "fs/transport/request.h"
#include "fs/consuming/consuming_life.h"
#include "fs/views/held_results.h"
#include "fs/views/held_rules.h"
#include "fs/views/kinds.h"
#include "fs/views/many_jobs.h"
#include "fs/views/many_replies.h"
#include "fs/views/worker_options.h"
#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/consumer/guessed_rules.h"
#include "service/consumer/topic_users.h"
#include "service/core/handover.h"
#include "service/parse/job_answer.h"
#include "service/parse/words.h"

/* A quicker take has not waited for a sync, as few first deliveries do. */
constexpr uint64_t SYNC_NS_MIN = 100'000;

/* ---- the opener ---- */

/* The file's state. */
struct holder {
    struct result_parser *results; /* NULL until the first `emit` */
    bool is_acking;                /* an acknowledgement is between its two steps, so nothing may use the consumer */
    bool has_swallowed_ack;        /* the last write was only `ack`, but it continued the payload of a result */
    char *progress;                /* of the present jobs, for a restart, which closes the log; or NULL */
};

static const char *name_of(const struct open_file *file)
{
    return service_topic_name(consuming_topic(file));
}

static const struct caller *opener_of(const struct open_file *file)
{
    return &file->consuming->opener;
}

/* NULL if nothing was emitted since the last job ended. */
static struct result_parser *results_of(const struct open_file *file)
{
    struct result_parser *results = ((const struct holder *)file->state)->results;
    return results != NULL && result_parser_is_used(results) ? results : NULL;
}

/* 0 or an errno. */
static int check_worker(struct request *request, struct open_file *file)
{
    struct walrus_error error;
    const struct node *node = node_table_find(&request->fs->nodes, request->node_id);
    enum walrus_code code = WALRUS_OK;
    if (file->kind != &file_kind_work || node == nullptr) {
        return 0;
    }
    if (node->group == nullptr) {
        code = topic_users_check_group(file->topic, "open .work/@GROUP/ with their group, or else .work/@default/", &error);
    }
    if (code == WALRUS_OK && (node->group == nullptr || strcmp(node->group, "default") == 0)) {
        code = topic_users_check_cursor(file->topic, &error);
    }
    return code == WALRUS_OK ? 0 : refusal(request, nullptr, EBUSY, "%s", error.message);
}

int held_entries_open(struct request *request, struct open_file *file)
{
    file->state = calloc(1, sizeof(struct holder));
    caller_read_umask(&file->consuming->opener, request->req);
    return file->state != NULL ? check_worker(request, file) : ENOMEM;
}

void held_entries_save(struct open_file *file, struct handover *state)
{
    handover_put_number(state, "answer_due_ms", atomic_load(&file->answer_due_ms));
    /* Also without a timeout, because `extend` can set one later. */
    handover_put_number(state, "has_job_sequence", true);
    handover_put_number(state, "job_sequence", file->consuming->job_sequence);
    if (!handover_is_brief(state)) {
        handover_put_text(state, "progress", ((const struct holder *)file->state)->progress);
    }
    many_jobs_save(file, state);
    consuming_save(file, state);
    held_results_save(results_of(file), state);
}

static enum walrus_code set_progress(struct open_file *file, const char *text, struct consumer_tally *tally,
                                     struct walrus_error *error)
{
    struct holder *holder = file->state;
    free(holder->progress);
    holder->progress = strdup(text);
    return consumer_set_progress(file->consuming->consumer, NULL, text, tally, error);
}

int held_entries_restore(struct open_file *file, const struct handover_record *record)
{
    struct holder *holder = file->state = calloc(1, sizeof *holder);
    if (holder == NULL) {
        return ENOMEM;
    }
    uint64_t due_ms = handover_number(record, "answer_due_ms");
    bool has_sequence = due_ms != 0 || handover_number(record, "has_job_sequence") != 0;
    file->consuming->job_sequence = has_sequence ? handover_number(record, "job_sequence") : WALRUS_NO_JOB;
    atomic_store(&file->answer_due_ms, due_ms);
    if (handover_text(record, "progress") != NULL) {
        (void)set_progress(file, handover_text(record, "progress"), &(struct consumer_tally){}, &(struct walrus_error){});
    }
    const int status = many_jobs_restore(file, record);
    return status == 0 ? held_results_restore(file, record, &holder->results) : status;
}

void held_entries_close(struct fs *fs, struct open_file *file)
{
    struct holder *holder = file->state;
    if (holder == NULL) {
        return;
    }
    size_t count = holder->results != NULL ? holder->results->batch.entry_count : 0;
    if (count > 0 && !fs->abandoning) {
        consuming_note(fs, file, ECANCELED, "%s: closed without ack, %zu %s dropped", name_of(file),
                       count, count == 1 ? "result" : "results");
    }
    many_jobs_close(file);
    held_results_destroy(holder->results);
    free(holder->progress);
    free(holder);
}

/* ---- workers that hang ---- */

/* A `timeout_ms` of 0 means that no answer is due. The file is locked. */
static void expect_answer(struct open_file *file, uint32_t timeout_ms)
{
    const bool has_one_deadline = file->kind->is_stream && !worker_options_hold_many(file);
    uint64_t due_ms = has_one_deadline && timeout_ms > 0 ? monotonic_ms() + timeout_ms : 0;
    atomic_store_explicit(&file->answer_due_ms, due_ms, memory_order_release);
}

struct overdue_search {
    uint64_t now_ms;
    uint64_t topic_id;
    uid_t uid;
    char text[ERROR_TEXT_BYTES];
};

static bool is_overdue(const struct open_file *file, uint64_t now_ms)
{
    uint64_t due_ms = atomic_load(&file->answer_due_ms);
    return due_ms != 0 && due_ms < now_ms;
}

/* The table is locked during the search, so a busy file is left for the next one. */
static bool describe_overdue(struct open_file *file, void *context)
{
    struct overdue_search *search = context;
    if (!is_overdue(file, search->now_ms) || pthread_mutex_trylock(&file->mutex) != 0) {
        return false;
    }
    /* An answer may have come just before the lock, and a restart may have dropped the sequence. */
    const struct consuming *consuming = file->consuming;
    bool found = is_overdue(file, search->now_ms) && consuming->job_sequence != WALRUS_NO_JOB;
    if (found) {
        search->topic_id = file->topic_id;
        search->uid = file->uid;
        snprintf(search->text, sizeof search->text,
                 "%.160s: pid %" PRIu32 " of group '%.100s' has not answered job %" PRIu64
                 " within its timeout; end that worker if it hangs",
                 name_of(file), consuming->worker_pid, consumer_group(consuming->consumer),
                 consuming->job_sequence);
        expect_answer(file, 0);
    }
    pthread_mutex_unlock(&file->mutex);
    return found;
}

void held_entries_report_overdue(struct fs *fs)
{
    struct overdue_search search = {.now_ms = monotonic_ms()};
    while (atomic_load(&fs->consuming_count) > 0 && file_table_any(&fs->files, describe_overdue, &search)) {
        error_list_add(fs->errors, realtime_ns(), search.topic_id, search.uid, ETIME, search.text);
        report("%s", search.text);
    }
}

/* ---- taking and settling ---- */

/* The log remembers a take of jobs, and then protects the topic from renames, inherited limits and stray readers. */
static bool needs_job_take(const struct open_file *file)
{
    return !file->consuming->is_known_worker;
}

struct taker {
    struct fs *fs;
    struct open_file *file;
};

static enum walrus_code read_rules_of_taker(void *context, struct consumer_rules *rules, struct walrus_error *error)
{
    const struct taker *taker = context;
    enum walrus_code code = held_rules_read(taker->fs, taker->file, rules, error);
    rules->stores_deliveries = needs_job_take(taker->file);
    return code;
}

enum walrus_code held_entries_take(struct fs *fs, struct open_file *file, size_t room_bytes,
                                   struct walrus_entries *entries, struct walrus_error *error)
{
    struct consumer_rules rules = {0};
    struct consumer_tally tally = {0};
    struct taker taker = {fs, file};
    struct rule_source source = {
        .read = read_rules_of_taker,
        .context = &taker,
        .uid = file->uid,
        .is_far = fs->options->is_remote || service_topic_is_far(fs->log, file->topic_id),
        .batch_entries = worker_options_batch(file),
        .batch_bytes = room_bytes,
    };
    const bool runs_in_parallel = worker_options_hold_many(file) && source.batch_entries > 1;
    enum walrus_code code = runs_in_parallel ? held_rules_limit_parallel(file, &source.batch_entries, error) : WALRUS_OK;
    const uint64_t began_ns = monotonic_ns();
    if (code == WALRUS_OK) {
        code = consumer_take_by_rules(file->consuming->consumer, &source, &rules, entries, &tally, error);
    }
    file->consuming->is_known_worker |= code == WALRUS_OK;
    /* Under a limit, a job that is delivered again comes alone. */
    file->consuming->took_fresh_jobs = code == WALRUS_OK && rules.settings.max_deliveries > 0 && entries->count > 1;
    file->consuming->take_waited = 
        service_lookups_wait(fs->log) || (rules.settings.max_deliveries > 0 && monotonic_ns() - began_ns >= SYNC_NS_MIN);
    expect_answer(file, code == WALRUS_OK && entries->count > 0 ? rules.settings.job_timeout_ms : 0);
    held_rules_note_moved(fs, file, &rules, tally.dead_letters);
    if (code == WALRUS_E_NOT_TOPIC || code == WALRUS_E_NOT_NAMESPACE) {
        consuming_note(fs, file, error->system_errno, "%s: cannot move an entry to the dead-letter topic: %s",
                       name_of(file), error->message);
    } else if (code == WALRUS_E_INVALID && error->system_errno == EACCES) {
        consuming_note(fs, file, EACCES, "%s", error->message);
    }
    return code;
}

bool held_entries_take_at_hand(struct open_file *file, struct walrus_entries *entries)
{
    uint32_t job_timeout_ms = 0;
    if (needs_job_take(file) || !consumer_take_at_hand(file->consuming->consumer, entries, &job_timeout_ms)) {
        return false;
    }
    expect_answer(file, job_timeout_ms);
    return true;
}

static void note_failed_results(struct fs *fs, struct open_file *file, enum walrus_code code,
                                const struct walrus_error *error)
{
    if (code != WALRUS_OK) {
        consuming_note(fs, file, error->system_errno, "%s: ack: %s", name_of(file), error->message);
    }
}

static enum walrus_code settle(struct fs *fs, struct open_file *file, const struct job_answer *answer,
                               struct consumer_tally *tally, struct walrus_error *error)
{
    if (answer->verb == JOB_EXTEND) {
        enum walrus_code code = consumer_extend(file->consuming->consumer, answer->time_ms, tally, error);
        if (code == WALRUS_OK) {
            expect_answer(file, answer->time_ms);
        }
        return code;
    }
    if (answer->verb == JOB_PROGRESS) {
        return set_progress(file, answer->reason, tally, error);
    }
    if (answer->verb == JOB_ACK && file->consuming->owes_nack && consumer_has_unsettled(file->consuming->consumer)) {
        static const char text[] = "cannot acknowledge: an earlier nack has timed out; repeat it first";
        fs_note_error(fs, EINVAL, text);
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "%s", text);
    }
    if (answer->verb == JOB_ACK && results_of(file) != NULL) {
        enum walrus_code code = held_results_store(fs, file, opener_of(file), results_of(file), tally, error);
        note_failed_results(fs, file, code, error);
        return code;
    }
    if (answer->verb == JOB_ACK) {
        return consumer_settle(file->consuming->consumer, CONSUMER_ACKNOWLEDGE, NULL, tally, error);
    }
    enum walrus_code code = held_rules_give_back(fs, file, nullptr, answer, tally, error);
    file->consuming->owes_nack = code == WALRUS_E_TIMED_OUT;
    return code;
}

static int refuse(struct request *request, int status, const char *word, const char *why)
{
    char text[ERROR_TEXT_BYTES];
    snprintf(text, sizeof text, "%s: %s", word, why);
    fs_note_refusal(request, status, text);
    return status;
}

/* The entry is over, and so is what is left of it. The next one begins at `position`. */
static void end_entry(struct open_file *file, uint64_t position)
{
    file->consuming->last_start = file->consuming->last_end = position;
    atomic_store(&file->read_end, position);
    expect_answer(file, 0);
}

static void drop_results(struct open_file *file)
{
    if (results_of(file) != NULL) {
        result_parser_reset(results_of(file));
    }
    consumer_note_results(file->consuming->consumer, false);
}

/* The worker is done with its jobs, even if the write reports that they were lost. */
static void end_jobs(struct open_file *file)
{
    struct holder *holder = file->state;
    free(holder->progress);
    holder->progress = NULL;
    drop_results(file);
    if (file->kind->is_stream) {
        end_entry(file, 0);
        waiting_resume(file->waiting, file);
        waiting_poll_notify(file->waiting, &file->poll);
    }
}

static int refuse_without_job(struct request *request, const char *word)
{
    return refuse(request, ENODATA, word, "no entry was read since the last ack or nack");
}

/* What has come of an answer. */
struct outcome {
    enum walrus_code code;
    struct consumer_tally tally;
    struct walrus_error error;
};

/* Returns 0 or the errno for the write. */
static int end_answer(struct request *request, struct open_file *file, enum job_verb verb,
                      const struct outcome *outcome)
{
    if (!consumer_has_unsettled(file->consuming->consumer)) {
        end_jobs(file);
    }
    if (outcome->code != WALRUS_OK) {
        return fs_errno(request->fs, &outcome->error);
    }
    if (outcome->tally.lost > 0) {
        return refuse(request, ERANGE, job_verb_name(verb),
                      "the cursor was moved or the job timeout passed, so this file no longer holds the entry; "
                      "or the job was cancelled");
    }
    return 0;
}

struct settling {
    struct fs *fs;
    struct open_file *file;
    const struct job_answer *answer;
    struct consumer_tally *tally;
};

/* A reader of .consume can hold entries on both sides of a rotation. Its results go with the first topic's answer. */
static enum walrus_code settle_in_topic(void *context, struct walrus_error *error)
{
    const struct settling *settling = context;
    enum walrus_code code = settle(settling->fs, settling->file, settling->answer, settling->tally, error);
    if (!consumer_has_unsettled(settling->file->consuming->consumer)) {
        drop_results(settling->file);
    }
    return code;
}

/*
 * A worker that takes each line for a job would finish a job of several lines after the first. On .consume, a program
 * that has read too much seeks back, so there the offset of its write tells how much it has used.
 */
static bool has_read_in_part(const struct request *request, const struct open_file *file)
{
    return consuming_has_unread_bytes(file, atomic_load(&file->read_end)) ||
           (!file->kind->is_stream && consuming_has_unread_bytes(file, (uint64_t)request->offset));
}

static int take_answer(struct request *request, struct open_file *file, const struct job_answer *answer)
{
    struct outcome outcome = {WALRUS_OK};
    if (answer->verb != JOB_BLANK && !consumer_has_unsettled(file->consuming->consumer)) {
        return refuse_without_job(request, job_verb_name(answer->verb));
    }
    if (answer->verb == JOB_ACK && has_read_in_part(request, file)) {
        return refuse(request, EINVAL, "ack",
                      "only a part of the job was read; read the rest, or reply nack or fail. If jobs have several "
                      "lines, write `metadata` to learn their lengths");
    }
    if (answer->verb != JOB_BLANK) {
        struct settling settling = {request->fs, file, answer, &outcome.tally};
        outcome.code = follower_settle_each(file->consuming->follower, settle_in_topic, &settling, &outcome.error);
    }
    return end_answer(request, file, answer->verb, &outcome);
}

static int take_word(struct request *request, struct open_file *file, bool *has_ended)
{
    struct job_answer answer;
    int status = 0;
    if (worker_options_take(request, file, (struct walrus_slice){request->data, request->size}, &status)) {
        return status;
    }
    const char *problem = job_answer_parse(request->data, request->size, &answer);
    if (problem != NULL) {
        return refuse(request, EINVAL, "invalid command", problem);
    }
    /* A blank line may be a newline that was written apart from its word. */
    *has_ended = job_verb_ends_job(answer.verb);
    return take_answer(request, file, &answer);
}

/* A crash has given the jobs back and cut a result, so nobody knows where the next line begins. */
static int end_cut_results(struct request *request, struct open_file *file)
{
    struct consumer_tally tally = {0};
    struct walrus_error error;
    if (consumer_settle(file->consuming->consumer, CONSUMER_RELEASE, NULL, &tally, &error) != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    end_jobs(file);
    return refuse(request, ERANGE, "emit", "the daemon crashed, so the job was given back");
}

static bool is_one_answer(const struct request *request)
{
    struct job_answer answer;
    return job_answer_parse(request->data, request->size, &answer) == NULL;
}

static bool is_ack(const struct request *request)
{
    struct job_answer answer;
    return job_answer_parse(request->data, request->size, &answer) == NULL && answer.verb == JOB_ACK;
}

/* NULL without memory. */
static struct result_parser *make_results(const struct request *request, struct open_file *file)
{
    struct holder *holder = file->state;
    if (holder->results == NULL) {
        holder->results = held_results_create(file, request->fs->options->batch_bytes_max);
    }
    return holder->results;
}

/*
 * For a write that has failed with `length` bytes left. An ack must not leave out the results after a refused answer.
 * Nor may it store those before that answer twice, if the program repeats its write.
 */
static void spoil_results(const struct request *request, struct open_file *file, size_t length)
{
    struct result_parser *results = ((struct holder *)file->state)->results;
    if (results->batch.failed_errno == 0 && consumer_has_unsettled(file->consuming->consumer) &&
        (length > 0 || !is_one_answer(request))) {
        result_parser_fail(results, EINVAL, "an earlier write has failed after a part of it; answer nack or fail");
    }
}

static int take_results(struct request *request, struct open_file *file, bool *has_ended)
{
    struct consumer *consumer = file->consuming->consumer;
    struct result_parser *results = make_results(request, file);
    if (results == NULL) {
        return ENOMEM;
    }
    if (results->batch.failed_errno == ERANGE) {
        return end_cut_results(request, file);
    }
    const void *data = request->data;
    size_t length = request->size;
    int status = 0;
    while (length > 0 && status == 0) {
        struct job_answer answer;
        if (!consumer_has_unsettled(consumer)) {
            bool is_blank = job_answer_parse(data, length, &answer) == NULL && answer.verb == JOB_BLANK;
            return is_blank ? 0 : refuse_without_job(request, "emit");
        }
        consumer_note_results(consumer, true);
        enum result_event event = result_parser_feed(results, &data, &length, &answer);
        if (event == RESULTS_FAILED) {
            status = refuse(request, results->batch.failed_errno, "emit", results->batch.reason);
        } else if (event == RESULTS_ANSWER) {
            *has_ended = job_verb_ends_job(answer.verb);
            status = take_answer(request, file, &answer);
        }
    }
    if (status != 0) {
        spoil_results(request, file, length);
    }
    return status;
}

static int take_input(struct request *request, struct open_file *file)
{
    bool has_ended = false;
    bool has_results = results_of(file) != NULL || result_parser_begins(request->data, request->size);
    ((struct holder *)file->state)->has_swallowed_ack =
        results_of(file) != NULL && result_parser_is_in_payload(results_of(file)) && is_ack(request);
    int status = has_results ? take_results(request, file, &has_ended) : take_word(request, file, &has_ended);
    if (status == 0 && has_ended) {
        end_entry(file, (uint64_t)request->offset + request->size);
    } else if (status == 0) { /* the write has only moved the file position */
        file->consuming->last_start += request->size;
        file->consuming->last_end += request->size;
        atomic_fetch_add(&file->read_end, request->size);
    }
    return status;
}

int held_entries_check_early_read(struct request *request, struct open_file *file)
{
    static const char reason[] = "the last result ends in ack, and the job has no answer; end each emit with a newline";
    struct holder *holder = file->state;
    struct result_parser *results = results_of(file);
    if (results != NULL && holder->has_swallowed_ack) {
        result_parser_fail(results, EINVAL, reason);
        return refuse(request, EINVAL, "emit", reason);
    }
    /* This may also be a library that reads ahead, after a payload such as "feedback". */
    if (results != NULL && result_parser_ends_in_ack(results)) {
        consuming_note(request->fs, file, EINVAL, "%s: a read waits: %s", name_of(file), reason);
    }
    return 0;
}

/* Unlocks the file. */
static void reply_locked(struct request *request, struct open_file *file, int status)
{
    kept_file_note_write(&file->kept, request->requester.unique, status);
    open_file_unlock(file);
    if (file->is_stopped) {
        waiting_end_reads(file->waiting, file);
        waiting_poll_notify(file->waiting, &file->poll);
    }
    request_reply_write(request, status);
}

/* ---- an `ack` in two steps ---- */

static enum ack_start start_results(const struct request *request, struct open_file *file)
{
    struct fs *fs = request->fs;
    struct result_parser *results = results_of(file);
    if (service_lookups_wait(fs->log)) {
        return ACK_NOT_STARTED;
    }
    if (results != NULL) {
        bool ends_job = is_ack(request) && result_parser_is_complete(results);
        return ends_job ? held_results_start(fs, file, opener_of(file), results) : ACK_NOT_STARTED;
    }
    results = result_parser_begins(request->data, request->size) ? make_results(request, file) : NULL;
    return results != NULL ? held_results_start_write(request, file, opener_of(file), results) : ACK_NOT_STARTED;
}

/* Nothing may use the consumer until complete_ack_locked(). On .work, no read takes another job before the answer. */
static enum ack_start start_ack_locked(const struct request *request, struct open_file *file)
{
    if (!file->kind->is_stream || file->consuming->owes_nack || has_read_in_part(request, file)) {
        return ACK_NOT_STARTED;
    }
    if (results_of(file) == NULL && is_ack(request)) {
        return consumer_ack_start(file->consuming->consumer, NULL, 0);
    }
    return start_results(request, file);
}

/* Unlocks the file. */
static void end_ack_locked(struct request *request, struct open_file *file, const struct outcome *outcome)
{
    const bool has_results = results_of(file) != NULL;
    ((struct holder *)file->state)->has_swallowed_ack = false;
    if (has_results) {
        note_failed_results(request->fs, file, outcome->code, &outcome->error);
    }
    int status = end_answer(request, file, JOB_ACK, outcome);
    if (status == 0) {
        end_entry(file, (uint64_t)request->offset + request->size);
    } else if (has_results) {
        spoil_results(request, file, 0);
    }
    reply_locked(request, file, status);
}

static void complete_ack_locked(struct open_file *file, struct outcome *outcome)
{
    outcome->tally = (struct consumer_tally){0};
    outcome->code = consumer_ack_complete(file->consuming->consumer, &outcome->tally, &outcome->error);
    ((struct holder *)file->state)->is_acking = false;
}

static void complete_write(struct request *request)
{
    struct open_file *file = open_file_of(request);
    struct outcome outcome;
    open_file_lock(file, true);
    complete_ack_locked(file, &outcome);
    end_ack_locked(request, file, &outcome);
}

/* The workers of a group on a topic use one queue. A shard without a majority must not hold up the others. */
static uint64_t ack_queue_of(struct fs *fs, const struct open_file *file)
{
    if (service_is_sharded(fs->log)) {
        return service_topic_shard(file->topic);
    }
    uint64_t queue = file->topic_id;
    for (const char *at = consumer_group(file->consuming->consumer); *at != '\0'; at++) {
        queue = queue * 31 + (unsigned char)*at;
    }
    return queue;
}

/* Passes a request whose acknowledgement has started to the worker that syncs. Unlocks the file. */
static void queue_ack_locked(struct request *request, struct open_file *file, bool may_wait,
                             void (*complete)(struct request *request))
{
    ((struct holder *)file->state)->is_acking = true;
    file->kept.is_unchanged = results_of(file) == NULL; /* the jobs stay held until the second step */
    open_file_unlock(file);
    request->complete = complete;
    if (!may_wait) { /* this is the receiving thread */
        request->source->has_pending_ack = request->source->acking_file == (uintptr_t)file;
        request->source->acking_file = (uintptr_t)file;
    }
    durable_writes_add(&request->fs->durable_acks, ack_queue_of(request->fs, file), request);
}

static bool is_stop(const struct request *request, const struct open_file *file)
{
    const struct result_parser *results = results_of(file);
    const bool is_in_line = results != NULL && (results->is_in_result || results->word_length > 0);
    return file->kind->is_stream && !is_in_line && word_is(request->data, request->size, WORKER_STOP);
}

/* For the writes that have no quick way. Unlocks the file. */
static bool take_slowly_locked(struct request *request, struct open_file *file, bool may_wait)
{
    if (!may_wait) {
        file->kept.is_unchanged = worker_options_hold_many(file);
        open_file_unlock(file);
    } else if (worker_options_hold_many(file)) {
        reply_locked(request, file, many_replies_take(request, file));
    } else if (is_stop(request, file)) {
        file->is_stopped = true;
        reply_locked(request, file, 0);
    } else {
        reply_locked(request, file, take_input(request, file));
    }
    return may_wait;
}

bool held_entries_write(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    if (!open_file_lock(file, may_wait)) {
        return false;
    }
    if (worker_options_hold_many(file) || is_stop(request, file)) {
        return take_slowly_locked(request, file, may_wait);
    }
    if (((struct holder *)file->state)->is_acking) {
        reply_locked(request, file, refuse(request, ENODATA, "ack-on-read", "a read has acknowledged the job already"));
        return true;
    }
    switch (start_ack_locked(request, file)) {
    case ACK_DONE:
        end_ack_locked(request, file, &(struct outcome){WALRUS_OK});
        return true;
    case ACK_PENDING:
        kept_file_note_write(&file->kept, request->requester.unique, EINPROGRESS);
        queue_ack_locked(request, file, may_wait, complete_write);
        return true;
    case ACK_NOT_STARTED:
        break;
    }
    return take_slowly_locked(request, file, may_wait);
}

/* ---- ack-on-read ---- */

bool held_entries_acks_on_read(const struct open_file *file)
{
    return file->consuming->options.acks_on_read && !((const struct holder *)file->state)->is_acking;
}

static int end_ack_by_read(struct request *request, struct open_file *file, const struct outcome *outcome)
{
    const bool had_results = results_of(file) != NULL;
    if (!consumer_has_unsettled(file->consuming->consumer)) {
        end_jobs(file);
    }
    if (outcome->tally.lost > 0) {
        consuming_note(request->fs, file, ERANGE,
                       "%s: ack-on-read: pid %" PRIu32 " had lost %" PRIu64
                       " %s to the job timeout, a cancel, a move of the cursor or a crash",
                       name_of(file), file->consuming->worker_pid, outcome->tally.lost,
                       outcome->tally.lost == 1 ? "job" : "jobs");
    }
    /* If the topic or the group is gone, the take says so as it does to any other read. */
    const bool is_over = outcome->code == WALRUS_E_DELETED && !had_results && !consumer_has_unsettled(file->consuming->consumer);
    return outcome->code == WALRUS_OK || is_over ? 0 : fs_errno(request->fs, &outcome->error);
}

static enum ack_start start_ack_by_read(struct fs *fs, struct open_file *file)
{
    const struct result_parser *results = results_of(file);
    if (file->consuming->owes_nack) {
        return ACK_NOT_STARTED;
    }
    if (results == NULL) {
        return consumer_ack_start(file->consuming->consumer, NULL, 0);
    }
    const bool may_start = !service_lookups_wait(fs->log) && result_parser_is_complete(results);
    return may_start ? held_results_start(fs, file, opener_of(file), results) : ACK_NOT_STARTED;
}

int held_entries_ack_by_read(struct request *request, struct open_file *file, bool may_wait,
                             void (*complete)(struct request *request))
{
    static const struct job_answer ack = {.verb = JOB_ACK};
    struct outcome outcome = {WALRUS_OK};
    const enum ack_start start = start_ack_by_read(request->fs, file);
    if (start == ACK_PENDING) {
        queue_ack_locked(request, file, may_wait, complete);
        return HELD_ACK_IS_QUEUED;
    }
    if (start == ACK_NOT_STARTED && !may_wait) {
        return HELD_ACK_WOULD_WAIT;
    }
    if (results_of(file) != NULL && results_of(file)->batch.failed_errno == ERANGE) {
        drop_results(file); /* a crash has cut them, and has given the jobs back */
    }
    if (start == ACK_NOT_STARTED && results_of(file) != NULL && !result_parser_is_complete(results_of(file))) {
        return refuse(request, EINVAL, "ack-on-read",
                      "a result is unfinished or was refused; end each emit with a newline, or answer nack or fail");
    }
    if (start == ACK_NOT_STARTED) {
        outcome.code = settle(request->fs, file, &ack, &outcome.tally, &outcome.error);
    }
    return end_ack_by_read(request, file, &outcome);
}

int held_entries_complete_read(struct request *request, struct open_file *file)
{
    struct outcome outcome;
    complete_ack_locked(file, &outcome);
    if (results_of(file) != NULL) {
        note_failed_results(request->fs, file, outcome.code, &outcome.error);
    }
    return end_ack_by_read(request, file, &outcome);
}
