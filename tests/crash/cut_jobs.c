/* cut_jobs.c - see cut_jobs.h. */
#include "cut_jobs.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <walrus/walrus_calls.h>

#include "support/random.h"

#define JOB_TOPICS 2U
#define RESULT_TOPICS 2U
#define RESULTS_MAX 2U
#define OTHER_WRITER UINT64_MAX /* in place of a queue, for an entry beside the results */
#define WORKERS_MAX 9U
#define LARGE_RESULT_BYTES (140U << 10) /* more than a frame of the journal holds */

static const char *const job_names[JOB_TOPICS] = {"jobs-a", "jobs-b"};
static const char *const result_names[RESULT_TOPICS] = {"results-a", "results-b"};
static const char *const groups[CUT_QUEUES] = {NULL, NULL, "second"};

/* The beginning of a result's payload. */
struct result_head {
    uint64_t queue, sequence, id;
};

struct life {
    struct jobs_ledger *ledger;
    uint64_t seed;
    _Atomic unsigned worker_count;
    struct walrus_log *log;
    struct walrus_topic *jobs[JOB_TOPICS], *results[RESULT_TOPICS];
    /* what the verification has found */
    uint64_t ids[JOB_TOPICS][CUT_JOBS_MAX];
    uint8_t result_counts[CUT_QUEUES][CUT_JOBS_MAX];
    uint8_t answer_counts[CUT_JOBS_MAX]; /* of the queue that is being verified */
    unsigned verified_queue;
    bool is_unfinished[CUT_QUEUES][CUT_JOBS_MAX];
};

static _Noreturn void wait_for_the_end(void)
{
    for (;;)
        pause();
}

__attribute__((format(printf, 2, 3))) static _Noreturn void fail(struct life *life, const char *format, ...)
{
    static atomic_flag is_taken = ATOMIC_FLAG_INIT;
    struct jobs_ledger *ledger = life->ledger;
    va_list arguments;
    if (ledger->is_cutting || atomic_flag_test_and_set(&is_taken))
        wait_for_the_end();
    va_start(arguments, format);
    (void)vsnprintf(ledger->finding, sizeof ledger->finding, format, arguments);
    va_end(arguments);
    ledger->has_finding = true;
    wait_for_the_end();
}

static void require(struct life *life, enum walrus_code code, const struct walrus_error *error)
{
    if (code != WALRUS_OK)
        fail(life, "a call fails: %s", error->message);
}

static size_t count_results(uint64_t id)
{
    static const size_t counts[] = {0, 0, 1, 1, 1, RESULTS_MAX};
    return counts[random_mix(id, 1) % (sizeof counts / sizeof *counts)];
}

static bool is_call(uint64_t id)
{
    return random_mix(id, 2) % 2 == 0;
}

/* Workers do not know whether a caller waits. */
static bool gets_answer(uint64_t id)
{
    return random_mix(id, 3) % 2 == 0;
}

static struct walrus_cursor *open_cursor(struct life *life, unsigned queue)
{
    struct walrus_error error;
    struct walrus_cursor *cursor = NULL;
    require(life, walrus_cursor_open(life->jobs[queue % JOB_TOPICS], groups[queue], NULL, &cursor, &error), &error);
    return cursor;
}

/* ---- verifying ---- */

static void note_job(struct life *life, unsigned topic, const struct walrus_entry *entry)
{
    if (entry->length != sizeof(uint64_t) || entry->sequence >= CUT_JOBS_MAX)
        fail(life, "entry %" PRIu64 " of %s is not a job", entry->sequence, job_names[topic]);
    memcpy(&life->ids[topic][entry->sequence], entry->data, entry->length);
}

static void note_result(struct life *life, unsigned topic, const struct walrus_entry *entry)
{
    struct result_head head = {.queue = CUT_QUEUES};
    if (entry->length >= sizeof head)
        memcpy(&head, entry->data, sizeof head);
    if (head.queue == OTHER_WRITER)
        return;
    if (head.queue >= CUT_QUEUES || head.sequence >= CUT_JOBS_MAX)
        fail(life, "entry %" PRIu64 " of %s is not a result", entry->sequence, result_names[topic]);
    if (life->ids[head.queue % JOB_TOPICS][head.sequence] != head.id)
        fail(life, "job %" PRIu64 " of queue %" PRIu64 " is lost, but has a result", head.sequence, head.queue);
    life->result_counts[head.queue][head.sequence]++;
}

