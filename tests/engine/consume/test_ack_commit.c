/* test_ack_commit.c - strict acknowledgements share syncs, and nothing counts as finished before its sync. */
#include "queueing.h"

#include <pthread.h>
#include "../../support/short_calls.h"
#include "store/consume/ack_commit.h"

#define WORKERS 8U
#define JOBS 40U

/* Worker i holds job i + 1. `jobs.cursor` holds job 0, or has acknowledged it. */
struct crew {
    struct temp_log *temp;
    struct jobs jobs;
    struct walrus_cursor *workers[WORKERS];
    uint64_t syncs_before;
    void (*in_sync)(struct crew *crew);
    pthread_t threads[WORKERS];
};

static uint64_t syncs(const struct crew *crew)
{
    return memory_disk_operations(crew->temp->disk, MEMORY_DISK_SYNC) - crew->syncs_before;
}

static void open_crew(struct crew *crew, struct temp_log *temp, bool has_gap, uint32_t lease_ms)
{
    *crew = (struct crew){.temp = temp, .jobs = open_jobs(temp, JOBS)};
    OK(walrus_topic_sync(crew->jobs.topic, &failure));
    take_job(crew->jobs.cursor, &no_settings, 0, 1); /* this also starts the queue file */
    if (!has_gap)
        acknowledge(crew->jobs.cursor, 0, 1);
    for (unsigned i = 0; i < WORKERS; i++) {
        crew->workers[i] = open_cursor(crew->jobs.topic, &strict);
        take_expect(crew->workers[i], 1, lease_ms, i + 1, 1);
    }
    crew->syncs_before += syncs(crew);
}

static void close_crew(struct crew *crew)
{
    for (unsigned i = 0; i < WORKERS; i++)
        (void)walrus_cursor_close(crew->workers[i], NULL);
    (void)walrus_cursor_close(crew->jobs.cursor, NULL);
    walrus_topic_close(crew->jobs.topic);
    (void)walrus_close(crew->temp->log, NULL);
    crew->temp->log = NULL;
    temp_log_erase(crew->temp);
}

static void start_all(struct crew *crew)
{
    for (unsigned i = WORKERS; i-- > 0;)
        OK(start_acknowledging(crew->workers[i], i + 1, 1, &failure));
}

static void complete_all(struct crew *crew, enum walrus_code wanted)
{
    for (unsigned i = 0; i < WORKERS; i++)
        FAILS(wanted, walrus_cursor_acknowledge(crew->workers[i], i + 1, 1, &failure));
}

static uint64_t lag_after_power_cut(const struct crew *crew)
{
    struct temp_log crashed = {.options = crew->temp->options};
    crashed.disk = memory_disk_crash_as(crew->temp->disk, 1, MEMORY_CRASH_LOSES_ALL);
    struct jobs jobs = open_jobs(&crashed, 0);
    uint64_t lag = state_of(jobs.topic).lag_entries;
    close_jobs(&crashed, jobs);
    memory_disk_destroy(crashed.disk);
    return lag;
}

static void on_operation(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct crew *crew = context;
    if (kind == MEMORY_DISK_SYNC) {
        memory_disk_knobs(disk)->on_operation = NULL;
        crew->in_sync(crew);
    }
}

static void at_next_sync(struct crew *crew, void (*in_sync)(struct crew *crew))
{
    crew->in_sync = in_sync;
    memory_disk_knobs(crew->temp->disk)->on_operation = on_operation;
    memory_disk_knobs(crew->temp->disk)->on_operation_context = crew;
}

static void started_acknowledgements_share_one_sync(void **state)
{
    for (unsigned has_gap = 0; has_gap < 2; has_gap++) {
        struct crew crew;
        open_crew(&crew, *state, has_gap, 0);
        start_all(&crew);
        FAILS(WALRUS_E_BUSY, start_acknowledging(crew.workers[0], 1, 1, &failure));
        assert_int_equal(state_of(crew.jobs.topic).lag_entries, JOBS - !has_gap);
        complete_all(&crew, WALRUS_OK);
        assert_int_equal(syncs(&crew), 1);
        assert_int_equal(durable(crew.jobs.topic), has_gap ? 0 : WORKERS + 1);
        assert_int_equal(lag_after_power_cut(&crew), JOBS - WORKERS - !has_gap);
        close_crew(&crew);
    }
}

