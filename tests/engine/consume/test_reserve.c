/* test_reserve.c - strict reads with WALRUS_RESERVE: what they save, and what a kill or a power cut loses. */
#include "scheduling.h"

#include <pthread.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "format/manifest.h"
#include "store/files/position_file.h"
#include "store/files/rollback.h"
#include <walrus/walrus_backup.h>
#include <walrus/walrus_lines.h>
#include <walrus/walrus_undo.h>
#include "../../support/short_calls.h"

#define ENTRIES 400U
#define READS 100U

/* A reader counts as fast with a long tick, because all its reads are recent, and as slow with a short one. */
static void set_tick(struct walrus_cursor *cursor, uint64_t tick_ns)
{
    pthread_mutex_lock(&cursor->shared->lock);
    cursor->shared->reservation.pace = (struct pace){.tick_ns = tick_ns};
    pthread_mutex_unlock(&cursor->shared->lock);
}

static void read_up_to(struct walrus_cursor *cursor, uint64_t first, uint64_t end)
{
    struct walrus_entries entries = {0};
    for (uint64_t sequence = first; sequence < end; sequence++) {
        OK(walrus_cursor_read(cursor, &one, WALRUS_RESERVE, &entries, &failure));
        assert_int_equal(entries.count, 1);
        assert_int_equal(entries.items[0].sequence, sequence);
    }
    walrus_entries_free(&entries);
}

static struct jobs open_with_worker(struct temp_log *temp, size_t entry_count)
{
    struct jobs jobs = open_jobs(temp, entry_count);
    set_tick(jobs.cursor, UINT64_MAX);
    return jobs;
}

/* Without the log's threads, each read stores its reservation itself, and no pause is noticed. */
static struct jobs open_fast(struct temp_log *temp, size_t entry_count)
{
    memory_disk_knobs(temp->disk)->threads = false;
    return open_with_worker(temp, entry_count);
}

/* Where the cursor stands when the log on `disk` is opened. Destroys the disk. */
static uint64_t position_on(const struct temp_log *temp, struct memory_disk *disk)
{
    struct walrus_log *log = NULL;
    struct walrus_topic *topic = NULL;
    OK(log_open_on(memory_disk_open(disk), &temp->options, &log, &failure));
    if (walrus_topic_open(log, "jobs", 0, NULL, &topic, NULL) != WALRUS_OK) {
        OK(walrus_topic_restore(log, "jobs", 0, NULL, &failure));
        OK(walrus_topic_open(log, "jobs", 0, NULL, &topic, &failure));
    }
    uint64_t position = state_of(topic).sequence;
    walrus_topic_close(topic);
    OK(walrus_close(log, &failure));
    memory_disk_destroy(disk);
    return position;
}

static uint64_t after_kill(const struct temp_log *temp)
{
    return position_on(temp, memory_disk_clone(temp->disk));
}

static uint64_t after_cut(const struct temp_log *temp)
{
    return position_on(temp, memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_LOSES_ALL));
}

/* Has read READS entries, and reserves more. */
static struct jobs open_reserving(struct temp_log *temp)
{
    struct jobs jobs = open_fast(temp, ENTRIES);
    read_up_to(jobs.cursor, 0, READS);
    assert_in_range(after_cut(temp), READS + 2, 2 * READS);
    return jobs;
}

static void a_fast_reader_shares_syncs_within_the_bound(void **state)
{
    struct temp_log *temp = *state;
    const uint64_t end = 3 * (uint64_t)WALRUS_RESERVE_MAX;
    struct jobs jobs = open_fast(temp, 2 * end);
    for (uint64_t at = 0; at < end; at += 1024) {
        read_up_to(jobs.cursor, at, at + 1024);
        assert_int_equal(after_kill(temp), at + 1024);
        assert_in_range(after_cut(temp), at + 1024, at + 1024 + WALRUS_RESERVE_MAX);
    }
    assert_in_range(log_info_of(temp).checkpoints, 1, 50);
    close_cursor(jobs.cursor);
    assert_int_equal(after_cut(temp), end);
    jobs.cursor = NULL;
    close_jobs(temp, jobs);
    assert_false(file_exists(temp, POSITION_FILE_NAME));
}

