/* test_way_out.c - whatever frees space works on a full disk. The disk is the simulated one. */
#include "cases.h"
#include "scheduling.h"

#include "base/clock.h"
#include "store/retain/janitor.h"
#include "store/state/log_state.h"

#define DISK_BYTES (8 * MIB)

static void a_waiting_consumer_does_not_keep_the_disk_full(void **state)
{
    enum { ENTRY_BYTES = 400000 };
    static char entry[ENTRY_BYTES];
    const struct walrus_consistency lazy = at_least_once(1000);
    struct temp_log *temp = *state;
    temp->options.retention.mode = WALRUS_RETAIN_CONSUMED;
    temp_limit_disk(temp, DISK_BYTES);
    open_without_threads(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    struct walrus_cursor *consumer = open_cursor(topic, &lazy);
    uint64_t count = 0;
    for (;; count++) {
        payload_fill(entry, sizeof(entry), count);
        if (walrus_append(topic, entry, sizeof(entry), 0, NULL, &failure) != WALRUS_OK)
            break;
    }
    assert_int_equal(failure.code, WALRUS_E_NO_SPACE);
    for (uint64_t sequence = 0; sequence < count; sequence++) {
        take_expect(consumer, 1, 0, sequence, 1);
        acknowledge(consumer, sequence, 1);
    }
    take_none(consumer);
    janitor_look(&temp->log->janitor, clock_realtime_ns());
    enum walrus_code code = walrus_append(topic, entry, sizeof(entry), 0, NULL, NULL);

    close_cursor(consumer);
    janitor_look(&temp->log->janitor, clock_realtime_ns());
    OK(walrus_append(topic, entry, sizeof(entry), 0, NULL, &failure));
    close_with_topic(temp, topic);
    if (code != WALRUS_OK)
        fail_msg("the space came back only when the consumer had left: %s", walrus_code_name(code));
}

static void fill_and_compress(struct temp_log *temp)
{
    open_without_threads(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    for (size_t count = VISITS_MAX; count > 0; count /= 10) {
        while (append_visits(topic, count, &failure) == WALRUS_OK)
            continue;
        assert_int_equal(failure.code, WALRUS_E_NO_SPACE);
    }
    if (compress_all(temp, &failure) != WALRUS_OK)
        fail_msg("packing cannot make room: %s", walrus_code_name(failure.code));
    OK(append_visits(topic, VISITS_MAX, &failure));
    close_with_topic(temp, topic);
}

static void a_log_at_free_bytes_min_packs_its_way_out(void **state)
{
    struct temp_log *temp = *state;
    temp->options.free_bytes_min = 100 * MIB;
    temp_limit_disk(temp, temp->options.free_bytes_min + DISK_BYTES);
    fill_and_compress(temp);
}

static void a_log_on_a_full_disk_packs_its_way_out(void **state)
{
    struct temp_log *temp = *state;
    temp_limit_disk(temp, DISK_BYTES);
    fill_and_compress(temp);
}

/* Every second job waits, so each acknowledgement needs a record of its own. */
static void a_restart_on_a_full_disk_repeats_no_acknowledged_job(void **state)
{
    enum { JOBS = 2000 };
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    open_without_threads(temp);
    struct jobs jobs = open_jobs(temp, 0);
    for (uint64_t job = 0; job < JOBS; job++)
        append_job(jobs.topic, NULL, job % 2 == 0 ? clock_realtime_ns() + HOUR_NS + job : 0);
    OK(walrus_sync(temp->log, &failure));
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    for (uint64_t job = 1; job < JOBS; job += 2) {
        take_job(jobs.cursor, NULL, job, 1);
        acknowledge(jobs.cursor, job, 1);
    }
    close_jobs(temp, jobs);

    temp_limit_disk(temp, 0);
    jobs = open_jobs(temp, 0);
    OK(walrus_cursor_take(jobs.cursor, &one, 0, 0, &entries, &failure));
    if (entries.count > 0)
        fail_msg("job %" PRIu64 " was acknowledged, and is delivered again", entries.items[0].sequence);
    walrus_entries_free(&entries);
    close_jobs(temp, jobs);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_waiting_consumer_does_not_keep_the_disk_full),
        LOG_TEST(a_log_at_free_bytes_min_packs_its_way_out),
        LOG_TEST(a_log_on_a_full_disk_packs_its_way_out),
        LOG_TEST(a_restart_on_a_full_disk_repeats_no_acknowledged_job),
    };
    choose_case(argc, argv);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
