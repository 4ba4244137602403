/* test_due_later.c - entries with the headers walrus.not-before and walrus.expires. */
#include "scheduling.h"

#include <time.h>

#include <walrus/walrus_broker.h>
#include <walrus/walrus_calls.h>

#include "base/clock.h"
#include "store/consume/cursor_worker.h"
#include "../../support/short_calls.h"

#define SECOND_NS (1000 * MS_NS)
#define JANUARY_31_NS (1769860800 * SECOND_NS) /* 2026-01-31T12:00:00Z */

static struct job_metadata with_value(const char *value)
{
    struct job_metadata metadata = {0};
    add_header(&metadata, WALRUS_NOT_BEFORE, value);
    return metadata;
}

/* UINT64_MAX: refused. */
static uint64_t due_of(struct job_metadata metadata, uint64_t appended_ns)
{
    uint64_t due_ns = 1;
    if (walrus_metadata_not_before((struct walrus_slice){metadata.bytes, metadata.length}, appended_ns, &due_ns,
                                   NULL) == WALRUS_OK)
        return due_ns;
    assert_int_equal(due_ns, 0);
    return UINT64_MAX;
}

static void a_time_has_two_forms(void **state)
{
    static const char *const noon[] = {"@1769860800", "@1769860800.0000000009", "2026-01-31T12:00:00Z",
                                       "2026-01-31t13:30:00.0+01:30", "2026-01-30T23:00:00-13:00"};
    static const char *const bad[] = {NULL,
                                      "",
                                      "@",
                                      "@-1",
                                      "@1.",
                                      "@1e9",
                                      "@ 1",
                                      "@1 ",
                                      "1769860800",
                                      "10m",
                                      "2026-01-31",
                                      "2026-01-31T12:00:00",
                                      "2026-02-29T12:00:00Z",
                                      "2026-13-01T12:00:00Z",
                                      "2026-00-01T12:00:00Z",
                                      "2026-01-31T24:00:00Z",
                                      "2026-01-31T12:00:00+0100",
                                      "2026-01-31T12:00:00Z\n",
                                      "0001-01-01T00:00:00Z",
                                      "9999-12-31T23:59:59Z",
                                      "@1769860800000",
                                      "@18446744075479412416",
                                      "@2086084801"};
    (void)state;
    for (size_t i = 0; i < sizeof noon / sizeof *noon; i++)
        assert_int_equal(due_of(with_value(noon[i]), JANUARY_31_NS), JANUARY_31_NS);
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        if (due_of(with_value(bad[i]), JANUARY_31_NS) != UINT64_MAX)
            fail_msg("'%s' is accepted", bad[i]);
    assert_int_equal(due_of(with_value("@2086084800.25"), JANUARY_31_NS), 2086084800250 * MS_NS);
    assert_int_equal(due_of(with_value("@9223372037"), INT64_MAX), UINT64_MAX);
    for (time_t second = 1; second < 9000000000; second += 86400 * 5 + 3671) {
        char text[32];
        struct tm parts;
        assert_int_not_equal(strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&second, &parts)), 0);
        assert_int_equal(due_of(with_value(text), (uint64_t)second * SECOND_NS), (uint64_t)second * SECOND_NS);
    }
}

static void the_last_header_counts_unless_it_was_for_a_dead_letter(void **state)
{
    struct job_metadata metadata = with_value("soon");
    (void)state;
    add_header(&metadata, WALRUS_NOT_BEFORE, "@5");
    assert_int_equal(due_of(metadata, 0), 5 * SECOND_NS);
    add_header(&metadata, "walrus.reason", "rejected");
    assert_int_equal(due_of(metadata, 0), 0);
    add_header(&metadata, WALRUS_NOT_BEFORE, "@7");
    assert_int_equal(due_of(metadata, 0), 7 * SECOND_NS);
}

static void every_kind_of_append_refuses_a_bad_time(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    const struct job_metadata bad = with_value("tomorrow");
    const struct walrus_slice payloads[] = {{"a", 1}, {"b", 1}};
    const struct walrus_slice metadata[] = {{NULL, 0}, {bad.bytes, bad.length}};
    const struct walrus_batch_entry entries[] = {{jobs.topic, "a", 1}, {jobs.topic, "b", 1}};
    struct walrus_numbered_batch numbered = {
        .producer.id = 1, .entries = payloads, .metadata = metadata, .entry_count = 2};
    FAILS(WALRUS_E_INVALID, append_with(jobs.topic, with_value("2200-01-01T00:00:00Z"), 1, &failure));
    assert_non_null(strstr(failure.message, "3660 days"));
    FAILS(WALRUS_E_INVALID, walrus_append_with_metadata(jobs.topic, payloads, metadata, 2, 0, NULL, NULL, &failure));
    FAILS(WALRUS_E_INVALID, append_topics_with_metadata(temp->log, entries, metadata, 2, 0, NULL, &failure));
    FAILS(WALRUS_E_INVALID, walrus_append_once(jobs.topic, &numbered, 0, NULL, NULL, &failure));
    assert_non_null(strstr(failure.message, WALRUS_NOT_BEFORE));
    assert_int_equal(info_of(jobs.topic).next_sequence, 0);
    close_jobs(temp, jobs);
}