static void a_refused_acknowledgement_does_not_fail_the_others(void **state)
{
    struct crew crew;
    open_crew(&crew, *state, true, 0);
    OK(start_acknowledging(crew.jobs.cursor, 1, 1, &failure)); /* another's job */
    start_all(&crew);
    complete_all(&crew, WALRUS_OK);
    FAILS(WALRUS_E_RANGE, walrus_cursor_acknowledge(crew.jobs.cursor, 1, 1, &failure));
    OK(start_acknowledging(crew.jobs.cursor, 0, 1, &failure));
    close_cursor(crew.jobs.cursor);
    crew.jobs.cursor = NULL;
    assert_int_equal(lag_after_power_cut(&crew), JOBS - WORKERS - 1);
    close_crew(&crew);
}

/* ---- threads ---- */

static unsigned count_queued(struct crew *crew)
{
    struct ack_queue *queue = &crew->jobs.cursor->shared->acks;
    pthread_mutex_lock(&queue->lock);
    unsigned count = queue->count;
    pthread_mutex_unlock(&queue->lock);
    return count;
}

static void *acknowledge_held(void *cursor)
{
    struct walrus_run run;
    REQUIRE(walrus_cursor_find_run(cursor, WALRUS_RUN_HELD, 0, &run, NULL) == WALRUS_OK);
    REQUIRE(walrus_cursor_acknowledge(cursor, run.first, 1, NULL) == WALRUS_OK);
    return NULL;
}

static void let_all_queue_up(struct crew *crew)
{
    for (unsigned i = 0; i < WORKERS; i++)
        REQUIRE(pthread_create(&crew->threads[i], NULL, acknowledge_held, crew->workers[i]) == 0);
    EVENTUALLY(count_queued(crew) == WORKERS);
}

static void threads_that_come_during_a_sync_share_the_next(void **state)
{
    struct crew crew;
    open_crew(&crew, *state, true, 0);
    at_next_sync(&crew, let_all_queue_up);
    acknowledge(crew.jobs.cursor, 0, 1);
    for (unsigned i = 0; i < WORKERS; i++)
        pthread_join(crew.threads[i], NULL);
    assert_int_equal(syncs(&crew), 2);
    assert_int_equal(lag_after_power_cut(&crew), JOBS - WORKERS - 1);
    close_crew(&crew);
}

static void *rewind_cursor(void *cursor)
{
    REQUIRE(walrus_cursor_set(cursor, 0, NULL) == WALRUS_OK);
    return NULL;
}

static void begin_rewind(struct crew *crew)
{
    REQUIRE(pthread_create(&crew->threads[0], NULL, rewind_cursor, crew->jobs.cursor) == 0);
    EVENTUALLY(atomic_load(&crew->jobs.cursor->shared->checkpoint.ahead_awaited) == 1);
}

static void a_move_of_the_cursor_waits_for_the_round(void **state)
{
    for (unsigned has_gap = 0; has_gap < 2; has_gap++) {
        struct crew crew;
        open_crew(&crew, *state, has_gap, 0);
        start_all(&crew);
        at_next_sync(&crew, begin_rewind);
        complete_all(&crew, WALRUS_OK);
        pthread_join(crew.threads[0], NULL);
        assert_int_equal(lag_after_power_cut(&crew), JOBS);
        close_crew(&crew);
    }
}

static void *export_consumers(void *log)
{
    void *bytes = NULL;
    size_t size = 0;
    REQUIRE(walrus_consumers_export(log, &bytes, &size, NULL) == WALRUS_OK);
    free(bytes);
    return NULL;
}

static void begin_export(struct crew *crew)
{
    REQUIRE(pthread_create(&crew->threads[0], NULL, export_consumers, crew->temp->log) == 0);
    EVENTUALLY(atomic_load(&crew->jobs.cursor->shared->checkpoint.ahead_awaited) == 1);
}

/* The failure of the job is synced first, under the cursor's lock. No export can see the cursor until that ends. */
static void begin_export_during_move(struct crew *crew)
{
    if (crew->jobs.cursor->shared->checkpoint.moves > 0)
        begin_export(crew);
    else
        at_next_sync(crew, begin_export_during_move);
}

