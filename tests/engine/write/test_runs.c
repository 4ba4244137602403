/* test_runs.c - lines that are appended as text share records, and are entries all the same. */
#include "checking.h"
#include "scheduling.h"

#include <walrus/walrus_compress.h>
#include <walrus/walrus_lines.h>
#include <walrus/walrus_metadata.h>
#include <walrus/walrus_once.h>

#include "base/clock.h"
#include "format/file_header.h"
#include "format/journal_frame.h"
#include "format/line_run.h"

constexpr size_t LINES = 600;
constexpr size_t LONG_LINE = 300;

static struct {
    char bytes[LINES * 40];
    size_t starts[LINES + 1];
} text;

static struct checked checked;

static size_t length_of(uint64_t line)
{
    return text.starts[line + 1] - text.starts[line] - 1;
}

/* Short lines, some empty ones, and one that is too long for a run. */
static void make_text(void)
{
    for (size_t i = 0, at = 0; i < LINES; text.starts[++i] = at) {
        const int width = i == LONG_LINE ? (int)LINE_RUN_BYTES + 1 : (int)(i % 45);
        at += (size_t)(i % 50 < 2 && i != LONG_LINE ? sprintf(text.bytes + at, "\n")
                                                    : sprintf(text.bytes + at, "%*zu\n", width, i));
    }
}

static enum walrus_code append_text(struct walrus_topic *topic, size_t first, size_t end, unsigned flags)
{
    const struct walrus_slice lines = {text.bytes + text.starts[first], text.starts[end] - text.starts[first] - 1};
    return walrus_append_batch(topic, &lines, 1, WALRUS_LINES | flags, nullptr, &failure);
}

static void assert_line(const struct walrus_entry *entry, uint64_t line)
{
    assert_int_equal(entry->sequence, line);
    assert_int_equal(entry->offset, text.starts[line]);
    assert_int_equal(entry->length, length_of(line));
    assert_memory_equal(entry->data, text.bytes + text.starts[line], entry->length);
    assert_int_equal(walrus_entry_metadata(entry).length, 0);
}

/* A read with joined lines must give the same text and the same position as one without. Returns its items. */
static size_t assert_joined(struct walrus_topic *topic, uint64_t first, size_t count, struct walrus_read_limits limits)
{
    struct walrus_position position = {.sequence = first};
    struct walrus_entries entries = {};
    OK(walrus_read_lines(topic, &position, &limits, &entries, &failure));
    assert_int_equal(count_entries(&entries), count);
    assert_int_equal(position.offset, text.starts[first + count]);
    for (size_t i = 0; i + 1 < entries.count; i++) {
        const struct walrus_entry *item = &entries.items[i];
        assert_int_equal(item->offset, text.starts[item->sequence]);
        assert_int_equal(item->offset + item->length + 1, text.starts[item[1].sequence]);
        assert_memory_equal(item->data, text.bytes + item->offset, item->length);
        assert_int_equal(walrus_entry_metadata(item).length, 0);
    }
    assert_line(&entries.items[entries.count - 1], first + count - 1);
    const size_t item_count = entries.count;
    walrus_entries_free(&entries);
    return item_count;
}

/* Each read must return as many lines as its limits allow. */
static void assert_lines(struct walrus_topic *topic, uint64_t first, uint64_t end, struct walrus_read_limits limits)
{
    struct walrus_position position = {.sequence = first};
    struct walrus_entries entries = {};
    for (uint64_t line = first; line < end;) {
        size_t count = 1;
        size_t bytes = length_of(line) + limits.count_delimiters;
        while (line + count < end && count != limits.max_entries &&
               (bytes += length_of(line + count) + limits.count_delimiters) <= limits.max_bytes)
            count++;
        OK(walrus_read_entries(topic, &position, &limits, &entries, &failure));
        assert_int_equal(entries.count, count);
        (void)assert_joined(topic, line, count, limits);
        for (size_t i = 0; i < count; i++)
            assert_line(&entries.items[i], line++);
        assert_int_equal(position.offset, text.starts[line]);
    }
    walrus_entries_free(&entries);
}

