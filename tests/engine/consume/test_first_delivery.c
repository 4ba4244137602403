/* test_first_delivery.c - takes under a limit that wait for no sync, and the counts that a crash leaves of them. */
#include "scheduling.h"

#include "base/clock.h"
#include "format/manifest.h"
#include "store/consume/group_cursor.h"
#include "store/files/rollback.h"
#include "store/state/log_state.h"
#include <walrus/walrus_backup.h>
#include "../../support/short_calls.h"

#define AHEAD 68U /* what one strict worker reserves after its job */

static const struct walrus_queue_settings three = {.max_deliveries = 3, .dead_letter = "dead"};
static const struct walrus_queue_settings once = {.max_deliveries = 1, .dead_letter = "dead"};

static uint64_t syncs(const struct temp_log *temp)
{
    return memory_disk_awaited_syncs(temp->disk);
}

/* Without the log's threads, no reservation is synced in the background. */
static struct jobs open_alone(struct temp_log *temp, size_t count)
{
    memory_disk_knobs(temp->disk)->threads = false;
    struct jobs jobs = open_jobs(temp, count);
    OK(walrus_topic_sync(jobs.topic, &failure));
    return jobs;
}

static struct jobs reopen_on(struct temp_log *temp, struct jobs jobs, struct memory_disk *left)
{
    close_jobs(temp, jobs);
    memory_disk_destroy(temp->disk);
    temp->disk = left;
    return open_alone(temp, 0);
}

static struct jobs after_cut(struct temp_log *temp, struct jobs jobs)
{
    return reopen_on(temp, jobs, memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_LOSES_ALL));
}

static struct jobs after_kill(struct temp_log *temp, struct jobs jobs)
{
    return reopen_on(temp, jobs, memory_disk_clone(temp->disk));
}

static void take_each(struct jobs jobs, uint64_t first, uint64_t end, uint32_t deliveries)
{
    for (uint64_t job = first; job < end; job++)
        assert_int_equal(take_job(jobs.cursor, &three, job, deliveries), 0);
}

static void finish_each(struct jobs jobs, uint64_t first, uint64_t end, uint32_t deliveries)
{
    for (uint64_t job = first; job < end; job++) {
        take_each(jobs, job, job + 1, deliveries);
        OK(walrus_cursor_acknowledge(jobs.cursor, job, 1, &failure));
    }
}

static void only_redeliveries_and_last_deliveries_are_synced(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_alone(temp, 20);
    take_each(jobs, 0, 1, 1);
    const uint64_t before = syncs(temp);
    take_each(jobs, 1, 10, 1);
    assert_int_equal(syncs(temp), before);
    OK(walrus_cursor_give_back(jobs.cursor, 4, 1, &failure));
    take_each(jobs, 4, 5, 2);
    assert_int_equal(syncs(temp), before + 1);
    take_job(jobs.cursor, &once, 10, 1);
    assert_int_equal(syncs(temp), before + 2);
    close_jobs(temp, jobs);
}

static void strict_rounds_carry_the_reservations(void **state)
{
    static const uint64_t sizes[] = {1, 64};
    struct temp_log *temp = *state;
    struct jobs jobs = open_alone(temp, 3000);
    uint64_t job = 0;
    for (size_t i = 0; i < 2; i++) {
        for (unsigned round = 0; round < 1000 / sizes[i]; round++, job += sizes[i]) {
            const uint64_t before = syncs(temp);
            take_each(jobs, job, job + sizes[i], 1);
            assert_true(round == 0 || syncs(temp) == before);
            OK(walrus_cursor_acknowledge(jobs.cursor, job, sizes[i], &failure));
        }
    }
    close_jobs(temp, jobs);
}

static void the_worker_syncs_the_next_reservation(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 1000);
    struct walrus_entries entries = {0};
    OK(group_set_backoff(temp->log, NULL, 1000, &failure));
    close_cursor(jobs.cursor);
    jobs.cursor = open_cursor(jobs.topic, &(struct walrus_consistency){WALRUS_AT_LEAST_ONCE, 8});
    finish_each(jobs, 0, 1, 1);
    for (uint64_t job = 1; job < 4 * AHEAD; job++) {
        assert_true(COMES_TRUE(
            walrus_cursor_take_jobs(jobs.cursor, &one, WALRUS_AT_HAND, &three, &entries, NULL, NULL) == WALRUS_OK));
        OK(walrus_cursor_acknowledge(jobs.cursor, job, 1, &failure));
    }
    FAILS(WALRUS_E_WOULD_BLOCK,
          walrus_cursor_take_jobs(jobs.cursor, &one, WALRUS_AT_HAND, &once, &entries, NULL, &failure));
    walrus_entries_free(&entries);
    close_jobs(temp, jobs);
}

