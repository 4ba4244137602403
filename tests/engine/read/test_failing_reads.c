/*
 * test_failing_reads.c - reading while the disk fails, and over records that are not where they should be: each call
 * gives what is right, or says what is wrong and changes nothing.
 */
#include "temp_log.h"

#include "format/record_header.h"

#define COUNT 14u

/* Some blocks of 4 KiB to 64 KiB, and an entry that no chunk of a read holds. */
static const size_t lengths[COUNT] = {5, 0, 900, 1, 3500, 700, 60000, 300000, 2000, 1990, 20000, 8, 2500, 1};

struct stream {
    uint64_t offsets[COUNT + 1];
    uint8_t *bytes;
};

static struct walrus_topic *fill(struct temp_log *temp, struct stream *stream)
{
    temp->options.block_bytes_max = 65536;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    stream->bytes = malloc(500000);
    stream->offsets[0] = 0;
    for (size_t i = 0; i < COUNT; i++) {
        uint8_t *entry = stream->bytes + stream->offsets[i];
        payload_fill(entry, lengths[i], i);
        OK(walrus_append(topic, entry, lengths[i], 0, NULL, &failure));
        entry[lengths[i]] = '\n';
        stream->offsets[i + 1] = stream->offsets[i] + lengths[i] + 1;
    }
    return topic;
}

static void fail_read(struct temp_log *temp, uint64_t nth)
{
    memory_disk_clear_faults(temp->disk);
    memory_disk_fail(temp->disk, MEMORY_DISK_READ, nth, EIO, MEMORY_FAULT_ONCE);
    memory_disk_fail(temp->disk, MEMORY_DISK_REQUEST, nth, EIO, MEMORY_FAULT_ONCE);
}

static uint64_t failed_reads(struct temp_log *temp)
{
    return memory_disk_fault_hits(temp->disk, MEMORY_DISK_READ) +
           memory_disk_fault_hits(temp->disk, MEMORY_DISK_REQUEST);
}

/* One step of a reader of the stream, who asks the cache first, every second time. True: the disk has failed. */
static bool read_some(struct walrus_topic *topic, struct walrus_position *position, uint64_t at, uint8_t *buffer,
                      size_t size, bool cached, size_t *got)
{
    const struct walrus_position before = *position;
    enum walrus_code code = WALRUS_E_WOULD_BLOCK;
    if (cached)
        code = walrus_read_stream_cached(topic, position, at, buffer, size, got, &failure);
    if (code == WALRUS_E_WOULD_BLOCK)
        code = walrus_read_stream(topic, position, at, buffer, size, got, &failure);
    if (code == WALRUS_OK)
        return false;
    assert_int_equal(code, WALRUS_E_IO);
    assert_int_equal(failure.system_errno, EIO);
    assert_int_equal(position->sequence, before.sequence);
    return true;
}