static struct walrus_topic *read_topic(struct life *life, const char *name, unsigned number,
                                       void (*note)(struct life *, unsigned, const struct walrus_entry *))
{
    const struct walrus_read_limits limits = {.max_bytes = 1 << 20};
    struct walrus_error error;
    struct walrus_topic *topic = NULL;
    struct walrus_position position = {0};
    struct walrus_entries entries = {0};
    require(life, walrus_topic_open(life->log, name, WALRUS_CREATE, NULL, &topic, &error), &error);
    do {
        require(life, walrus_read_entries(topic, &position, &limits, &entries, &error), &error);
        for (size_t i = 0; i < entries.count; i++)
            note(life, number, &entries.items[i]);
    } while (entries.count > 0);
    walrus_entries_free(&entries);
    return topic;
}

static void find_unfinished(struct life *life, unsigned queue)
{
    const struct walrus_read_limits limits = {.max_bytes = 1 << 20};
    struct walrus_error error;
    struct walrus_entries entries = {0};
    struct walrus_cursor *cursor = open_cursor(life, queue);
    do {
        require(life, walrus_cursor_take(cursor, &limits, 0, 0, &entries, &error), &error);
        for (size_t i = 0; i < entries.count; i++)
            life->is_unfinished[queue][entries.items[i].sequence] = true;
    } while (entries.count > 0);
    walrus_entries_free(&entries);
    require(life, walrus_cursor_close(cursor, &error), &error);
}

static void note_answer(uint64_t job, struct walrus_slice answer, void *context)
{
    struct life *life = context;
    const struct result_head head = {life->verified_queue, job, life->ids[life->verified_queue % JOB_TOPICS][job]};
    if (answer.length != sizeof head || memcmp(answer.data, &head, sizeof head) != 0)
        fail(life, "job %" PRIu64 " of queue %" PRIu64 " has the answer of another job", job, head.queue);
    life->answer_counts[job]++;
}

static void find_answers(struct life *life, unsigned queue)
{
    struct walrus_answer_page page = {{0, CUT_JOBS_MAX}, .visit = note_answer, .context = life};
    struct walrus_error error;
    memset(life->answer_counts, 0, sizeof life->answer_counts);
    life->verified_queue = queue;
    do
        require(life, walrus_answers_read(life->jobs[queue % JOB_TOPICS], groups[queue], &page, &error), &error);
    while (page.has_more);
}

static void verify_outcome(struct life *life, unsigned queue, size_t sequence)
{
    struct walrus_ended_jobs ended;
    struct walrus_error error;
    require(life, walrus_job_outcome(life->jobs[queue % JOB_TOPICS], groups[queue], sequence, &ended, &error), &error);
    if (ended.outcome != life->ledger->outcomes[queue][sequence])
        fail(life, "job %zu of queue %u has the outcome %u instead of %u", sequence, queue, ended.outcome,
             life->ledger->outcomes[queue][sequence]);
}

static void verify_job(struct life *life, unsigned queue, size_t sequence)
{
    struct jobs_ledger *ledger = life->ledger;
    const uint64_t id = life->ids[queue % JOB_TOPICS][sequence];
    const uint64_t promised = ledger->promised[queue][sequence];
    const bool is_finished = id != 0 && !life->is_unfinished[queue][sequence];
    const bool is_success = is_finished && ledger->outcomes[queue][sequence] == WALRUS_SUCCEEDED;
    const size_t result_count = life->result_counts[queue][sequence];
    if (promised != 0 && (promised != id || !is_finished))
        fail(life, "job %zu of queue %u was acknowledged, but %s", sequence, queue,
             promised != id ? "is lost" : "has come back");
    if (is_finished && ledger->begun[queue][sequence] != id)
        fail(life, "job %zu of queue %u is finished, but has never run", sequence, queue);
    if (result_count != (is_success ? count_results(id) : 0))
        fail(life, "job %zu of queue %u is %s, but has %zu of its %zu results", sequence, queue,
             is_finished ? "finished" : "unfinished", result_count, count_results(id));
    if (life->answer_counts[sequence] != (is_success && is_call(id) && gets_answer(id)))
        fail(life, "job %zu of queue %u has %u answers", sequence, queue, life->answer_counts[sequence]);
    if (is_finished)
        verify_outcome(life, queue, sequence);
    if (is_finished && !ledger->is_cutting)
        ledger->promised[queue][sequence] = id;
}

