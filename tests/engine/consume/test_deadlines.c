/* test_deadlines.c - the log moves overdue jobs by itself, and delays count the time that the machine sleeps. */
#include "scheduling.h"

#include <sys/timerfd.h>

#include <walrus/walrus_backup.h>

#include "api/api_consume.h"
#include "base/clock.h"
#include "store/consume/cursor_worker.h"
#include "store/consume/overdue.h"
#include "../../support/short_calls.h"

#define HOUR_MS 3600000U
#define TURN_NS (100 * MS_NS) /* that the janitor gives to topics */

static const struct walrus_queue_settings twice = {
    .job_timeout_ms = HOUR_MS, .max_deliveries = 2, .dead_letter = "dead"};
static const struct walrus_queue_settings once = {
    .job_timeout_ms = HOUR_MS, .max_deliveries = 1, .dead_letter = "dead"};

static void time_out(struct jobs jobs, uint64_t sequence)
{
    uint32_t deliveries = 0;
    OK(walrus_cursor_extend(jobs.cursor, sequence, 1, 1, &failure));
    EVENTUALLY(walrus_cursor_deliveries(jobs.cursor, sequence, &deliveries, NULL) == WALRUS_E_RANGE);
}

/* Does the timer's work, if it has not yet. */
static uint64_t letters_by_now(struct temp_log *temp, struct jobs jobs)
{
    OK(walrus_consumers_expire(temp->log, &failure));
    return queue_of(jobs.topic).dead_letters;
}

static void only_the_last_timeout_moves_a_job(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 2);
    take_job(jobs.cursor, &twice, 0, 1);
    time_out(jobs, 0);
    assert_int_equal(letters_by_now(temp, jobs), 0);
    take_job(jobs.cursor, &twice, 0, 2);
    assert_int_equal(letters_by_now(temp, jobs), 0);
    time_out(jobs, 0);
    EVENTUALLY(queue_of(jobs.topic).dead_letters == 1);
    assert_int_equal(letters_by_now(temp, jobs), 1);
    assert_int_equal(durable(jobs.topic), 1);
    assert_int_equal(walrus_consumers_next_deadline(temp->log), UINT64_MAX);
    assert_int_equal(take_job(jobs.cursor, &twice, 1, 1), 0);
    close_jobs(temp, jobs);
}

static void the_terms_of_the_take_decide(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 1);
    OK(walrus_group_set_queue(temp->log, NULL, &once, &failure));
    take_job(jobs.cursor, &no_settings, 0, 1);
    time_out(jobs, 0);
    assert_int_equal(letters_by_now(temp, jobs), 0);
    take_job(jobs.cursor, &(struct walrus_queue_settings){.max_deliveries = 2, .dead_letter = "own"}, 0, 2);
    time_out(jobs, 0);
    assert_int_equal(letters_by_now(temp, jobs), 1);
    OK(walrus_lookup(temp->log, "own", &(struct walrus_node){0}, &failure));
    FAILS(WALRUS_E_NOT_FOUND, walrus_lookup(temp->log, "dead", &(struct walrus_node){0}, &failure));
    close_jobs(temp, jobs);
}

static void a_job_that_is_released_or_held_stays(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 3);
    for (uint64_t sequence = 0; sequence < 3; sequence++)
        take_job(jobs.cursor, &once, sequence, 1);
    OK(walrus_cursor_release(jobs.cursor, 0, 1, &failure));
    time_out(jobs, 1);
    assert_int_equal(letters_by_now(temp, jobs), 1);
    acknowledge(jobs.cursor, 2, 1);
    take_job(jobs.cursor, &once, 0, 1);
    close_jobs(temp, jobs);
}