static void a_stream_goes_on_behind_a_failed_read(void **state)
{
    struct temp_log *temp = *state;
    struct stream stream;
    static uint8_t buffer[400000];
    static const size_t sizes[] = {7000, 90000, sizeof(buffer)};
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = fill(temp, &stream);
    for (unsigned way = 0; way < 6; way++) {
        bool hit = true;
        for (uint64_t nth = 1; hit; nth++) {
            struct walrus_position position = {0};
            uint64_t before = failed_reads(temp), at = 0;
            fail_read(temp, nth);
            while (at < stream.offsets[COUNT]) {
                size_t got = 0;
                if (read_some(topic, &position, at, buffer, sizes[way / 2], way % 2, &got))
                    continue;
                assert_true(got > 0);
                assert_memory_equal(buffer, stream.bytes + at, got);
                at += got;
            }
            assert_int_equal(at, stream.offsets[COUNT]);
            hit = failed_reads(temp) > before;
        }
    }
    free(stream.bytes);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* From each entry on, found without a hint of where it stands. */
static void entries_go_on_behind_a_failed_read(void **state)
{
    struct temp_log *temp = *state;
    struct stream stream;
    const struct walrus_read_limits limits = {.max_bytes = 1 << 20};
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = fill(temp, &stream);
    for (uint64_t first = 0; first < COUNT; first++) {
        bool hit = true;
        for (uint64_t nth = 1; hit; nth++) {
            struct walrus_position position = {.sequence = first, .offset = stream.offsets[first]};
            struct walrus_entries entries = {0};
            uint64_t before = failed_reads(temp), next = first;
            fail_read(temp, nth);
            while (next < COUNT) {
                enum walrus_code code = walrus_read_entries(topic, &position, &limits, &entries, &failure);
                if (code != WALRUS_OK) {
                    assert_int_equal(code, WALRUS_E_IO);
                    assert_int_equal(position.sequence, next);
                    continue;
                }
                assert_true(entries.count > 0);
                for (size_t i = 0; i < entries.count; i++, next++) {
                    assert_int_equal(entries.items[i].sequence, next);
                    assert_int_equal(entries.items[i].offset, stream.offsets[next]);
                    assert_true(payload_is(entries.items[i].data, lengths[next], next));
                }
            }
            walrus_entries_free(&entries);
            hit = failed_reads(temp) > before;
        }
    }
    free(stream.bytes);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- records in the wrong place ---- */

#define LENGTH 104u /* of entries that leave no room between them */
#define ENTRIES 9u

/* The record of one entry stands where another one's should, whole. Neither way of reading takes it for that one. */
static void another_entry_is_not_the_one(void **state)
{
    struct temp_log *temp = *state;
    static const char segment[] = "segment-0000000000000001";
    uint8_t record[RECORD_HEADER_BYTES + LENGTH], buffer[2 * ENTRIES * LENGTH];
    struct walrus_entries entries = {0};
    struct walrus_position position = {0}, streamed = {0};
    size_t got = 0;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, LENGTH, ENTRIES);
    payload_fill(buffer, LENGTH, 2);
    uint64_t from = file_find(temp, segment, buffer, LENGTH) - RECORD_HEADER_BYTES;
    file_read(temp, segment, record, sizeof(record), from);
    file_write(temp, segment, record, sizeof(record), from + 3 * sizeof(record));

    OK(walrus_read_entries(topic, &position, &(struct walrus_read_limits){.max_bytes = SIZE_MAX}, &entries, &failure));
    assert_int_equal(entries.count, 5);
    FAILS(WALRUS_E_DAMAGED, walrus_read_entries(topic, &position, &(struct walrus_read_limits){0}, &entries, &failure));
    assert_int_equal(failure.sequence, 5);
    assert_non_null(strstr(failure.message, "a different entry"));

    OK(walrus_read_stream(topic, &streamed, 0, buffer, sizeof(buffer), &got, &failure));
    assert_int_equal(got, 5 * (LENGTH + 1));
    FAILS(WALRUS_E_DAMAGED, walrus_read_stream(topic, &streamed, got, buffer, sizeof(buffer), &got, &failure));
    assert_int_equal(got, 5 * (LENGTH + 1)); /* as it was */
    assert_int_equal(failure.sequence, 5);
    assert_non_null(strstr(failure.message, "a different entry"));
    uint64_t behind = 6 * (LENGTH + 1);
    OK(walrus_read_stream(topic, &streamed, behind, buffer, sizeof(buffer), &got, &failure));
    assert_int_equal(got, 3 * (LENGTH + 1));
    assert_true(payload_is(buffer, LENGTH, 6));
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- failures ---- */

/* Where in which file, and the caller's place is what it was. */
static void a_failed_search_says_where(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    uint8_t buffer[LENGTH];
    const struct walrus_position start = {.sequence = 1, .offset = LENGTH + 1};
    struct walrus_position position = start;
    size_t got = 0;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, LENGTH, ENTRIES);
    for (int call = 0; call < 4; call++) {
        for (uint64_t read = 1; read <= (call == 3 ? 2 : 1); read++) {
            memory_disk_fail(temp->disk, MEMORY_DISK_READ, read, EIO, MEMORY_FAULT_ONCE);
            if (call == 0)
                FAILS(WALRUS_E_IO, walrus_seek_sequence(topic, 5, &position, &failure));
            else if (call == 1)
                FAILS(WALRUS_E_IO, walrus_seek_offset(topic, 5 * LENGTH, &position, &failure));
            else if (call == 2)
                FAILS(WALRUS_E_IO, walrus_seek_time(topic, info_of(topic).appended_ns, &position, &failure));
            else
                FAILS(WALRUS_E_IO,
                      walrus_read_stream(topic, &position, 5 * LENGTH, buffer, sizeof(buffer), &got, &failure));
            memory_disk_clear_faults(temp->disk);
            assert_int_equal(failure.segment, 1);
            assert_int_not_equal(failure.segment_offset, WALRUS_NOWHERE);
            assert_non_null(strstr(failure.message, "of segment 1"));
            assert_memory_equal(&position, &start, sizeof(start));
        }
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- positions ---- */

/* Where the entries are read to says nothing of the bytes that are wanted next. */
static void a_position_serves_both_ways_of_reading(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_position position = {0};
    struct walrus_entries entries = {0};
    uint8_t buffer[ENTRIES * (LENGTH + 1)];
    size_t got = 0;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, LENGTH, ENTRIES);
    for (unsigned way = 0; way < 2; way++) {
        if (way == 0)
            OK(walrus_read_entries(topic, &position, &(struct walrus_read_limits){0}, &entries, &failure));
        else
            OK(walrus_seek_sequence(topic, 4, &position, &failure));
        OK(walrus_read_stream(topic, &position, 0, buffer, sizeof(buffer), &got, &failure));
        assert_int_equal(got, sizeof(buffer));
        for (size_t i = 0; i < ENTRIES; i++)
            assert_true(payload_is(buffer + i * (LENGTH + 1), LENGTH, i));
    }
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Entries without bytes stand at one offset, and the topic may begin with any of them when the reader comes back. */
static void what_had_no_bytes_was_trimmed_meanwhile(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_position position = {0};
    uint8_t buffer[LENGTH], again[LENGTH];
    size_t got = 0;
    temp_log_open(temp);
    struct walrus_topic *topic = open_topic(temp, "t", WALRUS_FRAMING_WRITE, WALRUS_SYNC_NONE);
    append_keyed(topic, LENGTH, 1);
    append_keyed(topic, 0, 3);
    OK(walrus_read_stream(topic, &position, 0, buffer, sizeof(buffer), &got, &failure));
    assert_int_equal(got, LENGTH);
    append_keyed(topic, LENGTH, 1);
    OK(walrus_topic_trim(topic, 3, &failure));
    OK(walrus_read_stream(topic, &position, LENGTH, again, sizeof(again), &got, &failure));
    assert_int_equal(got, LENGTH);
    assert_true(payload_is(again, LENGTH, 4));
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_stream_goes_on_behind_a_failed_read),  LOG_TEST(entries_go_on_behind_a_failed_read),
        LOG_TEST(another_entry_is_not_the_one),           LOG_TEST(a_failed_search_says_where),
        LOG_TEST(a_position_serves_both_ways_of_reading), LOG_TEST(what_had_no_bytes_was_trimmed_meanwhile),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