/* Their holders are no handles, so they have no id. */
static void an_export_waits_for_a_round_and_for_a_dead_letter(void **state)
{
    struct crew crew;
    open_crew(&crew, *state, true, 0);
    OK(walrus_cursor_dead_letter(crew.workers[0], 1, "dead", NULL, &failure));
    at_next_sync(&crew, begin_export_during_move);
    OK(walrus_cursor_dead_letter(crew.workers[1], 2, "dead", NULL, &failure));
    assert_null(memory_disk_knobs(crew.temp->disk)->on_operation);
    pthread_join(crew.threads[0], NULL);
    at_next_sync(&crew, begin_export);
    acknowledge(crew.workers[2], 3, 1);
    pthread_join(crew.threads[0], NULL);
    close_crew(&crew);
}

/* ---- during the sync ---- */

static void look_and_take(struct crew *crew)
{
    struct walrus_cursor_info info = state_of(crew->jobs.topic);
    assert_in_range(info.durable_sequence, 0, 1);
    assert_int_equal(info.lag_entries, JOBS - info.durable_sequence);
    assert_int_equal(walrus_cursor_give_back(crew->workers[0], 1, 1, NULL), WALRUS_E_RANGE);
    take_expect(crew->jobs.cursor, 1, 0, WORKERS + 1, 1);
}

static void jobs_are_unfinished_and_unavailable_during_the_sync(void **state)
{
    for (unsigned has_gap = 0; has_gap < 2; has_gap++) {
        struct crew crew;
        open_crew(&crew, *state, has_gap, 3600000);
        assert_true(walrus_consumers_next_deadline(crew.temp->log) != UINT64_MAX);
        /* As if the hour had passed. The workers still hold the jobs, but another consumer could take them. */
        outstanding_expire(&crew.jobs.cursor->shared->claims.outstanding, NO_LEASE - 1);
        start_all(&crew);
        at_next_sync(&crew, look_and_take);
        complete_all(&crew, WALRUS_OK);
        assert_null(memory_disk_knobs(crew.temp->disk)->on_operation);
        close_crew(&crew);
    }
}

static void take_next(struct crew *crew)
{
    take_expect(crew->workers[0], 1, 0, WORKERS + 2, 1);
}

static void takes_go_on_while_a_delivery_count_is_synced(void **state)
{
    const struct walrus_queue_settings limited = {.max_deliveries = 1, .dead_letter = "dead"};
    struct walrus_entries entries = {0};
    struct crew crew;
    open_crew(&crew, *state, true, 0);
    at_next_sync(&crew, take_next);
    take_job(crew.jobs.cursor, &limited, WORKERS + 1, 1);
    assert_int_equal(syncs(&crew), 1);
    memory_disk_fail(crew.temp->disk, MEMORY_DISK_SYNC, 1, EIO, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_IO, walrus_cursor_take_jobs(crew.jobs.cursor, &one, 0, &limited, &entries, NULL, &failure));
    assert_int_equal(entries.count, 0);
    take_expect(crew.workers[1], 1, 0, WORKERS + 3, 1);
    walrus_entries_free(&entries);
    close_crew(&crew);
}

static void a_try_never_syncs_and_leaves_a_refused_job_unfinished(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 10);
    struct walrus_cursor *lax = open_cursor(jobs.topic, &(struct walrus_consistency){WALRUS_AT_LEAST_ONCE, 4});
    take_expect(jobs.cursor, 1, 0, 0, 1);
    FAILS(WALRUS_E_WOULD_BLOCK, ack_commit(&(struct ack_request){jobs.cursor, 0, 1}, ACK_TRY, &failure));
    OK(walrus_cursor_acknowledge(jobs.cursor, 0, 1, &failure));
    take_expect(lax, 9, 0, 1, 9);
    const uint64_t before = memory_disk_operations(temp->disk, MEMORY_DISK_SYNC);
    OK(ack_commit(&(struct ack_request){lax, 1, 4}, ACK_TRY, &failure));
    FAILS(WALRUS_E_RANGE, ack_commit(&(struct ack_request){lax, 1, 1}, ACK_TRY, &failure));
    FAILS(WALRUS_E_WOULD_BLOCK, ack_commit(&(struct ack_request){lax, 5, 1}, ACK_TRY, &failure));
    FAILS(WALRUS_E_WOULD_BLOCK, ack_commit(&(struct ack_request){lax, 6, 4}, ACK_TRY, &failure));
    assert_int_equal(atomic_load(&lax->shared->checkpoint.ahead_state), AHEAD_IDLE);
    assert_int_equal(memory_disk_operations(temp->disk, MEMORY_DISK_SYNC), before);
    OK(walrus_cursor_give_back(lax, 5, 5, &failure));
    close_cursor(lax);
    take_expect(jobs.cursor, 9, 0, 5, 5);
    close_jobs(temp, jobs);
}

