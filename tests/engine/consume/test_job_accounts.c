/*
 * test_job_accounts.c - every job is accounted for, after each of many random steps.
 *
 * The model gives each job a state. A job leaves the unfinished states only by a step that says so: it is acknowledged,
 * becomes a dead letter, is cancelled, is skipped by a move forward, or counts as missed. check_accounts() compares
 * each job, the listing and all figures with the engine. A new kind of step needs a function that updates the states,
 * and a row in `steps`.
 *
 * A redrive adds a job that only the group in which it failed may see. A second group's letters thus become entries
 * that the first one finishes unseen, when a search comes to them.
 */
#include "scheduling.h"

#include <unistd.h>

#include <walrus/walrus_jobs.h>

#include "../../crash/cursor_state.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "../../support/short_calls.h"

#define JOBS_MAX 160U
#define STEP_COUNT 500U
#define EPISODES 12U
#define HOUR_MS 3600000U

/* An OPEN job is ready, waits for its key, or is due later. No delay or due time ends during the test. */
enum job_state { OPEN, HELD, DELAYED, FINISHED };

#define OTHER_GROUP "other"

struct job {
    enum job_state state;
    char key; /* 0: none */
    bool is_later;
    bool is_rescheduled; /* is_later no longer counts */
    bool has_durable_delay;
    bool is_copy;    /* of a dead letter */
    bool is_foreign; /* it was redriven to the other group */
};

struct model {
    struct temp_log *temp;
    struct jobs queue;
    struct job jobs[JOBS_MAX];
    uint64_t first, end;          /* of the topic */
    struct job letters[JOBS_MAX]; /* as the jobs that they become */
    uint64_t letter_count, redriven_count;
    uint64_t missed; /* that nobody was told about */
    bool is_ordered;
    bool is_paused;
    bool is_full; /* the disk */
    uint64_t seed;
    const char *step;
};

static uint64_t draw(struct model *model, uint64_t limit)
{
    return random_next(&model->seed) % limit;
}

static uint64_t count_in(const struct model *model, enum job_state state, uint64_t first, uint64_t end)
{
    uint64_t count = 0;
    for (uint64_t i = first; i < end; i++)
        count += model->jobs[i].state == state;
    return count;
}

static uint64_t count_unfinished(const struct model *model, uint64_t first, uint64_t end)
{
    return first < end ? end - first - count_in(model, FINISHED, first, end) : 0;
}

static uint64_t waits_for(const struct model *model, uint64_t sequence)
{
    const struct job *job = &model->jobs[sequence];
    for (uint64_t i = 0; model->is_ordered && job->key != 0 && i < sequence; i++)
        if (model->jobs[i].key == job->key && model->jobs[i].state != FINISHED && !model->jobs[i].is_foreign)
            return i;
    return WALRUS_NO_JOB;
}

/* 0: it is finished. */
static unsigned listed_state(const struct model *model, uint64_t sequence)
{
    const struct job *job = &model->jobs[sequence];
    if (job->state == FINISHED || job->is_foreign)
        return 0;
    if (job->state != OPEN)
        return job->state == HELD ? WALRUS_JOB_HELD : WALRUS_JOB_DELAYED;
    if (job->is_later && !job->is_rescheduled)
        return WALRUS_JOB_LATER;
    return waits_for(model, sequence) != WALRUS_NO_JOB ? WALRUS_JOB_WAITING : WALRUS_JOB_READY;
}

static bool is_ready(const struct model *model, uint64_t sequence)
{
    return !model->is_paused && listed_state(model, sequence) == WALRUS_JOB_READY;
}

/* A job that a trim has removed is missed as soon as nobody holds it. */
static void note_missed(struct model *model)
{
    for (uint64_t i = 0; i < model->first; i++) {
        if (model->jobs[i].state == OPEN || model->jobs[i].state == DELAYED) {
            model->jobs[i].state = FINISHED;
            model->missed++;
        }
    }
}

/* ---- the check ---- */

static void expect_figure(const struct model *model, const char *name, uint64_t found, uint64_t wanted)
{
    if (found != wanted)
        fail_msg("after the step '%s', %s is %" PRIu64 " and should be %" PRIu64, model->step, name, found, wanted);
}

static int note_listed(const struct walrus_job *job, void *listed)
{
    ((struct walrus_job *)listed)[job->sequence] = *job;
    return 0;
}

