/*
 * test_quiet_topics.c - topics that get few lines are small too, and keep to their age limit.
 *
 * The clocks and the disk are simulated, and the test does the work of the log's threads.
 */
#include <time.h>

#include <walrus/walrus_compress.h>

#include "base/clock.h"
#include "store/pack/packer.h"
#include "store/retain/janitor.h"
#include "store/retain/retention.h"
#include "store/state/log_state.h"
#include "temp_log.h"

#define KIB UINT64_C(1024)
#define DAY_MINUTES (24U * 60)
#define MINUTE_MS UINT64_C(60000)
#define LINE_BYTES_MAX 256U
#define LINES_MAX 1000U
#define GZIP_PERCENT 10U /* of the lines of append_visits(), as of a real access log */

static time_t seconds_ahead;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names */
int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);

int __wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
    int rc = __real_clock_gettime(clock, now);
    now->tv_sec += seconds_ahead;
    return rc;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- helpers ---- */

/* Appends lines of a web server, as one batch if there are several. */
static void append_visits(struct walrus_topic *topic, size_t count)
{
    static char lines[LINES_MAX][LINE_BYTES_MAX];
    static struct walrus_slice slices[LINES_MAX];
    uint64_t first = info_of(topic).next_sequence;
    for (size_t i = 0; i < count; i++) {
        uint64_t key = first + i;
        uint64_t drawn = random_next(&key);
        int length =
            snprintf(lines[i], sizeof(lines[i]),
                     "10.0.%u.%u - - \"GET /shop/item/%u HTTP/1.1\" 200 %u \"https://shop.example/catalog/all\""
                     " \"Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0\""
                     " upstream=shop-backend cache=miss tls=TLSv1.3 request=%016" PRIx64,
                     (unsigned)(drawn % 4), (unsigned)((drawn >> 8) % 50), (unsigned)((drawn >> 16) % 300),
                     (unsigned)((drawn >> 32) % 9000), random_next(&key));
        slices[i] = (struct walrus_slice){lines[i], (size_t)length};
    }
    if (count == 1)
        OK(walrus_append(topic, slices[0].data, slices[0].length, 0, NULL, &failure));
    else
        OK(walrus_append_batch(topic, slices, count, 0, NULL, &failure));
}

static struct walrus_topic *open_quiet(struct temp_log *temp)
{
    memory_disk_knobs(temp->disk)->threads = false;
    temp_log_open(temp);
    OK(walrus_compression_set(temp->log, true, &failure));
    return line_topic(temp, "t");
}