static struct jobs open_replica(struct temp_log *temp)
{
    OK(log_open_replica_on(memory_disk_open(temp->disk), &temp->options, &temp->log, &failure));
    return open_jobs(temp, 0);
}

static void a_replica_ignores_the_header_until_it_is_told(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_stamp stamp = {.time_ns = JANUARY_31_NS};
    (void)walrus_stamp_use(&stamp);
    struct jobs jobs = open_replica(temp);
    OK(append_with(jobs.topic, with_value("tomorrow"), 10, &failure));
    OK(append_with(jobs.topic, with_value("2200-01-01T00:00:00Z"), 10, &failure));
    append_job(jobs.topic, NULL, JANUARY_31_NS + HOUR_NS);
    FAILS(WALRUS_E_VERSION, group_set_ordered(temp->log, NULL, true, &failure));
    take_expect(jobs.cursor, 9, 0, 0, 3);
    OK(walrus_cursor_give_back(jobs.cursor, 0, 3, &failure));
    walrus_replica_set_level(temp->log, 3);
    FAILS(WALRUS_E_INVALID, append_with(jobs.topic, with_value("tomorrow"), 10, &failure));
    take_expect(jobs.cursor, 9, 0, 0, 3); /* no first delivery */
    OK(walrus_cursor_set(jobs.cursor, 0, &failure));
    take_expect(jobs.cursor, 9, 0, 0, 2); /* bad values hold nothing back */
    acknowledge(jobs.cursor, 0, 2);
    take_none(jobs.cursor);
    assert_int_equal(walrus_consumers_next_deadline(temp->log), JANUARY_31_NS + HOUR_NS);
    stamp.time_ns += HOUR_NS - 1;
    take_none(jobs.cursor);
    /* A step of the clock shortens the delays, but not a time in a header. */
    OK(walrus_replica_step_back(temp->log, HOUR_NS, &failure));
    take_none(jobs.cursor);
    stamp.time_ns++;
    take_job(jobs.cursor, NULL, 2, 1);
    close_jobs(temp, jobs);
    (void)walrus_stamp_use(NULL);
}

static void a_replica_expires_jobs_by_its_stamp_from_level_8(void **state)
{
    constexpr unsigned OF_ONE_CALL = 4096;
    struct temp_log *temp = *state;
    struct walrus_stamp stamp = {.time_ns = JANUARY_31_NS};
    struct job_metadata expiring = {0};
    struct job_metadata malformed = {0};
    char time[32];
    (void)snprintf(time, sizeof time, "@%" PRIu64, (JANUARY_31_NS + HOUR_NS) / (1000 * MS_NS));
    add_header(&expiring, WALRUS_EXPIRES, time);
    add_header(&malformed, WALRUS_EXPIRES, "soon");
    (void)walrus_stamp_use(&stamp);
    struct jobs jobs = open_replica(temp);
    walrus_replica_set_level(temp->log, 7);
    for (unsigned i = 0; i < OF_ONE_CALL + 10; i++)
        OK(append_with(jobs.topic, expiring, 10, &failure));
    OK(append_with(jobs.topic, malformed, 10, &failure));
    stamp.time_ns += HOUR_NS;
    take_expect(jobs.cursor, 1, 0, 0, 1);
    walrus_replica_set_level(temp->log, 8);
    FAILS(WALRUS_E_INVALID, append_with(jobs.topic, malformed, 10, &failure));
    stamp.time_ns--;
    take_expect(jobs.cursor, 1, 0, 1, 1);
    stamp.time_ns++;
    take_none(jobs.cursor);
    assert_true(walrus_cursor_is_searching(jobs.cursor));
    take_expect(jobs.cursor, 1, 0, OF_ONE_CALL + 10, 1);
    acknowledge(jobs.cursor, 0, 2); /* they were running */
    close_jobs(temp, jobs);
    (void)walrus_stamp_use(NULL);
}

