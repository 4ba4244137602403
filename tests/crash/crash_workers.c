/*
 * crash_workers.c - power cuts while many strict workers acknowledge at once, on the simulated disk.
 *
 * After a cut, a job is finished if its acknowledgement had returned, and unfinished if none had begun. Under a
 * delivery limit, a job that was handed out has its count. The control must notice a disk that skips syncs.
 */
#include "engine/support/queueing.h"

#include <pthread.h>
#include "../support/short_calls.h"

#define WORKERS 12U
#define JOBS 1500U
#define CUTS_MAX 160U
#define HUNG_EVERY 200U /* these jobs are never acknowledged, so the slot alone cannot tell what is finished */

enum job_state { JOB_NEW, JOB_COUNTED, JOB_ACKNOWLEDGING, JOB_ACKNOWLEDGED };

struct cut {
    struct memory_disk *disk;
    uint8_t before[JOBS]; /* the states just before the cut, and just after it */
    uint8_t after[JOBS];
};

struct run {
    struct walrus_topic *topic;
    uint64_t seed;
    uint64_t first_hung;
    _Atomic uint8_t states[JOBS];
    _Atomic uint64_t operation_count;
    _Atomic unsigned worker_count, cut_count;
    struct cut cuts[CUTS_MAX];
};

static void copy_states(const struct run *run, uint8_t *to)
{
    for (size_t job = 0; job < JOBS; job++)
        to[job] = run->states[job];
}

/* A cut at about every tenth operation, on the thread that makes it. */
static void cut_power(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct run *run = context;
    uint64_t state = run->seed + run->operation_count++;
    unsigned index = random_next(&state) % 10 == 0 ? run->cut_count++ : CUTS_MAX;
    if (kind == MEMORY_DISK_SYNC)
        usleep(100); /* lets the other workers queue up */
    if (index >= CUTS_MAX)
        return;
    copy_states(run, run->cuts[index].before);
    run->cuts[index].disk = memory_disk_crash(disk, random_next(&state));
    copy_states(run, run->cuts[index].after);
}

/* One worker in three takes under a limit, and every other one acknowledges in two steps. */
static void *work(void *context)
{
    const struct walrus_queue_settings limited = {.max_deliveries = 5, .dead_letter = "dead"};
    struct run *run = context;
    unsigned me = run->worker_count++;
    struct walrus_entries entries = {0};
    struct walrus_cursor *cursor = NULL;
    REQUIRE(walrus_cursor_open(run->topic, NULL, &strict, &cursor, NULL) == WALRUS_OK);
    for (;;) {
        REQUIRE((me % 3 == 0 ? walrus_cursor_take_jobs(cursor, &one, 0, &limited, &entries, NULL, NULL)
                             : walrus_cursor_take(cursor, &one, 0, 0, &entries, NULL)) == WALRUS_OK);
        if (entries.count == 0)
            break;
        uint64_t job = entries.items[0].sequence;
        REQUIRE(run->states[job] < JOB_ACKNOWLEDGING);
        if (me % 3 == 0)
            run->states[job] = JOB_COUNTED;
        if (job >= run->first_hung && job % HUNG_EVERY == 0)
            continue;
        run->states[job] = JOB_ACKNOWLEDGING;
        REQUIRE(me % 2 == 0 || start_acknowledging(cursor, job, 1, NULL) == WALRUS_OK);
        sched_yield();
        REQUIRE(walrus_cursor_acknowledge(cursor, job, 1, NULL) == WALRUS_OK);
        run->states[job] = JOB_ACKNOWLEDGED;
    }
    walrus_entries_free(&entries);
    return cursor;
}

/* Returns the number of jobs whose state is wrong. */
static unsigned check_cut(const struct temp_log *temp, const struct cut *cut)
{
    const struct walrus_read_limits many = {.max_entries = JOBS, .max_bytes = SIZE_MAX};
    struct temp_log crashed = {.options = temp->options, .disk = cut->disk};
    struct walrus_entries entries = {0};
    uint32_t deliveries[JOBS] = {0};
    unsigned wrong = 0;
    struct jobs jobs = open_jobs(&crashed, 0);
    do {
        OK(walrus_cursor_take(jobs.cursor, &many, 0, 0, &entries, &failure));
        for (const struct walrus_entry *job = entries.items; job < entries.items + entries.count; job++)
            OK(walrus_cursor_deliveries(jobs.cursor, job->sequence, &deliveries[job->sequence], &failure));
    } while (entries.count > 0);
    for (size_t job = 0; job < JOBS; job++) {
        if (deliveries[job] == 0)
            wrong += cut->after[job] < JOB_ACKNOWLEDGING;
        else
            wrong += cut->before[job] == JOB_ACKNOWLEDGED || (cut->before[job] == JOB_COUNTED && deliveries[job] < 2);
    }
    walrus_entries_free(&entries);
    close_jobs(&crashed, jobs);
    memory_disk_destroy(cut->disk);
    return wrong;
}

static unsigned count_wrong_jobs(struct temp_log *temp, uint64_t first_hung, bool skips_syncs)
{
    struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
    struct run *run = calloc(1, sizeof(*run));
    pthread_t threads[WORKERS];
    void *cursors[WORKERS];
    unsigned wrong = 0;
    struct jobs jobs = open_jobs(temp, JOBS);
    OK(walrus_topic_sync(jobs.topic, &failure));
    assert_non_null(run);
    run->topic = jobs.topic;
    run->seed = random_seed("the cuts");
    run->first_hung = first_hung;
    knobs->lies_sync = skips_syncs;
    knobs->on_operation = cut_power;
    knobs->on_operation_context = run;
    for (unsigned i = 0; i < WORKERS; i++)
        REQUIRE(pthread_create(&threads[i], NULL, work, run) == 0);
    for (unsigned i = 0; i < WORKERS; i++)
        pthread_join(threads[i], &cursors[i]);
    knobs->on_operation = NULL;
    for (unsigned i = 0; i < WORKERS; i++)
        close_cursor(cursors[i]);
    close_jobs(temp, jobs);
    assert_true(run->cut_count > 0);
    for (unsigned i = 0; i < run->cut_count && i < CUTS_MAX; i++) {
        struct cut *cut = &run->cuts[i];
        /* Without syncs a cut can leave files that do not open, which is not what the control looks for. */
        if (skips_syncs && wrong > 0)
            memory_disk_destroy(cut->disk);
        else
            wrong += check_cut(temp, cut);
    }
    free(run);
    return wrong;
}

static void all_jobs_are_finished(void **state)
{
    assert_int_equal(count_wrong_jobs(*state, JOBS, false), 0);
}

static void some_jobs_hang(void **state)
{
    assert_int_equal(count_wrong_jobs(*state, HUNG_EVERY, false), 0);
}

static void control_a_disk_that_skips_syncs(void **state)
{
    assert_true(count_wrong_jobs(*state, HUNG_EVERY, true) > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(all_jobs_are_finished),
        LOG_TEST(some_jobs_hang),
        LOG_TEST(control_a_disk_that_skips_syncs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
