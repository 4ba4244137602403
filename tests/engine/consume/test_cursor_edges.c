/* test_cursor_edges.c - calls on a cursor in rare states: mixed rounds, deleted groups, reservations and long ranges.
 */
#include <walrus/walrus_broker.h>
#include <walrus/walrus_jobs.h>
#include <walrus/walrus_once.h>

#include "../sweeps/allocation_faults.h"
#include "quiet_jobs.h"

#include "store/consume/ack_commit.h"
#include "store/consume/cursor_states.h"
#include "store/consume/schedule.h"
#include "../../support/short_calls.h"

static void take_fails(struct walrus_cursor *cursor, unsigned flags, enum walrus_code code)
{
    struct walrus_entries entries = {0};
    FAILS(code, walrus_cursor_take(cursor, &one, flags, 0, &entries, &failure));
    assert_int_equal(entries.count, 0);
    walrus_entries_free(&entries);
}

static void damage(struct temp_log *temp, size_t length, uint64_t sequence)
{
    const char *segment = "segment-0000000000000001";
    uint8_t payload[200];
    payload_fill(payload, length, sequence);
    file_flip(temp, segment, file_find(temp, segment, payload, length) + 2, 1);
}

/* ---- rounds ---- */

enum answer { STRICT, LAZY, NOT_HELD, WITH_RESULT, ANSWERS };

#define WORKERS 3U

static const struct walrus_result result = {.topic = "results", .payload = {"done", 4}};

/* Each digit of `mix` is the answer of one worker. All answers go into one round. */
static void answer_together(struct temp_log *temp, struct jobs jobs, unsigned mix)
{
    const struct walrus_consistency lazy = at_least_once(10);
    struct walrus_topic *results = line_topic(temp, "results");
    uint64_t first = info_of(jobs.topic).next_sequence, result_count = info_of(results).next_sequence;
    struct walrus_cursor *workers[WORKERS];
    enum answer answers[WORKERS];
    append_keyed(jobs.topic, 10, WORKERS);
    for (unsigned i = 0; i < WORKERS; i++, mix /= ANSWERS) {
        answers[i] = mix % ANSWERS;
        workers[i] = open_cursor(jobs.topic, answers[i] == LAZY ? &lazy : &strict);
        take_expect(answers[i] == NOT_HELD ? jobs.cursor : workers[i], 1, 0, first + i, 1);
    }
    for (unsigned i = 0; i < WORKERS; i++) {
        const struct walrus_run run = {first + i, first + i + 1};
        if (answers[i] == WITH_RESULT)
            OK(walrus_cursor_finish_start(workers[i], run, &result, 1, &failure));
        else
            OK(ack_commit(&(struct ack_request){workers[i], run.first, 1}, ACK_START, &failure));
    }
    for (unsigned i = 0; i < WORKERS; i++) {
        const struct walrus_run run = {first + i, first + i + 1};
        result_count += answers[i] == WITH_RESULT;
        if (answers[i] == WITH_RESULT)
            OK(walrus_cursor_finish(workers[i], &run, 1, &result, 1, &failure));
        else
            FAILS(answers[i] == NOT_HELD ? WALRUS_E_RANGE : WALRUS_OK,
                  walrus_cursor_acknowledge(workers[i], run.first, 1, &failure));
    }
    for (unsigned i = 0; i < WORKERS; i++) {
        if (answers[i] == NOT_HELD)
            acknowledge(jobs.cursor, first + i, 1); /* its holder still has it */
        close_cursor(workers[i]);
    }
    assert_int_equal(state_of(jobs.topic).lag_entries, 0);
    assert_int_equal(info_of(results).next_sequence, result_count);
    walrus_topic_close(results);
}

static void each_answer_of_a_mixed_round_has_its_own_outcome(void **state)
{
    struct jobs jobs = open_quiet(*state, 0);
    for (unsigned mix = 0; mix < ANSWERS * ANSWERS * ANSWERS; mix++)
        answer_together(*state, jobs, mix);
    jobs = cut_power(*state, jobs, 1);
    take_none(jobs.cursor);
    close_jobs(*state, jobs);
}

