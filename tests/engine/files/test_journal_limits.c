/*
 * test_journal_limits.c - what the journal has no room for is durable all the same, and a disk that fails while the
 * journal is looked at or made anew costs nothing. On the simulated disk.
 */
#include "temp_log.h"

#include "base/bytes.h"
#include "store/check/inspect.h"
#include "store/check/repair.h"
#include "store/log/clean_mark.h"
#include "store/log/log.h"

#define TOPICS 4u
#define FIRST_SEGMENT "segment-0000000000000001"

static const char *const names[TOPICS] = {"a", "b", "c", "d"};

static void expect_entries(struct temp_log *temp, uint64_t count)
{
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    for (unsigned i = 0; i < TOPICS; i++) {
        struct walrus_topic *topic = line_topic(temp, names[i]);
        assert_keyed(topic, 0, count);
        walrus_topic_close(topic);
    }
    temp_log_close(temp);
}

/* An entry for each topic, and one sync for all. */
static void append_rounds(struct temp_log *temp, size_t length, unsigned rounds)
{
    struct walrus_topic *topics[TOPICS];
    struct walrus_pending pending[TOPICS];
    uint8_t *data = malloc(length);
    for (; rounds > 0; rounds--) {
        for (unsigned i = 0; i < TOPICS; i++) {
            topics[i] = line_topic(temp, names[i]);
            payload_fill(data, length, info_of(topics[i]).next_sequence);
            OK(walrus_append_start(topics[i], &(struct walrus_slice){data, length}, 1, 0, &pending[i], NULL, &failure));
        }
        for (unsigned i = 0; i < TOPICS; i++) {
            OK(walrus_append_complete(topics[i], &pending[i], &failure));
            walrus_topic_close(topics[i]);
        }
    }
    free(data);
}

static void open_with_journal(struct temp_log *temp, uint64_t journal_bytes)
{
    temp->options.sync.mode = WALRUS_SYNC_EACH;
    temp->options.journal_bytes = journal_bytes;
    temp_log_open(temp);
}

static void replace_disk(struct temp_log *temp, struct memory_disk *left)
{
    temp_log_close(temp);
    memory_disk_destroy(temp->disk);
    temp->disk = left;
}

static void cut_power(struct temp_log *temp)
{
    replace_disk(temp, memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_LOSES_ALL));
    assert_true(file_size(temp, JOURNAL_NAME) > 0);
}

static void more_than_the_journal_or_a_frame_holds(void **state)
{
    static const struct {
        uint64_t journal_bytes;
        size_t length;
    } cases[] = {{16384, 5000}, {1u << 20, JOURNAL_FRAME_MAX / 3}, {1u << 20, JOURNAL_FRAME_MAX + 1}};
    struct temp_log *temp = *state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        /* A cut behind each round: a later sync would make up for one that was left out. */
        for (unsigned rounds = 1; rounds <= 6; rounds++) {
            temp_log_erase(temp);
            open_with_journal(temp, cases[i].journal_bytes);
            append_rounds(temp, 100, 20);
            append_rounds(temp, cases[i].length, rounds);
            cut_power(temp);
            expect_entries(temp, 20 + rounds);
        }
    }
}

static void more_segment_files_than_it_keeps_track_of(void **state)
{
    struct temp_log *temp = *state;
    unsigned rounds = 0;
    size_t most_homes = 0;
    temp->options.segment_bytes = 65536;
    temp->options.block_bytes_max = 4096;
    open_with_journal(temp, 4u << 20);
    for (; log_info_of(temp).segment_count < 70; rounds++) {
        append_rounds(temp, 500, 1);
        most_homes = max_u64(most_homes, temp->log->journal.home_count);
    }
    assert_int_equal(most_homes, JOURNAL_HOMES_MAX);
    cut_power(temp);
    expect_entries(temp, rounds);
}

static void a_check_that_cannot_read_never_counts_less(void **state)
{
    static const enum memory_disk_kind kinds[] = {MEMORY_DISK_OPEN, MEMORY_DISK_READ, MEMORY_DISK_SIZE,
                                                  MEMORY_DISK_NEXT_DATA};
    struct temp_log *temp = *state;
    open_with_journal(temp, 16384);
    append_rounds(temp, 100, 8);
    cut_power(temp);
    for (size_t k = 0; k < sizeof(kinds) / sizeof(*kinds); k++) {
        for (uint64_t nth = 1, hits = 1; hits > 0; nth++) {
            struct walrus_inspect_summary seen;
            struct memory_disk *disk = memory_disk_clone(temp->disk);
            struct io *io = memory_disk_open(disk);
            memory_disk_fail(disk, kinds[k], nth, EIO, MEMORY_FAULT_ONCE);
            enum walrus_code code = inspect_on(io, 0, NULL, NULL, &seen, &failure);
            hits = memory_disk_fault_hits(disk, kinds[k]);
            io->ops->destroy(io);
            memory_disk_destroy(disk);
            assert_true(code == WALRUS_OK ? seen.entries == TOPICS * 8 : code == WALRUS_E_IO && hits > 0);
        }
    }
}

