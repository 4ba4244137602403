/* test_unsaved.c - an idle log stores the queue state that found no space, once there is space again. */
#include "scheduling.h"

#include <walrus/walrus_broker.h>
#include <walrus/walrus_jobs.h>

#include "../../crash/cursor_state.h"
#include "base/clock.h"
#include "store/consume/unsaved.h"
#include "store/consume/unsaved_retry.h"
#include "store/state/log_state.h"
#include "../../support/short_calls.h"

enum { JOBS = 10, HOUR_MS = 3600000 };

/* As if earlier writes had used the ballast up. The log has no queue file yet, so no record finds space. */
static void fill_disk(struct temp_log *temp, struct jobs jobs)
{
    OK(walrus_cursor_set(jobs.cursor, 0, &failure));
    OK(walrus_sync(temp->log, &failure));
    temp_limit_disk(temp, 1);
    file_remove(temp, BALLAST_NAME);
}

/* The log that a power cut would leave now. */
struct copy {
    struct temp_log temp;
    struct jobs jobs;
};

static void open_copy(const struct temp_log *temp, struct copy *copy)
{
    copy->temp = (struct temp_log){.options = temp->options,
                                   .disk = memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_LOSES_ALL)};
    temp_limit_disk(&copy->temp, 0);
    copy->jobs = open_jobs(&copy->temp, 0);
}

static void close_copy(struct copy *copy)
{
    close_jobs(&copy->temp, copy->jobs);
    memory_disk_destroy(copy->temp.disk);
}

static struct entry_state stored_state(const struct temp_log *temp, uint64_t job)
{
    struct copy copy;
    open_copy(temp, &copy);
    const struct entry_state found = cursor_state_of(copy.jobs.cursor, job);
    close_copy(&copy);
    return found;
}

static struct jobs acknowledge_without_space(struct temp_log *temp)
{
    struct jobs jobs = open_jobs(temp, JOBS);
    fill_disk(temp, jobs);
    take_expect(jobs.cursor, JOBS, 0, 0, JOBS);
    for (uint64_t job = 1; job < JOBS; job += 2)
        acknowledge(jobs.cursor, job, 1);
    assert_false(stored_state(temp, 1).finished);
    return jobs;
}

static uint64_t retry_time_ns(struct walrus_log *log)
{
    pthread_mutex_lock(&log->janitor.worker.lock);
    uint64_t at_ns = log->janitor.unsaved_at_ns;
    pthread_mutex_unlock(&log->janitor.worker.lock);
    return at_ns;
}

static void the_janitor_stores_acknowledgements_when_space_returns(void **state)
{
    struct temp_log *temp = *state;
    memory_disk_knobs(temp->disk)->threads = true;
    struct jobs jobs = acknowledge_without_space(temp);
    const uint64_t first_ns = retry_time_ns(temp->log);
    EVENTUALLY(retry_time_ns(temp->log) != first_ns && retry_time_ns(temp->log) != UINT64_MAX); /* one try has failed */
    temp_limit_disk(temp, 0);
    EVENTUALLY(stored_state(temp, JOBS - 1).finished);
    for (uint64_t job = 0; job < JOBS; job++)
        assert_int_equal(stored_state(temp, job).finished, job % 2 == 1);
    close_jobs(temp, jobs);
}

/* Does the janitor's work at the time that the log has asked for. */
static void retry(struct temp_log *temp)
{
    assert_int_not_equal(retry_time_ns(temp->log), UINT64_MAX);
    unsaved_store_if_due(temp->log, retry_time_ns(temp->log));
}

static void give_space_and_retry(struct temp_log *temp)
{
    temp_limit_disk(temp, 0);
    retry(temp);
    assert_int_equal(retry_time_ns(temp->log), UINT64_MAX);
}

static void acknowledgements_are_stored_after_their_handle_has_closed(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = acknowledge_without_space(temp);
    close_cursor(jobs.cursor);
    walrus_topic_close(jobs.topic);
    give_space_and_retry(temp);
    assert_true(stored_state(temp, 1).finished);
    temp_log_close(temp);
}