static void assert_seeks(struct walrus_topic *topic)
{
    for (uint64_t line = 0; line < LINES; line++) {
        struct walrus_position found[3];
        OK(walrus_seek_sequence(topic, line, &found[0], &failure));
        OK(walrus_seek_offset(topic, text.starts[line], &found[1], &failure));
        OK(walrus_seek_offset(topic, text.starts[line + 1] - 1, &found[2], &failure));
        for (size_t i = 0; i < 3; i++) {
            assert_int_equal(found[i].sequence, line);
            assert_int_equal(found[i].offset, text.starts[line]);
        }
    }
}

static void assert_stream(struct walrus_topic *topic, size_t piece_bytes)
{
    static char piece[sizeof text.bytes];
    struct walrus_position position = {};
    for (size_t offset = 0, line = 0, got = 0; offset < text.starts[LINES]; offset += got) {
        OK(walrus_read_stream(topic, &position, offset, piece, piece_bytes, &got, &failure));
        assert_int_equal(got, min_u64(piece_bytes, text.starts[LINES] - offset));
        assert_memory_equal(piece, text.bytes + offset, got);
        while (line < LINES && text.starts[line + 1] <= offset + got)
            line++;
        assert_int_equal(position.sequence, line);
        assert_int_equal(position.offset, text.starts[line]);
        if (position.offset < offset + got)
            assert_int_equal(position.entry_end, text.starts[line + 1]);
    }
}

static void assert_all_reads(struct walrus_topic *topic)
{
    static const struct walrus_read_limits limits[] = {
        {.max_bytes = SIZE_MAX},
        {.max_bytes = SIZE_MAX, .max_entries = 1},
        {.max_bytes = SIZE_MAX, .max_entries = 7},
        {.max_bytes = 1},
        {.max_bytes = 100},
        {.max_bytes = 100, .count_delimiters = true},
        {.max_bytes = 5000, .count_delimiters = true},
    };
    for (size_t i = 0; i < sizeof limits / sizeof *limits; i++)
        assert_lines(topic, 0, LINES, limits[i]);
    assert_seeks(topic);
    assert_stream(topic, 7);
    assert_stream(topic, 1500);
    assert_stream(topic, sizeof text.bytes);
}

static bool has_feature(const struct temp_log *temp)
{
    uint8_t bytes[FILE_HEADER_BYTES];
    struct file_header header;
    file_read(temp, "catalog", bytes, sizeof bytes, 0);
    assert_int_equal(file_header_decode(bytes, FILE_CATALOG, &header), FILE_HEADER_OK);
    return (header.incompatible & FORMAT_RUNS) != 0;
}

/* Leaves the log closed and checked. */
static void write_text(struct temp_log *temp)
{
    temp->options.block_bytes_max = 8192;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    OK(append_text(topic, 0, 200, 0));
    OK(append_text(topic, 200, LINES, 0));
    walrus_topic_close(topic);
    temp_log_close(temp);
    check_log(temp, &checked);
}

static const struct walrus_item *item_of(uint64_t line)
{
    const struct walrus_item *item = checked.items;
    for (; item->kind != WALRUS_ITEM_ENTRY || item->sequence != line; item++)
        assert_true(item < checked.items + checked.count);
    return item;
}

static bool share_record(uint64_t line, uint64_t other)
{
    return item_of(line)->file_offset == item_of(other)->file_offset;
}

static void test_each_line_is_an_entry(void **state)
{
    struct temp_log *temp = *state;
    size_t record_count = 1;
    write_text(temp);
    for (uint64_t line = 1; line < LINES; line++) {
        record_count += !share_record(line - 1, line);
        assert_int_equal(item_of(line)->offset, text.starts[line]);
        assert_int_equal(item_of(line)->payload_bytes, length_of(line));
        assert_true(line == LONG_LINE || item_of(line)->file_bytes <= RECORD_HEADER_BYTES + LINE_RUN_BYTES);
    }
    assert_in_range(record_count, 1, text.starts[LINES] / LINE_RUN_BYTES + 4);
    temp_log_open(temp);
    assert_true(has_feature(temp));
    struct walrus_topic *topic = line_topic(temp, "t");
    assert_all_reads(topic);

    struct walrus_packing packing = {};
    OK(walrus_compression_set(temp->log, true, &failure));
    while (!packing.complete)
        OK(walrus_compress_step(temp->log, topic, &packing, &failure));
    assert_all_reads(topic);
    walrus_topic_close(topic);
    temp_log_close(temp);
    check_log(temp, &checked);
    assert_true(share_record(LINES - 1, LINES - 100)); /* a frame */
}