/* Of a closed log it was empty, so nothing is lost; and a full disk has to open. */
static void a_missing_journal_that_cannot_be_made(void **state)
{
    struct temp_log *temp = *state;
    unsigned opened_without = 0;
    open_with_journal(temp, 16384);
    append_rounds(temp, 100, 8);
    temp_log_close(temp);
    for (unsigned nth = 1; nth <= 12; nth++) {
        file_remove(temp, JOURNAL_NAME);
        memory_disk_fail(temp->disk, MEMORY_DISK_OPEN, nth, ENOSPC, MEMORY_FAULT_ONCE);
        enum walrus_code code = temp_log_try_open(temp, &temp->log, &failure);
        memory_disk_clear_faults(temp->disk);
        if (code == WALRUS_OK) {
            opened_without += !file_exists(temp, JOURNAL_NAME);
            temp_log_close(temp);
        }
        expect_entries(temp, 8);
    }
    assert_int_equal(opened_without, 1);
}

/* Changes the offset of the journal's first range, and gives its frame a valid checksum. Returns its segment id. */
static uint64_t misplace_first_range(struct temp_log *temp, uint64_t offset)
{
    uint8_t bytes[JOURNAL_FRAME_ALIGNMENT];
    struct file_header header;
    struct journal_frame frame;
    file_read(temp, JOURNAL_NAME, bytes, FILE_HEADER_BYTES, 0);
    assert_int_equal(file_header_decode(bytes, FILE_JOURNAL, &header), FILE_HEADER_OK);
    const struct journal_identity journal = {header.log_id, header.file_id};
    file_read(temp, JOURNAL_NAME, bytes, sizeof(bytes), JOURNAL_FIRST_FRAME);
    assert_true(journal_frame_decode(bytes, sizeof(bytes), &journal, &frame));
    store_le64(bytes + JOURNAL_FRAME_HEADER_BYTES, offset);
    journal_frame_seal(&frame, &journal, bytes);
    file_write(temp, JOURNAL_NAME, bytes, sizeof(bytes), JOURNAL_FIRST_FRAME);
    return frame.segment_id;
}

static uint64_t entries_after_repair(struct temp_log *temp)
{
    struct walrus_repair_summary summary;
    struct io *io = memory_disk_open(temp->disk);
    OK(repair_on(io, 0, NULL, NULL, &summary, &failure));
    io->ops->destroy(io);
    assert_int_equal(summary.after.damaged + summary.after.missing, 0);
    return summary.after.entries;
}

/* A repair must neither extend a segment file to such an offset, nor overwrite the file's header. */
static void a_range_with_an_impossible_offset_is_damage(void **state)
{
    static const uint64_t offsets[] = {UINT64_C(1) << 20, UINT64_C(1) << 32,       UINT64_C(1) << 40, 0,
                                       UINT64_C(1) << 56, (UINT64_C(1) << 41) - 8, UINT64_MAX - 7};
    struct temp_log *temp = *state;
    for (size_t i = 0; i < sizeof(offsets) / sizeof(*offsets); i++) {
        temp_log_erase(temp);
        open_with_journal(temp, 16384);
        append_rounds(temp, 100, 8);
        cut_power(temp);
        char segment[SEGMENT_NAME_BYTES];
        segment_name(misplace_first_range(temp, offsets[i]), segment);
        const uint64_t size = file_size(temp, segment);

        const uint64_t entries = entries_after_repair(temp);
        assert_int_equal(file_size(temp, segment), size);
        assert_true(file_exists(temp, JOURNAL_DAMAGED_NAME));
        assert_int_equal(entries, TOPICS * 8 - 1);
    }
}

static bool is_block_at(const struct temp_log *temp, uint64_t offset)
{
    char magic[4];
    file_read(temp, FIRST_SEGMENT, magic, sizeof(magic), offset);
    return memcmp(magic, "WBLK", 4) == 0;
}

/* Repairs a copy of the disk whose file was cut to `size`, or removed for 0, and then extended to `extended`. */
static uint64_t entries_after_cut(struct temp_log *temp, uint64_t size, uint64_t extended)
{
    struct memory_disk *whole = temp->disk;
    temp->disk = memory_disk_clone(whole);
    file_truncate(temp, FIRST_SEGMENT, size);
    if (extended > 0)
        file_truncate(temp, FIRST_SEGMENT, extended);
    else if (size == 0)
        file_remove(temp, FIRST_SEGMENT);
    const uint64_t entries = entries_after_repair(temp);
    memory_disk_destroy(temp->disk);
    temp->disk = whole;
    return entries;
}

