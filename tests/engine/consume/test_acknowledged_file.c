/*
 * test_acknowledged_file.c - what version 0.2.0 left of acknowledgements out of turn: it is done with, and whatever the
 * file that says so has met, entries that nobody acknowledged come again, each once.
 */
#include "acknowledging.h"

#include "format/acknowledged_record.h"
#include "format/file_header.h"
#include "store/consume/acknowledged_file.h"

#define ENTRIES 12u
#define RECORDS_MAX 4u

/* Of the topics that make_log() leaves: done with by the default group. */
static const bool done[ENTRIES] = {[2] = true, [3] = true, [4] = true, [7] = true};

struct old_file {
    uint8_t bytes[FILE_HEADER_BYTES + 6 * ACKNOWLEDGED_RECORD_BYTES];
    size_t size;
};

static void add_record(struct old_file *file, const struct walrus_cursor *cursor, uint64_t first, uint64_t end)
{
    const struct group_cursor *shared = cursor->shared;
    struct acknowledged_record record = {shared->topic->id, shared->group->id, shared->checkpoint.generation, first,
                                         end};
    acknowledged_record_encode(&record, shared->topic->log->log_id, file->bytes + file->size);
    file->size += ACKNOWLEDGED_RECORD_BYTES;
}

/* Two topics, and two groups on each, of which the other one is done with nothing but entry 1. */
static void make_log(struct temp_log *temp)
{
    struct old_file file = {.size = FILE_HEADER_BYTES};
    temp_log_open(temp);
    file_header_encode(&(struct file_header){.kind = FILE_ACKNOWLEDGED, .log_id = temp->log->log_id}, file.bytes);
    OK(walrus_group_create(temp->log, "other", NULL, &failure));
    for (unsigned i = 0; i < 2; i++) {
        struct walrus_cursor *cursor, *other = NULL;
        struct walrus_topic *topic = line_topic(temp, i == 0 ? "a" : "b");
        append_keyed(topic, 10, ENTRIES);
        cursor = open_cursor(topic, &strict);
        OK(walrus_cursor_set(cursor, 0, &failure));
        add_record(&file, cursor, 2, 5);
        add_record(&file, cursor, 7, 8);
        OK(walrus_cursor_open(topic, "other", &strict, &other, &failure));
        OK(walrus_cursor_set(other, 0, &failure));
        add_record(&file, other, 1, 2);
        close_cursor(other);
        close_cursor(cursor);
        walrus_topic_close(topic);
    }
    temp_log_close(temp);
    file_put(temp, ACKNOWLEDGED_NAME, file.bytes, file.size);
}

/* Takes all there is, in order. Every entry comes that is not done with; how many others do, too. */
static size_t take_rest(struct temp_log *temp, const char *name, const char *group, const bool *is_done, size_t count)
{
    struct walrus_topic *topic = line_topic(temp, name);
    struct walrus_cursor *cursor = NULL;
    struct walrus_entries entries = {0};
    struct walrus_read_limits limits = {.max_entries = SIZE_MAX, .max_bytes = SIZE_MAX};
    size_t next = 0, again = 0;
    OK(walrus_cursor_open(topic, group, &strict, &cursor, &failure));
    do {
        OK(walrus_cursor_take(cursor, &limits, 0, 0, &entries, &failure));
        for (size_t i = 0; i < entries.count; i++) {
            while (next < entries.items[i].sequence)
                assert_true(is_done[next++]);
            assert_int_equal(entries.items[i].sequence, next);
            assert_true(payload_is(entries.items[i].data, entries.items[i].length, next));
            again += is_done[next++];
        }
    } while (entries.count > 0);
    while (next < count)
        assert_true(is_done[next++]);
    walrus_entries_free(&entries);
    close_cursor(cursor);
    walrus_topic_close(topic);
    return again;
}

static void what_was_done_with_does_not_come_again(void **state)
{
    struct temp_log *temp = *state;
    const bool only_one[ENTRIES] = {[1] = true};
    make_log(temp);
    assert_true(file_exists(temp, ACKNOWLEDGED_NAME));
    for (unsigned opens = 0; opens < 2; opens++) { /* all was given back, and what was done with stays so */
        temp_log_open(temp);
        assert_false(file_exists(temp, ACKNOWLEDGED_NAME));
        assert_int_equal(take_rest(temp, "a", NULL, done, ENTRIES), 0);
        assert_int_equal(take_rest(temp, "b", NULL, done, ENTRIES), 0);
        assert_int_equal(take_rest(temp, "b", "other", only_one, ENTRIES), 0);
        temp_log_close(temp);
    }
}

/* ---- files that say something else ---- */

/* The damage may cost entries their being done with, and nothing else. Returns how many. */
static size_t open_and_take(struct temp_log *temp)
{
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    assert_false(file_exists(temp, ACKNOWLEDGED_NAME));
    size_t again = take_rest(temp, "a", NULL, done, ENTRIES) + take_rest(temp, "b", NULL, done, ENTRIES);
    temp_log_close(temp);
    return again;
}

static void a_damaged_file_says_less(void **state)
{
    struct temp_log *temp = *state;
    struct image image;
    make_log(temp);
    image_take(temp, &image);
    uint64_t size = file_size(temp, ACKNOWLEDGED_NAME);
    for (uint64_t at = 0; at < size; at += 5) {
        image_put(temp, &image);
        file_flip(temp, ACKNOWLEDGED_NAME, at, (unsigned)(at % 8));
        assert_true(open_and_take(temp) > 0 || at >= size - 2 * ACKNOWLEDGED_RECORD_BYTES);
    }
    for (uint64_t left = 0; left < size; left += 7) {
        image_put(temp, &image);
        file_truncate(temp, ACKNOWLEDGED_NAME, left);
        size_t again = open_and_take(temp);
        assert_true(left >= FILE_HEADER_BYTES + ACKNOWLEDGED_RECORD_BYTES || again == 8);
    }
    image_free(&image);
}

