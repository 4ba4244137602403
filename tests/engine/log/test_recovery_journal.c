/* test_recovery_journal.c - after a power cut, only the journal has the last entries, and then something else fails. */
#include "troubled_opens.h"

#include <walrus/walrus_compress.h>

#include "base/bytes.h"
#include "format/file_header.h"
#include "format/journal_frame.h"
#include "format/record_header.h"

#define TOPICS 4U
#define ENTRIES 10U
#define ENTRY_BYTES 100U
#define FIRST_RECORD (JOURNAL_FRAME_HEADER_BYTES + JOURNAL_RANGE_BYTES) /* its place in a frame */

static const char *const names[TOPICS] = {"a", "b", "c", "d"};

static void cut_power(struct temp_log *temp)
{
    uint8_t payload[ENTRY_BYTES];
    memory_disk_knobs(temp->disk)->threads = false;
    temp->options.journal_bytes = 256U << 10; /* far from full, so a missing frame is damage */
    temp->options.sync.mode = WALRUS_SYNC_EACH;
    temp_log_open(temp);
    OK(walrus_compression_set(temp->log, true, &failure));
    struct walrus_topic *topics[TOPICS];
    for (size_t i = 0; i < TOPICS; i++)
        topics[i] = line_topic(temp, names[i]);
    for (uint64_t sequence = 0; sequence < ENTRIES; sequence++) {
        struct walrus_pending pending[TOPICS];
        payload_fill(payload, sizeof(payload), sequence);
        for (size_t i = 0; i < TOPICS; i++)
            OK(walrus_append_start(topics[i], &(struct walrus_slice){payload, sizeof(payload)}, 1, 0, &pending[i], NULL,
                                   &failure));
        for (size_t i = 0; i < TOPICS; i++)
            OK(walrus_append_complete(topics[i], &pending[i], &failure));
    }
    struct memory_disk *cut = memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_LOSES_ALL);
    for (size_t i = 0; i < TOPICS; i++)
        walrus_topic_close(topics[i]);
    temp_log_close(temp);
    use_disk(temp, cut);
}

/* Where the frame with an entry of each topic begins. */
static uint64_t frame_of(struct temp_log *temp, uint64_t sequence)
{
    uint8_t payload[ENTRY_BYTES];
    payload_fill(payload, sizeof(payload), sequence);
    return file_find(temp, "journal", payload, sizeof(payload)) / JOURNAL_FRAME_ALIGNMENT * JOURNAL_FRAME_ALIGNMENT;
}

static void assert_entries(struct temp_log *temp)
{
    for (size_t i = 0; i < TOPICS; i++)
        assert_topic_has(temp, names[i], ENTRIES);
}

static void a_failed_replay_loses_no_entry(void **state)
{
    struct temp_log *temp = *state;
    cut_power(temp);
    sweep_opens(temp, NO_MEMORY, assert_entries);
}

static void a_wrong_bit_in_each_of_two_frames_loses_no_entry(void **state)
{
    struct temp_log *temp = *state;
    cut_power(temp);
    file_flip(temp, "journal", frame_of(temp, ENTRIES - 2) + FIRST_RECORD, 0);
    file_flip(temp, "journal", frame_of(temp, ENTRIES - 1) + FIRST_RECORD, 0);
    sweep_opens(temp, (struct trouble){EIO, MEMORY_DISK_READ}, assert_entries);
    sweep_opens(temp, (struct trouble){EIO, MEMORY_DISK_RENAME}, assert_entries);
}

static void a_hundredth_damaged_journal_does_not_stop_the_open(void **state)
{
    struct temp_log *temp = *state;
    char name[32] = "journal.damaged";
    cut_power(temp);
    file_flip(temp, "journal", frame_of(temp, ENTRIES - 1) + FIRST_RECORD, 0);
    for (unsigned i = 2; i <= 100; i++) {
        file_put(temp, name, "old", 3);
        (void)snprintf(name, sizeof(name), "journal.damaged-%u", i);
    }
    temp_log_open(temp);
    assert_entries(temp);
    temp_log_close(temp);
    assert_int_equal(file_size(temp, "journal.damaged"), 3);
    assert_true(file_size(temp, "journal.damaged-99") > 3);
}

static void a_lost_header_loses_no_entry_when_a_file_cannot_be_opened(void **state)
{
    static const uint8_t zeros[FILE_HEADER_BYTES];
    struct temp_log *temp = *state;
    cut_power(temp);
    file_write(temp, "journal", zeros, sizeof(zeros), 0);
    sweep_opens(temp, (struct trouble){EIO, MEMORY_DISK_OPEN}, assert_entries);
    file_remove(temp, "catalog"); /* the log's id, which the frames need, is then not known either */
    FAILS(WALRUS_E_DAMAGED, temp_log_try_open(temp, &temp->log, &failure));
}

static void a_read_only_open_says_when_it_lacks_memory(void **state)
{
    struct temp_log *temp = *state;
    cut_power(temp);
    temp->options.access = WALRUS_READ_ONLY;
    sweep_opens(temp, NO_MEMORY, assert_entries);
}

