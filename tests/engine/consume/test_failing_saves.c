/* test_failing_saves.c - where a cursor stands after saving or loading it has failed. */
#include "../sweeps/allocation_faults.h"
#include "quiet_jobs.h"

#include "format/acknowledged_record.h"
#include "format/file_header.h"
#include "store/consume/acknowledged_file.h"
#include "store/consume/cursor_table.h"

/* ---- saving ---- */

static void a_first_read_that_cannot_be_stored_leaves_no_cursor(void **state)
{
    struct temp_log *temp = *state;
    enum walrus_code code = WALRUS_E_IO;
    for (uint64_t nth = 1; code != WALRUS_OK; nth++) {
        struct jobs jobs = open_quiet(temp, 3);
        struct walrus_entries entries = {0};
        memory_disk_fail(temp->disk, MEMORY_DISK_ANY_CHANGE, nth, EIO, MEMORY_FAULT_FOR_GOOD);
        code = walrus_cursor_read(jobs.cursor, &one, 0, &entries, NULL);
        memory_disk_clear_faults(temp->disk);
        walrus_entries_free(&entries);
        close_after_failure(temp, jobs);
        jobs = open_jobs(temp, 0);
        read_expect(jobs.cursor, 1, code == WALRUS_OK, 1);
        close_jobs(temp, jobs);
        temp_log_erase(temp);
    }
}

static void a_cursor_that_cannot_be_deleted_stays(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_quiet(temp, 3);
    read_expect(jobs.cursor, 1, 0, 1);
    close_cursor(jobs.cursor);
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_IO, walrus_cursor_delete(jobs.topic, NULL, &failure));
    jobs.cursor = NULL;
    jobs = cut_power(temp, jobs, 1);
    read_expect(jobs.cursor, 1, 1, 1);
    close_jobs(temp, jobs);
}

static void a_reader_goes_on_without_room_for_the_missed_count(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_quiet(temp, 6);
    uint64_t missed = 0;
    read_expect(jobs.cursor, 1, 0, 1);
    OK(walrus_topic_trim(jobs.topic, 3, &failure));
    memory_disk_fail(temp->disk, MEMORY_DISK_OPEN, 1, ENOSPC, MEMORY_FAULT_FOR_GOOD);
    memory_disk_fail(temp->disk, MEMORY_DISK_ALLOCATE, 1, ENOSPC, MEMORY_FAULT_FOR_GOOD);
    read_expect(jobs.cursor, 1, 3, 1);
    memory_disk_clear_faults(temp->disk);
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    OK(walrus_cursor_missed(jobs.cursor, &missed, &failure));
    assert_int_equal(missed, 2);
    read_expect(jobs.cursor, 1, 4, 1);
    close_jobs(temp, jobs);
}

static void a_reader_stops_if_the_sync_of_the_missed_count_finds_no_room(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_quiet(temp, 6);
    struct walrus_entries entries = {0};
    take_job(jobs.cursor, &no_settings, 0, 1); /* this starts the queue file */
    acknowledge(jobs.cursor, 0, 1);
    OK(walrus_topic_trim(jobs.topic, 3, &failure));
    OK(walrus_cursor_get(jobs.cursor, &(uint64_t){0}, &failure)); /* this marks the missed jobs */
    OK(failures_sync(&jobs.cursor->shared->failures, &failure));
    memory_disk_fail(temp->disk, MEMORY_DISK_SYNC, 1, ENOSPC, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_NO_SPACE, walrus_cursor_read(jobs.cursor, &one, 0, &entries, &failure));
    walrus_entries_free(&entries);
    close_after_failure(temp, jobs);
    jobs = open_jobs(temp, 0);
    read_expect(jobs.cursor, 1, 3, 1);
    close_jobs(temp, jobs);
}

static void a_cursor_does_not_pass_entries_whose_sync_fails(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_consistency lazy = at_least_once(64);
    struct jobs jobs = open_quiet(temp, 1);
    struct walrus_entries entries = {0};
    read_expect(jobs.cursor, 1, 0, 1);
    close_cursor(jobs.cursor);
    jobs.cursor = open_cursor(jobs.topic, &lazy);
    append_keyed(jobs.topic, 10, 100);
    memory_disk_fail(temp->disk, MEMORY_DISK_SYNC, 1, EIO, MEMORY_FAULT_FOR_GOOD);
    enum walrus_code code = WALRUS_OK;
    for (unsigned i = 0; code == WALRUS_OK && i <= lazy.interval_entries; i++)
        code = walrus_cursor_read(jobs.cursor, &one, 0, &entries, NULL);
    assert_true(code == WALRUS_E_IO || code == WALRUS_E_REFUSED);
    assert_int_equal(position_on(temp, memory_disk_clone(temp->disk)), 1);
    walrus_entries_free(&entries);
    close_after_failure(temp, jobs);
}

