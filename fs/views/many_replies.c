#include "fs/views/many_replies.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "fs/consuming/consuming.h"
#include "fs/state/fs_state.h"
#include "fs/state/refusal.h"
#include "fs/transport/request.h"
#include "fs/views/held_results.h"
#include "fs/views/held_rules.h"
#include "fs/views/many_jobs.h"
#include "fs/views/worker_options.h"
#include "service/base/outage.h"
#include "service/parse/words.h"

/* One write. */
struct replies {
    struct request *request;
    struct open_file *file;
    struct many_jobs *many;
    int status; /* of the write, so far */
};

/* ---- outcomes ---- */

static void note_status(struct replies *replies, int status)
{
    if (status != 0 && (replies->status == 0 || replies->status == ERANGE)) {
        replies->status = status;
    }
}

static void refuse(struct replies *replies, uint64_t sequence, int status, const char *why)
{
    note_status(replies, refusal(replies->request, nullptr, status, "job %" PRIu64 ": %s", sequence, why));
}

static void refuse_lost(struct replies *replies, const struct open_job *job)
{
    refuse(replies, job->sequence, ERANGE,
           "this file no longer holds it, after its timeout, a cancel, a move of the cursor or a crash");
}

static void spoil(struct open_job *job)
{
    if (job != nullptr && job->state != OPEN_JOB_IS_LOST) {
        job->state = OPEN_JOB_IS_SPOILED;
    }
}

static struct walrus_run run_of(const struct open_job *job)
{
    return (struct walrus_run){job->sequence, job->sequence + 1};
}

/* ---- storing the acks ---- */

/* Jobs that are acknowledged in one step. The log wants an answer for each of them, or for none. */
struct ack_group {
    struct open_job **jobs; /* ascending */
    size_t count;
};

static enum walrus_code parse_results(struct ack_group group, struct result_parser *parser, struct walrus_error *error)
{
    for (size_t i = 0; i < group.count; i++) {
        const void *data = group.jobs[i]->results.bytes;
        size_t length = group.jobs[i]->results.length;
        const size_t first = parser->batch.entry_count;
        struct job_answer unwanted;
        const enum result_event event = result_parser_feed(parser, &data, &length, &unwanted);
        if (event == RESULTS_FAILED) {
            return service_fail(error, WALRUS_E_INVALID, parser->batch.failed_errno, "%s", parser->batch.reason);
        }
        if (event != RESULTS_MORE || !result_parser_is_complete(parser)) {
            return service_fail(error, WALRUS_E_INVALID, EINVAL, "a result is unfinished, or " BATCH_LOOSE_METADATA);
        }
        /* The log gives the answers to the jobs in their order, so one too many would go to the next job. */
        if (group.count > 1 && held_results_count_answers(parser, first) != group.jobs[i]->has_answer) {
            return service_fail(error, WALRUS_E_INVALID, EINVAL, "a job has several answers");
        }
    }
    return WALRUS_OK;
}

static size_t list_runs(struct ack_group group, struct walrus_run *runs)
{
    size_t count = 0;
    for (size_t i = 0; i < group.count; i++) {
        if (count > 0 && runs[count - 1].end == group.jobs[i]->sequence) {
            runs[count - 1].end++;
        } else {
            runs[count++] = run_of(group.jobs[i]);
        }
    }
    return count;
}

static bool has_results(struct ack_group group)
{
    for (size_t i = 0; i < group.count; i++) {
        if (group.jobs[i]->results.length > 0) {
            return true;
        }
    }
    return false;
}

static enum walrus_code store_results(struct replies *replies, struct ack_group group, const struct walrus_run *runs,
                                      size_t run_count, struct walrus_error *error)
{
    struct fs *fs = replies->request->fs;
    struct result_parser *parser = held_results_create(replies->file, fs->options->batch_bytes_max);
    if (parser == nullptr) {
        return service_fail_memory(error, "store results");
    }
    enum walrus_code code = parse_results(group, parser, error);
    if (code == WALRUS_OK) {
        code = held_results_store_runs(fs, replies->file, parser, runs, run_count, error);
    }
    held_results_destroy(parser);
    return code;
}

/* WALRUS_E_RANGE, with nothing done, if a job is lost. */
static enum walrus_code store(struct replies *replies, struct ack_group group, struct walrus_error *error)
{
    struct consumer *consumer = replies->file->consuming->consumer;
    struct walrus_run *runs = malloc(group.count * sizeof *runs);
    if (runs == nullptr) {
        return service_fail_memory(error, "acknowledge jobs");
    }
    const size_t run_count = list_runs(group, runs);
    enum walrus_code code = WALRUS_OK;
    if (has_results(group)) {
        code = store_results(replies, group, runs, run_count, error);
    } else if (run_count == 1) {
        code = consumer_acknowledge_run(consumer, runs[0], error);
    } else {
        code = consumer_finish_runs(consumer, runs, run_count, nullptr, 0, error);
    }
    free(runs);
    return code;
}