static void append_joined_lines(struct walrus_topic *topic, size_t count)
{
    constexpr char line[] = "0123456789012345678\n";
    constexpr size_t line_bytes = sizeof line - 1;
    char text[1000 * line_bytes];
    for (size_t at = 0; at < sizeof text; at += line_bytes)
        memcpy(text + at, line, line_bytes);
    for (size_t left = count * line_bytes; left > 0; left -= min_u64(left, sizeof text)) {
        const struct walrus_slice slice = {text, min_u64(left, sizeof text) - 1};
        OK(walrus_append_batch(topic, &slice, 1, WALRUS_LINES, nullptr, &failure));
    }
}

static void read_batch(struct walrus_cursor *cursor, unsigned flags, uint64_t first, size_t count)
{
    const struct walrus_read_limits limits = {.max_bytes = 1 << 20, .max_entries = count};
    struct walrus_entries entries = {};
    OK(walrus_cursor_read(cursor, &limits, flags | WALRUS_RESERVE | WALRUS_LINES, &entries, &failure));
    assert_int_equal(count_entries(&entries), count);
    assert_int_equal(entries.items[0].sequence, first);
    walrus_entries_free(&entries);
}

static void batches_share_syncs_within_the_bound(void **state)
{
    constexpr size_t batch = 300;
    constexpr size_t batches = 60;
    struct temp_log *temp = *state;
    struct jobs jobs = open_fast(temp, 0);
    append_joined_lines(jobs.topic, 2 * batch * batches);
    for (uint64_t at = 0; at < batch * batches; at += batch) {
        read_batch(jobs.cursor, WALRUS_KEEP, at, batch);
        assert_int_equal(after_kill(temp), at + batch);
        assert_in_range(after_cut(temp), at + batch, at + batch + min_u64(at, WALRUS_RESERVE_MAX));
    }
    assert_in_range(log_info_of(temp).checkpoints, 1, batches / 3);
    OK(walrus_cursor_give_back(jobs.cursor, batch * batches - 7, 7, &failure));
    assert_int_equal(after_kill(temp), batch * batches - 7);
    assert_int_equal(after_cut(temp), batch * batches - 7);
    close_jobs(temp, jobs);
}

static void a_batch_that_no_reservation_could_cover_reserves_nothing(void **state)
{
    constexpr size_t batch = WALRUS_RESERVE_MAX + 1;
    struct temp_log *temp = *state;
    struct jobs jobs = open_fast(temp, 0);
    append_joined_lines(jobs.topic, 4 * batch);
    for (uint64_t at = 0; at < 3 * batch; at += batch) {
        read_batch(jobs.cursor, 0, at, batch);
        assert_int_equal(after_cut(temp), at + batch);
    }
    close_jobs(temp, jobs);
}

/* The job lies several pieces of the search ahead. */
static void a_job_for_later_among_joined_lines_is_never_reserved(void **state)
{
    constexpr size_t later = 7500;
    struct temp_log *temp = *state;
    struct jobs jobs = open_fast(temp, 0);
    append_joined_lines(jobs.topic, later);
    append_job(jobs.topic, nullptr, clock_realtime_ns() + HOUR_NS);
    append_joined_lines(jobs.topic, later);
    read_batch(jobs.cursor, 0, 0, 1); /* creates the cursor */
    read_batch(jobs.cursor, 0, 1, WALRUS_RESERVE_MAX);
    read_batch(jobs.cursor, 0, 1 + WALRUS_RESERVE_MAX, 10);
    assert_int_equal(after_cut(temp), later);
    close_jobs(temp, jobs);
}

static void several_entries_at_hand_keep_each_guarantee(void **state)
{
    constexpr uint64_t interval = 16;
    static const size_t sizes[] = {2, 2, 15, 1, 3, interval, 2};
    const struct walrus_consistency lazy = at_least_once(interval);
    struct temp_log *temp = *state;
    struct walrus_entries entries = {};
    for (unsigned is_strict = 0; is_strict < 2; is_strict++) {
        struct jobs jobs = open_fast(temp, ENTRIES);
        append_job(jobs.topic, nullptr, clock_realtime_ns() + HOUR_NS);
        struct walrus_cursor *cursor = open_cursor(jobs.topic, is_strict ? &strict : &lazy);
        unsigned batches_at_hand = 0;
        for (uint64_t at = 0, round = 0; at < ENTRIES; round++) {
            const struct walrus_read_limits few = {.max_bytes = 8000,
                                                   .max_entries = sizes[round % (sizeof sizes / sizeof *sizes)]};
            if (walrus_cursor_read(cursor, &few, WALRUS_RESERVE | WALRUS_AT_HAND, &entries, nullptr) == WALRUS_OK)
                batches_at_hand += entries.count > 1;
            else
                OK(walrus_cursor_read(cursor, &few, WALRUS_RESERVE, &entries, &failure));
            assert_int_equal(entries.items[0].sequence, at);
            assert_in_range(entries.count, 1, min_u64(few.max_entries, ENTRIES - at));
            at += entries.count;
            if (is_strict)
                assert_int_equal(after_kill(temp), at);
            else
                assert_in_range(after_cut(temp), at - min_u64(at, interval), at - entries.count);
        }
        assert_in_range(batches_at_hand, 5, ENTRIES);
        close_cursor(cursor);
        close_jobs(temp, jobs);
        temp_log_erase(temp);
    }
    walrus_entries_free(&entries);
}

