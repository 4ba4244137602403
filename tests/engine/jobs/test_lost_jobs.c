/* test_lost_jobs.c - the key of a job that was taken away waits for a worker that has asked for that. */
#include "scheduling.h"

#include <walrus/walrus_jobs.h>
#include "../../support/short_calls.h"

struct rig {
    struct jobs jobs; /* its handle steers, and takes what comes next */
    struct walrus_cursor *worker;
};

/* The worker holds job 0. */
static struct rig open_rig(struct temp_log *temp, const char *keys, uint32_t timeout_ms)
{
    struct rig rig = {.jobs = open_jobs(temp, 0)};
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    append_keys(rig.jobs.topic, keys);
    OK(walrus_cursor_open(rig.jobs.topic, NULL, NULL, &rig.worker, &failure));
    walrus_cursor_keep_keys(rig.worker);
    take_job(rig.worker, &(struct walrus_queue_settings){.job_timeout_ms = timeout_ms}, 0, 1);
    return rig;
}

static void close_rig(struct temp_log *temp, struct rig rig)
{
    OK(walrus_cursor_close(rig.worker, &failure));
    close_jobs(temp, rig.jobs);
}

static void cancel(struct rig rig, uint64_t sequence)
{
    OK(walrus_cursor_cancel(rig.jobs.cursor, &(struct walrus_run){sequence, sequence + 1}, 1, NULL, &failure));
}

static void a_cancelled_job_keeps_its_key_until_it_is_released(void **state)
{
    struct rig rig = open_rig(*state, "aaab", 0);
    _Atomic unsigned wakes = 0;
    cancel(rig, 0);
    take_job(rig.jobs.cursor, NULL, 3, 1);
    take_none(rig.jobs.cursor);
    FAILS(WALRUS_E_RANGE, walrus_cursor_release(rig.jobs.cursor, 0, 1, &failure));
    FAILS(WALRUS_E_RANGE, walrus_cursor_release(rig.worker, 1, 1, &failure));
    take_none(rig.worker);
    struct walrus_watch *watcher = watch(rig.jobs.topic, count_wake, &wakes);
    FAILS(WALRUS_E_RANGE, walrus_cursor_release(rig.worker, 0, 1, &failure));
    assert_true(wakes > 0);
    walrus_watch_destroy(watcher);

    /* Other handles keep no keys. */
    take_job(rig.jobs.cursor, NULL, 1, 1);
    cancel(rig, 1);
    take_job(rig.jobs.cursor, NULL, 2, 1);
    close_rig(*state, rig);
}

static void a_job_that_stays_held_frees_its_key_as_usual(void **state)
{
    struct rig rig = open_rig(*state, "aba", 0);
    cancel(rig, 1);
    acknowledge(rig.worker, 0, 1);
    take_job(rig.jobs.cursor, NULL, 2, 1);
    close_rig(*state, rig);
}

static void a_moved_cursor_waits_for_the_worker_too(void **state)
{
    struct rig rig = open_rig(*state, "aa", 0);
    OK(walrus_cursor_set(rig.jobs.cursor, 0, &failure));
    take_none(rig.jobs.cursor);
    FAILS(WALRUS_E_RANGE, walrus_cursor_release(rig.worker, 0, 1, &failure));
    take_job(rig.worker, NULL, 0, 1);
    OK(walrus_cursor_move(rig.jobs.cursor, 0, 1, NULL, &failure));
    take_none(rig.jobs.cursor);
    OK(walrus_cursor_close(rig.worker, &failure));
    take_job(rig.jobs.cursor, NULL, 1, 1);
    close_jobs(*state, rig.jobs);
}

/* `walrus restart` claims the jobs of each worker, and no search may have come to them yet. */
static void a_claimed_job_keeps_its_key(void **state)
{
    struct temp_log *temp = *state;
    struct rig rig = {.jobs = open_jobs(temp, 0)};
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    append_keys(rig.jobs.topic, "abab");
    OK(walrus_cursor_open(rig.jobs.topic, NULL, NULL, &rig.worker, &failure));
    walrus_cursor_keep_keys(rig.worker);
    OK(walrus_cursor_claim(rig.worker, 0, 2, 0, &failure));
    cancel(rig, 1);
    acknowledge(rig.worker, 0, 1);
    take_job(rig.jobs.cursor, NULL, 2, 1);
    take_none(rig.jobs.cursor);
    FAILS(WALRUS_E_RANGE, walrus_cursor_release(rig.worker, 1, 1, &failure));
    take_job(rig.jobs.cursor, NULL, 3, 1);
    close_rig(temp, rig);
}

static void the_timeout_frees_the_key_and_wakes_the_workers(void **state)
{
    struct rig rig = open_rig(*state, "aa", 300);
    _Atomic unsigned wakes = 0;
    struct walrus_watch *watcher = watch(rig.jobs.topic, count_wake, &wakes);
    cancel(rig, 0);
    EVENTUALLY(wakes >= 2);
    walrus_watch_destroy(watcher);
    take_job(rig.jobs.cursor, NULL, 1, 1);
    close_rig(*state, rig);
}

static void a_search_gets_past_a_long_run_of_the_key(void **state)
{
    enum { RUN = 17000 }; /* more than one search passes over */
    static char keys[RUN + 2];
    memset(keys, 'a', RUN);
    keys[RUN] = 'b';
    struct rig rig = open_rig(*state, keys, 0);
    take_job(rig.jobs.cursor, NULL, RUN, 1);
    cancel(rig, 0);
    take_none(rig.jobs.cursor);
    close_rig(*state, rig);
}

static void the_exported_state_has_the_key(void **state)
{
    struct temp_log *temp = *state;
    struct rig rig = open_rig(temp, "aa", 0);
    void *bytes = NULL;
    size_t size = 0;
    walrus_cursor_set_holder(rig.worker, 7);
    cancel(rig, 0);
    OK(walrus_consumers_export(temp->log, &bytes, &size, &failure));
    FAILS(WALRUS_E_RANGE, walrus_cursor_release(rig.worker, 0, 1, &failure));
    OK(walrus_consumers_import(temp->log, bytes, size, &failure));
    free(bytes);
    take_none(rig.jobs.cursor);
    FAILS(WALRUS_E_RANGE, walrus_cursor_release(rig.worker, 0, 1, &failure));
    take_job(rig.jobs.cursor, NULL, 1, 1);
    close_rig(temp, rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {LOG_TEST(a_cancelled_job_keeps_its_key_until_it_is_released),
                                       LOG_TEST(a_job_that_stays_held_frees_its_key_as_usual),
                                       LOG_TEST(a_moved_cursor_waits_for_the_worker_too),
                                       LOG_TEST(a_claimed_job_keeps_its_key),
                                       LOG_TEST(the_timeout_frees_the_key_and_wakes_the_workers),
                                       LOG_TEST(a_search_gets_past_a_long_run_of_the_key),
                                       LOG_TEST(the_exported_state_has_the_key)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