static void a_claim_goes_on_with_the_last_delivery(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 2);
    take_job(jobs.cursor, &twice, 0, 1);
    take_job(jobs.cursor, &twice, 1, 1);
    time_out(jobs, 1);
    take_job(jobs.cursor, &twice, 1, 2);
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    OK(walrus_cursor_claim_jobs(jobs.cursor, 0, 2, &twice, &failure));
    time_out(jobs, 0);
    time_out(jobs, 1);
    assert_int_equal(letters_by_now(temp, jobs), 1);
    take_job(jobs.cursor, &twice, 0, 2);
    close_jobs(temp, jobs);
}

static void a_take_can_stop_before_the_last_delivery(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 1);
    struct walrus_entries entries = {0};
    OK(walrus_cursor_take_jobs(jobs.cursor, &one, WALRUS_BEFORE_LAST, &twice, &entries, NULL, &failure));
    OK(walrus_cursor_give_back(jobs.cursor, 0, 1, &failure));
    FAILS(WALRUS_E_BUSY,
          walrus_cursor_take_jobs(jobs.cursor, &one, WALRUS_BEFORE_LAST, &twice, &entries, NULL, &failure));
    FAILS(WALRUS_E_BUSY,
          walrus_cursor_take_jobs(jobs.cursor, &one, WALRUS_BEFORE_LAST, &once, &entries, NULL, &failure));
    assert_int_equal(entries.count, 0);
    assert_int_equal(queue_of(jobs.topic).redeliveries, 0);
    take_job(jobs.cursor, &twice, 0, 2);
    walrus_entries_free(&entries);
    close_jobs(temp, jobs);
}

static void a_pause_holds_the_move_back_but_a_close_does_not(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 1);
    walrus_log_pause_retention(temp->log, true);
    take_job(jobs.cursor, &once, 0, 1);
    time_out(jobs, 0);
    close_cursor(jobs.cursor);
    jobs.cursor = NULL;
    EVENTUALLY(other_threads_sleep());
    assert_int_equal(queue_of(jobs.topic).dead_letters, 0);
    walrus_log_pause_retention(temp->log, false);
    EVENTUALLY(queue_of(jobs.topic).dead_letters == 1);
    close_jobs(temp, jobs);
}

static void a_closed_handle_leaves_its_deadline(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 3);
    uint64_t start_ns = clock_realtime_ns();
    take_job(jobs.cursor, &twice, 0, 1);
    take_job(jobs.cursor, &once, 1, 1);
    take_job(jobs.cursor, &once, 2, 1);
    OK(walrus_cursor_extend(jobs.cursor, 2, 1, 200, &failure));
    close_cursor(jobs.cursor);
    jobs.cursor = NULL;
    EVENTUALLY(queue_of(jobs.topic).dead_letters == 1);
    assert_int_equal(letters_by_now(temp, jobs), 1);
    assert_in_range(walrus_consumers_next_deadline(temp->log), start_ns + HOUR_NS / 7, start_ns + HOUR_NS / 2);
    jobs.cursor = open_cursor(jobs.topic, &strict);
    OK(walrus_cursor_claim(jobs.cursor, 0, 2, 0, &failure));
    acknowledge(jobs.cursor, 0, 2);
    take_none(jobs.cursor);
    close_jobs(temp, jobs);
}

/* ---- the next open ---- */

/* On the simulated disk, every other round is a power cut. Its open lacks the last step of walrus_open(). */
static struct jobs open_again(struct temp_log *temp, struct jobs jobs, unsigned round)
{
    if (temp->disk && round % 2 == 1) {
        jobs = cut_power(temp, jobs, round);
    } else {
        close_jobs(temp, jobs);
        jobs = open_jobs(temp, 0);
    }
    if (temp->disk) {
        api_prepare_timer(temp->log);
        overdue_resume(temp->log);
    }
    return jobs;
}

static void shorten_wait(struct outstanding_range *range, void *context)
{
    (void)context;
    if (range->is_last && range->taken_ns != NO_LEASE)
        range->taken_ns = 0;
}

static uint64_t letters_after_the_wait(struct temp_log *temp, struct jobs jobs)
{
    struct group_cursor *cursor = jobs.cursor->shared;
    pthread_mutex_lock(&cursor->lock);
    outstanding_each(&cursor->claims.outstanding, shorten_wait, NULL);
    pthread_mutex_unlock(&cursor->lock);
    return letters_by_now(temp, jobs);
}

