/*
 * test_remains.c - the erasure of an unfinished write must do no harm: it spares what may still count, and does not
 * stop a topic. test_lost_block.c shows what it is for.
 */
#include <walrus/walrus_compress.h>

#include "store/state/topic_state.h"
#include "unfinished_batch.h"

#define FIRST_FILE "segment-0000000000000001"
#define SECOND_FILE "segment-0000000000000002"
#define THIRD_FILE "segment-0000000000000003"
#define SPREAD_COUNT 40U /* entries of one block each, in three files */
#define SPREAD_BYTES (BLOCK_BYTES - 300U)
#define ALLOCATION_TRIES 4U /* before a block is made smaller */

/* ---- files that are missing or incomplete for now ---- */

struct saved_file {
    const char *name;
    size_t size;
    uint8_t bytes[2 * SEGMENT_BYTES];
};

static struct saved_file saved_catalog, saved_segment;

static void save_file(struct temp_log *temp, const char *name, struct saved_file *saved)
{
    saved->name = name;
    saved->size = file_size(temp, name);
    assert_in_range(saved->size, 1, sizeof(saved->bytes));
    file_read(temp, name, saved->bytes, saved->size, 0);
}

static void put_back(struct temp_log *temp, const struct saved_file *saved)
{
    file_put(temp, saved->name, saved->bytes, saved->size);
}

static void write_first_entry(struct temp_log *temp, void *context)
{
    (void)context;
    struct walrus_topic *topic = line_topic(temp, "t0");
    append_keyed(topic, SPREAD_BYTES, 1);
    OK(walrus_topic_sync(topic, &failure));
    walrus_topic_close(topic);
}

/* No record says that these entries are durable, because the only sync comes after the last. */
static void write_other_entries(struct temp_log *temp, void *context)
{
    (void)context;
    struct walrus_topic *topic = line_topic(temp, "t0");
    append_keyed(topic, SPREAD_BYTES, SPREAD_COUNT - 1);
    OK(walrus_topic_sync(topic, &failure));
    walrus_topic_close(topic);
}

static void remove_file(struct temp_log *temp)
{
    file_remove(temp, SECOND_FILE);
}

static void remove_unrecorded_file(struct temp_log *temp)
{
    put_back(temp, &saved_catalog);
    remove_file(temp);
}

static void truncate_between_blocks(struct temp_log *temp)
{
    file_truncate(temp, SECOND_FILE, SEGMENT_BYTES / 2);
}

static void zero_from(struct temp_log *temp, size_t offset)
{
    static const uint8_t zeros[sizeof(saved_segment.bytes)];
    file_write(temp, saved_segment.name, zeros, saved_segment.size - offset, offset);
}

static void copy_half(struct temp_log *temp)
{
    zero_from(temp, SEGMENT_BYTES / 2);
}

/* No block header is missing. */
static void copy_all_but_the_end(struct temp_log *temp)
{
    zero_from(temp, SEGMENT_BYTES - BLOCK_BYTES / 2);
}

static void lose_block(struct temp_log *temp)
{
    erase(temp, WALRUS_ITEM_BLOCK, SPREAD_COUNT / 2);
}

static void append_refused(struct temp_log *temp, void *context)
{
    (void)context;
    refuse_batch(temp);
}