static void test_a_run_has_few_lines(void **state)
{
    char empty[200];
    (void)state;
    memset(empty, '\n', sizeof empty);
    for (size_t length = 0; length <= sizeof empty; length++)
        assert_int_equal(line_run_first_bytes((struct walrus_slice){empty, length}),
                         min_u64(length, LINE_RUN_LINES - 1));
}

static void test_a_time_finds_the_end_of_a_write(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_position position;
    write_text(temp);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    assert_true(item_of(199)->time_ns < item_of(200)->time_ns);
    OK(walrus_seek_time(topic, item_of(200)->time_ns, &position, &failure));
    assert_int_equal(position.sequence, 200);
    assert_int_equal(position.offset, text.starts[200]);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* The topic begins in the middle of the run that is damaged, or of the one before it. */
static void damage_run(struct temp_log *temp, bool begins_in_it, uint64_t wrong_byte)
{
    const struct walrus_read_limits all = {.max_bytes = SIZE_MAX};
    struct walrus_entries entries = {};
    uint64_t first = 100;
    uint64_t end = first;
    uint64_t skipped = 0;
    write_text(temp);
    while (share_record(first - 1, 100))
        first--;
    while (share_record(end, 100))
        end++;
    const uint64_t head = begins_in_it ? first + 3 : first - 3;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    OK(walrus_topic_trim(topic, head, &failure));
    assert_int_equal(info_of(topic).first_offset, text.starts[head]);
    if (!begins_in_it)
        file_flip(temp, item_of(100)->file, item_of(100)->file_offset + wrong_byte, 0);
    assert_lines(topic, head, begins_in_it ? LINES : first, all);
    if (begins_in_it)
        file_flip(temp, item_of(100)->file, item_of(100)->file_offset + wrong_byte, 0);

    struct walrus_position position = {.sequence = max_u64(head, first)};
    char byte;
    size_t got;
    FAILS(WALRUS_E_DAMAGED,
          walrus_read_stream(topic, &(struct walrus_position){}, text.starts[first + 5], &byte, 1, &got, &failure));
    FAILS(WALRUS_E_DAMAGED, walrus_read_entries(topic, &position, &all, &entries, &failure));
    OK(walrus_skip_damage(topic, &position, &skipped, &failure));
    assert_int_equal(skipped, end - max_u64(head, first));
    assert_lines(topic, end, LINES, all);
    walrus_topic_close(topic);
    temp_log_close(temp);

    assert_true(repair_log(temp) > 0);
    temp_log_open(temp);
    assert_true(has_feature(temp));
    topic = line_topic(temp, "t");
    position = (struct walrus_position){.sequence = max_u64(head, first)};
    OK(walrus_read_entries(topic, &position, &all, &entries, &failure));
    assert_int_equal(entries.count, LINES - end);
    assert_line(&entries.items[0], end);
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    temp_log_close(temp);
    temp_log_erase(temp);
}

static void test_damage_costs_one_run(void **state)
{
    for (unsigned i = 0; i < 4; i++)
        damage_run(*state, i % 2, i < 2 ? RECORD_AT_INDEX : RECORD_HEADER_BYTES + 500);
}

static void test_other_topics_get_single_entries(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_slice repeats = {"a\nb\na\n\nb", 8};
    temp_log_open(temp);
    struct walrus_topic *nul = open_topic(temp, "nul", WALRUS_FRAMING_NUL, WALRUS_SYNC_INHERIT);
    OK(append_text(nul, 0, LINES, 0));
    assert_lines(nul, 0, LINES, (struct walrus_read_limits){.max_bytes = SIZE_MAX});
    struct walrus_topic *unique = line_topic(temp, "unique");
    OK(walrus_topic_set_unique(unique, 60000, &failure));
    OK(walrus_append_batch(unique, &repeats, 1, WALRUS_LINES, nullptr, &failure));
    assert_int_equal(info_of(unique).next_sequence, 3);
    assert_false(has_feature(temp));
    walrus_topic_close(nul);
    walrus_topic_close(unique);
    temp_log_close(temp);
}

static void append_numbered(struct temp_log *temp, void *is_repeat)
{
    const struct walrus_slice lines = {text.bytes, text.starts[LINES] - 1};
    struct walrus_numbered_batch batch = {.producer = {.id = 7, .epoch = 1}, .entries = &lines, .entry_count = 1};
    struct walrus_topic *topic = line_topic(temp, "t");
    struct walrus_receipt receipt;
    OK(walrus_append_once(topic, &batch, WALRUS_LINES | WALRUS_DURABLE, nullptr, &receipt, &failure));
    assert_int_equal(batch.is_repeat, *(bool *)is_repeat);
    assert_int_equal(receipt.sequence, 0);
    assert_int_equal(info_of(topic).next_sequence, LINES);
    assert_all_reads(topic);
    walrus_topic_close(topic);
}

static void test_numbered_lines_are_stored_once_through_a_crash(void **state)
{
    struct temp_log *temp = *state;
    in_child(temp, append_numbered, &(bool){false});
    temp_log_open(temp);
    append_numbered(temp, &(bool){true});
    temp_log_close(temp);
    check_log(temp, &checked);
    assert_false(share_record(0, 1));
    assert_true(share_record(1, 2));
}

/* Returns the number of items. */
static size_t assert_taken_lines(struct walrus_cursor *cursor, uint64_t first, uint64_t count)
{
    const struct walrus_read_limits all = {.max_bytes = SIZE_MAX};
    struct walrus_entries taken = {};
    OK(walrus_cursor_take(cursor, &all, WALRUS_LINES, 0, &taken, &failure));
    assert_int_equal(count_entries(&taken), count);
    if (count > 0) {
        assert_int_equal(taken.items[0].sequence, first);
        assert_line(&taken.items[taken.count - 1], first + count - 1);
    }
    const size_t item_count = taken.count;
    walrus_entries_free(&taken);
    return item_count;
}

static void test_a_take_joins_lines_up_to_a_job_that_is_due_later(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_cursor *cursor = nullptr;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    OK(append_text(topic, 0, 200, 0));
    append_job(topic, nullptr, clock_realtime_ns() + HOUR_NS);
    OK(walrus_cursor_open(topic, nullptr, nullptr, &cursor, &failure));
    assert_in_range(assert_taken_lines(cursor, 0, 200), 2, 10);
    OK(walrus_cursor_give_back(cursor, 3, 197, &failure));
    assert_in_range(assert_taken_lines(cursor, 3, 197), 2, 70);
    (void)assert_taken_lines(cursor, 0, 0);
    OK(walrus_cursor_close(cursor, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void test_a_rate_counts_joined_lines(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_group_settings settings = {.limits = {.rate_entries = 200, .rate_period_ms = 36'000'000}};
    struct walrus_cursor *cursor = nullptr;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    OK(append_text(topic, 0, 150, 0));
    OK(walrus_group_configure(temp->log, nullptr, &settings, WALRUS_SET_RATE, &failure));
    OK(walrus_cursor_open(topic, nullptr, nullptr, &cursor, &failure));
    assert_in_range(assert_taken_lines(cursor, 0, 150), 2, 10);
    OK(append_text(topic, 150, LINES, 0));
    (void)assert_taken_lines(cursor, 150, 50);
    (void)assert_taken_lines(cursor, 0, 0);
    OK(walrus_cursor_close(cursor, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void test_a_rate_counts_the_joined_lines_of_a_read(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_group_settings settings = {.limits = {.rate_entries = 200, .rate_period_ms = 36'000'000}};
    const struct walrus_read_limits all = {.max_bytes = SIZE_MAX};
    struct walrus_cursor *cursor = nullptr;
    struct walrus_entries read = {};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    OK(append_text(topic, 0, 150, 0));
    OK(walrus_group_configure(temp->log, nullptr, &settings, WALRUS_SET_RATE, &failure));
    OK(walrus_cursor_open(topic, nullptr, nullptr, &cursor, &failure));
    OK(walrus_cursor_read(cursor, &all, WALRUS_LINES, &read, &failure));
    assert_in_range(read.count, 2, 10);
    OK(append_text(topic, 150, LINES, 0));
    OK(walrus_cursor_read(cursor, &all, WALRUS_LINES, &read, &failure));
    assert_int_equal(count_entries(&read), 50);
    walrus_entries_free(&read);
    OK(walrus_cursor_close(cursor, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Only the results for the first topic are text, so a state with a newline stays one entry. */
static void test_results_as_text(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_run job = {0, 1};
    struct walrus_result results[] = {
        {"t", {text.bytes, text.starts[200] - 1}},
        {"state", {"a\nb", 3}},
        {"t", {text.bytes + text.starts[200], text.starts[LINES] - text.starts[200] - 1}}};
    struct walrus_cursor *cursor = nullptr;
    struct walrus_entries taken = {};
    temp->options.batch_entries_max = LINES + 1;
    temp_log_open(temp);
    struct walrus_topic *topics[] = {line_topic(temp, "state"), line_topic(temp, "t"), line_topic(temp, "jobs")};
    append_keyed(topics[2], 10, 1);
    OK(walrus_cursor_open(topics[2], nullptr, nullptr, &cursor, &failure));
    OK(walrus_cursor_take(cursor, &(struct walrus_read_limits){}, 0, 0, &taken, &failure));
    results[2].payload.length++;
    FAILS(WALRUS_E_TOO_MANY, walrus_cursor_finish_lines(cursor, &job, 1, results, 3, &failure));
    results[2].payload.length--;
    OK(walrus_cursor_finish_lines(cursor, &job, 1, results, 3, &failure));
    assert_int_equal(info_of(topics[0]).next_sequence, 1);
    assert_int_equal(info_of(topics[1]).next_sequence, LINES);
    assert_all_reads(topics[1]);
    walrus_entries_free(&taken);
    OK(walrus_cursor_close(cursor, &failure));
    for (size_t i = 0; i < 3; i++)
        walrus_topic_close(topics[i]);
    temp_log_close(temp);
    check_log(temp, &checked);
    assert_true(share_record(2, 3));
}

static void test_refusals(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_slice none = {};
    temp->options.batch_entries_max = LINES - 1;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    FAILS(WALRUS_E_TOO_MANY, append_text(topic, 0, LINES, 0));
    FAILS(WALRUS_E_WOULD_BLOCK, append_text(topic, 0, 10, WALRUS_NONBLOCK));
    FAILS(WALRUS_E_INVALID,
          walrus_append_with_metadata(topic, &none, &none, 1, WALRUS_LINES, nullptr, nullptr, &failure));
    assert_false(has_feature(temp));
    OK(append_text(topic, 0, LINES - 1, 0));
    OK(walrus_append_batch(topic, &none, 1, WALRUS_LINES | WALRUS_NONBLOCK, nullptr, &failure));
    assert_int_equal(info_of(topic).next_sequence, LINES);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void test_bytes_of_a_run(void **state)
{
    uint8_t record[RECORD_HEADER_BYTES + 304] = {};
    uint8_t *payload = memset(record + RECORD_HEADER_BYTES, '\n', 299);
    const struct record_header run = {.payload_crc = crc32c(0, payload, 299),
                                      .payload_bytes = 299,
                                      .kind = RECORD_ENTRY,
                                      .flags = RECORD_IN_BATCH,
                                      .more_entries = 299};
    struct record_header wrong[] = {run, run, run, run};
    struct record_header decoded = {};
    (void)state;
    record_header_encode(&run, 1, record);
    assert_memory_equal(record + RECORD_AT_KIND, "\x05\x09\x00\x2c", 4); /* 300 entries */
    assert_true(record_header_decode(record, 1, &decoded) && line_run_holds(&decoded, payload));
    assert_true(journal_range_holds_records(record, sizeof record));
    decoded.more_entries--;
    assert_false(line_run_holds(&decoded, payload));
    wrong[0].more_entries++;
    wrong[1].payload_bytes = RECORD_RUN_PAYLOAD_MAX + 1;
    wrong[2].flags |= RECORD_HAS_METADATA;
    wrong[3].index = UINT32_MAX - 299;
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        record_header_encode(&wrong[i], 1, record);
        assert_false(record_header_decode(record, 1, &decoded));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(test_each_line_is_an_entry),
        LOG_TEST(test_a_time_finds_the_end_of_a_write),
        LOG_TEST(test_damage_costs_one_run),
        LOG_TEST(test_other_topics_get_single_entries),
        LOG_TEST(test_numbered_lines_are_stored_once_through_a_crash),
        LOG_TEST(test_refusals),
        cmocka_unit_test(test_bytes_of_a_run),
        cmocka_unit_test(test_a_run_has_few_lines),
        LOG_TEST(test_a_take_joins_lines_up_to_a_job_that_is_due_later),
        LOG_TEST(test_a_rate_counts_joined_lines),
        LOG_TEST(test_a_rate_counts_the_joined_lines_of_a_read),
        LOG_TEST(test_results_as_text),
    };
    make_text();
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