static void a_part_of_the_ballast_is_enough_even_below_free_bytes_min(void **state)
{
    struct temp_log *temp = *state;
    temp->options.free_bytes_min = 1 << 20;
    struct jobs jobs = acknowledge_without_space(temp);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk) + (256 << 10));
    retry(temp);
    assert_true(stored_state(temp, 1).finished);
    close_jobs(temp, jobs);
}

static void retries_on_a_full_disk_write_nothing_and_leave_the_ballast(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = acknowledge_without_space(temp);
    temp_limit_disk(temp, 0);
    ballast_fill(&temp->log->room.ballast);
    temp_limit_disk(temp, 1); /* another program takes all that the ballast releases */
    const uint64_t ballast_bytes = file_size(temp, BALLAST_NAME);
    const uint64_t writes = memory_disk_operations(temp->disk, MEMORY_DISK_WRITE);
    unsaved_note(temp->log);
    for (unsigned tries = 0; tries < 20; tries++) {
        const uint64_t before_ns = clock_monotonic_ns();
        retry(temp);
        assert_true(retry_time_ns(temp->log) >= before_ns + 1000 * MS_NS);
    }
    assert_true(ballast_bytes > 0);
    assert_int_equal(file_size(temp, BALLAST_NAME), ballast_bytes);
    assert_int_equal(memory_disk_operations(temp->disk, MEMORY_DISK_WRITE), writes);
    give_space_and_retry(temp);
    assert_true(stored_state(temp, 1).finished);
    close_jobs(temp, jobs);
}

static void a_retry_that_fails_is_repeated_later(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = acknowledge_without_space(temp);
    temp_limit_disk(temp, 0);
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, ENOSPC, MEMORY_FAULT_FOR_GOOD);
    const uint64_t before_ns = clock_monotonic_ns();
    retry(temp);
    assert_true(retry_time_ns(temp->log) >= before_ns + 5000 * MS_NS);
    memory_disk_clear_faults(temp->disk);
    give_space_and_retry(temp);
    assert_true(stored_state(temp, 1).finished);
    close_jobs(temp, jobs);
}

static void a_log_with_space_asks_for_no_retry(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, JOBS);
    take_job(jobs.cursor, NULL, 0, 1);
    take_job(jobs.cursor, NULL, 1, 1);
    acknowledge(jobs.cursor, 1, 1);
    assert_int_equal(retry_time_ns(temp->log), UINT64_MAX);
    close_jobs(temp, jobs);
}

static void a_cancel_fails_rather_than_stay_in_memory(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, JOBS);
    fill_disk(temp, jobs);
    FAILS(WALRUS_E_NO_SPACE, walrus_cursor_cancel(jobs.cursor, &(struct walrus_run){1, 2}, 1, NULL, &failure));
    assert_false(cursor_state_of(jobs.cursor, 1).finished);
    close_jobs(temp, jobs);
}

static void a_delivery_count_is_stored(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, JOBS);
    fill_disk(temp, jobs);
    take_job(jobs.cursor, NULL, 0, 1);
    assert_int_equal(stored_state(temp, 0).deliveries, 0);
    give_space_and_retry(temp);
    assert_int_equal(stored_state(temp, 0).deliveries, 1);
    close_jobs(temp, jobs);
}

static void check_delay(struct temp_log *temp, bool snoozes)
{
    struct jobs jobs = open_jobs(temp, JOBS);
    fill_disk(temp, jobs);
    take_expect(jobs.cursor, 1, 0, 0, 1);
    OK(snoozes ? walrus_cursor_snooze(jobs.cursor, 0, 1, HOUR_MS, &failure)
               : retry_after(jobs.cursor, 0, 1, HOUR_MS, &no_settings, NULL, &failure));
    assert_false(stored_state(temp, 0).delayed);
    give_space_and_retry(temp);
    assert_true(stored_state(temp, 0).delayed);
    close_jobs(temp, jobs);
}

static void a_delay_is_stored(void **state)
{
    check_delay(*state, false);
}

static void a_snooze_is_stored(void **state)
{
    check_delay(*state, true);
}