static void a_slow_or_short_reader_reserves_nothing(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_fast(temp, ENTRIES);
    for (uint64_t at = 0; at < 3 * (uint64_t)RESERVE_MIN_ENTRIES; at += RESERVE_MIN_ENTRIES) {
        read_up_to(jobs.cursor, at, at + RESERVE_MIN_ENTRIES);
        close_cursor(jobs.cursor);
        jobs.cursor = open_cursor(jobs.topic, &strict);
    }
    set_tick(jobs.cursor, 1);
    read_up_to(jobs.cursor, 3 * (uint64_t)RESERVE_MIN_ENTRIES, READS);
    assert_int_equal(after_cut(temp), READS);
    assert_false(file_exists(temp, POSITION_FILE_NAME));
    close_jobs(temp, jobs);
}

static void a_pause_writes_the_position_back(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_with_worker(temp, ENTRIES);
    read_up_to(jobs.cursor, 0, READS);
    EVENTUALLY(after_cut(temp) > READS);
    set_tick(jobs.cursor, 1);
    EVENTUALLY(after_cut(temp) == READS);
    read_up_to(jobs.cursor, READS, READS + 1);
    close_jobs(temp, jobs);
}

static void other_consumers_get_the_entries_and_keep_their_guarantees(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_consistency lazy = at_least_once(1000);
    for (unsigned way = 0; way < 4; way++) {
        struct jobs jobs = open_reserving(temp);
        struct walrus_cursor *other = open_cursor(jobs.topic, way == 1 ? &lazy : &strict);
        if (way < 2)
            read_expect(other, 1, READS, 1);
        else if (way == 2)
            take_expect(other, 1, 0, READS, 1);
        else
            OK(walrus_cursor_claim(other, READS, 1, 0, &failure));
        assert_int_equal(after_cut(temp), way == 0 ? READS + 1 : READS);
        read_up_to(jobs.cursor, READS + 1, READS + 5);
        if (way >= 2)
            assert_int_equal(after_cut(temp), READS);
        close_cursor(other);
        close_jobs(temp, jobs);
        temp_log_erase(temp);
    }
}

static void reports_and_retention_see_the_exact_position(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_reserving(temp);
    struct walrus_cursor_info info = state_of(jobs.topic);
    uint64_t consumed = 0;
    assert_int_equal(info.sequence, READS);
    assert_int_equal(info.durable_sequence, READS);
    assert_int_equal(info.lag_entries, ENTRIES - READS);
    pthread_mutex_lock(&jobs.topic->lock);
    assert_true(topic_consumed_locked(jobs.topic, &consumed));
    pthread_mutex_unlock(&jobs.topic->lock);
    assert_int_equal(consumed, READS);
    close_jobs(temp, jobs);
}

static void a_point_has_the_exact_position(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_reserving(temp);
    struct walrus_point *point = NULL;
    struct manifest manifest;
    struct cursor_slot slot;
    OK(walrus_point_create(temp->log, &point, &failure));
    OK(rollback_decode(walrus_point_manifest(point), &manifest, &failure));
    assert_string_equal(manifest.files[1].name, "cursors");
    const uint64_t number = jobs.cursor->shared->slot;
    cursor_slot_decode(manifest.files[1].bytes + cursor_slot_place(number), manifest.log_id, number, &slot);
    assert_int_equal(slot.state, CURSOR_SLOT_VALID);
    assert_int_equal(slot.record.sequence, READS);
    manifest_free(&manifest);
    walrus_point_release(point);
    close_jobs(temp, jobs);
}