static void an_acknowledgement_must_match_what_is_held(void **state)
{
    struct jobs jobs = open_quiet(*state, 6);
    take_expect(jobs.cursor, 6, 0, 0, 6);
    acknowledge(jobs.cursor, 1, 1);
    refused(jobs.cursor, 1, 2);
    OK(start_acknowledging(jobs.cursor, 3, 1, &failure));
    FAILS(WALRUS_E_RANGE, walrus_cursor_acknowledge(jobs.cursor, 3, 2, &failure)); /* the started one came first */
    acknowledge(jobs.cursor, 3, 1);
    jobs = cut_power(*state, jobs, 1);
    take_expect(jobs.cursor, 6, 0, 0, 1);
    take_expect(jobs.cursor, 6, 0, 2, 1);
    take_expect(jobs.cursor, 6, 0, 4, 2);
    close_jobs(*state, jobs);
}

static void a_close_drops_a_started_acknowledgement_of_a_foreign_job(void **state)
{
    struct jobs jobs = open_quiet(*state, 1);
    struct walrus_cursor *other = open_cursor(jobs.topic, &strict);
    take_expect(jobs.cursor, 1, 0, 0, 1);
    OK(start_acknowledging(other, 0, 1, &failure));
    close_cursor(other);
    acknowledge(jobs.cursor, 0, 1);
    close_jobs(*state, jobs);
}

/* ---- refusals ---- */

static void every_call_says_that_the_group_is_deleted(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_quiet(temp, 4);
    struct walrus_cursor *cursor = NULL;
    uint64_t missed = 0;
    uint32_t deliveries = 0;
    OK(walrus_group_create(temp->log, "gone", NULL, &failure));
    OK(walrus_cursor_open(jobs.topic, "gone", &strict, &cursor, &failure));
    take_expect(cursor, 2, 0, 0, 2);
    OK(walrus_topic_trim(jobs.topic, 1, &failure));
    OK(walrus_group_delete(temp->log, "gone", &failure));
    FAILS(WALRUS_E_DELETED, walrus_cursor_claim(cursor, 2, 1, 0, &failure));
    FAILS(WALRUS_E_DELETED, walrus_cursor_deliveries(cursor, 1, &deliveries, &failure));
    FAILS(WALRUS_E_DELETED, walrus_cursor_find_run(cursor, WALRUS_RUN_HELD, 0, &(struct walrus_run){0}, &failure));
    FAILS(WALRUS_E_DELETED, walrus_cursor_extend(cursor, 1, 1, HOUR_MS, &failure));
    FAILS(WALRUS_E_DELETED, walrus_cursor_missed(cursor, &missed, &failure));
    FAILS(WALRUS_E_DELETED, walrus_cursor_count_missed(cursor, &missed, &failure));
    FAILS(WALRUS_E_NOT_FOUND,
          walrus_cursor_find(jobs.topic, "gone", NULL,
                             &(struct walrus_cursor_parts){.backlog = &(struct walrus_backlog_info){0}}, &failure));
    FAILS(WALRUS_E_NOT_FOUND,
          walrus_cursor_find(jobs.topic, "gone", NULL,
                             &(struct walrus_cursor_parts){.activity = &(struct walrus_activity_info){0}}, &failure));
    close_cursor(cursor);
    take_expect(jobs.cursor, 4, 0, 1, 3);
    close_jobs(temp, jobs);
}

static void a_reserved_group_admits_no_consumer(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_quiet(temp, 1);
    close_cursor(jobs.cursor);
    OK(walrus_group_reserve(temp->log, "default", 0, HOUR_MS, &failure));
    FAILS(WALRUS_E_BUSY, walrus_cursor_open(jobs.topic, NULL, &strict, &jobs.cursor, &failure));
    OK(walrus_group_reserve(temp->log, "default", 0, 0, &failure));
    jobs.cursor = open_cursor(jobs.topic, &strict);
    take_expect(jobs.cursor, 1, 0, 0, 1);
    close_jobs(temp, jobs);
}

static void a_claim_outside_the_topic_takes_nothing(void **state)
{
    struct jobs jobs = open_quiet(*state, 4);
    FAILS(WALRUS_E_RANGE, walrus_cursor_claim(jobs.cursor, 5, 1, 0, &failure));
    FAILS(WALRUS_E_RANGE, walrus_cursor_claim(jobs.cursor, 3, 2, 0, &failure));
    take_expect(jobs.cursor, 9, 0, 0, 4);
    close_jobs(*state, jobs);
}

