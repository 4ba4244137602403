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
#include "../../support/short_calls.h"

#define KIB UINT64_C(1024)
#define DAY_MINUTES (24U * 60)
#define MS_NS UINT64_C(1000000)
#define MINUTE_MS UINT64_C(60000)
#define LINE_BYTES_MAX 256U
#define LINES_MAX 1000U
#define GZIP_PERCENT 10U /* of a real access log; the lines of append_visits() shrink to 9 */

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
    space = topic_info_now(topic).space;
    return space;
}

/* A topic may take one and a half times what gzip needs, and 128 KiB. */
static void assert_small_but_for(struct walrus_topic *topic, unsigned day, uint64_t excused_bytes)
{
    uint64_t text_bytes = info_of(topic).next_offset;
    uint64_t disk_bytes = space_of(topic).disk_bytes - excused_bytes;
    uint64_t allowed_bytes = text_bytes * GZIP_PERCENT / 100 * 3 / 2 + 128 * KIB;
    if (disk_bytes > allowed_bytes)
        fail_msg("the topic is too large on day %u: %" PRIu64 " KiB for %" PRIu64 " KiB of text; allowed are %" PRIu64,
                 day, disk_bytes / KIB, text_bytes / KIB, allowed_bytes / KIB);
}

static void assert_small(struct walrus_topic *topic, unsigned day)
{
    assert_small_but_for(topic, day, 0);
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
    static const uint64_t delays_ms[] = {1, WALRUS_COMPRESSION_DELAY_MS_DEFAULT, MINUTE_MS / 2};
    for (size_t i = 0; i < sizeof(delays_ms) / sizeof(delays_ms[0]); i++) {
        struct walrus_topic *topic = open_quiet(temp);
        walrus_compression_set_delay(temp->log, delays_ms[i]);
        write_for_days(temp, topic, days, lines, every_minutes);
        close_quiet(temp, topic);
        temp_log_erase(temp);
    }
}

static void a_delay_of_0_packs_every_append(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_quiet(temp);
    walrus_compression_set_delay(temp->log, 0);
    for (unsigned i = 0; i < 10; i++) {
        append_visits(topic, 100);
        work(temp);
        assert_int_equal(space_of(topic).waiting_bytes, 0);
        seconds_ahead++;
    }
    close_quiet(temp, topic);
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
        /* A block that this command has filled waits for the next one. */
        bool has_filled = block_count > 0 && info_of(topic).block_count > block_count;
        assert_small_but_for(topic, 0, has_filled ? topic->blocks.items[block_count - 1]->disk_bytes : 0);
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

static void a_tiny_age_limit_makes_no_block_for_each_append(void **state)
{
    struct temp_log *temp = *state;
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, 1};
    struct walrus_topic *topic = open_quiet(temp);
    append_visits(topic, 1);
    uint64_t first_ns = info_of(topic).appended_ns;
    for (unsigned i = 0; i < 50; i++) {
        topic->writer.append_ns += MS_NS;
        append_visits(topic, 1);
    }
    uint64_t tenths_of_a_second = (info_of(topic).appended_ns - first_ns) / (100 * MS_NS);
    assert_in_range(info_of(topic).block_count, 1, 3 + tenths_of_a_second);
    close_quiet(temp, topic);
}

#define WRITES_MAX 1000U

/* The topic's end after each write. All entries of a write have one time. */
struct writes {
    struct walrus_topic_info ends[WRITES_MAX];
    size_t count;
};

/* Sets a limit, and compares what is left with the times of the writes. */
static void check_new_limit(struct temp_log *temp, struct walrus_topic *topic, const struct writes *writes,
                            uint64_t minutes)
{
    uint64_t limit_ns = minutes * MINUTE_MS * MS_NS;
    uint64_t first_before = info_of(topic).first_sequence;
    uint64_t before_ns = clock_realtime_ns();
    set_retention(temp, WALRUS_RETAIN_AGE, minutes);
    work(temp);
    struct walrus_topic_info info = info_of(topic);
    size_t gone = 0;
    while (gone < writes->count && writes->ends[gone].next_sequence <= info.first_sequence)
        gone++;
    if (gone < writes->count)
        assert_true(writes->ends[gone].appended_ns + (limit_ns / 4 * 5) > before_ns);
    if (info.first_sequence == first_before)
        return;
    /* A write can begin in one block and end in the next. */
    bool is_whole = gone > 0 && writes->ends[gone - 1].next_sequence == info.first_sequence;
    const struct walrus_topic_info *newest_gone = &writes->ends[is_whole ? gone - 1 : gone];
    assert_true(newest_gone->appended_ns + limit_ns < clock_realtime_ns());
    if (is_whole)
        assert_int_equal(info.first_offset, newest_gone->next_offset);
}

/* The blocks are filled without a limit, so each new limit falls into the middle of one, plain or packed. */
static void a_cut_within_a_block_frees_only_what_has_expired(void **state)
{
    static struct writes writes;
    struct temp_log *temp = *state;
    uint64_t seed = random_seed("cuts");
    struct walrus_topic *topic = open_quiet(temp);
    while (writes.count < WRITES_MAX) {
        append_visits(topic, 1 + (random_next(&seed) % 8));
        writes.ends[writes.count++] = info_of(topic);
        seconds_ahead += (time_t)(random_next(&seed) % 120);
        if (random_next(&seed) % 15 != 0)
            continue;
        if (random_next(&seed) % 3 == 0)
            OK(walrus_compress_step(temp->log, topic, &(struct walrus_packing){0}, &failure));
        check_new_limit(temp, topic, &writes, 1 + (random_next(&seed) % 100));
        set_retention(temp, WALRUS_RETAIN_ALL, 0);
        uint64_t first = info_of(topic).first_sequence;
        if (random_next(&seed) % 3 == 0) {
            close_quiet(temp, topic);
            topic = open_quiet(temp);
        }
        work(temp);
        assert_int_equal(info_of(topic).first_sequence, first);
    }
    close_quiet(temp, topic);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_delay_of_0_packs_every_append),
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
        LOG_TEST(a_tiny_age_limit_makes_no_block_for_each_append),
        LOG_TEST(a_cut_within_a_block_frees_only_what_has_expired),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
