/* test_single_jobs.c - listing, cancelling, rescheduling and snoozing jobs, and pausing a group. */
#include "scheduling.h"

#include <walrus/walrus_jobs.h>

#include "base/clock.h"
#include "store/consume/cursor_worker.h"
#include "../../support/short_calls.h"

#define HOUR_MS 3600000U

struct listing {
    char text[512];
    struct walrus_job last;
    char last_machine[WALRUS_MACHINE_MAX + 1];
};

/* Writes "SEQUENCE:STATE", with "/DELIVERIES" and ">WAITS_FOR" where they apply. */
static int print_job(const struct walrus_job *job, void *context)
{
    static const char *const states[] = {"ready", "held", "delayed", "later", "waiting"};
    struct listing *listing = context;
    char deliveries[16] = "";
    char waits_for[24] = "";
    size_t length = strlen(listing->text);
    if (job->deliveries > 0)
        (void)snprintf(deliveries, sizeof deliveries, "/%" PRIu32, job->deliveries);
    if (job->waits_for != WALRUS_NO_JOB)
        (void)snprintf(waits_for, sizeof waits_for, ">%" PRIu64, job->waits_for);
    (void)snprintf(listing->text + length, sizeof listing->text - length, "%s%" PRIu64 ":%s%s%s", length ? " " : "",
                   job->sequence, states[__builtin_ctz(job->state)], deliveries, waits_for);
    (void)snprintf(listing->last_machine, sizeof listing->last_machine, "%s", job->worker_machine);
    assert_true(!job->entry || payload_is(job->entry->data, job->entry->length, job->sequence));
    listing->last = *job;
    return 0;
}

static struct listing list_jobs(struct jobs jobs, uint32_t states)
{
    struct listing listing = {0};
    uint64_t next = 0;
    OK(walrus_jobs_list(jobs.topic, NULL, &(struct walrus_job_filter){.states = states}, print_job, &listing, &next,
                        &failure));
    assert_int_equal(next, WALRUS_NO_JOB);
    return listing;
}

#define EXPECT_JOBS(jobs, states, expected)                                                                            \
    do {                                                                                                               \
        struct listing listed = list_jobs(jobs, states);                                                               \
        assert_string_equal(listed.text, expected);                                                                    \
    } while (0)

static uint64_t cancel(struct jobs jobs, uint64_t first, uint64_t end)
{
    uint64_t count = 0;
    OK(walrus_cursor_cancel(jobs.cursor, &(struct walrus_run){first, end}, 1, &count, &failure));
    return count;
}

static uint64_t reschedule(struct jobs jobs, uint64_t first, uint64_t end, uint64_t due_ns)
{
    uint64_t count = 0;
    OK(walrus_cursor_reschedule(jobs.cursor, &(struct walrus_run){first, end}, 1, due_ns, &count, &failure));
    return count;
}

static uint64_t in_an_hour(void)
{
    return clock_realtime_ns() + HOUR_NS;
}

/* An ordered group whose jobs are 0:later 1:waiting 2:delayed 3:held 4:waiting 5:ready 6:waiting. */
static struct jobs open_all_states(struct temp_log *temp)
{
    struct jobs jobs = open_jobs(temp, 0);
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    append_job(jobs.topic, "a", in_an_hour());
    append_keys(jobs.topic, "abccdd");
    take_job(jobs.cursor, &no_settings, 2, 1);
    OK(retry_after(jobs.cursor, 2, 1, HOUR_MS, NULL, NULL, &failure));
    take_job(jobs.cursor, &no_settings, 3, 1);
    return jobs;
}

static void a_listing_shows_every_state(void **state)
{
    struct temp_log *temp = *state;
    uint64_t start_ns = clock_realtime_ns();
    struct jobs jobs = open_all_states(temp);
    walrus_cursor_set_worker(jobs.cursor, 4711, "builder");
    EXPECT_JOBS(jobs, 0, "0:later 1:waiting>0 2:delayed/1 3:held/1 4:waiting>3 5:ready 6:waiting>5");
    EXPECT_JOBS(jobs, WALRUS_JOB_WAITING, "1:waiting>0 4:waiting>3 6:waiting>5");
    EXPECT_JOBS(jobs, WALRUS_JOB_LATER | WALRUS_JOB_DELAYED, "0:later 2:delayed/1");
    struct listing held = list_jobs(jobs, WALRUS_JOB_HELD);
    assert_string_equal(held.text, "3:held/1");
    assert_int_equal(held.last.worker_pid, 4711);
    assert_string_equal(held.last_machine, "builder");
    assert_in_range(held.last.taken_ns, start_ns - 2000 * MS_NS, clock_realtime_ns() + 1000 * MS_NS);
    assert_in_range(list_jobs(jobs, WALRUS_JOB_DELAYED).last.due_ns, start_ns + HOUR_NS / 2,
                    in_an_hour() + HOUR_NS / 2);

    /* After an open the cursor knows no key. */
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    EXPECT_JOBS(jobs, 0, "0:later 1:waiting>0 2:delayed/1 3:ready/1 4:waiting>3 5:ready 6:waiting>5");
    close_jobs(temp, jobs);
}

