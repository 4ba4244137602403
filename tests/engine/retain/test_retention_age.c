/*
 * test_retention_age.c - that nothing stays for ever by age: quiet topics, slow ones, after a restart and a power cut.
 *
 * The lifetime is an hour and the clock the test's: it tells the janitor what time it is, and the entries too.
 */
#include "grouping.h"

#include <walrus/walrus_directories.h>

#include "base/stamp.h"
#include "store/topic/topic.h"

#define MINUTE_NS UINT64_C(60000000000)
#define LIFETIME_MS UINT64_C(3600000)
#define ENTRY_BYTES 99u

static void open_aged(struct temp_log *temp)
{
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, LIFETIME_MS};
    temp_log_open(temp);
}

static struct walrus_topic *reopen(struct temp_log *temp, struct walrus_topic *topic)
{
    walrus_topic_close(topic);
    temp_log_close(temp);
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    return line_topic(temp, "t");
}

/* The first entry that the janitor leaves at `time_ns`. */
static uint64_t first_at(struct temp_log *temp, struct walrus_topic *topic, uint64_t time_ns)
{
    run_janitor_at(temp, time_ns);
    return info_of(topic).first_sequence;
}

static uint64_t appended_ns(struct walrus_topic *topic)
{
    return info_of(topic).appended_ns;
}

/* Whether any file of the log has the payload of that entry. */
static bool is_on_disk(const struct temp_log *temp, uint64_t sequence)
{
    struct image image;
    uint8_t payload[ENTRY_BYTES];
    bool found = false;
    payload_fill(payload, sizeof(payload), sequence);
    image_take(temp, &image);
    for (size_t i = 0; i < image.count; i++)
        found = found || memmem(image.bytes[i], image.sizes[i], payload, sizeof(payload));
    image_free(&image);
    return found;
}

/* ---- quiet ---- */