static void end_ack(struct replies *replies, struct open_job *job, enum walrus_code code,
                    const struct walrus_error *error)
{
    const bool is_gone = code == WALRUS_E_RANGE || code == WALRUS_E_DELETED;
    job->state = code == WALRUS_OK || is_gone ? OPEN_JOB_HAS_ENDED : OPEN_JOB_ACK_HAS_FAILED;
    if (is_gone) { /* the consumer still counts it as unsettled */
        (void)consumer_settle_run(replies->file->consuming->consumer, run_of(job), CONSUMER_RELEASE, nullptr,
                                  &(struct consumer_tally){}, &(struct walrus_error){});
    }
    if (code == WALRUS_E_RANGE) {
        refuse_lost(replies, job);
    } else if (code != WALRUS_OK) {
        refuse(replies, job->sequence, error->system_errno, error->message);
    }
}

/* After an outage each smaller attempt would wait again, and the first may still take effect. */
static bool may_concern_one_job(enum walrus_code code)
{
    return code != WALRUS_OK && code != WALRUS_E_TIMED_OUT && code != WALRUS_E_IO;
}

/* One job must not fail the others, so a group that is refused is halved. */
static void store_group(struct replies *replies, struct ack_group rest)
{
    for (size_t step = rest.count; rest.count > 0;) {
        const struct ack_group group = {rest.jobs, step < rest.count ? step : rest.count};
        struct walrus_error error = {};
        const enum walrus_code code = store(replies, group, &error);
        if (group.count > 1 && may_concern_one_job(code)) {
            step = group.count / 2;
            continue;
        }
        for (size_t i = 0; i < group.count; i++) {
            end_ack(replies, group.jobs[i], code, &error);
        }
        rest = (struct ack_group){rest.jobs + group.count, rest.count - group.count};
        step = 2 * group.count;
    }
}

static void store_acks(struct replies *replies, bool with_answers)
{
    const struct many_jobs *many = replies->many;
    struct open_job *acked[WALRUS_BATCH_ENTRIES_MAX];
    static_assert(HOLD_JOBS_MAX <= sizeof acked / sizeof acked[0]);
    struct ack_group group = {acked};
    for (struct open_job *job = many->jobs; job != nullptr && job < many->jobs + many->count; job++) {
        if (job->state == OPEN_JOB_IS_ACKED && job->has_answer == with_answers) {
            acked[group.count++] = job;
        }
    }
    store_group(replies, group);
}

/* ---- one reply ---- */

static void take_result(struct replies *replies, struct open_job *job, struct walrus_slice text)
{
    struct open_file *file = replies->file;
    struct buffer *results = &job->results;
    const size_t needed = results->length + text.length;
    replies->many->last_result = job->sequence;
    if (job->state == OPEN_JOB_IS_LOST) {
        return; /* its ack says so */
    }
    if (job->state != OPEN_JOB_RUNS) {
        refuse(replies, job->sequence, EINVAL, "an earlier reply has failed; reply nack or fail");
        spoil(job);
    } else if (replies->many->reader.is_cut || needed > replies->many->reader.most_bytes ||
               !budget_grow(&file->share, &results->bytes, &results->capacity, needed, false)) {
        refuse(replies, job->sequence, EFBIG, "its results are too large, or " BUDGET_REFUSAL);
        spoil(job);
    } else {
        memcpy(results->bytes + results->length, text.data, text.length);
        results->length = needed;
        job->has_answer |= text.length > strlen("answer") && strncasecmp(text.data, "answer", strlen("answer")) == 0;
    }
}

/* The last read may have ended inside its job, if that is larger than the worker's buffer. */
static bool is_read_in_part(const struct open_file *file, const struct open_job *job)
{
    return job->sequence == file->consuming->job_sequence && consuming_has_unread_bytes(file, file->read_end);
}

static void take_ack(struct replies *replies, struct open_job *job)
{
    if (job->state == OPEN_JOB_IS_SPOILED) {
        refuse(replies, job->sequence, EINVAL,
               "an earlier reply has failed, so results may be missing; reply nack or fail");
    } else if (is_read_in_part(replies->file, job)) {
        refuse(replies, job->sequence, EINVAL, "only a part of it was read; read all its bytes, or reply nack or fail");
    } else {
        job->state = OPEN_JOB_IS_ACKED;
    }
}

static enum walrus_code apply(struct replies *replies, struct open_job *job, const struct job_answer *answer,
                              struct consumer_tally *tally, struct walrus_error *error)
{
    struct consumer *consumer = replies->file->consuming->consumer;
    const struct walrus_run run = run_of(job);
    if (answer->verb == JOB_EXTEND) {
        return consumer_extend_run(consumer, run, answer->time_ms, tally, error);
    }
    if (answer->verb != JOB_PROGRESS) {
        return held_rules_give_back(replies->request->fs, replies->file, &run, answer, tally, error);
    }
    free(job->progress);
    job->progress = strdup(answer->reason);
    return consumer_set_progress(consumer, &run, answer->reason, tally, error);
}

