/* test_full_queue.c - a queue can be worked off on a full disk, and repeats no acknowledged job. */
#include "scheduling.h"

#include <walrus/walrus_backup.h>
#include <walrus/walrus_jobs.h>

#include "../../crash/cursor_state.h"
#include "base/clock.h"
#include "store/state/log_state.h"
#include "../../support/short_calls.h"

static void fill_disk(struct temp_log *temp)
{
    OK(walrus_sync(temp->log, &failure));
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
}

/* As if earlier writes had used the ballast up. */
static void fill_disk_without_ballast(struct temp_log *temp)
{
    file_remove(temp, BALLAST_NAME);
    fill_disk(temp);
}

struct cuts {
    struct temp_log *temp;
    uint64_t acknowledged_end;
    unsigned operations; /* of the call that is under way */
    unsigned count;
};

/* Only a call that compacts the file has so many operations. */
static void cut_in_compaction(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct cuts *cuts = context;
    (void)kind;
    if (++cuts->operations <= 4)
        return;
    for (unsigned mode = 0; mode < MEMORY_CRASH_MODES; mode++) {
        struct temp_log crashed = {.options = cuts->temp->options};
        crashed.disk = memory_disk_crash_as(disk, ++cuts->count, mode);
        struct jobs jobs = open_jobs(&crashed, 0);
        for (uint64_t job = 0; job < cuts->acknowledged_end; job++)
            assert_int_equal(cursor_state_of(jobs.cursor, job).finished, job > 0);
        assert_false(cursor_state_of(jobs.cursor, cuts->acknowledged_end + 1).finished);
        close_jobs(&crashed, jobs);
        memory_disk_destroy(crashed.disk);
    }
}

static void an_ordered_group_finishes_its_jobs_behind_a_later_one(void **state)
{
    enum { JOBS = 700 };
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    struct cuts cuts = {.temp = temp};
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    append_job(jobs.topic, NULL, clock_realtime_ns() + HOUR_NS);
    append_keyed(jobs.topic, 10, JOBS - 1);
    fill_disk(temp);
    memory_disk_knobs(temp->disk)->on_operation_context = &cuts;
    for (uint64_t job = 1; job < JOBS; job++) {
        take_expect(jobs.cursor, 1, 0, job, 1);
        cuts.acknowledged_end = job;
        cuts.operations = 0;
        memory_disk_knobs(temp->disk)->on_operation = cut_in_compaction;
        acknowledge(jobs.cursor, job, 1);
        memory_disk_knobs(temp->disk)->on_operation = NULL;
    }
    assert_true(cuts.count > 0);
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    take_none(jobs.cursor);
    assert_int_equal(state_of(jobs.topic).lag_entries, 1);
    close_jobs(temp, jobs);
}

static void a_later_job_sets_space_aside_before_any_worker_comes(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    append_job(jobs.topic, NULL, clock_realtime_ns() + HOUR_NS);
    append_job(jobs.topic, NULL, 0);
    fill_disk(temp);
    take_job(jobs.cursor, NULL, 1, 1);
    acknowledge(jobs.cursor, 1, 1);
    jobs = cut_power(temp, jobs, 1);
    take_none(jobs.cursor);
    close_jobs(temp, jobs);
}

static void a_dead_letter_without_space_stops_only_its_key(void **state)
{
    const struct walrus_queue_settings once = {.max_deliveries = 1, .dead_letter = "dead"};
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    append_keys(jobs.topic, "aab");
    take_job(jobs.cursor, &once, 0, 1);
    fill_disk(temp);
    OK(walrus_cursor_reject(jobs.cursor, 0, 1, &once, NULL, &failure));
    assert_int_equal(take_job(jobs.cursor, &once, 2, 1), 0);
    acknowledge(jobs.cursor, 2, 1);
    temp_limit_disk(temp, 0);
    cursor_state_end_delays(jobs.cursor);
    assert_int_equal(take_job(jobs.cursor, &once, 1, 1), 1);
    close_jobs(temp, jobs);
}