/* ---- failures ---- */

static void a_failure_fails_the_whole_round(void **state)
{
    for (unsigned variant = 0; variant < 4; variant++) {
        bool has_gap = variant % 2 != 0, is_sync = variant >= 2;
        struct crew crew;
        open_crew(&crew, *state, has_gap, 3600000);
        start_all(&crew);
        memory_disk_fail(crew.temp->disk, is_sync ? MEMORY_DISK_SYNC : MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_ONCE);
        complete_all(&crew, WALRUS_E_IO);
        assert_int_equal(state_of(crew.jobs.topic).lag_entries, JOBS - !has_gap);
        assert_true(walrus_consumers_next_deadline(crew.temp->log) != UINT64_MAX); /* they have their leases again */
        complete_all(&crew, is_sync ? WALRUS_E_IO : WALRUS_OK);
        close_crew(&crew);
    }
}

static void a_job_keeps_its_backoff_through_a_failed_round(void **state)
{
    struct walrus_backlog_info backlog;
    struct crew crew;
    open_crew(&crew, *state, true, 0);
    OK(group_set_backoff(crew.temp->log, NULL, 3600000, &failure));
    take_job(crew.workers[0], &no_settings, WORKERS + 1, 1);
    memory_disk_fail(crew.temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_IO, walrus_cursor_acknowledge(crew.workers[0], WORKERS + 1, 1, &failure));
    OK(walrus_cursor_give_back(crew.workers[0], WORKERS + 1, 1, &failure));
    OK(walrus_cursor_find(crew.jobs.topic, NULL, NULL, &(struct walrus_cursor_parts){.backlog = &backlog}, &failure));
    assert_int_equal(backlog.delayed_entries, 1);
    close_crew(&crew);
}

static void a_round_succeeds_on_a_full_disk(void **state)
{
    struct crew crew;
    open_crew(&crew, *state, false, 0);
    for (unsigned i = 0; i < WORKERS; i += 2)
        OK(start_acknowledging(crew.workers[i], i + 1, 1, &failure));
    memory_disk_fail(crew.temp->disk, MEMORY_DISK_WRITE, 1, ENOSPC, MEMORY_FAULT_ONCE);
    for (unsigned i = 0; i < WORKERS; i += 2)
        acknowledge(crew.workers[i], i + 1, 1);
    assert_int_equal(lag_after_power_cut(&crew), JOBS - 2); /* the slot needs no space */
    acknowledge(crew.workers[WORKERS - 1], WORKERS, 1);
    assert_int_equal(lag_after_power_cut(&crew), JOBS - 2 - WORKERS / 2);
    close_crew(&crew);
}

/* ---- the slot, and takes at hand ---- */

static void the_slot_follows_a_round_that_wrote_records(void **state)
{
    struct temp_log *temp = *state;
    struct crew crew;
    memory_disk_knobs(temp->disk)->threads = true;
    open_crew(&crew, temp, false, 0);
    OK(start_acknowledging(crew.workers[0], 1, 1, &failure));
    acknowledge(crew.workers[2], 3, 1);
    acknowledge(crew.workers[0], 1, 1);
    assert_int_equal(lag_after_power_cut(&crew), JOBS - 3);
    EVENTUALLY(durable(crew.jobs.topic) == 2);
    close_crew(&crew);
}

static void a_lone_acknowledgement_leaves_the_slot_no_lag(void **state)
{
    const struct walrus_consistency lax = at_least_once(1000);
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, JOBS);
    struct walrus_cursor *other = open_cursor(jobs.topic, &lax);
    take_expect(other, 4, 0, 0, 4);
    acknowledge(other, 0, 3);
    take_expect(jobs.cursor, 1, 0, 4, 1);
    assert_int_equal(durable(jobs.topic), 0);
    acknowledge(jobs.cursor, 4, 1);
    assert_int_equal(durable(jobs.topic), 3);
    close_cursor(other);
    close_jobs(temp, jobs);
}

static bool is_slot_settled(struct group_cursor *cursor)
{
    pthread_mutex_lock(&cursor->lock);
    bool is_settled = !cursor->checkpoint.is_lagging && atomic_load(&cursor->checkpoint.ahead_state) != AHEAD_UNDER_WAY;
    pthread_mutex_unlock(&cursor->lock);
    return is_settled;
}