static void a_job_whose_entry_cannot_be_synced_stays_held(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_quiet(temp, 0);
    OK(walrus_cursor_set(jobs.cursor, 0, &failure));
    append_keyed(jobs.topic, 10, 1);
    take_expect(jobs.cursor, 1, 0, 0, 1);
    memory_disk_fail(temp->disk, MEMORY_DISK_SYNC, 1, EIO, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_IO, walrus_cursor_acknowledge(jobs.cursor, 0, 1, &failure));
    assert_int_equal(state_of(jobs.topic).taken_entries, 1);
    assert_int_equal(position_on(temp, memory_disk_clone(temp->disk)), 0);
    close_after_failure(temp, jobs);
}

static void a_kill_repeats_and_loses_nothing_after_a_failed_reservation(void **state)
{
    struct temp_log *temp = *state;
    bool was_hit = true;
    for (uint64_t nth = 1; was_hit; nth++) {
        struct jobs jobs = open_quiet(temp, 200);
        struct walrus_entries entries = {0};
        uint64_t next = RESERVED_READS;
        read_and_reserve(jobs.cursor);
        const uint64_t end = jobs.cursor->shared->reservation.end + 1;
        memory_disk_fail(temp->disk, MEMORY_DISK_SYNC, nth, EIO, MEMORY_FAULT_ONCE);
        while (next < end && walrus_cursor_read(jobs.cursor, &one, WALRUS_RESERVE, &entries, NULL) == WALRUS_OK)
            assert_int_equal(entries.items[0].sequence, next++);
        was_hit = memory_disk_fault_hits(temp->disk, MEMORY_DISK_SYNC) > 0;
        assert_true(was_hit || next == end);
        assert_int_equal(position_on(temp, memory_disk_clone(temp->disk)), next);
        walrus_entries_free(&entries);
        close_after_failure(temp, jobs);
        temp_log_erase(temp);
    }
}

/* A full disk makes the log store lagging cursors, so that retention can free their blocks. */
static void saving_for_room_stops_at_a_held_job_and_survives_failures(void **state)
{
    enum { JOBS = 40 };
    struct temp_log *temp = *state;
    const struct walrus_consistency lazy = at_least_once(63);
    struct jobs jobs = open_quiet(temp, 0);
    append_keyed(jobs.topic, 50000, JOBS);
    OK(walrus_topic_sync(jobs.topic, &failure));
    struct walrus_cursor *cursor = open_cursor(jobs.topic, &lazy);
    take_expect(cursor, JOBS, 0, 0, JOBS);
    acknowledge(cursor, 0, JOBS - 1);
    for (uint64_t nth = 1; nth <= 3; nth++) {
        memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_ONCE);
        atomic_store(&temp->log->room.cursors_lag, true);
        allocation_faults_arm(nth, true);
        cursors_store_progress(temp->log);
        allocation_faults_disarm();
        memory_disk_clear_faults(temp->disk);
        assert_int_equal(durable(jobs.topic), 0);
    }
    atomic_store(&temp->log->room.cursors_lag, true);
    cursors_store_progress(temp->log);
    assert_int_equal(position_on(temp, power_cut(temp)), JOBS - 1);
    close_cursor(cursor);
    close_jobs(temp, jobs);
}

static void large_reads_miss_nothing_whichever_allocation_fails(void **state)
{
    const struct walrus_read_limits large = {.max_bytes = 500000};
    bool was_hit = true;
    for (uint64_t nth = 1; was_hit; nth++) {
        struct jobs jobs = open_quiet(*state, 0);
        struct walrus_entries entries = {0};
        append_keyed(jobs.topic, 300000, 3);
        OK(walrus_cursor_read(jobs.cursor, &large, 0, &entries, &failure));
        allocation_faults_arm(nth, false);
        enum walrus_code code = walrus_cursor_read(jobs.cursor, &large, 0, &entries, NULL);
        allocation_faults_disarm();
        was_hit = allocation_faults_hit();
        assert_true(code == WALRUS_OK || code == WALRUS_E_NO_MEMORY);
        read_expect(jobs.cursor, 1, 1 + (code == WALRUS_OK), 1);
        walrus_entries_free(&entries);
        close_jobs(*state, jobs);
        temp_log_erase(*state);
    }
}