static void a_job_wakes_its_group_when_it_is_due(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    struct walrus_entries entries = {0};
    _Atomic unsigned wakes = 0;
    uint64_t due_ns = clock_realtime_ns() + 100 * MS_NS;
    append_job(jobs.topic, NULL, due_ns + HOUR_NS);
    append_job(jobs.topic, NULL, due_ns);
    struct walrus_watch *watcher = watch(jobs.topic, count_wake, &wakes);
    while (entries.count == 0) {
        unsigned before = wakes;
        OK(walrus_cursor_take(jobs.cursor, &one, 0, 0, &entries, &failure));
        EVENTUALLY(entries.count > 0 || wakes > before);
    }
    assert_true(clock_realtime_ns() >= due_ns);
    assert_int_equal(entries.items[0].sequence, 1);
    take_none(jobs.cursor);
    assert_int_equal(schedule_of(jobs.topic).due_later, 1);
    assert_int_equal(queue_of(jobs.topic).redeliveries, 0);
    acknowledge(jobs.cursor, 1, 1);
    assert_int_equal(durable(jobs.topic), 0); /* so retention keeps entry 0 */
    walrus_watch_destroy(watcher);
    walrus_entries_free(&entries);
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    assert_int_equal(schedule_of(jobs.topic).due_later, 1);
    OK(walrus_topic_trim(jobs.topic, 1, &failure));
    assert_int_equal(schedule_of(jobs.topic).due_later, 0);
    assert_int_equal(queue_of(jobs.topic).missed_entries, 1);
    close_jobs(temp, jobs);
}

/* The cursor is made to believe that the system's clock was two hours behind when it passed over the entry. */
static void a_clock_that_jumps_ahead_makes_jobs_due(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 1);
    struct group_cursor *cursor = jobs.cursor->shared;
    const struct outstanding_span span = {0, 1, 0, 11};
    OK(walrus_cursor_set(jobs.cursor, 0, &failure));
    cursor->claims.position = (struct walrus_position){.sequence = 1, .offset = 11};
    assert_true(
        outstanding_pass_over(&cursor->claims.outstanding, &span, NO_KEY, clock_monotonic_ns() + HOUR_NS, true));
    take_none(jobs.cursor);
    cursor->schedule.clock_offset_ns -= 2 * HOUR_NS;
    take_expect(jobs.cursor, 1, 0, 0, 1);
    close_jobs(temp, jobs);
}

static void a_waiter_is_woken_after_the_clock_has_jumped_ahead(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    struct group_cursor *cursor = jobs.cursor->shared;
    _Atomic unsigned wakes = 0;
    append_job(jobs.topic, NULL, clock_realtime_ns() + 24 * HOUR_NS);
    take_none(jobs.cursor);
    uint64_t look_ns = walrus_consumers_next_deadline(temp->log);
    assert_true(look_ns < clock_realtime_ns() + HOUR_NS);
    struct walrus_watch *watcher = watch(jobs.topic, count_wake, &wakes);
    pthread_mutex_lock(&cursor->lock);
    cursor->schedule.clock_offset_ns -= 2 * HOUR_NS;
    cursor_worker_note_lease(cursor, 1); /* that look comes now */
    pthread_mutex_unlock(&cursor->lock);
    EVENTUALLY(wakes > 0);
    take_none(jobs.cursor);
    walrus_watch_destroy(watcher);
    close_jobs(temp, jobs);
}

static uint64_t next_look_ns(struct group_cursor *cursor)
{
    struct cursor_worker *worker = log_cursor_worker(cursor->topic->log);
    pthread_mutex_lock(&worker->thread.lock);
    uint64_t look_ns = cursor->lease_end_ns;
    pthread_mutex_unlock(&worker->thread.lock);
    return look_ns;
}

static void a_long_job_does_not_put_off_the_look_at_the_clock(void **state)
{
    struct temp_log *temp = *state;
    memory_disk_knobs(temp->disk)->threads = false;
    struct jobs jobs = open_jobs(temp, 1);
    append_job(jobs.topic, NULL, clock_realtime_ns() + 24 * HOUR_NS);
    take_job(jobs.cursor, NULL, 0, 1);
    take_none(jobs.cursor);
    uint64_t look_ns = next_look_ns(jobs.cursor->shared);
    OK(walrus_cursor_extend(jobs.cursor, 0, 1, 3600000, &failure));
    assert_int_equal(next_look_ns(jobs.cursor->shared), look_ns);
    close_jobs(temp, jobs);
}