static void verify(struct life *life)
{
    struct walrus_error error;
    struct walrus_log_info info;
    require(life, walrus_log_info(life->log, &info, &error), &error);
    if (info.recovered_damages > 0)
        fail(life, "the open reports damage: %s", info.recovery_note);
    for (unsigned topic = 0; topic < JOB_TOPICS; topic++)
        life->jobs[topic] = read_topic(life, job_names[topic], topic, note_job);
    for (unsigned topic = 0; topic < RESULT_TOPICS; topic++)
        life->results[topic] = read_topic(life, result_names[topic], topic, note_result);
    enum walrus_code code = walrus_group_create(life->log, groups[CUT_QUEUES - 1], NULL, &error);
    require(life, code == WALRUS_E_EXISTS ? WALRUS_OK : code, &error);
    for (unsigned queue = 0; queue < CUT_QUEUES; queue++) {
        find_unfinished(life, queue);
        find_answers(life, queue);
        for (size_t sequence = 0; sequence < CUT_JOBS_MAX; sequence++)
            verify_job(life, queue, sequence);
    }
}

/* ---- working ---- */

static void add_job(struct life *life, struct walrus_topic *topic, struct random_source *random)
{
    struct walrus_error error;
    struct walrus_receipt receipt;
    const uint64_t id = ++life->ledger->last_id;
    const unsigned flags = random_percent(random, 5) ? WALRUS_DURABLE : 0;
    const struct walrus_field header = {WALRUS_FIELD_HEADER, {WALRUS_CALL, strlen(WALRUS_CALL)}, {"", 0}};
    uint8_t bytes[32];
    struct walrus_slice metadata = {bytes, 0};
    if (is_call(id))
        require(life, walrus_metadata_add(bytes, sizeof bytes, &metadata.length, &header, &error), &error);
    const struct walrus_slice job = {&id, sizeof id};
    require(life, walrus_append_with_metadata(topic, &job, &metadata, 1, flags, NULL, &receipt, &error), &error);
    if (receipt.sequence + WORKERS_MAX >= CUT_JOBS_MAX / 2) {
        life->ledger->is_full = true;
        wait_for_the_end();
    }
}

/* It is not durable, so the round of the next results for this topic must cover it too. */
static void write_beside_results(struct life *life, struct random_source *random)
{
    const struct result_head head = {.queue = OTHER_WRITER};
    struct walrus_topic *topic = life->results[random_below(random, RESULT_TOPICS)];
    struct walrus_error error;
    require(life, walrus_append(topic, &head, sizeof head, 0, NULL, &error), &error);
}

/* A job that a crash gives back may have another outcome the next time. */
static enum walrus_outcome draw_outcome(struct random_source *random)
{
    if (random_percent(random, 90))
        return WALRUS_SUCCEEDED;
    return random_percent(random, 50) ? WALRUS_CANCELLED : WALRUS_BECAME_LETTER;
}

static void finish_job(struct life *life, struct walrus_cursor *cursor, const struct result_head *head,
                       enum walrus_outcome outcome, uint8_t *payload)
{
    struct jobs_ledger *ledger = life->ledger;
    struct random_source random = {head->id};
    struct walrus_error error;
    struct walrus_result results[RESULTS_MAX + 1];
    const struct walrus_run run = {head->sequence, head->sequence + 1};
    size_t count = count_results(head->id);
    void *labels = NULL;
    memcpy(payload, head, sizeof *head);
    for (size_t i = 0; i < count; i++) {
        const bool is_large = random_below(&random, 500) == 0;
        const size_t length = is_large ? LARGE_RESULT_BYTES : random_between(&random, sizeof *head, 600);
        results[i] = (struct walrus_result){result_names[random_below(&random, RESULT_TOPICS)], {payload, length}};
    }
    if (gets_answer(head->id))
        results[count++] = (struct walrus_result){WALRUS_ANSWER, {head, sizeof *head}};
    require(life, walrus_answers_prepare(cursor, &run, 1, results, &count, true, &labels, &error), &error);
    ledger->outcomes[head->queue][run.first] = outcome;
    ledger->begun[head->queue][run.first] = head->id;
    if (outcome == WALRUS_CANCELLED)
        require(life, walrus_cursor_cancel(cursor, &run, 1, NULL, &error), &error);
    else if (outcome == WALRUS_BECAME_LETTER)
        require(life, walrus_cursor_dead_letter(cursor, run.first, "dead", NULL, &error), &error);
    else if (count == 0)
        require(life, walrus_cursor_acknowledge(cursor, run.first, 1, &error), &error);
    else
        require(life, walrus_cursor_finish(cursor, &run, 1, results, count, &error), &error);
    free(labels);
    if (ledger->is_cutting)
        wait_for_the_end();
    ledger->promised[head->queue][run.first] = head->id;
    ledger->finished_count++;
    ledger->result_count += outcome == WALRUS_SUCCEEDED ? count : 0;
}