static void a_power_cut_counts_the_reserved_jobs_and_a_kill_does_not(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_alone(temp, 200);
    take_each(jobs, 0, 5, 1);
    jobs = after_kill(temp, jobs);
    finish_each(jobs, 0, 5, 2);
    take_each(jobs, 5, 6, 1);
    take_each(jobs, 6, 10, 1);
    jobs = after_cut(temp, jobs);
    finish_each(jobs, 5, 6 + AHEAD, 2);
    finish_each(jobs, 6 + AHEAD, 200, 1);
    close_jobs(temp, jobs);
}

static void a_job_that_arrives_after_the_reservation_is_covered(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_alone(temp, 1);
    finish_each(jobs, 0, 1, 1);
    append_keyed(jobs.topic, 10, 1);
    OK(walrus_topic_sync(jobs.topic, &failure));
    const uint64_t before = syncs(temp);
    take_each(jobs, 1, 2, 1);
    assert_int_equal(syncs(temp), before);
    jobs = after_cut(temp, jobs);
    append_keyed(jobs.topic, 10, 1);
    jobs = after_kill(temp, jobs);
    take_each(jobs, 1, 2, 2);
    take_each(jobs, 2, 3, 1); /* it was appended after the power cut */
    close_jobs(temp, jobs);
}

/* Nothing syncs the next reservation here, so the first take beyond the durable one must. */
static void a_reservation_counts_only_once_it_is_durable(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_alone(temp, 3 * AHEAD);
    take_each(jobs, 0, 2 * AHEAD, 1);
    jobs = after_cut(temp, jobs);
    take_each(jobs, 0, 2 * AHEAD, 2);
    close_jobs(temp, jobs);
}

static void cut_after_last_write(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct memory_disk **left = context;
    if (kind != MEMORY_DISK_SYNC)
        return;
    memory_disk_knobs(disk)->on_operation = NULL;
    *left = memory_disk_crash_as(disk, 1, MEMORY_CRASH_ONLY_LAST);
}

/* The power cut could keep the reservation behind the later jobs, and lose the counts before them. */
static void counts_outlast_a_leap_of_the_reservation(void **state)
{
    const uint64_t taken = 11, later = WALRUS_RESERVE_MAX + AHEAD;
    struct temp_log *temp = *state;
    struct memory_disk *left = NULL;
    struct jobs jobs = open_alone(temp, taken);
    for (uint64_t i = 0; i <= later; i++)
        append_job(jobs.topic, NULL, i < later ? clock_realtime_ns() + HOUR_NS : 0);
    OK(walrus_topic_sync(jobs.topic, &failure));
    take_each(jobs, 0, taken, 1);
    memory_disk_knobs(temp->disk)->on_operation = cut_after_last_write;
    memory_disk_knobs(temp->disk)->on_operation_context = &left;
    take_each(jobs, taken + later, taken + later + 1, 1);
    assert_non_null(left);
    jobs = reopen_on(temp, jobs, left);
    take_each(jobs, 0, taken, 2);
    close_jobs(temp, jobs);
}

static void lost_acknowledgements_come_back_as_redeliveries(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_alone(temp, 400);
    close_cursor(jobs.cursor);
    jobs.cursor = open_cursor(jobs.topic, &(struct walrus_consistency){WALRUS_AT_LEAST_ONCE, 1000});
    finish_each(jobs, 0, 1, 1);
    const uint64_t before = syncs(temp);
    finish_each(jobs, 1, 400, 1);
    assert_int_equal(syncs(temp), before);
    jobs = after_cut(temp, jobs);
    take_each(jobs, 0, 400, 2);
    close_jobs(temp, jobs);
}

static void an_uncertain_job_keeps_its_time_and_runs_before_it_can_move(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_alone(temp, 1);
    OK(group_set_backoff(temp->log, NULL, 3600000, &failure));
    append_job(jobs.topic, NULL, clock_realtime_ns() + HOUR_NS);
    append_job(jobs.topic, NULL, 0);
    OK(walrus_topic_sync(jobs.topic, &failure));
    finish_each(jobs, 0, 1, 1);
    for (int i = 0; i < 3; i++)
        jobs = after_cut(temp, jobs);
    assert_int_equal(take_job(jobs.cursor, &once, 2, 2), 0);
    take_none(jobs.cursor);
    close_jobs(temp, jobs);
}