static void a_take_at_hand_leaves_special_cases_to_a_full_take(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_quiet(temp, 6);
    append_job(jobs.topic, NULL, in_an_hour_ns());
    append_keyed(jobs.topic, 10, 1);
    take_expect(jobs.cursor, 1, 0, 0, 1); /* this reads the others ahead */
    OK(group_set_paused(temp->log, NULL, true, &failure));
    take_fails(jobs.cursor, WALRUS_AT_HAND, WALRUS_E_WOULD_BLOCK);
    OK(group_set_paused(temp->log, NULL, false, &failure));
    OK(group_set_backoff(temp->log, NULL, HOUR_MS, &failure));
    take_fails(jobs.cursor, WALRUS_AT_HAND, WALRUS_E_WOULD_BLOCK);
    OK(group_set_backoff(temp->log, NULL, 0, &failure));
    OK(walrus_topic_trim(jobs.topic, 2, &failure));
    take_fails(jobs.cursor, WALRUS_AT_HAND, WALRUS_E_WOULD_BLOCK);
    take_expect(jobs.cursor, 1, 0, 2, 1);
    take_fails(jobs.cursor, WALRUS_AT_HAND, WALRUS_E_WOULD_BLOCK); /* nobody was told of the missed entries yet */
    for (uint64_t sequence = 3; sequence < 6; sequence++)
        take_expect(jobs.cursor, 1, 0, sequence, 1);
    take_fails(jobs.cursor, WALRUS_AT_HAND, WALRUS_E_WOULD_BLOCK); /* the next one is not due */
    take_expect(jobs.cursor, 1, 0, 7, 1);
    take_fails(jobs.cursor, WALRUS_AT_HAND, WALRUS_E_WOULD_BLOCK);
    close_jobs(temp, jobs);
}

/* Appends a job, which the cursor must get at hand, unless the machine has stalled until the job is no longer fresh. */
static void append_and_take_at_hand(struct jobs jobs, uint64_t sequence)
{
    struct walrus_entries entries = {};
    const uint64_t began_ns = clock_realtime_ns();
    append_job(jobs.topic, nullptr, 0);
    if (walrus_cursor_take(jobs.cursor, &one, WALRUS_AT_HAND, 0, &entries, &failure) == WALRUS_OK) {
        assert_int_equal(entries.count, 1);
        assert_int_equal(entries.items[0].sequence, sequence);
        assert_true(payload_is(entries.items[0].data, entries.items[0].length, sequence));
    } else {
        assert_true(clock_realtime_ns() - began_ns >= 1000 * MS_NS);
        take_expect(jobs.cursor, 1, 0, sequence, 1);
    }
    walrus_entries_free(&entries);
}