static void a_move_ends_the_reservation(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_reserving(temp);
    const uint64_t targets[] = {READS, READS + 10, 3, ENTRIES - 20};
    for (size_t i = 0; i < sizeof targets / sizeof *targets; i++) {
        OK(walrus_cursor_set(jobs.cursor, targets[i], &failure));
        assert_int_equal(after_kill(temp), targets[i]);
        assert_int_equal(after_cut(temp), targets[i]);
        read_up_to(jobs.cursor, targets[i], targets[i] + 2);
        assert_int_equal(after_kill(temp), targets[i] + 2);
        assert_in_range(after_cut(temp), targets[i] + 3, ENTRIES);
    }
    close_jobs(temp, jobs);
}

static void a_job_for_later_is_never_reserved(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_fast(temp, READS + 5);
    append_job(jobs.topic, NULL, clock_realtime_ns() + HOUR_NS);
    append_keyed(jobs.topic, 10, ENTRIES);
    read_up_to(jobs.cursor, 0, READS);
    assert_int_equal(after_cut(temp), READS + 5);
    read_up_to(jobs.cursor, READS, READS + 5);
    read_up_to(jobs.cursor, READS + 6, READS + 50);
    assert_int_equal(after_cut(temp), READS + 5);
    close_jobs(temp, jobs);
}

static void the_entries_before_a_steered_job_share_syncs(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_run steered = {READS, READS + 1};
    for (unsigned cancels = 0; cancels < 2; cancels++) {
        struct jobs jobs = open_fast(temp, ENTRIES);
        if (cancels)
            OK(walrus_cursor_cancel(jobs.cursor, &steered, 1, NULL, &failure));
        else
            OK(walrus_cursor_reschedule(jobs.cursor, &steered, 1, clock_realtime_ns() + (UINT64_C(1) << 45), NULL,
                                        &failure));
        read_up_to(jobs.cursor, 0, READS - 2);
        assert_in_range(log_info_of(temp).checkpoints, 1, READS / 2);
        assert_int_equal(after_kill(temp), READS - 2);
        assert_int_equal(after_cut(temp), READS + 1); /* that job is finished or delayed */
        read_up_to(jobs.cursor, READS - 2, READS);
        assert_int_equal(state_of(jobs.topic).lag_entries, ENTRIES - READS - cancels);
        read_up_to(jobs.cursor, READS + 1, READS + 2);
        close_jobs(temp, jobs);
        temp_log_erase(temp);
    }
}

static void a_job_that_was_delivered_is_never_reserved(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_fast(temp, ENTRIES);
    OK(walrus_cursor_cancel(jobs.cursor, &(struct walrus_run){ENTRIES - 1, ENTRIES}, 1, NULL, &failure));
    take_expect(jobs.cursor, READS, 0, 0, READS);
    OK(walrus_cursor_release(jobs.cursor, 0, READS, &failure));
    read_up_to(jobs.cursor, 0, READS - 2);
    assert_int_equal(after_cut(temp), READS - 2);
    struct walrus_cursor *worker = NULL;
    OK(walrus_cursor_open(jobs.topic, NULL, NULL, &worker, &failure));
    take_expect(worker, READS, 0, READS - 2, READS);
    OK(walrus_cursor_close(worker, &failure));
    read_up_to(jobs.cursor, READS - 2, READS + 50);
    assert_int_equal(after_cut(temp), READS + 50);
    close_jobs(temp, jobs);
}

static void released_jobs_are_not_reserved_after_an_open(void **state)
{
    struct temp_log *temp = *state;
    const uint64_t last = ENTRIES - READS;
    struct jobs jobs = open_fast(temp, ENTRIES);
    take_expect(jobs.cursor, last + 1, 0, 0, last + 1);
    OK(walrus_cursor_acknowledge(jobs.cursor, last, 1, &failure));
    OK(walrus_cursor_release(jobs.cursor, 0, last, &failure));
    close_jobs(temp, jobs);
    jobs = open_fast(temp, 0);
    read_up_to(jobs.cursor, 0, READS);
    assert_int_equal(after_cut(temp), READS);
    close_jobs(temp, jobs);
}