/* ---- loading ---- */

/* An open that ignored the error would take the reserved position, and skip entries. */
static void an_open_after_a_kill_finds_the_exact_position_or_fails(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_quiet(temp, 200);
    read_and_reserve(jobs.cursor);
    bool was_hit = true;
    for (uint64_t nth = 1; was_hit; nth++) {
        struct temp_log copy = {.options = temp->options, .disk = memory_disk_clone(temp->disk)};
        memory_disk_fail(copy.disk, MEMORY_DISK_READ, nth, EIO, MEMORY_FAULT_ONCE);
        enum walrus_code code = temp_log_try_open(&copy, &copy.log, NULL);
        was_hit = memory_disk_fault_hits(copy.disk, MEMORY_DISK_READ) > 0;
        memory_disk_clear_faults(copy.disk);
        if (code == WALRUS_OK)
            temp_log_close(&copy);
        assert_int_equal(position_on(temp, copy.disk), RESERVED_READS);
    }
    close_jobs(temp, jobs);
}

/* Version 0.2.0 has left a file that says that job 1 is done. Without memory, that job may come again. */
static void old_acknowledgements_cost_no_other_job_without_memory(void **state)
{
    struct temp_log *temp = *state;
    uint8_t file[FILE_HEADER_BYTES + ACKNOWLEDGED_RECORD_BYTES];
    struct jobs jobs = open_quiet(temp, 3);
    OK(walrus_cursor_set(jobs.cursor, 0, &failure));
    const struct group_cursor *shared = jobs.cursor->shared;
    const struct acknowledged_record record = {shared->topic->id, shared->group->id, shared->checkpoint.generation, 1,
                                               2};
    file_header_encode(&(struct file_header){.kind = FILE_ACKNOWLEDGED, .log_id = temp->log->log_id}, file);
    acknowledged_record_encode(&record, temp->log->log_id, file + FILE_HEADER_BYTES);
    close_jobs(temp, jobs);
    file_put(temp, ACKNOWLEDGED_NAME, file, sizeof(file));
    bool was_hit = true;
    for (uint64_t nth = 1; was_hit; nth++) {
        struct temp_log copy = {.options = temp->options, .disk = memory_disk_clone(temp->disk)};
        allocation_faults_arm(nth, false);
        enum walrus_code code = temp_log_try_open(&copy, &copy.log, NULL);
        allocation_faults_disarm();
        was_hit = allocation_faults_hit();
        assert_true(code == WALRUS_OK || code == WALRUS_E_NO_MEMORY);
        jobs = open_jobs(&copy, 0);
        const bool comes_again = state_of(jobs.topic).lag_entries == 3;
        assert_true(was_hit || !comes_again);
        for (uint64_t sequence = 0; sequence < 3; sequence += comes_again ? 1 : 2)
            take_expect(jobs.cursor, 1, 0, sequence, 1);
        close_jobs(&copy, jobs);
        memory_disk_destroy(copy.disk);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_first_read_that_cannot_be_stored_leaves_no_cursor),
        LOG_TEST(a_cursor_that_cannot_be_deleted_stays),
        LOG_TEST(a_reader_goes_on_without_room_for_the_missed_count),
        LOG_TEST(a_reader_stops_if_the_sync_of_the_missed_count_finds_no_room),
        LOG_TEST(a_cursor_does_not_pass_entries_whose_sync_fails),
        LOG_TEST(a_job_whose_entry_cannot_be_synced_stays_held),
        LOG_TEST(a_kill_repeats_and_loses_nothing_after_a_failed_reservation),
        LOG_TEST(saving_for_room_stops_at_a_held_job_and_survives_failures),
        LOG_TEST(large_reads_miss_nothing_whichever_allocation_fails),
        LOG_TEST(an_open_after_a_kill_finds_the_exact_position_or_fails),
        LOG_TEST(old_acknowledgements_cost_no_other_job_without_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