/* A point has the log's small files as they are when it is made. */
static void a_point_has_the_acknowledgements_that_were_only_in_memory(void **state)
{
    const struct walrus_consistency lazy = at_least_once(1000);
    struct temp_log *temp = *state;
    struct walrus_point *point = NULL;
    struct jobs jobs = open_jobs(temp, 6);
    struct walrus_cursor *worker = open_cursor(jobs.topic, &lazy);
    take_expect(worker, 6, 0, 0, 6);
    acknowledge(worker, 0, 2);
    acknowledge(worker, 3, 1);
    OK(walrus_point_create(temp->log, &point, &failure));
    struct temp_log copy = {.options = temp->options, .disk = memory_disk_clone(temp->disk)};
    walrus_point_release(point);
    struct jobs copied = open_jobs(&copy, 0);
    take_expect(copied.cursor, 6, 0, 2, 1);
    take_expect(copied.cursor, 6, 0, 4, 2);
    close_jobs(&copy, copied);
    memory_disk_destroy(copy.disk);
    close_cursor(worker);
    close_jobs(temp, jobs);
}

static struct jobs reopen(struct temp_log *temp, struct jobs jobs)
{
    close_jobs(temp, jobs);
    return open_jobs(temp, 0);
}

static void make_point(struct temp_log *temp)
{
    struct walrus_point *point = NULL;
    OK(walrus_point_create(temp->log, &point, &failure));
    walrus_point_release(point);
}

static void a_point_leaves_out_what_a_reader_has_just_got(void **state)
{
    const struct walrus_consistency lazy = at_least_once(1000);
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    struct jobs jobs = open_jobs(temp, 0);
    append_job(jobs.topic, NULL, clock_realtime_ns() + HOUR_NS);
    append_keys(jobs.topic, "------");
    struct walrus_cursor *reader = open_cursor(jobs.topic, &lazy);
    take_expect(reader, 1, 0, 1, 1);
    acknowledge(reader, 1, 1);
    OK(walrus_cursor_read(reader, &(struct walrus_read_limits){.max_entries = 5, .max_bytes = 1000}, 0, &entries,
                          &failure));
    assert_int_equal(entries.count, 5);
    make_point(temp);
    struct temp_log killed = {.options = temp->options, .disk = memory_disk_clone(temp->disk)};
    struct jobs left = open_jobs(&killed, 0);
    take_expect(left.cursor, 5, 0, 2, 5);
    close_jobs(&killed, left);
    memory_disk_destroy(killed.disk);
    walrus_entries_free(&entries);
    close_cursor(reader);
    jobs = cut_power(temp, jobs, 1);
    take_none(jobs.cursor);
    close_jobs(temp, jobs);
}

static void a_point_writes_what_an_earlier_one_had_no_space_for(void **state)
{
    const struct walrus_consistency lazy = at_least_once(1000);
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 3);
    struct walrus_cursor *worker = open_cursor(jobs.topic, &lazy);
    take_expect(worker, 3, 0, 0, 3);
    acknowledge(worker, 0, 2);
    fill_disk_without_ballast(temp);
    make_point(temp);
    temp_limit_disk(temp, 0);
    make_point(temp);
    struct temp_log copy = {.options = temp->options, .disk = memory_disk_clone(temp->disk)};
    struct jobs copied = open_jobs(&copy, 0);
    take_expect(copied.cursor, 3, 0, 2, 1);
    close_jobs(&copy, copied);
    memory_disk_destroy(copy.disk);
    close_cursor(worker);
    close_jobs(temp, jobs);
}

/* Appends jobs that are due later, each with its own key and time. */
static void append_later(struct walrus_topic *topic, unsigned count, bool alternates)
{
    char key[16];
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(key, sizeof key, "k%u", i);
        append_job(topic, key, clock_realtime_ns() + HOUR_NS + i);
        if (alternates)
            append_job(topic, NULL, 0);
    }
}

static void finish_jobs(struct jobs jobs, uint64_t first, uint64_t end, uint64_t step)
{
    for (uint64_t job = first; job < end; job += step) {
        take_job(jobs.cursor, NULL, job, 1);
        acknowledge(jobs.cursor, job, 1);
    }
}

static void assert_waiting(struct jobs jobs, uint64_t next, uint64_t later)
{
    uint64_t sequence = 0;
    OK(walrus_cursor_get(jobs.cursor, &sequence, &failure));
    assert_int_equal(sequence, next);
    assert_int_equal(schedule_of(jobs.topic).due_later, later);
}