static void a_claimed_job_that_came_back_is_never_reserved(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_cursor *worker = NULL;
    struct jobs jobs = open_fast(temp, ENTRIES);
    OK(walrus_cursor_cancel(jobs.cursor, &(struct walrus_run){ENTRIES - 1, ENTRIES}, 1, NULL, &failure));
    OK(walrus_cursor_open(jobs.topic, NULL, NULL, &worker, &failure));
    OK(walrus_cursor_claim(worker, READS, 1, 0, &failure));
    OK(walrus_cursor_close(worker, &failure));
    read_up_to(jobs.cursor, 0, READS - 2);
    assert_in_range(after_cut(temp), READS - 2, READS);
    close_jobs(temp, jobs);
}

static void a_job_that_was_made_due_is_never_reserved(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_fast(temp, ENTRIES);
    OK(walrus_cursor_reschedule(jobs.cursor, &(struct walrus_run){0, ENTRIES / 2}, 1, 0, NULL, &failure));
    read_up_to(jobs.cursor, 0, READS);
    assert_int_equal(after_cut(temp), READS);
    close_jobs(temp, jobs);
}

static void a_later_cancel_does_not_make_released_jobs_new(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_fast(temp, ENTRIES);
    take_expect(jobs.cursor, ENTRIES / 2, 0, 0, ENTRIES / 2);
    OK(walrus_cursor_release(jobs.cursor, 0, ENTRIES / 2, &failure));
    OK(walrus_cursor_cancel(jobs.cursor, &(struct walrus_run){ENTRIES - 1, ENTRIES}, 1, NULL, &failure));
    read_up_to(jobs.cursor, 0, READS);
    assert_int_equal(after_cut(temp), READS);
    read_up_to(jobs.cursor, READS, ENTRIES - READS);
    assert_in_range(after_cut(temp), ENTRIES - READS + 2, ENTRIES);
    close_jobs(temp, jobs);
}

static void entries_that_went_back_without_a_delivery_are_never_reserved(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_read_limits limits = {.max_bytes = 1 << 20, .max_entries = ENTRIES / 2};
    struct walrus_entries entries = {0};
    struct jobs jobs = open_fast(temp, ENTRIES);
    OK(walrus_cursor_read(jobs.cursor, &limits, WALRUS_KEEP, &entries, &failure));
    OK(walrus_cursor_give_back(jobs.cursor, 0, ENTRIES / 2, &failure));
    walrus_entries_free(&entries);
    read_up_to(jobs.cursor, 0, READS);
    assert_int_equal(after_cut(temp), READS);
    read_up_to(jobs.cursor, READS, ENTRIES - READS);
    assert_in_range(after_cut(temp), ENTRIES - READS + 2, ENTRIES);
    close_jobs(temp, jobs);
}

static void an_ordered_group_reserves_nothing(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_reserving(temp);
    OK(group_set_ordered(temp->log, "default", true, &failure));
    read_up_to(jobs.cursor, READS, READS + 3);
    assert_int_equal(after_cut(temp), READS + 3);
    close_jobs(temp, jobs);
}

static void a_deleted_topic_comes_back_with_the_exact_position(void **state)
{
    struct temp_log *temp = *state;
    bool restorable = false;
    struct jobs jobs = open_reserving(temp);
    OK(walrus_undo_configure(temp->log, &(struct walrus_undo_settings){3600000, 1 << 20}, &failure));
    OK(walrus_topic_unlink(temp->log, "jobs", &restorable, &failure));
    assert_true(restorable);
    assert_int_equal(after_kill(temp), READS);
    close_cursor(jobs.cursor);
    jobs.cursor = NULL;
    assert_int_equal(after_cut(temp), READS);
    close_jobs(temp, jobs);
}

static void on_a_full_disk_each_read_syncs(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_fast(temp, ENTRIES);
    read_up_to(jobs.cursor, 0, 1);
    memory_disk_knobs(temp->disk)->capacity_bytes = 1;
    read_up_to(jobs.cursor, 1, READS);
    memory_disk_knobs(temp->disk)->capacity_bytes = 0;
    assert_int_equal(after_kill(temp), READS);
    assert_int_equal(after_cut(temp), READS);
    close_jobs(temp, jobs);
}