static void a_dead_letter_is_not_delayed_again(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    struct walrus_entries entries = {0};
    struct walrus_field header;
    append_job(jobs.topic, NULL, clock_realtime_ns() + HOUR_NS);
    OK(walrus_cursor_claim(jobs.cursor, 0, 1, 0, &failure));
    OK(walrus_cursor_dead_letter(jobs.cursor, 0, "dead", NULL, &failure));
    struct walrus_topic *dead = line_topic(temp, "dead");
    struct walrus_cursor *again = open_cursor(dead, &strict);
    OK(walrus_cursor_take(again, &one, 0, 0, &entries, &failure));
    assert_int_equal(entries.count, 1);
    struct walrus_slice metadata = walrus_entry_metadata(&entries.items[0]);
    assert_true(walrus_metadata_find(metadata, WALRUS_FIELD_HEADER, WALRUS_NOT_BEFORE, &header));
    OK(walrus_append_with_metadata(jobs.topic, &(struct walrus_slice){"", 0}, &metadata, 1, 0, NULL, NULL, &failure));
    take_expect(jobs.cursor, 1, 0, 1, 1);
    walrus_entries_free(&entries);
    close_cursor(again);
    walrus_topic_close(dead);
    close_jobs(temp, jobs);
}

/* Returns the entry that the group gets after it has read 1 to 50 behind one that is due later, and lost power. */
static uint64_t next_after_power_cut(struct temp_log *temp, struct walrus_consistency consistency, uint64_t seed)
{
    struct jobs jobs = open_jobs(temp, 0);
    struct walrus_entries entries = {0};
    close_cursor(jobs.cursor);
    jobs.cursor = open_cursor(jobs.topic, &consistency);
    append_job(jobs.topic, NULL, clock_realtime_ns() + HOUR_NS);
    append_keyed(jobs.topic, 10, 60);
    OK(walrus_sync(temp->log, &failure));
    for (uint64_t sequence = 1; sequence <= 50; sequence++)
        read_expect(jobs.cursor, 1, sequence, 1);
    jobs = cut_power(temp, jobs, seed);
    OK(walrus_cursor_read(jobs.cursor, &one, 0, &entries, &failure));
    assert_int_equal(entries.count, 1);
    uint64_t next = entries.items[0].sequence;
    assert_int_equal(schedule_of(jobs.topic).due_later, 1);
    walrus_entries_free(&entries);
    close_jobs(temp, jobs);
    temp_log_erase(temp);
    return next;
}

static void plain_reads_keep_their_guarantees_behind_a_job_that_is_due_later(void **state)
{
    for (uint32_t seed = 1; seed < 12; seed++) {
        assert_int_equal(next_after_power_cut(*state, strict, seed), 51);
        assert_in_range(next_after_power_cut(*state, at_least_once(seed), seed), 51 - seed, 50);
    }
}

static void no_way_of_reading_gets_a_job_early(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 2);
    const struct walrus_consistency lax = at_least_once(1000);
    struct walrus_cursor *reader = open_cursor(jobs.topic, &lax);
    struct walrus_entries entries = {0};
    append_job(jobs.topic, NULL, clock_realtime_ns() + HOUR_NS);
    append_job(jobs.topic, NULL, 1);
    read_expect(reader, 1, 0, 1);
    read_expect(reader, 1, 1, 1);
    FAILS(WALRUS_E_WOULD_BLOCK, walrus_cursor_read(reader, &one, WALRUS_AT_HAND, &entries, &failure));
    OK(walrus_cursor_set(reader, 0, &failure));
    read_expect(reader, 9, 0, 2);
    OK(walrus_cursor_read(reader, &one, WALRUS_PEEK, &entries, &failure));
    assert_int_equal(entries.items[0].sequence, 3);
    OK(walrus_cursor_read(reader, &one, WALRUS_KEEP, &entries, &failure));
    OK(walrus_cursor_give_back(reader, 3, 1, &failure));
    read_expect(reader, 9, 3, 1);
    read_expect(reader, 9, 0, 0);
    walrus_entries_free(&entries);
    close_cursor(reader);
    close_jobs(temp, jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_time_has_two_forms),
                                       cmocka_unit_test(the_last_header_counts_unless_it_was_for_a_dead_letter),
                                       LOG_TEST(every_kind_of_append_refuses_a_bad_time),
                                       LOG_TEST(a_replica_ignores_the_header_until_it_is_told),
                                       LOG_TEST(a_replica_expires_jobs_by_its_stamp_from_level_8),
                                       LOG_TEST(a_job_wakes_its_group_when_it_is_due),
                                       LOG_TEST(a_clock_that_jumps_ahead_makes_jobs_due),
                                       LOG_TEST(a_waiter_is_woken_after_the_clock_has_jumped_ahead),
                                       LOG_TEST(a_long_job_does_not_put_off_the_look_at_the_clock),
                                       LOG_TEST(a_dead_letter_is_not_delayed_again),
                                       LOG_TEST(plain_reads_keep_their_guarantees_behind_a_job_that_is_due_later),
                                       LOG_TEST(no_way_of_reading_gets_a_job_early)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