static void later_jobs_still_wait_after_each_close(void **state)
{
    enum { LATER = 1100, OPENS = 3 };
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    append_later(jobs.topic, LATER, false);
    for (uint64_t job = LATER; job < LATER + OPENS; job++) {
        append_job(jobs.topic, NULL, 0);
        finish_jobs(jobs, job, job + 1, 1);
        jobs = reopen(temp, jobs);
        assert_waiting(jobs, job + 1, LATER);
        assert_in_range(log_groups(temp->log)->queue.end / QUEUE_RECORD_BYTES, LATER, LATER + 20); /* each delay once */
    }
    OK(walrus_cursor_move(jobs.cursor, LATER + OPENS, LATER + OPENS, NULL, &failure));
    jobs = reopen(temp, jobs);
    assert_waiting(jobs, LATER + OPENS, LATER);
    close_jobs(temp, jobs);
}

static void closes_and_points_leave_the_space_for_a_compaction(void **state)
{
    enum { LATER = 100, FIRST = 2 * LATER, EACH_OPEN = 100, END = FIRST + 5 * EACH_OPEN };
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    append_later(jobs.topic, LATER, true);
    append_keyed(jobs.topic, 10, END - FIRST);
    jobs = reopen(temp, jobs);
    fill_disk(temp);
    finish_jobs(jobs, 1, FIRST, 2);
    for (uint64_t job = FIRST; job < END; job += EACH_OPEN) {
        finish_jobs(jobs, job, job + EACH_OPEN, 1);
        make_point(temp);
        jobs = reopen(temp, jobs);
        assert_waiting(jobs, job + EACH_OPEN, LATER);
    }
    close_jobs(temp, jobs);
}

static void a_close_leaves_out_delays_that_would_stop_the_queue(void **state)
{
    enum { LATER = 300, FIRST = 2 * LATER, END = FIRST + 300 };
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    append_later(jobs.topic, LATER, true);
    append_keyed(jobs.topic, 10, END - FIRST);
    fill_disk(temp);
    finish_jobs(jobs, 1, FIRST, 2);
    jobs = reopen(temp, jobs);
    finish_jobs(jobs, FIRST, END, 1);
    close_jobs(temp, jobs);
}

static void many_stored_delays_do_not_stop_a_queue_on_a_full_disk(void **state)
{
    enum { LATER = 1100, END = LATER + 600 };
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    append_later(jobs.topic, LATER, false);
    append_keyed(jobs.topic, 10, END - LATER);
    finish_jobs(jobs, LATER, LATER + 1, 1);
    jobs = reopen(temp, jobs);
    fill_disk(temp);
    finish_jobs(jobs, LATER + 1, END, 1);
    jobs = reopen(temp, jobs);
    assert_waiting(jobs, END, LATER);
    close_jobs(temp, jobs);
}

struct kill {
    unsigned syncs; /* of the call that is under way */
    struct memory_disk *left;
};

/* Only a compaction gives an acknowledgement a second sync. The file then has both copies. */
static void kill_in_compaction(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct kill *kill = context;
    if (kind == MEMORY_DISK_SYNC && ++kill->syncs == 2 && !kill->left)
        kill->left = memory_disk_clone(disk);
}

static void a_kill_in_a_compaction_leaves_the_space_for_the_next(void **state)
{
    enum { LATER = 200, FIRST = 2 * LATER, END = FIRST + 400 };
    struct temp_log *temp = *state;
    struct kill kill = {0};
    struct jobs jobs = open_jobs(temp, 0);
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    append_later(jobs.topic, LATER, true);
    append_keyed(jobs.topic, 10, END - FIRST);
    fill_disk(temp);
    for (uint64_t job = 1; job < FIRST; job += 2) {
        take_expect(jobs.cursor, 1, 0, job, 1);
        acknowledge(jobs.cursor, job, 1);
    }
    memory_disk_knobs(temp->disk)->on_operation_context = &kill;
    memory_disk_knobs(temp->disk)->on_operation = kill_in_compaction;
    uint64_t job = FIRST;
    for (; !kill.left; job++) {
        kill.syncs = 0;
        take_expect(jobs.cursor, 1, 0, job, 1);
        acknowledge(jobs.cursor, job, 1);
    }
    memory_disk_knobs(temp->disk)->on_operation = NULL;
    close_jobs(temp, jobs);
    memory_disk_destroy(temp->disk);
    temp->disk = kill.left;
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    jobs = open_jobs(temp, 0);
    finish_jobs(jobs, job - 1, END, 1);
    close_jobs(temp, jobs);
}

static void count_sync(struct memory_disk *disk, enum memory_disk_kind kind, void *syncs)
{
    (void)disk;
    *(unsigned *)syncs += kind == MEMORY_DISK_SYNC;
}