static void a_listing_goes_on_where_it_has_stopped_and_creates_no_cursor(void **state)
{
    struct temp_log *temp = *state;
    struct listing listing = {0};
    struct walrus_job_filter filter = {.limit = 2};
    struct walrus_cursor_info info;
    unsigned calls = 0;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "jobs");
    append_keyed(topic, 10, 7);
    OK(walrus_topic_trim(topic, 2, &failure));
    for (; filter.from != WALRUS_NO_JOB; calls++)
        OK(walrus_jobs_list(topic, NULL, &filter, print_job, &listing, &filter.from, &failure));
    assert_string_equal(listing.text, "2:ready 3:ready 4:ready 5:ready 6:ready");
    assert_int_equal(calls, 3);
    assert_int_equal(walrus_cursor_find(topic, NULL, &info, NULL, NULL), WALRUS_E_NOT_FOUND);
    assert_int_equal(walrus_jobs_list(topic, "nobody", NULL, print_job, &listing, NULL, NULL), WALRUS_E_NOT_FOUND);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_held_job_is_listed_after_a_trim(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 3);
    take_job(jobs.cursor, &no_settings, 0, 1);
    OK(walrus_topic_trim(jobs.topic, 2, &failure));
    EXPECT_JOBS(jobs, 0, "0:held/1 2:ready");
    assert_int_equal(cancel(jobs, 0, 1), 1);
    EXPECT_JOBS(jobs, 0, "2:ready");
    close_jobs(temp, jobs);
}

static void cancelling_frees_the_key_and_survives_a_power_cut(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_all_states(temp);
    const struct walrus_run runs[] = {{0, 1}, {3, 4}, {6, 100}};
    uint64_t count = 0;
    OK(walrus_cursor_cancel(jobs.cursor, runs, 3, &count, &failure));
    assert_int_equal(count, 3);
    assert_int_equal(walrus_cursor_acknowledge(jobs.cursor, 3, 1, NULL), WALRUS_E_RANGE);
    assert_int_equal(cancel(jobs, 3, 4), 0);
    EXPECT_JOBS(jobs, WALRUS_JOB_READY | WALRUS_JOB_WAITING, "1:ready 4:ready 5:ready");
    jobs = cut_power(temp, jobs, 1);
    append_keys(jobs.topic, "e");
    EXPECT_JOBS(jobs, WALRUS_JOB_READY | WALRUS_JOB_WAITING, "1:ready 4:ready 5:ready 7:ready");
    take_job(jobs.cursor, &no_settings, 1, 1);
    assert_int_equal(cancel(jobs, 0, UINT64_MAX), 5);
    jobs = cut_power(temp, jobs, 2);
    EXPECT_JOBS(jobs, 0, "");
    close_jobs(temp, jobs);
}

static void bad_runs_and_times_change_nothing(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 2);
    const struct walrus_run falling[] = {{1, 2}, {0, 1}};
    assert_int_equal(walrus_cursor_cancel(jobs.cursor, falling, 2, NULL, NULL), WALRUS_E_INVALID);
    assert_int_equal(walrus_cursor_cancel(jobs.cursor, &(struct walrus_run){1, 1}, 1, NULL, NULL), WALRUS_E_INVALID);
    assert_int_equal(walrus_cursor_reschedule(jobs.cursor, falling, 1, UINT64_MAX, NULL, NULL), WALRUS_E_INVALID);
    assert_int_equal(walrus_cursor_snooze(jobs.cursor, 0, 1, HOUR_MS, NULL), WALRUS_E_RANGE);
    assert_int_equal(cancel(jobs, 2, 9), 0);
    assert_int_equal(walrus_cursor_find(jobs.topic, NULL, &(struct walrus_cursor_info){0}, NULL, NULL),
                     WALRUS_E_NOT_FOUND);
    EXPECT_JOBS(jobs, 0, "0:ready 1:ready");
    close_jobs(temp, jobs);
}