/* The file as it is, with records of its own; *log_id is the log's, and *first its first record. */
static void read_records(struct temp_log *temp, struct file_header *header, struct acknowledged_record *first)
{
    uint8_t bytes[FILE_HEADER_BYTES + ACKNOWLEDGED_RECORD_BYTES];
    file_read(temp, ACKNOWLEDGED_NAME, bytes, sizeof(bytes), 0);
    assert_int_equal(file_header_decode(bytes, FILE_ACKNOWLEDGED, header), FILE_HEADER_OK);
    assert_true(acknowledged_record_decode(bytes + FILE_HEADER_BYTES, header->log_id, first));
}

static void put_records(struct temp_log *temp, const struct file_header *header,
                        const struct acknowledged_record *records, size_t count)
{
    uint8_t bytes[FILE_HEADER_BYTES + RECORDS_MAX * ACKNOWLEDGED_RECORD_BYTES];
    file_header_encode(header, bytes);
    for (size_t i = 0; i < count; i++)
        acknowledged_record_encode(&records[i], header->log_id,
                                   bytes + FILE_HEADER_BYTES + i * ACKNOWLEDGED_RECORD_BYTES);
    file_put(temp, ACKNOWLEDGED_NAME, bytes, FILE_HEADER_BYTES + count * ACKNOWLEDGED_RECORD_BYTES);
}

/* Valid records that are not about what is there now: they were written before something that changed it. */
static void a_record_of_something_else_says_nothing(void **state)
{
    struct temp_log *temp = *state;
    struct file_header header;
    struct acknowledged_record first;
    struct image image;
    make_log(temp);
    image_take(temp, &image);
    read_records(temp, &header, &first);
    struct acknowledged_record others[] = {first, first, first, first};
    others[0].topic_id = 1000;
    others[1].group_id = 1000;
    others[2].generation++;
    others[3].end = ENTRIES + 1;
    for (size_t i = 0; i < 4; i++) {
        image_put(temp, &image);
        put_records(temp, &header, &others[i], 1);
        assert_int_equal(open_and_take(temp), 8);
    }
    header.log_id++;
    image_put(temp, &image);
    put_records(temp, &header, &first, 1);
    assert_int_equal(open_and_take(temp), 8);
    image_free(&image);
}

/* One record lies before the cursor, as when the topic begins later than it did, and the next reaches over it. */
static void the_cursor_may_have_come_farther(void **state)
{
    struct temp_log *temp = *state;
    struct file_header header;
    struct acknowledged_record records[2];
    const bool five[ENTRIES] = {true, true, true, true, true};
    make_log(temp);
    read_records(temp, &header, &records[0]);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "a");
    struct walrus_cursor *cursor = open_cursor(topic, &strict);
    OK(walrus_cursor_set(cursor, 3, &failure));
    close_cursor(cursor);
    const struct group_cursor *moved = topic->cursors;
    while (moved->group->id != records[0].group_id)
        moved = moved->next;
    records[0].generation = moved->checkpoint.generation;
    walrus_topic_close(topic);
    temp_log_close(temp);
    records[1] = records[0];
    records[0].first = 1;
    records[0].end = 2;
    records[1].first = 2;
    records[1].end = 5;
    put_records(temp, &header, records, 2);
    temp_log_open(temp);
    assert_int_equal(take_rest(temp, "a", NULL, five, ENTRIES), 0);
    temp_log_close(temp);
}

/* ---- a disk that fails ---- */

static void fail_nth(struct temp_log *temp, uint64_t nth, bool for_good)
{
    memory_disk_fail(temp->disk, MEMORY_DISK_ANY, nth, EIO, for_good ? MEMORY_FAULT_FOR_GOOD : MEMORY_FAULT_ONCE);
}

static void open_with_fault(struct temp_log *temp, uint64_t nth, bool for_good)
{
    fail_nth(temp, nth, for_good);
    if (temp_log_try_open(temp, &temp->log, &failure) != WALRUS_OK)
        assert_int_equal(failure.code, WALRUS_E_IO);
}

static void close_with_fault(struct temp_log *temp, uint64_t nth, bool for_good)
{
    temp_log_open(temp);
    fail_nth(temp, nth, for_good);
    if (walrus_close(temp->log, &failure) != WALRUS_OK)
        assert_int_equal(failure.code, WALRUS_E_IO);
    temp->log = NULL;
}

/* Whatever operation fails when the log is opened or closed, once or from then on: what nobody acknowledged comes. */
static void every_operation_on_the_way_fails(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    make_log(temp);
    struct memory_disk *closed = memory_disk_clone(temp->disk);
    for (unsigned way = 0; way < 4; way++) {
        bool hit = true;
        for (uint64_t nth = 1; hit; nth++) {
            memory_disk_destroy(temp->disk);
            temp->disk = memory_disk_clone(closed);
            (way % 2 ? open_with_fault : close_with_fault)(temp, nth, way >= 2);
            hit = memory_disk_fault_hits(temp->disk, MEMORY_DISK_ANY) > 0;
            memory_disk_clear_faults(temp->disk);
            if (temp->log)
                temp_log_close(temp);
            size_t again = open_and_take(temp);
            assert_true(hit || again == 0);
        }
    }
    memory_disk_destroy(closed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(what_was_done_with_does_not_come_again),
        LOG_TEST(a_damaged_file_says_less),
        LOG_TEST(a_record_of_something_else_says_nothing), LOG_TEST(the_cursor_may_have_come_farther),
        LOG_TEST(every_operation_on_the_way_fails),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