static void a_small_file_of_an_older_version_works_and_then_grows(void **state)
{
    enum { JOBS = 300, OLD_BYTES = 16384 };
    struct temp_log *temp = *state;
    unsigned syncs = 0;
    struct jobs jobs = open_jobs(temp, 0);
    append_later(jobs.topic, 1, false);
    append_keyed(jobs.topic, 10, JOBS);
    finish_jobs(jobs, 1, 2, 1);
    close_jobs(temp, jobs);
    file_truncate(temp, QUEUE_FILE_NAME, OLD_BYTES);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    jobs = open_jobs(temp, 0);
    memory_disk_knobs(temp->disk)->on_operation_context = &syncs;
    memory_disk_knobs(temp->disk)->on_operation = count_sync;
    finish_jobs(jobs, 2, JOBS, 1);
    memory_disk_knobs(temp->disk)->on_operation = NULL;
    assert_in_range(syncs, JOBS - 2, 2 * JOBS);
    close_jobs(temp, jobs);
    temp_limit_disk(temp, 0);
    jobs = open_jobs(temp, 0);
    assert_true(file_size(temp, QUEUE_FILE_NAME) >= 3 * (uint64_t)OLD_BYTES);
    close_jobs(temp, jobs);
}

static void a_log_that_was_only_read_thaws_on_a_full_disk(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 2);
    take_expect(jobs.cursor, 1, 0, 0, 1);
    acknowledge(jobs.cursor, 0, 1);
    close_jobs(temp, jobs);
    temp->options.access = WALRUS_READ_UNTIL_CHANGED;
    for (int is_full = 1; is_full >= 0; is_full--) {
        if (file_exists(temp, BALLAST_NAME))
            file_remove(temp, BALLAST_NAME);
        temp_limit_disk(temp, is_full ? memory_disk_used_bytes(temp->disk) : 0);
        jobs = open_jobs(temp, 0);
        OK(walrus_cursor_set(jobs.cursor, 2, &failure));
        close_jobs(temp, jobs);
    }
    assert_true(file_size(temp, BALLAST_NAME) > 0);
}

static void an_export_refuses_jobs_that_were_not_loaded(void **state)
{
    struct temp_log *temp = *state;
    void *bytes = NULL;
    size_t size = 0;
    struct jobs jobs = open_jobs(temp, 2);
    take_expect(jobs.cursor, 1, 0, 0, 1);
    jobs.cursor->shared->queue.unloaded_end = 2;
    FAILS(WALRUS_E_NO_MEMORY, walrus_consumers_export(temp->log, &bytes, &size, &failure));
    close_jobs(temp, jobs);
}

/* These are more ranges than one piece of a close or a move has, and more than one pass of a compaction. */
static void many_delays_survive_a_move_and_a_close(void **state)
{
    enum { JOBS = 12000 };
    const struct walrus_consistency lazy = at_least_once(JOBS);
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, JOBS);
    struct walrus_cursor *worker = open_cursor(jobs.topic, &lazy);
    take_expect(worker, JOBS, 0, 0, JOBS);
    for (uint64_t job = 0; job < JOBS; job += 2) {
        OK(retry_after(worker, job, 1, 3600000, &no_settings, NULL, &failure));
        acknowledge(worker, job + 1, 1);
    }
    close_cursor(worker);
    OK(walrus_cursor_move(jobs.cursor, JOBS, JOBS, NULL, &failure));
    for (unsigned opens = 0; opens < 2; opens++) {
        close_jobs(temp, jobs);
        jobs = open_jobs(temp, 1);
        for (uint64_t job = 0; job < JOBS; job++) {
            const struct entry_state found = cursor_state_of(jobs.cursor, job);
            assert_int_equal(found.finished, job % 2 == 1);
            assert_int_equal(found.delayed, job % 2 == 0);
        }
        log_groups(temp->log)->queue.compact_at = 0;
        take_job(jobs.cursor, &no_settings, JOBS + opens, 1);
        acknowledge(jobs.cursor, JOBS + opens, 1);
        jobs.cursor->shared->queue.claims_changed = false; /* so the next open sees only what compaction wrote */
    }
    close_jobs(temp, jobs);
}