static void a_new_time_replaces_the_header_and_the_delay(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_all_states(temp);
    OK(group_set_backoff(temp->log, NULL, HOUR_MS, &failure));
    append_job(jobs.topic, "e", in_an_hour());
    assert_int_equal(reschedule(jobs, 0, 4, 0), 3);
    assert_int_equal(reschedule(jobs, 5, 6, in_an_hour()), 1);
    assert_int_equal(reschedule(jobs, 7, 8, 0), 1);
    EXPECT_JOBS(jobs, 0, "0:ready 1:waiting>0 2:ready/1 3:held/1 4:waiting>3 5:delayed 6:waiting>5 7:ready");
    OK(walrus_cursor_acknowledge(jobs.cursor, 3, 1, &failure));
    jobs = cut_power(temp, jobs, 3);
    for (int closes = 0; closes < 2; closes++) {
        EXPECT_JOBS(jobs, 0, "0:ready 1:waiting>0 2:ready/1 4:ready 5:delayed 6:waiting>5 7:ready");
        close_jobs(temp, jobs);
        jobs = open_jobs(temp, 0);
    }
    take_job(jobs.cursor, &no_settings, 0, 1);
    OK(walrus_cursor_release(jobs.cursor, 0, 1, &failure));
    take_job(jobs.cursor, &no_settings, 0, 1);
    take_job(jobs.cursor, &no_settings, 2, 2);
    take_job(jobs.cursor, &no_settings, 4, 1);
    take_job(jobs.cursor, &no_settings, 7, 1);
    take_none(jobs.cursor);
    close_jobs(temp, jobs);
}

static void a_new_time_leaves_the_neighbors_for_later(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    void *exported = NULL;
    size_t size = 0;
    for (int i = 0; i < 3; i++)
        append_job(jobs.topic, NULL, in_an_hour());
    assert_int_equal(reschedule(jobs, 1, 2, 0), 1);
    OK(walrus_consumers_export(temp->log, &exported, &size, &failure));
    OK(walrus_consumers_import(temp->log, exported, size, &failure));
    free(exported);
    /* So many records make the queue file compact itself. */
    append_keys(jobs.topic, "-");
    for (int i = 0; i < 1500; i++)
        assert_int_equal(reschedule(jobs, 3, 4, in_an_hour()), 1);
    jobs = cut_power(temp, jobs, 4);
    take_job(jobs.cursor, &no_settings, 1, 1);
    take_none(jobs.cursor);
    close_jobs(temp, jobs);
}

static void strict_reads_behind_a_rescheduled_job_do_not_repeat(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 4);
    assert_int_equal(reschedule(jobs, 0, 1, in_an_hour()), 1);
    for (uint64_t sequence = 1; sequence < 4; sequence++) {
        read_expect(jobs.cursor, 1, sequence, 1);
        jobs = cut_power(temp, jobs, sequence);
    }
    EXPECT_JOBS(jobs, 0, "0:delayed");
    close_jobs(temp, jobs);
}

/* The cursor is made to believe that the system's clock was two hours behind. */
static void a_new_time_follows_a_clock_that_jumps_ahead(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 1);
    struct group_cursor *cursor = jobs.cursor->shared;
    assert_int_equal(reschedule(jobs, 0, 1, in_an_hour()), 1);
    assert_true(walrus_consumers_next_deadline(temp->log) < clock_realtime_ns() + HOUR_NS / 2);
    pthread_mutex_lock(&cursor->lock);
    cursor->schedule.clock_offset_ns -= 2 * HOUR_NS;
    cursor_worker_note_lease(cursor, 1); /* the next look at the clock comes now */
    pthread_mutex_unlock(&cursor->lock);
    EVENTUALLY(list_jobs(jobs, 0).last.state == WALRUS_JOB_READY);
    take_job(jobs.cursor, &no_settings, 0, 1);
    close_jobs(temp, jobs);
}

static void read_and_keep(struct walrus_cursor *cursor, size_t count)
{
    struct walrus_entries entries = {0};
    const struct walrus_read_limits limits = {.max_bytes = 1000, .max_entries = count};
    OK(walrus_cursor_read(cursor, &limits, WALRUS_KEEP, &entries, &failure));
    assert_int_equal(entries.count, count);
    walrus_entries_free(&entries);
}

static void giving_back_a_read_undoes_no_cancel_and_no_new_time(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 4);
    read_and_keep(jobs.cursor, 2);
    assert_int_equal(cancel(jobs, 2, 4), 2);
    OK(walrus_cursor_give_back(jobs.cursor, 1, 1, &failure));
    jobs = cut_power(temp, jobs, 7);
    EXPECT_JOBS(jobs, 0, "1:ready");
    append_job(jobs.topic, NULL, in_an_hour());
    assert_int_equal(cancel(jobs, 1, 2), 1);
    assert_int_equal(reschedule(jobs, 4, 5, 0), 1);
    read_and_keep(jobs.cursor, 1);
    OK(walrus_cursor_give_back(jobs.cursor, 4, 1, &failure));
    EXPECT_JOBS(jobs, 0, "4:ready");
    close_jobs(temp, jobs);
}