static void the_slot_does_not_follow_a_round_after_a_move_back(void **state)
{
    struct temp_log *temp = *state;
    struct crew crew;
    memory_disk_knobs(temp->disk)->threads = true;
    open_crew(&crew, temp, false, 0);
    OK(start_acknowledging(crew.workers[0], 1, 1, &failure));
    acknowledge(crew.workers[2], 3, 1);
    acknowledge(crew.workers[0], 1, 1);
    OK(walrus_cursor_set(crew.jobs.cursor, 0, &failure));
    EVENTUALLY(is_slot_settled(crew.jobs.cursor->shared));
    assert_int_equal(lag_after_power_cut(&crew), JOBS);
    close_crew(&crew);
}

static void read_and_keep(struct crew *crew)
{
    struct walrus_entries entries = {0};
    OK(walrus_cursor_read(crew->workers[0], &one, WALRUS_KEEP, &entries, &failure));
    walrus_entries_free(&entries);
}

static void the_slot_does_not_pass_an_entry_that_a_reader_gave_back(void **state)
{
    const struct walrus_consistency lax = at_least_once(1000);
    struct temp_log *temp = *state;
    memory_disk_knobs(temp->disk)->threads = true;
    struct crew crew = {.temp = temp, .jobs = open_jobs(temp, JOBS)};
    struct group_cursor *cursor = crew.jobs.cursor->shared;
    crew.workers[0] = open_cursor(crew.jobs.topic, &lax);
    OK(walrus_topic_sync(crew.jobs.topic, &failure));
    take_expect(crew.jobs.cursor, 1, 0, 0, 1);
    at_next_sync(&crew, read_and_keep);
    acknowledge(crew.jobs.cursor, 0, 1);
    OK(walrus_cursor_give_back(crew.workers[0], 1, 1, &failure));
    EVENTUALLY(is_slot_settled(cursor));
    assert_int_equal(lag_after_power_cut(&crew), JOBS - 1);
    close_crew(&crew);
}

static void a_take_at_hand_does_no_io(void **state)
{
    struct walrus_entries entries = {0};
    struct crew crew;
    open_crew(&crew, *state, true, 0);
    uint64_t operations = memory_disk_operations(crew.temp->disk, MEMORY_DISK_ANY);
    for (uint64_t job = WORKERS + 1; job < JOBS; job++) {
        OK(walrus_cursor_take(crew.workers[0], &one, WALRUS_AT_HAND, 0, &entries, &failure));
        assert_int_equal(entries.items[0].sequence, job);
    }
    FAILS(WALRUS_E_WOULD_BLOCK, walrus_cursor_take(crew.workers[0], &one, WALRUS_AT_HAND, 0, &entries, &failure));
    OK(walrus_cursor_give_back(crew.workers[1], 2, 1, &failure));
    FAILS(WALRUS_E_WOULD_BLOCK, walrus_cursor_take(crew.workers[0], &one, WALRUS_AT_HAND, 0, &entries, &failure));
    assert_int_equal(memory_disk_operations(crew.temp->disk, MEMORY_DISK_ANY), operations);
    walrus_entries_free(&entries);
    close_crew(&crew);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(started_acknowledgements_share_one_sync),
        LOG_TEST(a_refused_acknowledgement_does_not_fail_the_others),
        LOG_TEST(threads_that_come_during_a_sync_share_the_next),
        LOG_TEST(a_move_of_the_cursor_waits_for_the_round),
        LOG_TEST(an_export_waits_for_a_round_and_for_a_dead_letter),
        LOG_TEST(jobs_are_unfinished_and_unavailable_during_the_sync),
        LOG_TEST(takes_go_on_while_a_delivery_count_is_synced),
        LOG_TEST(a_try_never_syncs_and_leaves_a_refused_job_unfinished),
        LOG_TEST(a_failure_fails_the_whole_round),
        LOG_TEST(a_job_keeps_its_backoff_through_a_failed_round),
        LOG_TEST(a_round_succeeds_on_a_full_disk),
        LOG_TEST(the_slot_follows_a_round_that_wrote_records),
        LOG_TEST(a_lone_acknowledgement_leaves_the_slot_no_lag),
        LOG_TEST(the_slot_does_not_follow_a_round_after_a_move_back),
        LOG_TEST(the_slot_does_not_pass_an_entry_that_a_reader_gave_back),
        LOG_TEST(a_take_at_hand_does_no_io),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