static void check_listing(struct model *model)
{
    struct walrus_job listed[JOBS_MAX] = {0};
    struct walrus_job_filter filter = {.states = draw(model, 2) == 0 ? 31 : (uint32_t)draw(model, 31) + 1};
    OK(walrus_jobs_list(model->queue.topic, NULL, &filter, note_listed, listed, NULL, &failure));
    for (uint64_t i = 0; i < model->end; i++) {
        expect_figure(model, "a listed state", listed[i].state, listed_state(model, i) & filter.states);
        if (listed[i].state == WALRUS_JOB_WAITING)
            expect_figure(model, "the job that is waited for", listed[i].waits_for, waits_for(model, i));
    }
}

static void check_accounts(struct model *model)
{
    struct walrus_topic *topic = model->queue.topic;
    struct walrus_cursor_info info;
    struct walrus_queue_info queue;
    struct walrus_backlog_info backlog;
    OK(walrus_cursor_find(topic, NULL, &info, NULL, &failure));
    queue = info.queue;
    OK(walrus_cursor_find(topic, NULL, NULL, &(struct walrus_cursor_parts){.backlog = &backlog}, &failure));
    for (uint64_t i = model->first; i < model->end; i++) {
        bool is_finished = cursor_state_of(model->queue.cursor, i).finished;
        if (is_finished && model->jobs[i].is_foreign)
            model->jobs[i].state = FINISHED;
        if (is_finished != (model->jobs[i].state == FINISHED))
            fail_msg("after the step '%s', job %" PRIu64 " %s", model->step, i, is_finished ? "is LOST" : "is back");
    }
    expect_figure(model, "the lag", info.lag_entries, count_unfinished(model, model->first, model->end));
    expect_figure(model, "the number in flight", queue.in_flight, count_in(model, HELD, 0, model->end));
    expect_figure(model, "the number delayed", backlog.delayed_entries - schedule_of(topic).due_later,
                  count_in(model, DELAYED, 0, model->end));
    expect_figure(model, "the number missed", queue.missed_entries, model->missed);
    check_listing(model);
}

/* ---- steps ---- */

static void append(struct model *model)
{
    if (model->end == JOBS_MAX || model->is_full)
        return;
    struct job *job = &model->jobs[model->end++];
    *job = (struct job){.key = "\0abc"[draw(model, 4)], .is_later = draw(model, 8) == 0};
    append_job(model->queue.topic, job->key != 0 ? (char[]){job->key, '\0'} : NULL,
               job->is_later ? clock_realtime_ns() + HOUR_NS : 0);
}

static void take(struct model *model)
{
    struct walrus_entries entries = {0};
    uint64_t wanted = model->first;
    while (wanted < model->end && !is_ready(model, wanted))
        wanted++;
    OK(walrus_cursor_take_jobs(model->queue.cursor, &one, 0, &no_settings, &entries, NULL, &failure));
    expect_figure(model, "the job", entries.count > 0 ? entries.items[0].sequence : model->end, wanted);
    if (entries.count > 0)
        model->jobs[wanted].state = HELD;
    if (entries.count > 0 && walrus_metadata_is_redriven(walrus_entry_metadata(entries.items)))
        fail_msg("a worker sees the header of a redrive");
    /* check_accounts() then fails unless the search has finished them. */
    for (uint64_t i = model->first; !model->is_paused && i < wanted; i++)
        if (model->jobs[i].is_foreign && model->jobs[i].state == OPEN)
            model->jobs[i].state = FINISHED;
    walrus_entries_free(&entries);
}

/* Gives some held job from `from` on a new state. False: there is none. */
static bool pick_held(struct model *model, uint64_t from, enum job_state state, uint64_t *sequence)
{
    uint64_t count = count_in(model, HELD, from, model->end);
    if (count == 0)
        return false;
    uint64_t skipped = draw(model, count);
    for (*sequence = from; model->jobs[*sequence].state != HELD || skipped-- > 0;)
        ++*sequence;
    model->jobs[*sequence].state = state;
    return true;
}

static void finish(struct model *model)
{
    uint64_t sequence = 0;
    if (pick_held(model, model->first, FINISHED, &sequence))
        OK(walrus_cursor_acknowledge(model->queue.cursor, sequence, 1, &failure));
}

static void give_back(struct model *model)
{
    uint64_t sequence = 0;
    if (pick_held(model, 0, OPEN, &sequence))
        OK(walrus_cursor_give_back(model->queue.cursor, sequence, 1, &failure));
}

static void delay(struct model *model)
{
    uint64_t sequence = 0;
    if (!pick_held(model, 0, DELAYED, &sequence))
        return;
    OK(retry_after(model->queue.cursor, sequence, 1, HOUR_MS, &no_settings, NULL, &failure));
    model->jobs[sequence].has_durable_delay = false;
}