static void the_jobs_before_a_cancelled_one_stay_like_new_ones(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 3);
    struct walrus_entries entries = {0};
    const struct walrus_queue_settings twice = {.max_deliveries = 2, .dead_letter = "failed"};
    jobs.cursor->shared->schedule.runs_max = 10;
    for (int i = 0; i < 100; i++)
        append_job(jobs.topic, NULL, in_an_hour());
    assert_int_equal(cancel(jobs, 102, 103), 1);
    OK(walrus_cursor_take_jobs(jobs.cursor, &(struct walrus_read_limits){.max_bytes = 1000}, 0, &twice, &entries, NULL,
                               &failure));
    assert_int_equal(entries.count, 3);
    take_none(jobs.cursor);
    assert_true(schedule_of(jobs.topic).is_at_limit);
    assert_in_range(schedule_of(jobs.topic).due_later, 1, 10);
    walrus_entries_free(&entries);
    close_jobs(temp, jobs);
}

static void a_snooze_counts_no_delivery(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 1);
    const struct walrus_queue_settings once = {.max_deliveries = 1, .dead_letter = "failed"};
    take_job(jobs.cursor, &once, 0, 1);
    OK(walrus_cursor_snooze(jobs.cursor, 0, 1, 0, &failure));
    take_job(jobs.cursor, &once, 0, 1);
    OK(walrus_cursor_snooze(jobs.cursor, 0, 1, HOUR_MS, &failure));
    take_none(jobs.cursor);
    jobs = cut_power(temp, jobs, 5);
    EXPECT_JOBS(jobs, 0, "0:delayed");
    assert_int_equal(reschedule(jobs, 0, 1, 0), 1);
    assert_int_equal(take_job(jobs.cursor, &once, 0, 1), 0);
    close_jobs(temp, jobs);
}

static void a_paused_group_gets_nothing_and_can_finish_its_jobs(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 9);
    struct walrus_cursor *fast = open_cursor(jobs.topic, &(struct walrus_consistency){WALRUS_AT_LEAST_ONCE, 100});
    struct walrus_watch *watch = NULL;
    _Atomic unsigned wakes = 0;
    bool is_paused = false;
    take_job(jobs.cursor, &no_settings, 0, 1);
    OK(group_set_paused(temp->log, NULL, true, &failure));
    take_none(jobs.cursor);
    OK(walrus_cursor_acknowledge(jobs.cursor, 0, 1, &failure));
    read_expect(fast, 1, 0, 0);
    close_cursor(fast);
    OK(group_set_backoff(temp->log, NULL, 0, &failure));
    jobs = cut_power(temp, jobs, 6);
    OK(group_get_paused(temp->log, NULL, &is_paused, &failure));
    assert_true(is_paused);
    take_none(jobs.cursor);
    OK(walrus_watch_create(jobs.topic, count_wake, &wakes, &watch, &failure));
    OK(group_set_paused(temp->log, NULL, false, &failure));
    assert_true(wakes > 0);
    walrus_watch_destroy(watch);
    take_job(jobs.cursor, &no_settings, 1, 1);
    close_jobs(temp, jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {LOG_TEST(a_listing_shows_every_state),
                                       LOG_TEST(a_listing_goes_on_where_it_has_stopped_and_creates_no_cursor),
                                       LOG_TEST(a_held_job_is_listed_after_a_trim),
                                       LOG_TEST(cancelling_frees_the_key_and_survives_a_power_cut),
                                       LOG_TEST(bad_runs_and_times_change_nothing),
                                       LOG_TEST(a_new_time_replaces_the_header_and_the_delay),
                                       LOG_TEST(a_new_time_leaves_the_neighbors_for_later),
                                       LOG_TEST(strict_reads_behind_a_rescheduled_job_do_not_repeat),
                                       LOG_TEST(a_new_time_follows_a_clock_that_jumps_ahead),
                                       LOG_TEST(giving_back_a_read_undoes_no_cancel_and_no_new_time),
                                       LOG_TEST(the_jobs_before_a_cancelled_one_stay_like_new_ones),
                                       LOG_TEST(a_snooze_counts_no_delivery),
                                       LOG_TEST(a_paused_group_gets_nothing_and_can_finish_its_jobs)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