static void a_move_without_space_for_its_jobs_changes_nothing(void **state)
{
    enum { LATER = 300, FIRST = 2 * LATER, END = FIRST + 600 };
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    append_later(jobs.topic, LATER, true);
    append_keyed(jobs.topic, 10, END - FIRST);
    finish_jobs(jobs, 1, 2, 1);
    fill_disk_without_ballast(temp);
    for (uint64_t job = 3; job < FIRST; job += 2) {
        take_expect(jobs.cursor, 1, 0, job, 1);
        acknowledge(jobs.cursor, job, 1);
    }
    for (unsigned attempt = 0; attempt < 2; attempt++)
        FAILS(WALRUS_E_NO_SPACE, walrus_cursor_move(jobs.cursor, FIRST, FIRST + 1, NULL, &failure));
    finish_jobs(jobs, FIRST, END, 1);
    jobs = reopen(temp, jobs);
    for (uint64_t job = 0; job < END; job++)
        assert_int_equal(cursor_state_of(jobs.cursor, job).finished, job >= FIRST || job % 2 == 1);
    close_jobs(temp, jobs);
}

static void a_move_on_a_full_disk_keeps_many_later_jobs(void **state)
{
    enum { LATER = 1100, END = LATER + 300 };
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    append_later(jobs.topic, LATER, false);
    append_keyed(jobs.topic, 10, END - LATER);
    fill_disk(temp);
    finish_jobs(jobs, LATER, LATER + 1, 1);
    OK(walrus_cursor_move(jobs.cursor, LATER + 1, LATER + 2, NULL, &failure));
    struct memory_disk *left = memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_LOSES_ALL);
    close_jobs(temp, jobs);
    memory_disk_destroy(temp->disk);
    temp->disk = left;
    temp_limit_disk(temp, memory_disk_used_bytes(left));
    jobs = open_jobs(temp, 0);
    finish_jobs(jobs, LATER + 2, END, 1);
    close_jobs(temp, jobs);
}

static enum walrus_code cancel(struct jobs jobs, uint64_t job)
{
    return walrus_cursor_cancel(jobs.cursor, &(struct walrus_run){job, job + 1}, 1, NULL, &failure);
}

static void the_room_survives_a_power_cut(void **state)
{
    struct temp_log *temp = *state;
    for (unsigned mode = 0; mode < MEMORY_CRASH_MODES; mode++) {
        struct jobs jobs = open_jobs(temp, 3);
        OK(walrus_sync(temp->log, &failure));
        OK(walrus_cursor_set(jobs.cursor, 0, &failure));
        struct temp_log crashed = {.options = temp->options, .disk = memory_disk_crash_as(temp->disk, 1, mode)};
        close_jobs(temp, jobs);
        temp_log_erase(temp);
        temp_limit_disk(&crashed, memory_disk_used_bytes(crashed.disk));
        jobs = open_jobs(&crashed, 0);
        OK(cancel(jobs, 1));
        close_jobs(&crashed, jobs);
        memory_disk_destroy(crashed.disk);
    }
}

static void a_part_of_the_room_is_enough(void **state)
{
    enum { JOBS = 300, REMOVAL_BYTES = 36 << 10 }; /* consumers leave so much of the ballast to trims */
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, JOBS);
    OK(walrus_sync(temp->log, &failure));
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk) + REMOVAL_BYTES + 8192);
    for (uint64_t job = 1; job < JOBS; job++)
        OK(cancel(jobs, job));
    close_jobs(temp, jobs);
}

static void a_producer_leaves_the_room_for_workers_that_come_later(void **state)
{
    static const char payload[4000];
    struct temp_log *temp = *state;
    close_jobs(temp, open_jobs(temp, 1));
    assert_false(file_exists(temp, BALLAST_NAME));
    temp_limit_disk(temp, 2 << 20);
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK) {
        temp_log_open(temp);
        struct walrus_topic *topic = line_topic(temp, "jobs");
        for (unsigned i = 0; code == WALRUS_OK && i < 50; i++)
            code = walrus_append(topic, payload, sizeof payload, 0, NULL, NULL);
        walrus_topic_close(topic);
        temp_log_close(temp);
    }
    assert_int_equal(code, WALRUS_E_NO_SPACE);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    struct jobs jobs = open_jobs(temp, 0);
    OK(cancel(jobs, 1));
    close_jobs(temp, jobs);
}

static void count_write(struct memory_disk *disk, enum memory_disk_kind kind, void *writes)
{
    (void)disk;
    *(unsigned *)writes += kind == MEMORY_DISK_WRITE;
}