static void snooze(struct model *model)
{
    uint64_t sequence = 0;
    if (!pick_held(model, 0, DELAYED, &sequence))
        return;
    OK(walrus_cursor_snooze(model->queue.cursor, sequence, 1, HOUR_MS, &failure));
    model->jobs[sequence].is_rescheduled = true;
    model->jobs[sequence].has_durable_delay = true;
}

/* Two short runs, which may begin before the topic's first entry and end after its last. */
static void draw_runs(struct model *model, struct walrus_run runs[2])
{
    uint64_t from = model->first > 2 ? model->first - 2 : 0;
    for (size_t i = 0; i < 2; i++) {
        runs[i].first = from + draw(model, i == 0 ? model->end - from + 1 : 4);
        runs[i].end = runs[i].first + 1 + draw(model, 2);
        from = runs[i].end;
    }
}

static bool is_in(const struct walrus_run runs[2], uint64_t sequence)
{
    return (sequence >= runs[0].first && sequence < runs[0].end) ||
           (sequence >= runs[1].first && sequence < runs[1].end);
}

static void cancel(struct model *model)
{
    struct walrus_run runs[2];
    uint64_t cancelled = 0;
    uint64_t wanted = 0;
    draw_runs(model, runs);
    OK(walrus_cursor_cancel(model->queue.cursor, runs, 2, &cancelled, &failure));
    for (uint64_t i = 0; i < model->end; i++) {
        if (is_in(runs, i) && model->jobs[i].state != FINISHED) {
            model->jobs[i].state = FINISHED;
            wanted++;
        }
    }
    expect_figure(model, "the number cancelled", cancelled, wanted);
}

static void reschedule(struct model *model)
{
    struct walrus_run runs[2];
    uint64_t due_ns = draw(model, 3) == 0 ? clock_realtime_ns() + HOUR_NS : 0;
    uint64_t rescheduled = 0;
    uint64_t wanted = 0;
    draw_runs(model, runs);
    OK(walrus_cursor_reschedule(model->queue.cursor, runs, 2, due_ns, &rescheduled, &failure));
    for (uint64_t i = 0; i < model->end; i++) {
        struct job *job = &model->jobs[i];
        if (is_in(runs, i) && (job->state == OPEN || job->state == DELAYED)) {
            job->state = due_ns != 0 ? DELAYED : OPEN;
            job->is_rescheduled = true;
            job->has_durable_delay = true;
            wanted++;
        }
    }
    expect_figure(model, "the number rescheduled", rescheduled, wanted);
}

static void pause_or_resume(struct model *model)
{
    model->is_paused = !model->is_paused && draw(model, 3) == 0;
    OK(group_set_paused(model->temp->log, NULL, model->is_paused, &failure));
}

static void make_dead_letter(struct model *model)
{
    uint64_t sequence = 0;
    if (model->is_full || model->letter_count == JOBS_MAX || !pick_held(model, model->first, FINISHED, &sequence))
        return;
    OK(walrus_cursor_dead_letter(model->queue.cursor, sequence, "dead", draw(model, 2) == 0 ? "why" : NULL, &failure));
    model->letters[model->letter_count++] = (struct job){.key = model->jobs[sequence].key};
}

static void fail_in_other_group(struct model *model)
{
    struct walrus_cursor *other = NULL;
    struct walrus_entries entries = {0};
    if (model->is_full || model->letter_count == JOBS_MAX)
        return;
    OK(walrus_cursor_open(model->queue.topic, OTHER_GROUP, NULL, &other, &failure));
    OK(walrus_cursor_take(other, &one, 0, 0, &entries, &failure));
    if (entries.count > 0) {
        const struct job *job = &model->jobs[entries.items[0].sequence];
        if (job->is_copy && !job->is_foreign)
            fail_msg("the other group gets a job that was not redriven to it");
        OK(walrus_cursor_dead_letter(other, entries.items[0].sequence, "dead", NULL, &failure));
        model->letters[model->letter_count++] = (struct job){.key = job->key, .is_foreign = true};
    }
    walrus_entries_free(&entries);
    close_cursor(other);
}

/* It names the letters from the first on, so it also checks that none goes back twice. A full disk may stop it. */
static void redrive(struct model *model)
{
    struct walrus_topic *dead = line_topic(model->temp, "dead");
    struct walrus_cursor *cursor = open_cursor(dead, NULL);
    uint64_t wanted = min_u64(model->letter_count - model->redriven_count, JOBS_MAX - model->end);
    uint64_t moved = 0;
    enum walrus_code code = redrive_range(cursor, 0, model->redriven_count + wanted,
                                          walrus_topic_name(model->queue.topic), &moved, &failure);
    if (code != WALRUS_E_NO_SPACE || !model->is_full) {
        OK(code);
        expect_figure(model, "the number redriven", moved, wanted);
    }
    for (; moved > 0; moved--) {
        model->jobs[model->end] = model->letters[model->redriven_count++];
        model->jobs[model->end++].is_copy = true;
    }
    close_cursor(cursor);
    walrus_topic_close(dead);
}