static void a_last_delivery_outlasts_the_log(void **state)
{
    static const struct walrus_queue_settings thrice = {.max_deliveries = 3, .dead_letter = "dead"};
    struct temp_log *temp = *state;
    for (unsigned round = 0; round < 4; round++) {
        struct jobs jobs = open_jobs(temp, 5);
        OK(walrus_group_set_queue(temp->log, NULL, &once, &failure));
        OK(group_set_backoff(temp->log, NULL, round < 2 ? 0 : 1, &failure));
        OK(walrus_sync(temp->log, &failure));
        take_job(jobs.cursor, &thrice, 0, 1); /* the worker's own limit counts */
        take_job(jobs.cursor, NULL, 1, 1);
        take_job(jobs.cursor, &once, 2, 1);
        take_job(jobs.cursor, NULL, 3, 1);
        OK(walrus_cursor_release(jobs.cursor, 3, 1, &failure));
        take_job(jobs.cursor, &thrice, 3, 1);
        jobs = open_again(temp, open_again(temp, jobs, round), round);
        assert_int_equal(letters_by_now(temp, jobs), 0);
        assert_int_equal(letters_after_the_wait(temp, jobs), 2);
        OK(walrus_cursor_claim(jobs.cursor, 0, 1, 0, &failure));
        OK(walrus_cursor_claim(jobs.cursor, 3, 2, 0, &failure));
        close_jobs(temp, jobs);
        temp_log_erase(temp);
    }
}

static void the_wait_after_an_open_follows_the_group(void **state)
{
    static const uint32_t waits_ms[][2] = {{0, 600000}, {1, 10000}, {60000, 60000}, {HOUR_MS, 600000}};
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 1);
    OK(walrus_group_set_queue(temp->log, NULL, &once, &failure));
    take_job(jobs.cursor, NULL, 0, 1);
    for (size_t i = 0; i < sizeof waits_ms / sizeof *waits_ms; i++) {
        OK(walrus_group_set_queue(temp->log, NULL, &(struct walrus_queue_settings){waits_ms[i][0], 1, "dead"}, NULL));
        const uint64_t wait_ns = waits_ms[i][1] * MS_NS;
        const uint64_t before_ns = clock_realtime_ns() - 1000 * MS_NS;
        jobs = open_again(temp, jobs, 0);
        assert_in_range(walrus_consumers_next_deadline(temp->log), before_ns + wait_ns,
                        clock_realtime_ns() + 1000 * MS_NS + wait_ns);
    }
    close_jobs(temp, jobs);
}

static void an_open_moves_no_job_to_a_topic_that_was_not_meant(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 2);
    OK(walrus_group_set_queue(temp->log, NULL, &once, &failure));
    OK(walrus_sync(temp->log, &failure));
    take_job(jobs.cursor, &(struct walrus_queue_settings){.max_deliveries = 1, .dead_letter = "own"}, 0, 1);
    jobs = open_again(temp, jobs, 1);
    assert_int_equal(letters_after_the_wait(temp, jobs), 0);
    OK(walrus_cursor_claim_jobs(jobs.cursor, 0, 1, NULL, &failure));
    OK(walrus_group_set_queue(temp->log, NULL, &no_settings, &failure));
    jobs = open_again(temp, jobs, 0);
    assert_int_equal(walrus_consumers_next_deadline(temp->log), UINT64_MAX);
    assert_int_equal(letters_after_the_wait(temp, jobs), 0);
    close_jobs(temp, jobs);
}