static void close_quiet(struct temp_log *temp, struct walrus_topic *topic)
{
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void work(struct temp_log *temp)
{
    while (packer_look(&temp->log->packer, clock_realtime_ns()))
        continue;
    janitor_look(&temp->log->janitor, clock_realtime_ns());
}

static void pass_minutes(struct temp_log *temp, unsigned minutes)
{
    enum { LOOKS = 4 };
    work(temp);
    for (unsigned i = 0; i < LOOKS; i++) {
        seconds_ahead += (time_t)minutes * 60 / LOOKS;
        work(temp);
    }
}

static struct walrus_space space_of(struct walrus_topic *topic)
{
    struct walrus_space space;
    walrus_topic_space(topic, &space);
    return space;
}

/* A topic may take one and a half times what gzip needs, and 128 KiB. */
static void assert_small(struct walrus_topic *topic, unsigned day)
{
    uint64_t text_bytes = info_of(topic).next_offset;
    uint64_t disk_bytes = space_of(topic).disk_bytes;
    uint64_t allowed_bytes = text_bytes * GZIP_PERCENT / 100 * 3 / 2 + 128 * KIB;
    if (disk_bytes > allowed_bytes)
        fail_msg("the topic is too large on day %u: %" PRIu64 " KiB for %" PRIu64 " KiB of text; allowed are %" PRIu64,
                 day, disk_bytes / KIB, text_bytes / KIB, allowed_bytes / KIB);
}

static void write_for_days(struct temp_log *temp, struct walrus_topic *topic, unsigned days, size_t lines,
                           unsigned every_minutes)
{
    for (unsigned minute = every_minutes; minute <= days * DAY_MINUTES; minute += every_minutes) {
        append_visits(topic, lines);
        pass_minutes(temp, every_minutes);
        assert_small(topic, minute / DAY_MINUTES);
    }
}

/* ---- space ---- */

static void stays_small(struct temp_log *temp, unsigned days, size_t lines, unsigned every_minutes)
{
    static const uint64_t delays_ms[] = {0, 1, WALRUS_COMPRESSION_DELAY_MS_DEFAULT, MINUTE_MS / 2};
    for (size_t i = 0; i < sizeof(delays_ms) / sizeof(delays_ms[0]); i++) {
        struct walrus_topic *topic = open_quiet(temp);
        walrus_compression_set_delay(temp->log, delays_ms[i]);
        write_for_days(temp, topic, days, lines, every_minutes);
        close_quiet(temp, topic);
        temp_log_erase(temp);
    }
}

static void a_line_every_ten_minutes_stays_small(void **state)
{
    stays_small(*state, 14, 1, 10);
}

static void a_line_each_minute_stays_small(void **state)
{
    stays_small(*state, 5, 1, 1);
}

static void thirty_lines_in_each_write_stay_small(void **state)
{
    stays_small(*state, 10, 30, 30);
}

static void writes_that_are_days_apart_stay_small(void **state)
{
    stays_small(*state, 365, 40, 3 * DAY_MINUTES);
}

/* Each round does what `walrus produce` does without a daemon. */
static void a_command_every_few_minutes_keeps_its_topic_small(void **state)
{
    enum { EVERY_MINUTES = 10, LINES = 200 };
    struct temp_log *temp = *state;
    for (unsigned minute = 0; minute < DAY_MINUTES; minute += EVERY_MINUTES) {
        struct walrus_topic *topic = open_quiet(temp);
        uint64_t block_count = info_of(topic).block_count;
        append_visits(topic, LINES);
        (void)walrus_compress_due(temp->log);
        if (info_of(topic).block_count == block_count) /* else a full block waits for the next command */
            assert_small(topic, 0);
        close_quiet(temp, topic);
        seconds_ahead += (time_t)EVERY_MINUTES * 60;
    }
}

static void a_year_needs_few_blocks(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_quiet(temp);
    write_for_days(temp, topic, 365, 144, DAY_MINUTES);
    assert_in_range(info_of(topic).block_count, 20, 130);
    close_quiet(temp, topic);
}

static void a_daily_job_is_packed_when_it_has_missed_a_day(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_quiet(temp);
    write_for_days(temp, topic, 21, 130, DAY_MINUTES);
    assert_true(space_of(topic).waiting_bytes > 0);
    pass_minutes(temp, DAY_MINUTES);
    assert_int_equal(space_of(topic).waiting_bytes, 0);
    close_quiet(temp, topic);
}

static void a_topic_goes_from_quiet_to_busy_and_back(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_quiet(temp);
    for (unsigned round = 0; round < 3; round++) {
        write_for_days(temp, topic, 1, 1, 1);
        uint64_t block_count = info_of(topic).block_count;
        for (unsigned i = 0; i < 12; i++)
            append_visits(topic, LINES_MAX);
        assert_in_range(info_of(topic).block_count - block_count, 2, 4);
        /* The topic is never idle, so only its age ends the large block. */
        for (unsigned minute = 0; minute < 12; minute++) {
            append_visits(topic, 1);
            pass_minutes(temp, 0);
            seconds_ahead += 59;
        }
        assert_small(topic, round);
    }
    write_for_days(temp, topic, 1, 1, 1);
    close_quiet(temp, topic);
}

/* ---- the packer's rounds ---- */

static void last_blocks_are_no_backlog(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_quiet(temp);
    temp->log->packer.backlog_bytes_max = 100 * KIB;
    append_visits(topic, LINES_MAX);
    work(temp);
    assert_true(space_of(topic).waiting_bytes > temp->log->packer.backlog_bytes_max);
    assert_false(temp->log->packer.is_far_behind);
    append_visits(topic, LINES_MAX);
    work(temp);
    assert_true(temp->log->packer.is_far_behind);
    close_quiet(temp, topic);
}

static void turn_off(struct memory_disk *disk, enum memory_disk_kind kind, void *log)
{
    (void)disk;
    if (kind == MEMORY_DISK_WRITE)
        atomic_store(&((struct walrus_log *)log)->packer.setting, WALRUS_COMPRESSION_OFF);
}

static void turning_compression_off_ends_a_round(void **state)
{
    struct temp_log *temp = *state;
    temp->options.block_bytes_max = 64 * KIB;
    struct walrus_topic *topic = open_quiet(temp);
    for (unsigned i = 0; i < 100; i++)
        append_visits(topic, 20);
    seconds_ahead += 20;
    memory_disk_knobs(temp->disk)->on_operation = turn_off;
    memory_disk_knobs(temp->disk)->on_operation_context = temp->log;
    work(temp);
    memory_disk_knobs(temp->disk)->on_operation = NULL;
    assert_in_range(space_of(topic).plain_bytes, 1, 64 * KIB);
    OK(walrus_compression_set(temp->log, true, &failure));
    work(temp);
    assert_true(space_of(topic).plain_bytes > 400 * KIB);
    close_quiet(temp, topic);
}

/* ---- age ---- */

#define LIMIT_MINUTES 60U

static void set_retention(struct temp_log *temp, enum walrus_retention_mode mode, uint64_t minutes)
{
    OK(walrus_log_configure(temp->log, NULL, &(struct walrus_retention){mode, minutes * MINUTE_MS}, &failure));
}

/* The topic has got an entry each minute, up to a minute ago. */
static void assert_keeps_to_limit(struct walrus_topic *topic)
{
    struct walrus_topic_info info = info_of(topic);
    uint64_t oldest_minutes = info.next_sequence - info.first_sequence;
    assert_in_range(oldest_minutes, info.first_sequence == 0 ? 0 : LIMIT_MINUTES - 1, LIMIT_MINUTES * 5 / 4);
}

/* The janitor has no chance to close a block, and the entries must also leave the disk. */
static void commands_keep_to_an_age_limit(void **state)
{
    struct temp_log *temp = *state;
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, LIMIT_MINUTES * MINUTE_MS};
    for (unsigned minute = 0; minute < 4 * LIMIT_MINUTES; minute++) {
        struct walrus_topic *topic = open_quiet(temp);
        append_visits(topic, 1);
        seconds_ahead += 60;
        work(temp);
        assert_keeps_to_limit(topic);
        assert_int_equal(topic->blocks.items[0]->first_sequence, info_of(topic).first_sequence);
        assert_true(info_of(topic).block_count <= 14);
        close_quiet(temp, topic);
    }
}