static void a_failed_growth_leaves_the_free_space_and_is_seldom_repeated(void **state)
{
    enum { JOBS = 100 };
    struct temp_log *temp = *state;
    unsigned writes = 0;
    struct jobs jobs = open_jobs(temp, JOBS);
    OK(cancel(jobs, 1));
    close_jobs(temp, jobs);
    file_truncate(temp, QUEUE_FILE_NAME, 32768);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk) + 8192);
    jobs = open_jobs(temp, 0);
    memory_disk_knobs(temp->disk)->on_operation_context = &writes;
    memory_disk_knobs(temp->disk)->on_operation = count_write;
    for (uint64_t job = 2; job < JOBS; job++)
        OK(cancel(jobs, job));
    memory_disk_knobs(temp->disk)->on_operation = NULL;
    assert_int_equal(file_size(temp, QUEUE_FILE_NAME), 32768);
    assert_in_range(writes, 2 * (JOBS - 2), JOBS * 5 / 2); /* a cancel writes its mark and its record */
    close_jobs(temp, jobs);
}

static uint64_t due_of(struct jobs jobs, uint64_t job)
{
    const struct outstanding_range *range = outstanding_from(&jobs.cursor->shared->claims.outstanding, job);
    assert_true(outstanding_is_delayed(range));
    return range->lease_end_ns + group_cursor_clock_offset_ns(jobs.cursor->shared->topic->log);
}

/* Job 0 is due in an hour, and job 1 in five. */
static struct jobs open_two_later_jobs(struct temp_log *temp, size_t ready)
{
    struct jobs jobs = open_jobs(temp, 0);
    append_job(jobs.topic, NULL, clock_realtime_ns() + HOUR_NS);
    append_job(jobs.topic, NULL, clock_realtime_ns() + 5 * HOUR_NS);
    append_keyed(jobs.topic, 10, ready + 1);
    finish_jobs(jobs, 2, 3, 1);
    return jobs;
}

static void a_close_restores_the_delays_that_a_compaction_has_joined(void **state)
{
    enum { JOBS = 300 };
    struct temp_log *temp = *state;
    struct jobs jobs = reopen(temp, open_two_later_jobs(temp, JOBS));
    fill_disk(temp);
    for (uint64_t job = 3; job < JOBS; job++)
        OK(cancel(jobs, job));
    temp_limit_disk(temp, 0);
    jobs = reopen(temp, jobs);
    assert_true(due_of(jobs, 1) > clock_realtime_ns() + 4 * HOUR_NS);
    close_jobs(temp, jobs);
}

static void a_close_restores_the_delays_after_a_new_time_has_failed(void **state)
{
    enum { LATER = 1500 };
    struct temp_log *temp = *state;
    struct walrus_run runs[LATER];
    struct jobs jobs = open_jobs(temp, 0);
    append_later(jobs.topic, LATER, false);
    take_none(jobs.cursor);
    jobs = reopen(temp, jobs);
    for (uint64_t job = 0; job < LATER; job++)
        runs[job] = (struct walrus_run){job, job + 1};
    /* Only the first piece of the records finds space. */
    struct queue_file *file = &log_groups(temp->log)->queue;
    OK(walrus_sync(temp->log, &failure));
    file->size = file->end + (uint64_t)1100 * QUEUE_RECORD_BYTES;
    file->compact_at = file->reuse_wait = UINT64_MAX / 2;
    assert_int_equal(file->file->ops->allocate(file->file, 0, file->size), 0);
    fill_disk_without_ballast(temp);
    FAILS(WALRUS_E_NO_SPACE, walrus_cursor_reschedule(jobs.cursor, runs, LATER, 0, NULL, &failure));
    temp_limit_disk(temp, 0);
    jobs = reopen(temp, jobs);
    assert_true(due_of(jobs, 0) > clock_realtime_ns() + HOUR_NS / 2);
    close_jobs(temp, jobs);
}