static void a_claim_after_an_open_decides_the_mark(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 2);
    OK(walrus_group_set_queue(temp->log, NULL, &once, &failure));
    take_job(jobs.cursor, NULL, 0, 1);
    jobs = open_again(temp, jobs, 0);
    OK(walrus_cursor_claim(jobs.cursor, 0, 1, 0, &failure));
    jobs = open_again(temp, jobs, 0);
    assert_int_equal(letters_after_the_wait(temp, jobs), 0);
    OK(walrus_cursor_claim_jobs(jobs.cursor, 0, 1, NULL, &failure));
    jobs = open_again(temp, jobs, 0);
    assert_int_equal(letters_after_the_wait(temp, jobs), 1);
    close_jobs(temp, jobs);
}

/* ---- the timer ---- */

struct timer {
    struct walrus_log *log;
    _Atomic uint64_t moved, refusals, failures;
};

static void note_report(const struct walrus_overdue_report *report, void *context)
{
    struct timer *timer = context;
    timer->moved += report->moved;
    timer->refusals += report->refusal != NULL;
}

static enum walrus_code on_timer(void *context)
{
    struct timer *timer = context;
    enum walrus_code code = walrus_consumers_expire_with(timer->log, note_report, timer, NULL);
    timer->failures += code != WALRUS_OK;
    return code;
}

static void a_refused_move_is_left_to_the_next_take(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 1);
    struct timer timer = {.log = temp->log};
    walrus_consumers_set_timer(temp->log, on_timer, &timer);
    OK(walrus_namespace_create(temp->log, "dead", NULL, &failure));
    take_job(jobs.cursor, &once, 0, 1);
    time_out(jobs, 0);
    EVENTUALLY(timer.refusals == 1);
    OK(walrus_namespace_remove(temp->log, "dead", &failure));
    assert_int_equal(letters_by_now(temp, jobs), 0);
    assert_int_equal(walrus_consumers_next_deadline(temp->log), UINT64_MAX);
    append_keyed(jobs.topic, 10, 1);
    assert_int_equal(take_job(jobs.cursor, &once, 1, 1), 1);
    close_jobs(temp, jobs);
}

static void a_move_is_repeated_when_there_is_space(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 1);
    struct timer timer = {.log = temp->log};
    walrus_consumers_set_timer(temp->log, on_timer, &timer);
    take_job(jobs.cursor, &once, 0, 1);
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, ENOSPC, MEMORY_FAULT_FOR_GOOD);
    time_out(jobs, 0);
    EVENTUALLY(timer.failures > 0);
    memory_disk_clear_faults(temp->disk);
    EVENTUALLY(timer.moved == 1);
    close_jobs(temp, jobs);
}

struct slow_timer {
    struct walrus_log *log;
    atomic_bool has_begun, is_awaited, is_captured, has_written_late;
};

static _Thread_local bool is_in_timer;

static void linger_in_move(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct slow_timer *timer = context;
    (void)disk;
    (void)kind;
    if (!is_in_timer)
        return;
    timer->has_begun = true;
    EVENTUALLY(timer->is_awaited && other_threads_sleep());
    if (timer->is_captured)
        timer->has_written_late = true;
}

static void await_point(const struct walrus_overdue_report *report, void *context)
{
    struct slow_timer *timer = context;
    (void)report;
    is_in_timer = false;
    EVENTUALLY(timer->is_captured);
}

static enum walrus_code on_slow_timer(void *context)
{
    struct slow_timer *timer = context;
    is_in_timer = !timer->is_captured;
    enum walrus_code code = walrus_consumers_expire_with(timer->log, await_point, timer, NULL);
    is_in_timer = false;
    return code;
}