/* The writes are those of the position file and of the next reservation. */
static void a_failed_write_loses_nothing(void **state)
{
    struct temp_log *temp = *state;
    for (uint64_t nth = 1; nth <= 40; nth++) {
        struct jobs jobs = open_fast(temp, ENTRIES);
        read_up_to(jobs.cursor, 0, 2 * (uint64_t)RESERVE_MIN_ENTRIES);
        memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, nth, ENOSPC, MEMORY_FAULT_ONCE);
        uint64_t at = 2 * (uint64_t)RESERVE_MIN_ENTRIES;
        for (uint64_t hits = memory_disk_fault_hits(temp->disk, MEMORY_DISK_WRITE);
             memory_disk_fault_hits(temp->disk, MEMORY_DISK_WRITE) == hits; at++)
            read_up_to(jobs.cursor, at, at + 1);
        assert_int_equal(after_kill(temp), at);
        assert_int_equal(after_cut(temp), at);
        close_jobs(temp, jobs);
        temp_log_erase(temp);
    }
}

#define THREADS 4U
#define SHARED_ENTRIES 20000U

struct race {
    struct walrus_topic *topic;
    _Atomic uint8_t deliveries[SHARED_ENTRIES];
    _Atomic unsigned started;
};

/* The first thread also takes a job now and then, which ends the reservation. */
static void *consume_some(void *context)
{
    struct race *race = context;
    struct walrus_cursor *cursor = NULL;
    struct walrus_entries entries = {0};
    bool takes = atomic_fetch_add(&race->started, 1) == 0;
    REQUIRE(walrus_cursor_open(race->topic, NULL, &strict, &cursor, NULL) == WALRUS_OK);
    for (unsigned round = 0; round == 0 || entries.count > 0; round++) {
        bool is_job = takes && round % 200 == 0;
        REQUIRE((is_job ? walrus_cursor_take(cursor, &one, 0, 0, &entries, NULL)
                        : walrus_cursor_read(cursor, &one, WALRUS_RESERVE, &entries, NULL)) == WALRUS_OK);
        if (entries.count > 0)
            race->deliveries[entries.items[0].sequence]++;
        if (entries.count > 0 && is_job)
            REQUIRE(walrus_cursor_acknowledge(cursor, entries.items[0].sequence, 1, NULL) == WALRUS_OK);
    }
    REQUIRE(walrus_cursor_close(cursor, NULL) == WALRUS_OK);
    walrus_entries_free(&entries);
    return NULL;
}

static void concurrent_readers_get_each_entry_once(void **state)
{
    static struct race race;
    struct temp_log *temp = *state;
    pthread_t threads[THREADS];
    struct jobs jobs = open_with_worker(temp, SHARED_ENTRIES);
    race.topic = jobs.topic;
    for (unsigned i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, consume_some, &race), 0);
    for (unsigned i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    for (unsigned i = 0; i < SHARED_ENTRIES; i++)
        assert_int_equal(race.deliveries[i], 1);
    assert_int_equal(after_cut(temp), SHARED_ENTRIES);
    close_jobs(temp, jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_fast_reader_shares_syncs_within_the_bound),
        LOG_TEST(batches_share_syncs_within_the_bound),
        LOG_TEST(a_batch_that_no_reservation_could_cover_reserves_nothing),
        LOG_TEST(a_job_for_later_among_joined_lines_is_never_reserved),
        LOG_TEST(several_entries_at_hand_keep_each_guarantee),
        LOG_TEST(a_slow_or_short_reader_reserves_nothing),
        LOG_TEST(a_pause_writes_the_position_back),
        LOG_TEST(other_consumers_get_the_entries_and_keep_their_guarantees),
        LOG_TEST(reports_and_retention_see_the_exact_position),
        LOG_TEST(a_point_has_the_exact_position),
        LOG_TEST(a_move_ends_the_reservation),
        LOG_TEST(a_job_for_later_is_never_reserved),
        LOG_TEST(the_entries_before_a_steered_job_share_syncs),
        LOG_TEST(a_job_that_was_delivered_is_never_reserved),
        LOG_TEST(released_jobs_are_not_reserved_after_an_open),
        LOG_TEST(a_claimed_job_that_came_back_is_never_reserved),
        LOG_TEST(a_job_that_was_made_due_is_never_reserved),
        LOG_TEST(a_later_cancel_does_not_make_released_jobs_new),
        LOG_TEST(entries_that_went_back_without_a_delivery_are_never_reserved),
        LOG_TEST(an_ordered_group_reserves_nothing),
        LOG_TEST(a_deleted_topic_comes_back_with_the_exact_position),
        LOG_TEST(on_a_full_disk_each_read_syncs),
        LOG_TEST(a_failed_write_loses_nothing),
        LOG_TEST(concurrent_readers_get_each_entry_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