static void assert_entries_and_journal(struct temp_log *temp)
{
    assert_entries(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    assert_true(file_exists(temp, "journal"));
}

static void the_empty_journal_of_a_closed_log_is_created_again(void **state)
{
    struct temp_log *temp = *state;
    cut_power(temp);
    temp_log_open(temp);
    temp_log_close(temp);
    file_remove(temp, "journal");
    sweep_opens(temp, (struct trouble){EIO, MEMORY_DISK_SYNC_DIRECTORY}, assert_entries_and_journal);
}

static void assert_loss_is_reported(struct temp_log *temp, const char *words)
{
    temp_log_open(temp);
    const struct walrus_log_info info = log_info_of(temp);
    assert_true(info.recovered_damages > 0);
    if (!strstr(info.recovery_note, words))
        fail_msg("the open says: %s", info.recovery_note);
    temp_log_close(temp);
    assert_true(file_exists(temp, "journal.damaged"));
}

static void a_corrected_bit_does_not_hide_a_lost_frame(void **state)
{
    static const uint8_t zeros[MEMORY_SECTOR_BYTES];
    struct temp_log *temp = *state;
    cut_power(temp);
    file_flip(temp, "journal", frame_of(temp, ENTRIES - 3) + FIRST_RECORD, 0);
    file_write(temp, "journal", zeros, sizeof(zeros), frame_of(temp, ENTRIES - 2));
    struct memory_disk *damaged = memory_disk_clone(temp->disk);
    assert_loss_is_reported(temp, "a frame is invalid");

    use_disk(temp, damaged);
    file_truncate(temp, "journal", file_size(temp, "journal") - JOURNAL_FRAME_ALIGNMENT);
    assert_loss_is_reported(temp, "truncated"); /* of two losses, the first is named */
}

enum flaw { SHORT_RANGE, NO_HEADER, LONG_CONTENT, WRONG_CONTENT, FLAWS };

/* Leaves a last frame that is one bit away from a valid checksum, as a torn one can be by chance. */
static void tear_last_frame(struct temp_log *temp, enum flaw flaw)
{
    uint8_t bytes[JOURNAL_FRAME_ALIGNMENT];
    struct file_header header;
    struct journal_frame frame;
    struct journal_range range;
    uint32_t at = JOURNAL_FRAME_HEADER_BYTES;
    const uint64_t place = frame_of(temp, ENTRIES - 1);
    file_read(temp, "journal", bytes, FILE_HEADER_BYTES, 0);
    assert_int_equal(file_header_decode(bytes, FILE_JOURNAL, &header), FILE_HEADER_OK);
    const struct journal_identity journal = {header.log_id, header.file_id};
    file_read(temp, "journal", bytes, sizeof(bytes), place);
    assert_true(journal_frame_decode(bytes, sizeof(bytes), &journal, &frame));
    assert_true(journal_range_next(&frame, bytes, &at, &range));
    if (flaw == SHORT_RANGE || flaw == LONG_CONTENT) {
        range.length = flaw == SHORT_RANGE ? 8 : RECORD_HEADER_BYTES + 8;
        journal_range_encode(&range, bytes + JOURNAL_FRAME_HEADER_BYTES);
        frame.bytes = at + range.length;
    } else {
        memset(bytes + at + (flaw == NO_HEADER ? 0 : RECORD_HEADER_BYTES), 0, RECORD_HEADER_BYTES);
    }
    journal_frame_seal(&frame, &journal, bytes);
    bytes[at] ^= 1;
    file_write(temp, "journal", bytes, sizeof(bytes), place);
}

static void a_torn_frame_is_not_taken_for_a_wrong_bit(void **state)
{
    struct temp_log *temp = *state;
    cut_power(temp);
    struct memory_disk *cut = memory_disk_clone(temp->disk);
    for (enum flaw flaw = SHORT_RANGE; flaw < FLAWS; flaw++) {
        use_disk(temp, memory_disk_clone(cut));
        tear_last_frame(temp, flaw);
        temp_log_open(temp);
        assert_int_equal(log_info_of(temp).recovered_damages, 0);
        for (size_t i = 0; i < TOPICS; i++)
            assert_topic_has(temp, names[i], ENTRIES - 1);
        temp_log_close(temp);
    }
    memory_disk_destroy(cut);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_failed_replay_loses_no_entry),
        LOG_TEST(a_wrong_bit_in_each_of_two_frames_loses_no_entry),
        LOG_TEST(a_hundredth_damaged_journal_does_not_stop_the_open),
        LOG_TEST(a_lost_header_loses_no_entry_when_a_file_cannot_be_opened),
        LOG_TEST(a_read_only_open_says_when_it_lacks_memory),
        LOG_TEST(the_empty_journal_of_a_closed_log_is_created_again),
        LOG_TEST(a_corrected_bit_does_not_hide_a_lost_frame),
        LOG_TEST(a_torn_frame_is_not_taken_for_a_wrong_bit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