/* A program can stop its own threads for a point, but not those of the log. Its visitor may wait for the point. */
static void a_point_waits_for_a_move_but_not_for_its_report(void **state)
{
    static struct slow_timer timer;
    struct temp_log *temp = *state;
    struct walrus_point *point = NULL;
    memory_disk_knobs(temp->disk)->on_operation = linger_in_move;
    memory_disk_knobs(temp->disk)->on_operation_context = &timer;
    struct jobs jobs = open_jobs(temp, 1);
    timer.log = temp->log;
    walrus_consumers_set_timer(temp->log, on_slow_timer, &timer);
    take_job(jobs.cursor, &once, 0, 1);
    OK(walrus_cursor_extend(jobs.cursor, 0, 1, 1, &failure));
    EVENTUALLY(timer.has_begun);
    timer.is_awaited = true;
    OK(walrus_point_create(temp->log, &point, &failure));
    timer.is_captured = true;
    assert_int_equal(queue_of(jobs.topic).dead_letters, 1);
    walrus_point_release(point);
    walrus_consumers_set_timer(temp->log, NULL, NULL);
    assert_false(timer.has_written_late);
    close_jobs(temp, jobs);
}

static bool waits_for_retention(struct walrus_topic *topic)
{
    pthread_mutex_lock(&topic->log->janitor.worker.lock);
    bool is_queued = topic->janitor.queued;
    pthread_mutex_unlock(&topic->log->janitor.worker.lock);
    return is_queued;
}

/* A look at a topic lasts for as long as the test holds its trim_lock, as if it searched a large backlog. */
static void the_timer_runs_between_slow_looks_at_topics(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 1);
    struct walrus_topic *slow[2] = {NULL, NULL};
    take_job(jobs.cursor, &once, 0, 1);
    for (size_t i = 0; i < 2; i++)
        OK(walrus_topic_open(temp->log, i == 0 ? "first" : "second", WALRUS_CREATE, NULL, &slow[i], &failure));
    EVENTUALLY(other_threads_sleep());
    for (size_t i = 0; i < 2; i++) {
        pthread_mutex_lock(&slow[i]->trim_lock);
        janitor_note_topic(&temp->log->janitor, slow[i]);
    }
    EVENTUALLY(!waits_for_retention(slow[0]));
    const uint64_t turn_end_ns = clock_monotonic_ns() + TURN_NS;
    time_out(jobs, 0);
    EVENTUALLY(clock_monotonic_ns() > turn_end_ns);
    pthread_mutex_unlock(&slow[0]->trim_lock);
    EVENTUALLY(!waits_for_retention(slow[1]));
    uint64_t letters = queue_of(jobs.topic).dead_letters;
    pthread_mutex_unlock(&slow[1]->trim_lock);
    assert_int_equal(letters, 1);
    for (size_t i = 0; i < 2; i++)
        walrus_topic_close(slow[i]);
    close_jobs(temp, jobs);
}

/* ---- clocks ---- */

/* The clocks cannot be moved, so this moves what the log knows of them. */
static void pretend_jump(struct group_cursor *cursor, uint64_t slept_ns)
{
    pthread_mutex_lock(&cursor->lock);
    cursor->schedule.clock_offset_ns -= 2 * HOUR_NS;
    cursor->schedule.slept_ns -= slept_ns;
    pthread_mutex_unlock(&cursor->lock);
}

/* Job 0 is delayed for an hour, and job 1 is held for one. */
static struct jobs open_delayed_and_held(struct temp_log *temp)
{
    struct jobs jobs = open_jobs(temp, 2);
    take_job(jobs.cursor, &twice, 0, 1);
    take_job(jobs.cursor, &twice, 1, 1);
    OK(retry_after(jobs.cursor, 0, 1, HOUR_MS, NULL, NULL, &failure));
    EVENTUALLY(other_threads_sleep());
    return jobs;
}

static void a_sleep_ends_a_delay_but_no_timeout(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_delayed_and_held(temp);
    pretend_jump(jobs.cursor->shared, 0);
    take_none(jobs.cursor);
    pretend_jump(jobs.cursor->shared, 2 * HOUR_NS);
    take_job(jobs.cursor, &twice, 0, 2);
    acknowledge(jobs.cursor, 1, 1);
    pretend_jump(jobs.cursor->shared, 2 * HOUR_NS);
    OK(retry_after(jobs.cursor, 0, 1, HOUR_MS, NULL, NULL, &failure));
    take_none(jobs.cursor);
    close_jobs(temp, jobs);
}