/* The cursor is made to believe that the system's clock was two hours behind when it last looked. */
static void a_close_follows_a_clock_that_has_jumped_ahead(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_two_later_jobs(temp, 0);
    uint64_t due_ns = clock_realtime_ns() + 5 * HOUR_NS;
    OK(walrus_cursor_reschedule(jobs.cursor, &(struct walrus_run){0, 1}, 1, due_ns, NULL, &failure));
    struct group_cursor *cursor = jobs.cursor->shared;
    close_cursor(jobs.cursor);
    cursor->schedule.clock_offset_ns -= 2 * HOUR_NS;
    walrus_topic_close(jobs.topic);
    temp_log_close(temp);
    jobs = open_jobs(temp, 0);
    for (uint64_t job = 0; job < 2; job++)
        assert_in_range(due_of(jobs, job), due_ns - 5 * HOUR_NS / 2, due_ns - 3 * HOUR_NS / 2);
    close_jobs(temp, jobs);
}

static void a_new_time_for_a_passed_job_creates_the_cursor(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    struct jobs jobs = open_jobs(temp, 5);
    OK(walrus_topic_trim(jobs.topic, 5, &failure));
    append_later(jobs.topic, 1, true);
    const struct walrus_read_limits limits = {.max_entries = 1, .max_bytes = 1000};
    FAILS(WALRUS_E_WOULD_BLOCK, walrus_cursor_read(jobs.cursor, &limits, WALRUS_NONBLOCK, &entries, &failure));
    walrus_entries_free(&entries);
    assert_false(atomic_load(&jobs.cursor->shared->exists));
    assert_int_equal(jobs.cursor->shared->claims.position.sequence, 6);
    OK(walrus_cursor_reschedule(jobs.cursor, &(struct walrus_run){5, 6}, 1, 0, NULL, &failure));
    assert_int_equal(atomic_load(&jobs.cursor->shared->durable_sequence), 5);
    jobs = cut_power(temp, jobs, 1);
    assert_int_equal(queue_of(jobs.topic).missed_entries, 0);
    close_jobs(temp, jobs);
}

static void a_cut_range_keeps_its_stored_delay(void **state)
{
    struct outstanding set = {0};
    const struct outstanding_span span = {0, 3, OFFSET_UNKNOWN, OFFSET_UNKNOWN};
    (void)state;
    assert_true(outstanding_pass_over(&set, &span, NO_KEY, HOUR_NS, false));
    outstanding_mark_later(&set);
    assert_true(outstanding_cut(&set, 1, 2));
    for (uint64_t job = 0; job < 3; job++)
        assert_true(outstanding_from(&set, job)->is_as_loaded);
    outstanding_clear(&set);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(an_ordered_group_finishes_its_jobs_behind_a_later_one),
        LOG_TEST(a_later_job_sets_space_aside_before_any_worker_comes),
        LOG_TEST(a_dead_letter_without_space_stops_only_its_key),
        LOG_TEST(a_point_has_the_acknowledgements_that_were_only_in_memory),
        LOG_TEST(a_point_leaves_out_what_a_reader_has_just_got),
        LOG_TEST(a_point_writes_what_an_earlier_one_had_no_space_for),
        LOG_TEST(later_jobs_still_wait_after_each_close),
        LOG_TEST(closes_and_points_leave_the_space_for_a_compaction),
        LOG_TEST(a_close_leaves_out_delays_that_would_stop_the_queue),
        LOG_TEST(many_stored_delays_do_not_stop_a_queue_on_a_full_disk),
        LOG_TEST(a_kill_in_a_compaction_leaves_the_space_for_the_next),
        LOG_TEST(a_small_file_of_an_older_version_works_and_then_grows),
        LOG_TEST(a_log_that_was_only_read_thaws_on_a_full_disk),
        LOG_TEST(an_export_refuses_jobs_that_were_not_loaded),
        LOG_TEST(many_delays_survive_a_move_and_a_close),
        LOG_TEST(a_move_without_space_for_its_jobs_changes_nothing),
        LOG_TEST(a_move_on_a_full_disk_keeps_many_later_jobs),
        LOG_TEST(the_room_survives_a_power_cut),
        LOG_TEST(a_part_of_the_room_is_enough),
        LOG_TEST(a_producer_leaves_the_room_for_workers_that_come_later),
        LOG_TEST(a_failed_growth_leaves_the_free_space_and_is_seldom_repeated),
        LOG_TEST(a_close_restores_the_delays_that_a_compaction_has_joined),
        LOG_TEST(a_close_restores_the_delays_after_a_new_time_has_failed),
        LOG_TEST(a_close_follows_a_clock_that_has_jumped_ahead),
        LOG_TEST(a_new_time_for_a_passed_job_creates_the_cursor),
        LOG_TEST(a_cut_range_keeps_its_stored_delay),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