static void only_a_small_fresh_job_that_is_due_is_at_hand(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_quiet(temp, 1);
    take_expect(jobs.cursor, 1, 0, 0, 1);
    for (uint64_t sequence = 1; sequence < 5; sequence++)
        append_and_take_at_hand(jobs, sequence);
    take_fails(jobs.cursor, WALRUS_AT_HAND, WALRUS_E_WOULD_BLOCK);

    append_job(jobs.topic, nullptr, 0);
    jobs.topic->visible.time_ns -= HOUR_NS;
    take_fails(jobs.cursor, WALRUS_AT_HAND, WALRUS_E_WOULD_BLOCK);
    take_expect(jobs.cursor, 1, 0, 5, 1);

    OK(append_with(jobs.topic, metadata_of(nullptr, 0), 100'000, &failure));
    take_fails(jobs.cursor, WALRUS_AT_HAND, WALRUS_E_WOULD_BLOCK);
    take_expect(jobs.cursor, 1, 0, 6, 1);

    append_job(jobs.topic, nullptr, in_an_hour_ns());
    take_fails(jobs.cursor, WALRUS_AT_HAND, WALRUS_E_WOULD_BLOCK);
    take_none(jobs.cursor);
    close_jobs(temp, jobs);
}

static void a_read_past_a_later_job_does_not_block(void **state)
{
    const struct walrus_consistency lazy = at_least_once(2);
    struct jobs jobs = open_quiet(*state, 0);
    struct walrus_entries entries = {0};
    OK(walrus_cursor_read(jobs.cursor, &one, WALRUS_KEEP, &entries, &failure));
    assert_int_equal(entries.count, 0);
    refused(jobs.cursor, 0, 1); /* nothing is kept */
    append_job(jobs.topic, NULL, in_an_hour_ns());
    append_keyed(jobs.topic, 10, 4);
    struct walrus_cursor *cursor = open_cursor(jobs.topic, &lazy);
    read_expect(cursor, 2, 1, 2);
    FAILS(WALRUS_E_WOULD_BLOCK, walrus_cursor_read(cursor, &one, WALRUS_NONBLOCK, &entries, &failure));
    read_expect(cursor, 2, 3, 2);
    walrus_entries_free(&entries);
    close_cursor(cursor);
    close_jobs(*state, jobs);
}

static void a_first_read_keeps_a_job_that_is_not_due(void **state)
{
    struct jobs jobs = open_quiet(*state, 0);
    append_job(jobs.topic, NULL, in_an_hour_ns());
    read_expect(jobs.cursor, 1, 0, 0);
    jobs = cut_power(*state, jobs, 1);
    assert_int_equal(state_of(jobs.topic).lag_entries, 1);
    close_jobs(*state, jobs);
}

static void one_read_passes_thousands_of_later_jobs(void **state)
{
    enum { LATER = SEARCH_ENTRIES_MAX + 1 };
    struct jobs jobs = open_quiet(*state, 0);
    const uint64_t due_ns = in_an_hour_ns();
    for (unsigned i = 0; i < LATER; i++)
        append_job(jobs.topic, NULL, due_ns);
    append_keyed(jobs.topic, 10, 1);
    read_expect(jobs.cursor, 1, LATER, 1);
    assert_int_equal(schedule_of(jobs.topic).due_later, LATER);
    close_jobs(*state, jobs);
}

static void a_replica_reads_without_blocking_and_stores_the_step_later(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_consistency lazy = at_least_once(10);
    struct walrus_entries entries = {0};
    OK(log_open_replica_on(memory_disk_open(temp->disk), &temp->options, &temp->log, &failure));
    walrus_replica_set_level(temp->log, 5);
    struct jobs jobs = open_jobs(temp, 2);
    struct walrus_cursor *cursor = open_cursor(jobs.topic, &lazy);
    read_expect(cursor, 1, 0, 1);
    for (size_t count = 2; count-- > 0;) {
        OK(walrus_cursor_read(cursor, &one, WALRUS_NONBLOCK, &entries, &failure));
        assert_int_equal(entries.count, count);
    }
    assert_int_equal(durable(jobs.topic), 0);
    read_expect(cursor, 1, 2, 0);
    assert_int_equal(durable(jobs.topic), 2);
    walrus_entries_free(&entries);
    close_cursor(cursor);
    close_jobs(temp, jobs);
}

/* ---- reservations ---- */

static void no_job_is_held_until_the_reservation_has_ended(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_quiet(temp, 200);
    read_and_reserve(jobs.cursor);
    take_fails(jobs.cursor, WALRUS_NONBLOCK, WALRUS_E_WOULD_BLOCK);
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_IO, walrus_cursor_claim(jobs.cursor, RESERVED_READS, 1, 0, &failure));
    assert_int_equal(state_of(jobs.topic).taken_entries, 0);
    OK(walrus_cursor_claim(jobs.cursor, RESERVED_READS, 1, 0, &failure));
    jobs = cut_power(temp, jobs, 1);
    take_expect(jobs.cursor, 1, 0, RESERVED_READS, 1);
    close_jobs(temp, jobs);
}

static void a_read_past_a_later_job_ends_the_reservation(void **state)
{
    const struct walrus_consistency lazy = at_least_once(10);
    struct jobs jobs = open_quiet(*state, RESERVED_READS);
    append_job(jobs.topic, NULL, in_an_hour_ns());
    append_keyed(jobs.topic, 10, 100);
    read_and_reserve(jobs.cursor);
    struct walrus_cursor *cursor = open_cursor(jobs.topic, &lazy);
    read_expect(cursor, 1, RESERVED_READS + 1, 1);
    assert_int_equal(position_on(*state, power_cut(*state)), RESERVED_READS);
    close_cursor(cursor);
    close_jobs(*state, jobs);
}

/* ---- long ranges and damage ---- */

static struct jobs give_back_many(struct temp_log *temp, size_t first_length)
{
    struct jobs jobs = open_quiet(temp, 0);
    append_keyed(jobs.topic, first_length, 1);
    append_keyed(jobs.topic, 200, 79);
    take_expect(jobs.cursor, 80, 0, 0, 80);
    OK(walrus_cursor_give_back(jobs.cursor, 0, 80, &failure));
    return jobs;
}

static void a_large_job_of_a_long_range_comes_again(void **state)
{
    struct jobs jobs = give_back_many(*state, (1U << 20) + 1);
    take_job(jobs.cursor, &no_settings, 0, 2);
    take_job(jobs.cursor, &no_settings, 1, 2);
    close_jobs(*state, jobs);
}

static void a_long_range_is_read_whichever_allocation_fails(void **state)
{
    bool was_hit = true;
    for (uint64_t nth = 1; was_hit; nth++) {
        struct jobs jobs = give_back_many(*state, 200);
        struct walrus_entries entries = {0};
        allocation_faults_arm(nth, false);
        enum walrus_code code = walrus_cursor_take(jobs.cursor, &one, 0, 0, &entries, NULL);
        allocation_faults_disarm();
        was_hit = allocation_faults_hit();
        assert_true(code == WALRUS_OK ? entries.count == 1 && payload_is(entries.items[0].data, 200, 0)
                                      : code == WALRUS_E_NO_MEMORY);
        take_job(jobs.cursor, &no_settings, code == WALRUS_OK, 2);
        walrus_entries_free(&entries);
        close_jobs(*state, jobs);
        temp_log_erase(*state);
    }
}

static void damage_in_a_long_range_is_reported_and_skipped(void **state)
{
    struct jobs jobs = give_back_many(*state, 200);
    uint64_t skipped = 0;
    damage(*state, 200, 0);
    take_fails(jobs.cursor, 0, WALRUS_E_DAMAGED);
    enum walrus_code code = WALRUS_E_NO_MEMORY;
    for (uint64_t nth = 1; code == WALRUS_E_NO_MEMORY; nth++) {
        assert_int_equal(state_of(jobs.topic).lag_entries, 80);
        allocation_faults_arm(nth, false);
        code = walrus_cursor_skip_damage(jobs.cursor, &skipped, NULL);
        allocation_faults_disarm();
    }
    assert_int_equal(code, WALRUS_OK);
    assert_int_equal(skipped, 1);
    take_job(jobs.cursor, &no_settings, 1, 2);
    close_jobs(*state, jobs);
}

static void a_replica_skips_no_damage(void **state)
{
    struct temp_log *temp = *state;
    uint64_t skipped = 0;
    OK(log_open_replica_on(memory_disk_open(temp->disk), &temp->options, &temp->log, &failure));
    struct jobs jobs = open_jobs(temp, 0);
    append_keyed(jobs.topic, 200, 3);
    OK(walrus_sync(temp->log, &failure));
    damage(temp, 200, 0);
    FAILS(WALRUS_E_DAMAGED, walrus_cursor_skip_damage(jobs.cursor, &skipped, &failure));
    take_fails(jobs.cursor, 0, WALRUS_E_DAMAGED);
    close_jobs(temp, jobs);
}

/* ---- ordered groups ---- */

/* The worker has claimed its jobs, so their keys are not known yet. One job has no key. */
static void a_failed_rewind_leaves_claimed_jobs_with_their_worker(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_quiet(temp, 0);
    append_keys(jobs.topic, "a-b");
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    walrus_cursor_keep_keys(jobs.cursor);
    OK(walrus_cursor_claim(jobs.cursor, 0, 3, 0, &failure));
    enum walrus_code code = WALRUS_E_NO_MEMORY;
    for (uint64_t nth = 1; code == WALRUS_E_NO_MEMORY; nth++) {
        assert_int_equal(state_of(jobs.topic).taken_entries, 3);
        allocation_faults_arm(nth, false);
        code = walrus_cursor_set(jobs.cursor, 0, NULL);
        allocation_faults_disarm();
    }
    assert_int_equal(code, WALRUS_OK);
    struct walrus_cursor *other = open_cursor(jobs.topic, &strict);
    take_expect(other, 3, 0, 1, 1); /* the first worker still runs the jobs with keys */
    take_none(other);
    close_cursor(jobs.cursor);
    jobs.cursor = other;
    take_expect(other, 1, 0, 0, 1);
    close_jobs(temp, jobs);
}

static uint64_t next_of(struct walrus_cursor *cursor)
{
    uint64_t sequence = 0;
    OK(walrus_cursor_get(cursor, &sequence, &failure));
    return sequence;
}

static void a_rewind_frees_the_key_of_a_job_whose_lease_has_ended(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_quiet(temp, 0);
    append_keys(jobs.topic, "a");
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    walrus_cursor_keep_keys(jobs.cursor);
    take_expect(jobs.cursor, 1, 1, 0, 1);
    struct walrus_cursor *other = open_cursor(jobs.topic, &strict);
    EVENTUALLY(next_of(other) == 0);
    OK(walrus_cursor_set(other, 0, &failure));
    take_expect(other, 1, 0, 0, 1);
    close_cursor(other);
    close_jobs(temp, jobs);
}

static void the_table_of_states_refuses_what_would_repeat_or_lose_a_job(void **state)
{
    struct jobs jobs = open_jobs(*state, 5);
    struct group_cursor *cursor = jobs.cursor->shared;
    take_expect(jobs.cursor, 4, 0, 0, 4);
    OK(walrus_cursor_acknowledge(jobs.cursor, 1, 1, &failure));
    OK(walrus_cursor_give_back(jobs.cursor, 2, 1, &failure));
    /* Entry 0 is held, 1 finished, 2 waiting, 3 held and 4 new. */
    bool takes[5], acknowledges[5];
    pthread_mutex_lock(&cursor->lock);
    for (uint64_t i = 0; i < 5; i++) {
        takes[i] = cursor_allows_locked(cursor, EVENT_TAKE, i, i + 1, ENTRY_HELD);
        acknowledges[i] = cursor_allows_locked(cursor, EVENT_ACKNOWLEDGE, i, i + 1, ENTRY_FINISHED);
    }
    const bool passes_a_gap = cursor_allows_locked(cursor, EVENT_ACKNOWLEDGE, 0, 2, ENTRY_FINISHED);
    const bool passes_the_position = cursor_allows_locked(cursor, EVENT_ACKNOWLEDGE, 3, 5, ENTRY_FINISHED);
    const bool loses_by_giving_back = cursor_allows_locked(cursor, EVENT_GIVE_BACK, 0, 1, ENTRY_FINISHED);
    pthread_mutex_unlock(&cursor->lock);
    assert_memory_equal(takes, ((bool[]){false, false, true, false, true}), sizeof takes);
    assert_memory_equal(acknowledges, ((bool[]){true, false, false, true, false}), sizeof acknowledges);
    assert_false(passes_a_gap || passes_the_position || loses_by_giving_back);
    close_jobs(*state, jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(each_answer_of_a_mixed_round_has_its_own_outcome),
        LOG_TEST(the_table_of_states_refuses_what_would_repeat_or_lose_a_job),
        LOG_TEST(an_acknowledgement_must_match_what_is_held),
        LOG_TEST(a_close_drops_a_started_acknowledgement_of_a_foreign_job),
        LOG_TEST(every_call_says_that_the_group_is_deleted),
        LOG_TEST(a_reserved_group_admits_no_consumer),
        LOG_TEST(a_claim_outside_the_topic_takes_nothing),
        LOG_TEST(a_take_at_hand_leaves_special_cases_to_a_full_take),
        LOG_TEST(only_a_small_fresh_job_that_is_due_is_at_hand),
        LOG_TEST(a_read_past_a_later_job_does_not_block),
        LOG_TEST(a_first_read_keeps_a_job_that_is_not_due),
        LOG_TEST(one_read_passes_thousands_of_later_jobs),
        LOG_TEST(a_replica_reads_without_blocking_and_stores_the_step_later),
        LOG_TEST(no_job_is_held_until_the_reservation_has_ended),
        LOG_TEST(a_read_past_a_later_job_ends_the_reservation),
        LOG_TEST(a_large_job_of_a_long_range_comes_again),
        LOG_TEST(a_long_range_is_read_whichever_allocation_fails),
        LOG_TEST(damage_in_a_long_range_is_reported_and_skipped),
        LOG_TEST(a_replica_skips_no_damage),
        LOG_TEST(a_failed_rewind_leaves_claimed_jobs_with_their_worker),
        LOG_TEST(a_rewind_frees_the_key_of_a_job_whose_lease_has_ended),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