static void take_answer(struct replies *replies, struct open_job *job, const struct job_answer *answer)
{
    struct consumer_tally tally = {.lost = !many_jobs_may_hold(replies->file, job)};
    struct walrus_error error = {};
    if (tally.lost == 0 && answer->verb == JOB_ACK) {
        take_ack(replies, job);
        return;
    }
    const enum walrus_code code = tally.lost == 0 ? apply(replies, job, answer, &tally, &error) : WALRUS_OK;
    if (code != WALRUS_OK) {
        refuse(replies, job->sequence, error.system_errno, error.message);
    } else if (tally.lost > 0) {
        refuse_lost(replies, job);
    }
    if (job_verb_ends_job(answer->verb) && (code == WALRUS_OK || code == WALRUS_E_DELETED)) {
        job->state = OPEN_JOB_HAS_ENDED;
    }
}

static void take_word(struct replies *replies, struct walrus_slice line)
{
    int status = 0;
    if (word_is(line.data, line.length, "")) {
        return;
    }
    if (word_is(line.data, line.length, WORKER_STOP)) {
        replies->file->is_stopped = true;
    } else if (worker_options_take(replies->request, replies->file, line, &status)) {
        note_status(replies, status);
    } else {
        /* It may be the second line of a result, which must not be stored without it. */
        spoil(many_jobs_find(replies->many, replies->many->last_result));
        note_status(replies, refusal(replies->request, nullptr, EINVAL,
                                     "after `hold`, a reply begins with the sequence of its job, as in `17 ack`"));
    }
}

static void take_reply(struct replies *replies, struct walrus_slice text)
{
    struct job_answer answer;
    uint64_t sequence = 0;
    if (text.length == 0 || !reply_take_sequence(&text, &sequence)) {
        take_word(replies, text);
        return;
    }
    struct open_job *job = many_jobs_find(replies->many, sequence);
    const bool is_result = result_parser_begins(text.data, text.length);
    const char *problem = is_result ? nullptr : job_answer_parse(text.data, text.length, &answer);
    if (!is_result && problem == nullptr && answer.verb == JOB_BLANK) {
        problem = "expected a reply such as ack after the sequence";
    }
    if (problem != nullptr) {
        spoil(job != nullptr ? job : many_jobs_find(replies->many, replies->many->last_result));
        refuse(replies, sequence, EINVAL, problem);
    } else if (job == nullptr) {
        refuse(replies, sequence, ENODATA, "this file has not handed it out, or it has had its reply");
    } else if (is_result) {
        take_result(replies, job, text);
    } else {
        take_answer(replies, job, &answer);
    }
}

/* ---- a write ---- */

/* As without `hold`, a write that is one whole reply needs no newline. A result always does. */
static bool is_whole_without_newline(const struct reply_reader *reader, struct walrus_slice write)
{
    struct job_answer answer;
    uint64_t sequence = 0;
    if (reader->text.length > 0 || memchr(write.data, '\n', write.length) != nullptr) {
        return false;
    }
    if (!reply_take_sequence(&write, &sequence)) {
        return word_is(write.data, write.length, WORKER_STOP);
    }
    return job_answer_parse(write.data, write.length, &answer) == nullptr && answer.verb != JOB_BLANK;
}

/*
 * After an error the kernel drops the rest of a write that it has split, and a buffered writer may repeat or drop its
 * piece. So a lost job, which is no fault of the worker, is only noted. After another error, nobody knows where the
 * next reply begins.
 */
static int end_piece(const struct replies *replies)
{
    if (replies->status == 0 || replies->status == ERANGE) {
        return 0;
    }
    replies->many->has_lost_place = true;
    reply_reader_clear(&replies->many->reader);
    return replies->status;
}

static int take_after_lost_place(struct request *request, struct open_file *file)
{
    if (word_is(request->data, request->size, WORKER_STOP)) {
        file->is_stopped = true;
        return 0;
    }
    return refusal(request, nullptr, EINVAL,
                   "an earlier write has failed inside a reply; close the file, and open it again");
}

int many_replies_take(struct request *request, struct open_file *file)
{
    struct replies replies = {request, file, many_jobs_of(file)};
    struct walrus_slice input = {request->data, request->size};
    if (replies.many == nullptr) {
        return ENOMEM;
    }
    struct reply_reader *reader = &replies.many->reader;
    if (replies.many->has_lost_place) {
        return take_after_lost_place(request, file);
    }
    const bool continues = reader->text.length > 0 || replies.many->may_continue;
    if (is_whole_without_newline(reader, input)) {
        take_reply(&replies, input);
    } else {
        for (; reply_reader_feed(reader, &input); reply_reader_clear(reader)) {
            take_reply(&replies, (struct walrus_slice){reader->text.bytes, reader->text.length});
        }
    }
    store_acks(&replies, false);
    store_acks(&replies, true);
    if (!service_lookups_wait(request->fs->log)) {
        workers_offer_thread(); /* to the read that waits for room */
    }
    many_jobs_sweep(file);
    replies.many->may_continue = request->size >= request->fs->whole_write_bytes;
    const bool is_piece = continues || replies.many->may_continue || reader->text.length > 0;
    return is_piece ? end_piece(&replies) : replies.status;
}