static void assert_refusal_changes_nothing(struct temp_log *temp, uint64_t entry_count, bool is_reopened)
{
    if (is_reopened) {
        temp_log_open(temp);
        temp_log_close(temp);
    }
    const uint64_t stored_count = count_items(temp, WALRUS_ITEM_ENTRY);
    in_child(temp, append_refused, NULL);
    assert_int_equal(count_items(temp, WALRUS_ITEM_ENTRY), stored_count);
    if (is_reopened) {
        return; /* the close has recorded where the topic ends */
    }
    put_back(temp, &saved_segment);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    assert_int_equal(info_of(topic).next_sequence, entry_count);
    assert_keyed(topic, 0, entry_count);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

typedef void mishap(struct temp_log *temp);

static void write_three_files(struct temp_log *temp)
{
    begin_log(temp);
    in_child(temp, write_first_entry, NULL);
    save_file(temp, "catalog", &saved_catalog);
    in_child(temp, write_other_entries, NULL);
    assert_true(file_exists(temp, THIRD_FILE));
    save_file(temp, SECOND_FILE, &saved_segment);
}

static void append_one(struct temp_log *temp, void *context)
{
    (void)context;
    struct walrus_topic *topic = line_topic(temp, "t0");
    append_keyed(topic, 10, 1);
    walrus_topic_close(topic);
}

static void assert_later_entries_are_spared(struct temp_log *temp, mishap *happen)
{
    for (unsigned is_reopened = 0; is_reopened < 2; is_reopened++) {
        write_three_files(temp);
        happen(temp);
        assert_refusal_changes_nothing(temp, SPREAD_COUNT, is_reopened);
    }
    write_three_files(temp);
    happen(temp);
    const uint64_t stored_count = count_items(temp, WALRUS_ITEM_ENTRY);
    in_child(temp, append_one, NULL);
    assert_int_equal(count_items(temp, WALRUS_ITEM_ENTRY), stored_count + 1); /* a dump still shows them */
}

static void entries_after_a_missing_file_are_spared(void **state)
{
    assert_later_entries_are_spared(*state, remove_file);
}

static void entries_after_a_missing_unrecorded_file_are_spared(void **state)
{
    assert_later_entries_are_spared(*state, remove_unrecorded_file);
}

static void entries_after_a_truncated_file_are_spared(void **state)
{
    assert_later_entries_are_spared(*state, truncate_between_blocks);
}

static void entries_after_a_half_copied_file_are_spared(void **state)
{
    assert_later_entries_are_spared(*state, copy_half);
}

static void entries_after_a_half_copied_block_are_spared(void **state)
{
    assert_later_entries_are_spared(*state, copy_all_but_the_end);
}

static void entries_after_a_lost_block_are_spared(void **state)
{
    assert_later_entries_are_spared(*state, lose_block);
}

static void write_unsynced_blocks(struct temp_log *temp, void *context)
{
    (void)context;
    struct walrus_topic *topic = line_topic(temp, "t0");
    append_keyed(topic, 100, 2);
    append_keyed(topic, SPREAD_BYTES, 1);
    walrus_topic_close(topic);
}

/* An unerased batch has as many entries as the lost block, so only the link of the next block shows the loss. */
static void entries_after_a_lost_block_are_spared_if_no_sequence_is_missing(void **state)
{
    struct temp_log *temp = *state;
    uint8_t block[BLOCK_BYTES];
    leave_unfinished_batch(temp, &(struct loss){.batch = "00", .dropped_bytes = 400});
    const uint64_t offset = find_item(temp, WALRUS_ITEM_BLOCK, 0)->file_offset;
    file_read(temp, FIRST_FILE, block, sizeof(block), offset);
    in_child(temp, write_unsynced_blocks, NULL);
    file_write(temp, FIRST_FILE, block, sizeof(block), offset);
    erase(temp, WALRUS_ITEM_BLOCK, KEPT_COUNT);
    const uint64_t stored_count = count_items(temp, WALRUS_ITEM_ENTRY);
    in_child(temp, append_refused, NULL);
    assert_int_equal(count_items(temp, WALRUS_ITEM_ENTRY), stored_count);
}

/* The batch is whole. Its end is in the second file, and no block follows, so only that file gives a sign. */
static void assert_batch_is_spared(struct temp_log *temp, mishap *happen)
{
    struct loss loss = {.batch = "000", .dropped_bytes = 2500, .spans_files = true};
    begin_log(temp);
    in_child(temp, write_batch, &loss);
    save_file(temp, SECOND_FILE, &saved_segment);
    happen(temp);
    assert_refusal_changes_nothing(temp, KEPT_COUNT + strlen(loss.batch), false);
}

static void truncate_before_mark(struct temp_log *temp)
{
    const struct walrus_item *mark = find_item(temp, WALRUS_ITEM_MARK, KEPT_COUNT + 3);
    file_truncate(temp, SECOND_FILE, mark->file_offset);
}

static void blank_file(struct temp_log *temp)
{
    zero_from(temp, 0);
}

static void a_batch_that_ends_in_a_missing_file_is_spared(void **state)
{
    assert_batch_is_spared(*state, remove_file);
}

static void a_batch_that_ends_in_a_truncated_file_is_spared(void **state)
{
    assert_batch_is_spared(*state, truncate_before_mark);
}

static void a_batch_that_ends_in_an_unreadable_file_is_spared(void **state)
{
    assert_batch_is_spared(*state, blank_file);
}

/* ---- what else must stay ---- */

/* The batch may have been acknowledged, and have lost its mark to damage. */
static void nothing_is_erased_until_a_block_supersedes_it(void **state)
{
    struct temp_log *temp = *state;
    struct loss loss = {.batch = "000", .dropped_bytes = 2500, .lost_bytes = 100};
    leave_unfinished_batch(temp, &loss);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    FAILS(WALRUS_E_WOULD_BLOCK, append_first_lost(topic, &loss, WALRUS_NONBLOCK));
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, ENOSPC, MEMORY_FAULT_FOR_GOOD);
    FAILS(WALRUS_E_NO_SPACE, append_first_lost(topic, &loss, 0));
    memory_disk_clear_faults(temp->disk);
    walrus_topic_close(topic);
    temp_log_close(temp);
    assert_int_equal(count_items(temp, WALRUS_ITEM_ENTRY), KEPT_COUNT + strlen(loss.batch));
}