/* A worker that finds no job adds one, so most jobs are not durable when they are acknowledged. */
static void *work(void *context)
{
    const struct walrus_queue_settings limited = {.max_deliveries = 1000, .dead_letter = "dead"};
    const struct walrus_read_limits one = {.max_entries = 1};
    struct life *life = context;
    const unsigned me = life->worker_count++;
    struct random_source random = {random_mix(life->seed, me)};
    struct result_head head = {.queue = (life->seed + me) % CUT_QUEUES};
    struct walrus_cursor *cursor = open_cursor(life, (unsigned)head.queue);
    struct walrus_entries entries = {0};
    struct walrus_error error;
    uint8_t payload[LARGE_RESULT_BYTES];
    memset(payload, 'r', sizeof payload);
    for (;;) {
        require(life, walrus_cursor_take_jobs(cursor, &one, 0, me % 2 == 0 ? &limited : NULL, &entries, NULL, &error),
                &error);
        if (entries.count == 0) {
            add_job(life, life->jobs[head.queue % JOB_TOPICS], &random);
            continue;
        }
        head.sequence = entries.items->sequence;
        memcpy(&head.id, entries.items->data, sizeof head.id);
        if (random_percent(&random, 50))
            write_beside_results(life, &random);
        finish_job(life, cursor, &head, draw_outcome(&random), payload);
    }
    return NULL;
}

/* Small files, so that a short life fills the journal and many blocks. */
static void open_log(struct life *life, const char *data_dir, struct random_source *random)
{
    static const struct walrus_sync_policy policies[] = {
        {WALRUS_SYNC_NONE, 0}, {WALRUS_SYNC_EVERY, 200}, {WALRUS_SYNC_EVERY, 10}, {WALRUS_SYNC_EACH, 0}};
    struct walrus_options options;
    struct walrus_error error;
    require(life, walrus_options_init(&options, &error), &error);
    options.data_dir = data_dir;
    options.create = true;
    options.backend = random_percent(random, 25) ? WALRUS_BACKEND_MMAP : WALRUS_BACKEND_FD;
    options.sync = policies[random_below(random, sizeof policies / sizeof *policies)];
    options.retention = (struct walrus_retention){WALRUS_RETAIN_ALL, 0};
    options.consistency.mode = WALRUS_STRICTLY_AT_ONCE;
    options.free_bytes_min = 0;
    options.segment_bytes = 1 << 20;
    options.block_bytes_max = 64 << 10;
    options.mark_bytes = 1 << 20;
    options.journal_bytes = random_between(random, 4, 64) * 4096;
    require(life, walrus_open(&options, &life->log, &error), &error);
}

void cut_jobs_live(struct jobs_ledger *ledger, const char *data_dir, uint64_t seed)
{
    static struct life life;
    struct random_source random = {seed};
    life.ledger = ledger;
    life.seed = seed;
    open_log(&life, data_dir, &random);
    verify(&life);
    ledger->is_verified = true;
    for (uint64_t left = random_percent(&random, 25) ? 1 : random_between(&random, 2, WORKERS_MAX); left > 0; left--) {
        pthread_t thread;
        if (pthread_create(&thread, NULL, work, &life) != 0)
            fail(&life, "a worker cannot be started");
    }
    wait_for_the_end();
}