static void trim(struct model *model)
{
    model->first += draw(model, (model->end - model->first) / 2 + 1);
    OK(walrus_topic_trim(model->queue.topic, model->first, &failure));
}

static void ask_for_missed(struct model *model)
{
    uint64_t missed = 0;
    OK(walrus_cursor_missed(model->queue.cursor, &missed, &failure));
    expect_figure(model, "the number told", missed, model->missed);
    model->missed = 0;
}

static void move_cursor(struct model *model)
{
    uint64_t from = 0;
    uint64_t dropped = 0;
    OK(walrus_cursor_get(model->queue.cursor, &from, &failure));
    uint64_t to = draw(model, 4) == 0 ? from : model->first + draw(model, model->end - model->first + 1);
    uint64_t passed = count_unfinished(model, from, to);
    OK(walrus_cursor_move(model->queue.cursor, from, to, &dropped, &failure));
    for (uint64_t i = from; i < to; i++)
        model->jobs[i].state = FINISHED;
    for (uint64_t i = to; i < model->end; i++) {
        model->jobs[i].state = OPEN;
        model->jobs[i].is_rescheduled = false;
    }
    expect_figure(model, "the number dropped", dropped, passed);
}

static void limit_disk(struct model *model)
{
    temp_limit_disk(model->temp, model->is_full ? memory_disk_used_bytes(model->temp->disk) : 0);
}

/* While the disk is full, another program takes all space that the log frees. */
static void fill_or_free_disk(struct model *model)
{
    model->is_full = !model->is_full && draw(model, 2) == 0;
}

static void release_held(struct model *model)
{
    for (uint64_t i = 0; i < model->end; i++)
        if (model->jobs[i].state == HELD)
            model->jobs[i].state = OPEN;
}

static void reopen(struct model *model)
{
    close_jobs(model->temp, model->queue);
    model->queue = open_jobs(model->temp, 0);
    release_held(model);
}

/* To finish another group's job is not durable. It comes back with any time that a reschedule gave it. */
static void recover_foreign_jobs(struct model *model)
{
    for (uint64_t i = model->first; i < model->end; i++) {
        const struct entry_state found = cursor_state_of(model->queue.cursor, i);
        if (model->jobs[i].is_foreign && model->jobs[i].state == FINISHED && !found.finished)
            model->jobs[i].state = found.delayed ? DELAYED : OPEN;
    }
}

/* A power cut may end a delay early, and may repeat the notice of missed entries. It loses no job and no notice. */
static void crash(struct model *model)
{
    model->queue = cut_power(model->temp, model->queue, random_next(&model->seed));
    release_held(model);
    note_missed(model);
    recover_foreign_jobs(model);
    uint64_t missed = queue_of(model->queue.topic).missed_entries;
    if (missed < model->missed)
        expect_figure(model, "the number missed", missed, model->missed);
    model->missed = missed;
    for (uint64_t i = model->first; i < model->end; i++)
        if (model->jobs[i].state == DELAYED && !model->jobs[i].has_durable_delay &&
            !cursor_state_of(model->queue.cursor, i).delayed)
            model->jobs[i].state = OPEN;
}

static const struct step {
    const char *name;
    unsigned weight;
    void (*make)(struct model *model);
} steps[] = {
    {"append", 26, append},
    {"take", 30, take},
    {"acknowledge", 14, finish},
    {"give back", 3, give_back},
    {"delay", 5, delay},
    {"dead letter", 4, make_dead_letter},
    {"dead letter of the other group", 3, fail_in_other_group},
    {"redrive", 3, redrive},
    {"trim", 4, trim},
    {"ask for missed", 2, ask_for_missed},
    {"move", 4, move_cursor},
    {"reopen", 1, reopen},
    {"crash", 3, crash},
    {"cancel", 2, cancel},
    {"reschedule", 4, reschedule},
    {"snooze", 2, snooze},
    {"pause", 3, pause_or_resume},
    {"full disk", 3, fill_or_free_disk},
};

static const struct step *draw_step(struct model *model)
{
    uint64_t total = 0;
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++)
        total += steps[i].weight;
    const struct step *step = steps;
    for (uint64_t drawn = draw(model, total); drawn >= step->weight; step++)
        drawn -= step->weight;
    return step;
}