static void uncertain_jobs_come_alone_and_outlast_a_close_and_a_compaction(void **state)
{
    const struct walrus_read_limits many = {.max_entries = 5, .max_bytes = SIZE_MAX};
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    struct jobs jobs = open_alone(temp, 10);
    finish_each(jobs, 0, 1, 1);
    jobs = after_cut(temp, jobs);
    OK(walrus_cursor_take_jobs(jobs.cursor, &many, 0, &three, &entries, NULL, &failure));
    assert_int_equal(entries.count, 1);
    for (unsigned i = 0; i < QUEUE_COMPACT_MIN_BYTES / QUEUE_RECORD_BYTES; i++) {
        OK(walrus_cursor_release(jobs.cursor, 1, 1, &failure));
        take_each(jobs, 1, 2, 2);
    }
    OK(walrus_cursor_acknowledge(jobs.cursor, 1, 1, &failure));
    close_jobs(temp, jobs);
    jobs = open_alone(temp, 0);
    take_each(jobs, 2, 4, 2);
    OK(walrus_cursor_set(jobs.cursor, 4, &failure));
    take_each(jobs, 4, 5, 1);
    walrus_entries_free(&entries);
    close_jobs(temp, jobs);
}

/* Giving back a read entry rewrites all records of the cursor. */
static void uncertain_jobs_outlast_a_new_epoch(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    struct jobs jobs = open_alone(temp, 10);
    take_each(jobs, 0, 3, 1);
    jobs = after_cut(temp, jobs);
    finish_each(jobs, 0, 1, 2);
    OK(walrus_cursor_read(jobs.cursor, &one, WALRUS_KEEP, &entries, &failure));
    OK(walrus_cursor_give_back(jobs.cursor, 1, 1, &failure));
    walrus_entries_free(&entries);
    jobs = after_kill(temp, jobs);
    take_each(jobs, 1, 3, 2);
    close_jobs(temp, jobs);
}

static void a_close_ends_the_reservation(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_alone(temp, 10);
    for (uint64_t job = 0; job < 2; job++) {
        finish_each(jobs, job, job + 1, 1);
        if (job == 1)
            jobs = after_kill(temp, jobs);
        close_jobs(temp, jobs);
        jobs = after_cut(temp, open_alone(temp, 0));
    }
    take_each(jobs, 2, 3, 1);
    close_jobs(temp, jobs);
}

static void a_point_has_no_reservation(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_alone(temp, 10);
    struct walrus_point *point = NULL;
    struct manifest manifest;
    unsigned counts = 0;
    take_each(jobs, 0, 2, 1);
    OK(walrus_point_create(temp->log, &point, &failure));
    OK(rollback_decode(walrus_point_manifest(point), &manifest, &failure));
    const struct manifest_file *file = &manifest.files[2];
    assert_string_equal(file->name, QUEUE_FILE_NAME);
    for (uint64_t at = 0; at < file->size; at += QUEUE_RECORD_BYTES) {
        struct queue_record record = {0};
        (void)queue_record_decode(file->bytes + at, manifest.log_id, &record);
        assert_int_not_equal(record.kind, QUEUE_RESERVED);
        counts += record.kind == QUEUE_DELIVERIES;
    }
    assert_int_equal(counts, 2);
    manifest_free(&manifest);
    walrus_point_release(point);
    close_jobs(temp, jobs);
}

static void without_an_id_of_the_page_cache_each_count_is_synced(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_alone(temp, 10);
    temp->log->io->cache_id = 0;
    take_each(jobs, 0, 1, 1);
    const uint64_t before = syncs(temp);
    take_each(jobs, 1, 5, 1);
    assert_int_equal(syncs(temp), before + 4);
    close_jobs(temp, jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(only_redeliveries_and_last_deliveries_are_synced),
        LOG_TEST(strict_rounds_carry_the_reservations),
        LOG_TEST(the_worker_syncs_the_next_reservation),
        LOG_TEST(a_power_cut_counts_the_reserved_jobs_and_a_kill_does_not),
        LOG_TEST(a_job_that_arrives_after_the_reservation_is_covered),
        LOG_TEST(a_reservation_counts_only_once_it_is_durable),
        LOG_TEST(counts_outlast_a_leap_of_the_reservation),
        LOG_TEST(lost_acknowledgements_come_back_as_redeliveries),
        LOG_TEST(an_uncertain_job_keeps_its_time_and_runs_before_it_can_move),
        LOG_TEST(uncertain_jobs_come_alone_and_outlast_a_close_and_a_compaction),
        LOG_TEST(uncertain_jobs_outlast_a_new_epoch),
        LOG_TEST(a_close_ends_the_reservation),
        LOG_TEST(a_point_has_no_reservation),
        LOG_TEST(without_an_id_of_the_page_cache_each_count_is_synced),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