static void a_new_age_limit_holds_for_old_blocks(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_quiet(temp);
    for (unsigned minute = 0; minute < 12 * LIMIT_MINUTES; minute++) {
        append_visits(topic, 1);
        pass_minutes(temp, 1);
        if (minute == 9 * LIMIT_MINUTES) {
            set_retention(temp, WALRUS_RETAIN_AGE, LIMIT_MINUTES);
            work(temp);
        }
        if (minute >= 9 * LIMIT_MINUTES)
            assert_keeps_to_limit(topic);
    }
    close_quiet(temp, topic);
}

/* A cluster's leader searches first, and frees later. */
static void a_limit_that_was_raised_frees_nothing_by_an_earlier_search(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_quiet(temp);
    for (unsigned minute = 0; minute < 3 * LIMIT_MINUTES; minute++) {
        append_visits(topic, 1);
        seconds_ahead += 60;
    }
    set_retention(temp, WALRUS_RETAIN_AGE, LIMIT_MINUTES);
    assert_in_range(retention_first_kept(topic, clock_realtime_ns(), 0), 2 * LIMIT_MINUTES, 2 * LIMIT_MINUTES + 1);
    set_retention(temp, WALRUS_RETAIN_AGE, (uint64_t)4 * LIMIT_MINUTES);
    work(temp);
    assert_int_equal(info_of(topic).first_sequence, 0);
    close_quiet(temp, topic);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_line_every_ten_minutes_stays_small),
        LOG_TEST(a_line_each_minute_stays_small),
        LOG_TEST(thirty_lines_in_each_write_stay_small),
        LOG_TEST(writes_that_are_days_apart_stay_small),
        LOG_TEST(a_command_every_few_minutes_keeps_its_topic_small),
        LOG_TEST(a_year_needs_few_blocks),
        LOG_TEST(a_daily_job_is_packed_when_it_has_missed_a_day),
        LOG_TEST(a_topic_goes_from_quiet_to_busy_and_back),
        LOG_TEST(last_blocks_are_no_backlog),
        LOG_TEST(turning_compression_off_ends_a_round),
        LOG_TEST(commands_keep_to_an_age_limit),
        LOG_TEST(a_new_age_limit_holds_for_old_blocks),
        LOG_TEST(a_limit_that_was_raised_frees_nothing_by_an_earlier_search),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