static void a_sleep_counts_without_a_handle(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_delayed_and_held(temp);
    struct group_cursor *cursor = jobs.cursor->shared;
    close_cursor(jobs.cursor);
    jobs.cursor = NULL;
    pretend_jump(cursor, 2 * HOUR_NS);
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    take_job(jobs.cursor, &twice, 0, 2);
    close_jobs(temp, jobs);
}

static void a_waiter_is_woken_after_a_sleep_without_polling(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_delayed_and_held(temp);
    struct cursor_worker *worker = log_cursor_worker(temp->log);
    _Atomic unsigned wakes = 0;
    struct itimerspec alarm;
    struct walrus_watch *watcher = watch(jobs.topic, count_wake, &wakes);
    pretend_jump(jobs.cursor->shared, 2 * HOUR_NS);
    pthread_mutex_lock(&worker->thread.lock);
    assert_true(worker->awaits_alarm);
    assert_int_equal(timerfd_gettime(worker->alarm_fd, &alarm), 0);
    assert_in_range(alarm.it_value.tv_sec, 3000, 3600);
    worker->slept_ns -= 2 * HOUR_NS;
    /* The kernel does this when the machine wakes. */
    assert_int_equal(timerfd_settime(worker->alarm_fd, 0, &(struct itimerspec){.it_value.tv_nsec = 1}, NULL), 0);
    pthread_mutex_unlock(&worker->thread.lock);
    EVENTUALLY(wakes > 0);
    take_job(jobs.cursor, &twice, 0, 2);
    walrus_watch_destroy(watcher);
    close_jobs(temp, jobs);
}

static int check_due(const struct walrus_job *job, void *due_ns)
{
    assert_int_equal(job->due_ns, *(const uint64_t *)due_ns);
    return 0;
}

static void a_due_time_stays_exact(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 20);
    uint64_t due_ns = clock_realtime_ns() + HOUR_NS;
    uint64_t next = 0;
    for (uint64_t sequence = 0; sequence < 20; sequence++)
        OK(walrus_cursor_reschedule(jobs.cursor, &(struct walrus_run){sequence, sequence + 1}, 1, due_ns, NULL,
                                    &failure));
    OK(walrus_jobs_list(jobs.topic, NULL, &(struct walrus_job_filter){0}, check_due, &due_ns, &next, &failure));
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    OK(walrus_jobs_list(jobs.topic, NULL, &(struct walrus_job_filter){0}, check_due, &due_ns, &next, &failure));
    close_jobs(temp, jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {LOG_TEST(only_the_last_timeout_moves_a_job),
                                       LOG_TEST(the_terms_of_the_take_decide),
                                       LOG_TEST(a_job_that_is_released_or_held_stays),
                                       LOG_TEST(a_claim_goes_on_with_the_last_delivery),
                                       LOG_TEST(a_take_can_stop_before_the_last_delivery),
                                       LOG_TEST(a_pause_holds_the_move_back_but_a_close_does_not),
                                       LOG_TEST(a_closed_handle_leaves_its_deadline),
                                       LOG_TEST(a_last_delivery_outlasts_the_log),
                                       LOG_TEST(the_wait_after_an_open_follows_the_group),
                                       LOG_TEST(an_open_moves_no_job_to_a_topic_that_was_not_meant),
                                       LOG_TEST(a_claim_after_an_open_decides_the_mark),
                                       LOG_TEST(a_refused_move_is_left_to_the_next_take),
                                       LOG_TEST(a_move_is_repeated_when_there_is_space),
                                       LOG_TEST(a_point_waits_for_a_move_but_not_for_its_report),
                                       LOG_TEST(the_timer_runs_between_slow_looks_at_topics),
                                       LOG_TEST(a_sleep_ends_a_delay_but_no_timeout),
                                       LOG_TEST(a_sleep_counts_without_a_handle),
                                       LOG_TEST(a_waiter_is_woken_after_a_sleep_without_polling),
                                       LOG_TEST(a_due_time_stays_exact)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