/* Wherever a file was cut off, a repair keeps as many entries as it would with room for every range. */
static void a_repair_makes_room_for_each_entry_that_it_can_find(void **state)
{
    enum { NO_MARK, OLD_MARK, WRONG_BITS, CASES };
    struct temp_log *temp = *state;
    temp->options.block_bytes_max = 8192;
    for (unsigned i = 0; i < CASES; i++) {
        temp_log_erase(temp);
        open_with_journal(temp, 512U << 10);
        append_rounds(temp, 200, 25);
        if (i == OLD_MARK)
            OK(clean_mark_write(temp->log, false, &failure));
        append_rounds(temp, 200, 35);
        cut_power(temp);
        const uint64_t size = file_size(temp, FIRST_SEGMENT);
        for (uint64_t at = SEGMENT_FIRST_BLOCK; i == WRONG_BITS && at < size; at += BLOCK_ALIGNMENT) {
            if (is_block_at(temp, at))
                file_flip(temp, FIRST_SEGMENT, at + 17, 4); /* in the block's size */
        }
        for (uint64_t cut = 0; cut < size; cut += 2048)
            assert_int_equal(entries_after_cut(temp, cut, 0), entries_after_cut(temp, cut, size));
    }
}

static void cut_into_last_block(struct temp_log *temp, uint64_t kept_bytes)
{
    uint64_t last_block = file_size(temp, FIRST_SEGMENT);
    do
        last_block -= BLOCK_ALIGNMENT;
    while (!is_block_at(temp, last_block));
    file_truncate(temp, FIRST_SEGMENT, last_block + kept_bytes);
}

/* Appends go on in the last block, and a sync of the journal does not make a new size of the segment file durable. */
static void expect_durable_appends(struct temp_log *temp)
{
    uint64_t ends[TOPICS];
    open_with_journal(temp, 60U << 10); /* so small that the first sync uses it */
    append_rounds(temp, 5000, 1);
    for (unsigned i = 0; i < TOPICS; i++) {
        struct walrus_topic *topic = line_topic(temp, names[i]);
        ends[i] = info_of(topic).next_sequence;
        walrus_topic_close(topic);
    }
    replace_disk(temp, memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_LOSES_ALL));
    temp_log_open(temp);
    for (unsigned i = 0; i < TOPICS; i++) {
        struct walrus_topic *topic = line_topic(temp, names[i]);
        assert_int_equal(info_of(topic).next_sequence, ends[i]);
        assert_keyed(topic, 0, ends[i]);
        walrus_topic_close(topic);
    }
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    temp_log_close(temp);
}

static void appends_to_a_lengthened_file_are_durable(void **state)
{
    struct temp_log *temp = *state;
    open_with_journal(temp, 1U << 20);
    append_rounds(temp, 100, 35);
    cut_power(temp);
    cut_into_last_block(temp, 512);
    assert_int_equal(entries_after_repair(temp), TOPICS * 35);
    assert_int_equal(file_size(temp, FIRST_SEGMENT) % BLOCK_ALIGNMENT, 0);
    expect_durable_appends(temp);
}

/* No mark shows the truncation: there is none, or a later close has recorded the short size. */
static void appends_to_a_truncated_file_are_durable(void **state)
{
    struct temp_log *temp = *state;
    for (unsigned closes = 0; closes < 2; closes++) {
        temp_log_erase(temp);
        open_with_journal(temp, 1U << 20);
        append_rounds(temp, 100, 35);
        temp_log_close(temp);
        file_remove(temp, MARK_NAME);
        cut_into_last_block(temp, BLOCK_ALIGNMENT);
        if (closes > 0) {
            temp_log_open(temp);
            temp_log_close(temp);
        }
        expect_durable_appends(temp);
    }
}

/* A power cut can keep the header of a new block and lose the reservation that made the file long enough. */
static void appends_to_a_block_that_lost_its_reservation_are_durable(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_pending pending;
    uint8_t data[4000];
    temp->options.block_bytes_max = 16384;
    open_with_journal(temp, 1U << 20);
    append_rounds(temp, 100, 35);
    struct walrus_topic *topic = line_topic(temp, names[0]);
    struct memory_disk *before_sync = NULL;
    for (const uint64_t size = file_size(temp, FIRST_SEGMENT); file_size(temp, FIRST_SEGMENT) == size;) {
        payload_fill(data, sizeof(data), info_of(topic).next_sequence);
        OK(walrus_append_start(topic, &(struct walrus_slice){data, sizeof(data)}, 1, 0, &pending, NULL, &failure));
        if (file_size(temp, FIRST_SEGMENT) > size)
            before_sync = memory_disk_clone(temp->disk);
        OK(walrus_append_complete(topic, &pending, &failure));
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
    for (uint64_t seed = 1; seed <= 200; seed++) {
        memory_disk_destroy(temp->disk);
        temp->disk = memory_disk_crash_as(before_sync, seed, MEMORY_CRASH_WRITES);
        expect_durable_appends(temp);
    }
    memory_disk_destroy(before_sync);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(more_than_the_journal_or_a_frame_holds),
        LOG_TEST(more_segment_files_than_it_keeps_track_of),
        LOG_TEST(a_check_that_cannot_read_never_counts_less),
        LOG_TEST(a_missing_journal_that_cannot_be_made),
        LOG_TEST(a_range_with_an_impossible_offset_is_damage),
        LOG_TEST(a_repair_makes_room_for_each_entry_that_it_can_find),
        LOG_TEST(appends_to_a_lengthened_file_are_durable),
        LOG_TEST(appends_to_a_truncated_file_are_durable),
        LOG_TEST(appends_to_a_block_that_lost_its_reservation_are_durable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