static void a_quiet_topic_is_emptied(void **state)
{
    struct temp_log *temp = *state;
    open_aged(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, ENTRY_BYTES, 10);
    uint64_t written_ns = appended_ns(topic);
    assert_int_equal(first_at(temp, topic, written_ns + 59 * MINUTE_NS), 0);
    assert_keyed(topic, 0, 10);
    assert_true(is_on_disk(temp, 9));

    assert_int_equal(first_at(temp, topic, written_ns + 61 * MINUTE_NS), 10);
    assert_keyed(topic, 10, 10);
    assert_int_equal(log_info_of(temp).freed_blocks, 1);
    for (uint64_t sequence = 0; sequence < 10; sequence++)
        assert_false(is_on_disk(temp, sequence));
    assert_int_equal(info_of(topic).block_count, 1);

    /* There is nothing more to do: no block is made for the sake of the empty one. */
    first_at(temp, topic, written_ns + 600 * MINUTE_NS);
    assert_int_equal(log_info_of(temp).freed_blocks, 1);
    topic = reopen(temp, topic);
    assert_keyed(topic, 10, 10);
    append_keyed(topic, ENTRY_BYTES, 3);
    topic = reopen(temp, topic);
    assert_keyed(topic, 10, 13);
    assert_int_equal(first_at(temp, topic, appended_ns(topic) + 61 * MINUTE_NS), 13);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void so_is_one_that_was_written_before_a_restart(void **state)
{
    struct temp_log *temp = *state;
    open_aged(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, ENTRY_BYTES, 10);
    uint64_t written_ns = appended_ns(topic);
    topic = reopen(temp, topic);
    assert_int_equal(first_at(temp, topic, written_ns + 59 * MINUTE_NS), 0);
    assert_int_equal(first_at(temp, topic, written_ns + 61 * MINUTE_NS), 10);
    topic = reopen(temp, topic);
    assert_keyed(topic, 10, 10);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* An open finds the topic's blocks before its place among the directories. */
static void so_is_one_whose_directory_has_the_limit(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_directory_settings settings = {.retention = {WALRUS_RETAIN_AGE, LIFETIME_MS}};
    struct walrus_topic *topic;
    temp_log_open(temp);
    OK(walrus_topic_open(temp->log, "d/t", WALRUS_CREATE | WALRUS_CREATE_PARENTS, NULL, &topic, &failure));
    OK(walrus_directory_configure(temp->log, "d", &settings, WALRUS_SET_RETENTION, &failure));
    append_keyed(topic, ENTRY_BYTES, 10);
    uint64_t written_ns = appended_ns(topic);
    walrus_topic_close(topic);
    temp_log_close(temp);
    temp_log_open(temp);
    topic = line_topic(temp, "d/t");
    assert_int_equal(first_at(temp, topic, written_ns + 59 * MINUTE_NS), 0);
    assert_int_equal(first_at(temp, topic, written_ns + 61 * MINUTE_NS), 10);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* What was trimmed is still in the tail block. */
static void so_is_one_that_was_trimmed(void **state)
{
    struct temp_log *temp = *state;
    open_aged(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, ENTRY_BYTES, 10);
    OK(walrus_topic_trim(topic, 10, &failure));
    assert_true(is_on_disk(temp, 9));
    first_at(temp, topic, appended_ns(topic) + 61 * MINUTE_NS);
    assert_int_equal(log_info_of(temp).freed_blocks, 1);
    assert_false(is_on_disk(temp, 9));
    topic = reopen(temp, topic);
    assert_keyed(topic, 10, 10);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* The janitor wakes by itself: with the first entry, and with the first one after the topic was emptied. */
static void nobody_has_to_look(void **state)
{
    struct temp_log *temp = *state;
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, 50};
    temp_log_open(temp);
    struct walrus_topic *topic = open_topic(temp, "t", WALRUS_FRAMING_WRITE, WALRUS_SYNC_INHERIT);
    for (uint64_t end = 1; end <= 4; end++) {
        OK(walrus_append(topic, "", 0, 0, NULL, &failure)); /* moves no offset */
        EVENTUALLY(info_of(topic).first_sequence == end);
    }
    OK(walrus_append(topic, "x", 1, 0, NULL, &failure));
    topic = reopen(temp, topic);
    EVENTUALLY(info_of(topic).first_sequence == 5);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_group_is_told(void **state)
{
    struct temp_log *temp = *state;
    open_aged(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, ENTRY_BYTES, 10);
    struct walrus_cursor *cursor = open_cursor(topic, NULL);
    read_expect(cursor, 0, 3);
    assert_int_equal(first_at(temp, topic, appended_ns(topic) + 61 * MINUTE_NS), 10);
    assert_int_equal(cursor_info(topic, "default").overtaken_entries, 7);
    read_nothing(cursor);
    append_keyed(topic, ENTRY_BYTES, 1);
    read_expect(cursor, 10, 1);
    assert_int_equal(cursor_info(topic, "default").overtaken_entries, 7);
    close_cursor(cursor);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- slow ---- */

static void append_at(struct walrus_topic *topic, size_t bytes, uint64_t time_ns)
{
    const struct walrus_stamp stamp = {.time_ns = time_ns};
    (void)walrus_stamp_use(&stamp);
    append_keyed(topic, bytes, 1);
    (void)walrus_stamp_use(NULL);
}

/* An entry every so many minutes, in blocks that never fill: none is there for longer than 1.25 lifetimes. */
static void no_later_entry_keeps_an_old_one(void **state)
{
    struct temp_log *temp = *state;
    static const uint64_t steps[] = {1, 7, 25, 59, 61, 90, 150};
    open_aged(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    uint64_t times[400] = {0}, clock_ns = appended_ns(topic);
    size_t count = 0;
    for (size_t s = 0; s < sizeof(steps) / sizeof(*steps); s++) {
        for (unsigned i = 0; i < 50; i++) {
            append_at(topic, ENTRY_BYTES, clock_ns);
            times[count++] = appended_ns(topic);
            run_janitor_at(temp, appended_ns(topic));
            for (uint64_t minute = 1; minute <= steps[s]; minute++) {
                uint64_t now_ns = times[count - 1] + minute * MINUTE_NS;
                janitor_look(&temp->log->janitor, now_ns);
                uint64_t first = info_of(topic).first_sequence;
                assert_true(first == 0 || times[first - 1] + 60 * MINUTE_NS < now_ns);
                assert_true(first == count || times[first] + 75 * MINUTE_NS > now_ns);
                assert_true(info_of(topic).block_count <= 8);
                assert_true(info_of(topic).block_bytes <= 64 << 10);
            }
            clock_ns += steps[s] * MINUTE_NS;
        }
        topic = reopen(temp, topic);
    }
    assert_keyed(topic, info_of(topic).first_sequence, count);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* An idle gap before the next block was begun does not keep the one before it. */
static void the_newest_entry_of_a_block_decides(void **state)
{
    struct temp_log *temp = *state;
    temp->options.block_bytes_max = 4096;
    open_aged(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 1000, 3); /* all that there is room for */
    uint64_t written_ns = appended_ns(topic);
    append_at(topic, 1000, written_ns + 50 * MINUTE_NS);
    assert_int_equal(first_at(temp, topic, written_ns + 59 * MINUTE_NS), 0);
    assert_int_equal(first_at(temp, topic, written_ns + 61 * MINUTE_NS), 3);
    assert_int_equal(first_at(temp, topic, written_ns + 109 * MINUTE_NS), 3);
    assert_int_equal(first_at(temp, topic, written_ns + 111 * MINUTE_NS), 4);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- crashes ---- */

/*
 * Of what was cleared a power cut may leave any block, and of what was not synced take any: the topic does not seem to
 * end before its first retained entry, also where the next entry was too large for the empty block.
 */
static void a_power_cut_finds_it_empty(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    temp->options.block_bytes_max = 4096;
    for (size_t length = ENTRY_BYTES; length < 20000; length += 9000) {
        open_aged(temp);
        struct walrus_topic *topic = line_topic(temp, "t");
        append_keyed(topic, 1000, 10);
        assert_int_equal(first_at(temp, topic, appended_ns(topic) + 61 * MINUTE_NS), 10);
        assert_int_equal(log_info_of(temp).freed_blocks, 4);
        append_keyed(topic, length, 1);
        run_janitor(temp);
        struct memory_disk *whole = temp->disk;
        struct walrus_log *log = temp->log;
        for (unsigned mode = 0; mode < MEMORY_CRASH_MODES; mode++) {
            for (unsigned seed = 1; seed <= 40; seed++) {
                temp->disk = memory_disk_crash_as(whole, seed, (enum memory_crash_mode)mode);
                temp_log_open(temp);
                struct walrus_topic *after = line_topic(temp, "t");
                assert_int_equal(info_of(after).damages, 0);
                assert_int_equal(info_of(after).first_sequence, 10);
                assert_keyed(after, 10, info_of(after).next_sequence);
                walrus_topic_close(after);
                temp_log_close(temp);
                memory_disk_destroy(temp->disk);
            }
        }
        temp->disk = whole;
        temp->log = log;
        walrus_topic_close(topic);
        temp_log_close(temp);
        temp_log_erase(temp);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_quiet_topic_is_emptied),
        LOG_TEST(so_is_one_that_was_written_before_a_restart),
        LOG_TEST(so_is_one_whose_directory_has_the_limit),
        LOG_TEST(so_is_one_that_was_trimmed),
        LOG_TEST(nobody_has_to_look),
        LOG_TEST(a_group_is_told),
        LOG_TEST(no_later_entry_keeps_an_old_one),
        LOG_TEST(the_newest_entry_of_a_block_decides),
        LOG_TEST(a_power_cut_finds_it_empty),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