/* That mark has the index of the first dropped entry, which is in the next block. */
static void the_mark_of_the_last_good_batch_stays(void **state)
{
    struct temp_log *temp = *state;
    struct loss loss = {.batch = "000", .kept_bytes = 1200, .dropped_bytes = 400, .is_kept_batch = true};
    leave_unfinished_batch(temp, &loss);
    in_child(temp, append_one, NULL);
    assert_int_equal(count_items(temp, WALRUS_ITEM_ENTRY), KEPT_COUNT + 1);
    assert_int_equal(count_items(temp, WALRUS_ITEM_MARK), 1);
    assert_no_damage(temp);
}

/* Every proof of a later end also leads the walk there, so the test has to change what recovery found. */
static void a_dropped_block_that_is_not_superseded_stays(void **state)
{
    struct temp_log *temp = *state;
    struct loss loss = {.batch = "000", .dropped_bytes = 2500, .lost_bytes = 100};
    leave_unfinished_batch(temp, &loss);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    const struct block dropped = *topic->writer.dropped;
    topic->writer.dropped->first_sequence = KEPT_COUNT - 1;
    OK(append_first_lost(topic, &loss, 0));
    uint64_t magic = 0;
    file_read(temp, FIRST_FILE, &magic, sizeof(magic), dropped.segment_offset);
    assert_int_not_equal(magic, 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static uint64_t count_reads(struct temp_log *temp)
{
    return memory_disk_operations(temp->disk, MEMORY_DISK_READ) +
           memory_disk_operations(temp->disk, MEMORY_DISK_NEXT_DATA);
}

/* The places of a pack's records are not places in its file. */
static void a_pack_is_not_searched(void **state)
{
    static const uint8_t data[1000];
    struct temp_log *temp = *state;
    memory_disk_knobs(temp->disk)->threads = false;
    temp_log_open(temp);
    OK(walrus_compression_set(temp->log, true, &failure));
    struct walrus_topic *topic = line_topic(temp, "t0");
    for (unsigned i = 0; i < 100; i++) {
        OK(walrus_append(topic, data, sizeof(data), 0, NULL, &failure));
    }
    for (struct walrus_packing packing = {0}; !packing.complete;) {
        OK(walrus_compress_step(temp->log, NULL, &packing, &failure));
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
    temp_log_open(temp);
    topic = line_topic(temp, "t0");
    assert_non_null(topic->blocks.items[topic->blocks.count - 1]->pack);
    const uint64_t read_count = count_reads(temp);
    OK(walrus_append(topic, data, sizeof(data), 0, NULL, &failure));
    assert_int_equal(count_reads(temp), read_count);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- dropped blocks ---- */

static void a_dropped_block_does_not_keep_its_file(void **state)
{
    struct temp_log *temp = *state;
    struct loss loss = {.batch = "000", .dropped_bytes = 2500, .lost_bytes = 100, .has_own_file = true};
    leave_unfinished_batch(temp, &loss);
    memory_disk_knobs(temp->disk)->threads = false; /* so the deletion itself frees the blocks */
    temp_log_open(temp);
    write_two_blocks(temp, &loss);
    OK(walrus_topic_delete(temp->log, "t0", &failure));
    run_janitor(temp);
    temp_log_close(temp);
    assert_false(file_exists(temp, FIRST_FILE));
}

/* If there is no space for one block for the rest of a batch, the next entry gets a small block of its own. */
static void write_batch_in_blocks(struct temp_log *temp, void *context)
{
    const uint64_t *dropped_count = context;
    struct several several = {.next = {KEPT_COUNT}};
    open_several(temp, &several, 1);
    append_keyed(several.topics[0], 10, KEPT_COUNT);
    for (uint64_t nth = 1; *dropped_count == 2 && nth <= ALLOCATION_TRIES; nth++) {
        memory_disk_fail(temp->disk, MEMORY_DISK_ALLOCATE, nth, ENOSPC, MEMORY_FAULT_ONCE);
    }
    OK(append_to(temp, &several, "0000", 2500, 0, NULL));
    close_several(&several);
}

static uint64_t count_syncs_of_erasure(struct temp_log *temp, uint64_t dropped_count)
{
    begin_log(temp);
    in_child(temp, write_batch_in_blocks, &dropped_count);
    erase(temp, WALRUS_ITEM_MARK, KEPT_COUNT + 4);
    assert_int_equal(count_items(temp, WALRUS_ITEM_BLOCK), 1 + dropped_count);
    memory_disk_knobs(temp->disk)->threads = false;
    temp_log_open(temp);
    const uint64_t before = memory_disk_operations(temp->disk, MEMORY_DISK_SYNC);
    append_one(temp, NULL);
    const uint64_t sync_count = memory_disk_operations(temp->disk, MEMORY_DISK_SYNC) - before;
    temp_log_close(temp);
    assert_int_equal(count_items(temp, WALRUS_ITEM_BLOCK), 2);
    return sync_count;
}

static void dropped_blocks_of_one_file_share_a_sync(void **state)
{
    assert_int_equal(count_syncs_of_erasure(*state, 2), count_syncs_of_erasure(*state, 1));
}

/* ---- a disk that fails ---- */

static void a_bad_sector_in_the_remains_does_not_stop_the_topic(void **state)
{
    struct temp_log *temp = *state;
    struct loss loss = {.batch = "000000", .dropped_bytes = 10, .lost_bytes = 1500};
    for (unsigned is_write = 0; is_write < 2; is_write++) {
        const enum memory_disk_kind kind = is_write ? MEMORY_DISK_WRITE : MEMORY_DISK_READ;
        leave_unfinished_batch(temp, &loss);
        temp_log_open(temp);
        struct walrus_topic *topic = line_topic(temp, "t0");
        memory_disk_fail(temp->disk, kind, 1 + is_write, EIO, MEMORY_FAULT_ONCE); /* the new header comes first */
        fill_two_blocks(topic, &loss);
        assert_int_equal(memory_disk_fault_hits(temp->disk, kind), 1);
        assert_keyed(topic, 0, ENTRY_COUNT);
        walrus_topic_close(topic);
        temp_log_close(temp);
        assert_no_damage(temp);
    }
}

/* Makes the sync after any write into the topic's first block fail, as a sector does that cannot be written back. */
struct bad_sector {
    struct temp_log *temp;
    uint8_t bytes[BLOCK_BYTES];
    uint64_t offset;
};

static void fail_write_back(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct bad_sector *bad = context;
    uint8_t bytes[BLOCK_BYTES];
    if (kind != MEMORY_DISK_SYNC) {
        return;
    }
    file_read(bad->temp, FIRST_FILE, bytes, sizeof(bytes), bad->offset);
    if (memcmp(bytes, bad->bytes, sizeof(bytes)) != 0) {
        memcpy(bad->bytes, bytes, sizeof(bytes));
        memory_disk_fail(disk, MEMORY_DISK_SYNC, 1, EIO, MEMORY_FAULT_ONCE);
    }
}

static void a_failed_write_back_of_the_erasure_is_not_repeated(void **state)
{
    struct temp_log *temp = *state;
    struct loss loss = {.batch = "000", .dropped_bytes = 400, .lost_bytes = 100, .has_own_file = true};
    leave_unfinished_batch(temp, &loss);
    struct bad_sector bad = {.temp = temp, .offset = find_item(temp, WALRUS_ITEM_BLOCK, 0)->file_offset};
    file_read(temp, FIRST_FILE, bad.bytes, sizeof(bad.bytes), bad.offset);
    const struct bad_sector unchanged = bad;
    memory_disk_knobs(temp->disk)->threads = false;
    memory_disk_knobs(temp->disk)->on_operation_context = &bad;
    memory_disk_knobs(temp->disk)->on_operation = fail_write_back;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    FAILS(WALRUS_E_IO, append_first_lost(topic, &loss, 0));
    walrus_topic_close(topic);
    (void)walrus_close(temp->log, NULL);
    temp->log = NULL;
    bad = unchanged;
    assert_int_equal(memory_disk_corrupt(temp->disk, FIRST_FILE, bad.offset, bad.bytes, sizeof(bad.bytes)), 0);
    temp_log_open(temp);
    topic = line_topic(temp, "t0");
    fill_two_blocks(topic, &loss);
    assert_keyed(topic, 0, ENTRY_COUNT);
    walrus_topic_close(topic);
    temp_log_close(temp);
    memory_disk_knobs(temp->disk)->on_operation = NULL;
    assert_no_damage(temp);
}

/* A sync that fails for lack of space stops only the topics that waited for it. */
static void a_file_whose_sync_has_failed_is_left_alone(void **state)
{
    struct temp_log *temp = *state;
    struct loss loss = {.batch = "000", .dropped_bytes = 2500, .lost_bytes = 100};
    leave_unfinished_batch(temp, &loss);
    temp_log_open(temp);
    struct several several = {0};
    open_several(temp, &several, 2);
    append_keyed(several.topics[1], 10, 1); /* in the file of the remains */
    OK(walrus_topic_sync(several.topics[1], &failure));
    append_keyed(several.topics[1], 10, 1);
    memory_disk_fail(temp->disk, MEMORY_DISK_SYNC, 1, ENOSPC, MEMORY_FAULT_ONCE);
    assert_int_not_equal(walrus_topic_sync(several.topics[1], &failure), WALRUS_OK);
    fill_two_blocks(several.topics[0], &loss);
    assert_keyed(several.topics[0], 0, ENTRY_COUNT);
    close_several(&several);
    (void)walrus_close(temp->log, NULL);
    temp->log = NULL;
}

/* The erased records are gone, so the block that has replaced them must be the topic's from then on. */
static void a_failed_erasure_keeps_its_new_block(void **state)
{
    struct temp_log *temp = *state;
    struct loss loss = {.batch = "000", .dropped_bytes = 400, .lost_bytes = 100};
    leave_unfinished_batch(temp, &loss);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 3, ENOSPC, MEMORY_FAULT_FOR_GOOD); /* at the second record */
    FAILS(WALRUS_E_NO_SPACE, append_first_lost(topic, &loss, 0));
    memory_disk_clear_faults(temp->disk);
    OK(append_first_lost(topic, &loss, 0));
    walrus_topic_close(topic);
    temp_log_close(temp);
    assert_int_equal(count_items(temp, WALRUS_ITEM_BLOCK), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(entries_after_a_missing_file_are_spared),
        LOG_TEST(entries_after_a_missing_unrecorded_file_are_spared),
        LOG_TEST(entries_after_a_truncated_file_are_spared),
        LOG_TEST(entries_after_a_half_copied_file_are_spared),
        LOG_TEST(entries_after_a_half_copied_block_are_spared),
        LOG_TEST(entries_after_a_lost_block_are_spared),
        LOG_TEST(entries_after_a_lost_block_are_spared_if_no_sequence_is_missing),
        LOG_TEST(a_batch_that_ends_in_a_missing_file_is_spared),
        LOG_TEST(a_batch_that_ends_in_a_truncated_file_is_spared),
        LOG_TEST(a_batch_that_ends_in_an_unreadable_file_is_spared),
        LOG_TEST(nothing_is_erased_until_a_block_supersedes_it),
        LOG_TEST(the_mark_of_the_last_good_batch_stays),
        LOG_TEST(a_dropped_block_that_is_not_superseded_stays),
        LOG_TEST(a_pack_is_not_searched),
        LOG_TEST(a_dropped_block_does_not_keep_its_file),
        LOG_TEST(dropped_blocks_of_one_file_share_a_sync),
        LOG_TEST(a_bad_sector_in_the_remains_does_not_stop_the_topic),
        LOG_TEST(a_failed_write_back_of_the_erasure_is_not_repeated),
        LOG_TEST(a_file_whose_sync_has_failed_is_left_alone),
        LOG_TEST(a_failed_erasure_keeps_its_new_block),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