static void read_entries(struct walrus_cursor *reader, size_t count, unsigned flags)
{
    struct walrus_entries entries = {0};
    const struct walrus_read_limits limits = {.max_entries = count, .max_bytes = 1000};
    OK(walrus_cursor_read(reader, &limits, flags, &entries, &failure));
    assert_int_equal(entries.count, count);
    walrus_entries_free(&entries);
}

/* The slot moves back to the entry, and only a record can say that the next one is finished. */
static void the_entries_after_one_that_a_reader_gives_back_stay_finished(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, JOBS);
    fill_disk(temp, jobs);
    read_entries(jobs.cursor, 2, WALRUS_KEEP);
    OK(walrus_cursor_give_back(jobs.cursor, 0, 1, &failure));
    assert_false(stored_state(temp, 1).finished);
    give_space_and_retry(temp);
    assert_false(stored_state(temp, 0).finished);
    assert_true(stored_state(temp, 1).finished);
    close_jobs(temp, jobs);
}

static void a_crash_still_repeats_what_a_reader_has_just_got(void **state)
{
    const struct walrus_consistency lazy = at_least_once(1000);
    struct temp_log *temp = *state;
    struct jobs jobs = acknowledge_without_space(temp);
    struct walrus_cursor *reader = open_cursor(jobs.topic, &lazy);
    OK(walrus_cursor_give_back(jobs.cursor, 2, 1, &failure));
    read_entries(reader, 1, 0);
    give_space_and_retry(temp);
    assert_false(stored_state(temp, 2).finished);
    assert_true(stored_state(temp, 3).finished);
    close_cursor(reader);
    close_jobs(temp, jobs);
}

static void the_count_of_missed_entries_is_stored(void **state)
{
    struct temp_log *temp = *state;
    struct copy copy;
    struct jobs jobs = open_jobs(temp, JOBS);
    OK(walrus_cursor_set(jobs.cursor, 0, &failure));
    OK(walrus_topic_trim(jobs.topic, 3, &failure));
    temp_limit_disk(temp, 1);
    file_remove(temp, BALLAST_NAME);
    read_entries(jobs.cursor, 1, 0);
    give_space_and_retry(temp);
    open_copy(temp, &copy);
    assert_int_equal(queue_of(copy.jobs.topic).missed_entries, 3);
    close_copy(&copy);
    close_jobs(temp, jobs);
}

static void the_text_of_a_commit_is_stored(void **state)
{
    struct temp_log *temp = *state;
    struct copy copy;
    struct walrus_offset found;
    struct jobs jobs = open_jobs(temp, JOBS);
    OK(walrus_offsets_commit(temp->log, "g", 0, &(struct walrus_commit){.topic = jobs.topic}, 1, NULL, &failure));
    fill_disk(temp, jobs);
    OK(walrus_offsets_commit(temp->log, "g", 0, &(struct walrus_commit){jobs.topic, 1, {"text", 4}}, 1, NULL,
                             &failure));
    give_space_and_retry(temp);
    open_copy(temp, &copy);
    OK(walrus_offset_find(copy.jobs.topic, "g", &found, &failure));
    assert_string_equal(found.text, "text");
    close_copy(&copy);
    close_jobs(temp, jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(acknowledgements_are_stored_after_their_handle_has_closed),
        LOG_TEST(a_part_of_the_ballast_is_enough_even_below_free_bytes_min),
        LOG_TEST(retries_on_a_full_disk_write_nothing_and_leave_the_ballast),
        LOG_TEST(a_retry_that_fails_is_repeated_later),
        LOG_TEST(a_log_with_space_asks_for_no_retry),
        LOG_TEST(a_cancel_fails_rather_than_stay_in_memory),
        LOG_TEST(a_delivery_count_is_stored),
        LOG_TEST(a_delay_is_stored),
        LOG_TEST(a_snooze_is_stored),
        LOG_TEST(the_entries_after_one_that_a_reader_gives_back_stay_finished),
        LOG_TEST(a_crash_still_repeats_what_a_reader_has_just_got),
        LOG_TEST(the_count_of_missed_entries_is_stored),
        LOG_TEST(the_text_of_a_commit_is_stored),
        LOG_TEST(the_janitor_stores_acknowledgements_when_space_returns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