static void run_episode(struct temp_log *temp, uint64_t seed, bool is_ordered)
{
    struct model model = {.temp = temp, .queue = open_jobs(temp, 0), .is_ordered = is_ordered, .seed = seed};
    walrus_topic_close(line_topic(temp, "dead"));
    OK(walrus_group_create(temp->log, OTHER_GROUP, NULL, &failure));
    OK(group_set_ordered(temp->log, NULL, is_ordered, &failure));
    OK(walrus_cursor_set(model.queue.cursor, 0, &failure));
    for (unsigned i = 0; i < STEP_COUNT; i++) {
        const struct step *step = draw_step(&model);
        model.step = step->name;
        limit_disk(&model);
        step->make(&model);
        note_missed(&model);
        check_accounts(&model);
    }
    close_jobs(temp, model.queue);
    temp_limit_disk(temp, 0);
    temp_log_erase(temp);
}

static void every_job_is_accounted_for(void **state)
{
    struct temp_log *temp = *state;
    uint64_t seed = random_seed("every_job_is_accounted_for");
    temp->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_EACH};
    for (unsigned i = 0; i < EPISODES; i++)
        run_episode(temp, random_next(&seed), i % 2 == 0);
}

/* The model allows a notice to be repeated. A Kafka client needs the exact count, which leads back to its commit. */
static void a_crash_keeps_the_exact_count_of_missed_entries(void **state)
{
    struct temp_log *temp = *state;
    temp->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_EACH};
    for (uint64_t seed = 0; seed < 8; seed++) {
        struct jobs jobs = open_jobs(temp, 20);
        OK(walrus_cursor_set(jobs.cursor, 2, &failure));
        OK(walrus_topic_trim(jobs.topic, 10, &failure));
        take_job(jobs.cursor, &no_settings, 10, 1);
        if (seed % 2 == 0)
            OK(walrus_cursor_acknowledge(jobs.cursor, 10, 1, &failure));
        jobs = cut_power(temp, jobs, seed);
        assert_int_equal(queue_of(jobs.topic).missed_entries, 8);
        close_jobs(temp, jobs);
        temp_log_erase(temp);
    }
}

/* Such a reader leaves its checkpoints to the worker, which must store the count first too. */
static void a_reader_that_cannot_wait_keeps_the_count_too(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_consistency lagging = at_least_once(64);
    struct walrus_entries entries = {0};
    temp->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_EACH};
    struct jobs jobs = open_jobs(temp, 120);
    struct walrus_cursor *reader = open_cursor(jobs.topic, &lagging);
    OK(walrus_cursor_set(reader, 2, &failure));
    OK(walrus_topic_trim(jobs.topic, 100, &failure));
    enum walrus_code code;
    EVENTUALLY((code = walrus_cursor_read(reader, &one, WALRUS_NONBLOCK, &entries, &failure)) != WALRUS_E_WOULD_BLOCK);
    OK(code);
    walrus_entries_free(&entries);
    struct memory_disk *left = memory_disk_crash(temp->disk, 1);
    close_cursor(reader);
    close_jobs(temp, jobs);
    memory_disk_destroy(temp->disk);
    temp->disk = left;
    jobs = open_jobs(temp, 0);
    assert_int_equal(queue_of(jobs.topic).missed_entries, 98);
    close_jobs(temp, jobs);
}

/* Replicas of version 0.2.3 keep such a job until its delay ends, and all replicas must have the same state. */
static void a_replica_keeps_a_trimmed_delay_until_it_is_told(void **state)
{
    struct temp_log *temp = *state;
    OK(log_open_replica_on(memory_disk_open(temp->disk), &temp->options, &temp->log, &failure));
    struct jobs jobs = open_jobs(temp, 3);
    take_job(jobs.cursor, &no_settings, 0, 1);
    OK(retry_after(jobs.cursor, 0, 1, HOUR_MS, &no_settings, NULL, &failure));
    OK(walrus_topic_trim(jobs.topic, 1, &failure));
    assert_int_equal(queue_of(jobs.topic).missed_entries, 0);
    walrus_replica_set_level(temp->log, 4);
    assert_int_equal(queue_of(jobs.topic).missed_entries, 1);
    close_jobs(temp, jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(every_job_is_accounted_for),
        LOG_TEST(a_crash_keeps_the_exact_count_of_missed_entries),
        LOG_TEST(a_reader_that_cannot_wait_keeps_the_count_too),
        LOG_TEST(a_replica_keeps_a_trimmed_delay_until_it_is_told),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
