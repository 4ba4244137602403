/*
 * test_recovery_twins.c - a crash has left a plain block beside its pack. An open that meets a fault must not free the
 * only twin that is whole.
 */
#include "troubled_opens.h"

#include <walrus/walrus_compress.h>

#include "base/bytes.h"
#include "store/log/log.h"
#include "store/log/recovery.h"
#include "store/topic/topic.h"

#define ENTRIES 90U /* they take a block of 4 KiB and most of one of 16 KiB */
#define TEXT_BYTES 160U

enum { PLAIN_RECORD = 1, PLAIN_HEADER = 2, PACK_FRAME = 4, PACK_HEADER = 8, NO_MARK = 16 };

struct place {
    char file[SEGMENT_NAME_BYTES];
    uint64_t offset;
};

struct twins {
    struct memory_disk *disk;
    struct place plain;
    struct place pack;
};

static void fill_text(char text[TEXT_BYTES], uint64_t key)
{
    for (size_t at = 0; at < TEXT_BYTES; at += 8)
        memset(text + at, 'a' + (int)(random_next(&key) % 26), 8);
}

static void assert_entries(struct temp_log *temp)
{
    char text[TEXT_BYTES];
    struct walrus_entries entries = {0};
    struct walrus_position position = {0};
    struct walrus_topic *topic = line_topic(temp, "t");
    assert_int_equal(info_of(topic).next_sequence, ENTRIES);
    for (uint64_t next = 0; next < ENTRIES;) {
        OK(walrus_read_entries(topic, &position, &(struct walrus_read_limits){.max_bytes = 1U << 20}, &entries,
                               &failure));
        assert_true(entries.count > 0);
        for (size_t i = 0; i < entries.count; i++) {
            fill_text(text, next++);
            assert_int_equal(entries.items[i].length, TEXT_BYTES);
            assert_memory_equal(entries.items[i].data, text, TEXT_BYTES);
        }
    }
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
}

static struct block *hold_last_block(struct walrus_topic *topic, struct place *place)
{
    struct block *block = NULL;
    uint64_t end;
    assert_true(topic_find_block(topic, ENTRIES - 1, &block, &end));
    segment_name(block->segment->id, place->file);
    place->offset = block->segment_offset;
    return block;
}

/* Packs the topic and kills the process. A reader holds the plain block, so that is not freed. */
static struct twins pack_and_kill(struct temp_log *temp)
{
    struct twins twins;
    struct walrus_packing packing = {0};
    temp_log_open(temp);
    walrus_compression_set_delay(temp->log, UINT64_MAX);
    OK(walrus_compression_set(temp->log, true, &failure));
    struct walrus_topic *topic = line_topic(temp, "t");
    struct block *plain = hold_last_block(topic, &twins.plain);
    while (!packing.complete)
        OK(walrus_compress_step(temp->log, NULL, &packing, &failure));
    struct block *pack = hold_last_block(topic, &twins.pack);
    assert_true(pack->pack && !plain->pack);
    twins.disk = memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_KEEPS_ALL);
    topic_block_release(topic, pack);
    topic_block_release(topic, plain);
    walrus_topic_close(topic);
    temp_log_close(temp);
    return twins;
}

static struct twins make_twins(struct temp_log *temp)
{
    char text[TEXT_BYTES];
    memory_disk_knobs(temp->disk)->threads = false;
    temp->options.block_bytes_max = 65536;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    for (uint64_t i = 0; i < ENTRIES; i++) {
        fill_text(text, i);
        OK(walrus_append(topic, text, sizeof(text), 0, NULL, &failure));
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
    return pack_and_kill(temp);
}

static void erase(struct temp_log *temp, const struct place *place, uint64_t at, size_t size)
{
    static const uint8_t zeros[MEMORY_SECTOR_BYTES];
    file_write(temp, place->file, zeros, size, place->offset + at);
}

static void use_harmed(struct temp_log *temp, const struct twins *twins, unsigned harms)
{
    use_disk(temp, memory_disk_clone(twins->disk));
    if (harms & PLAIN_RECORD)
        erase(temp, &twins->plain, 4096, MEMORY_SECTOR_BYTES);
    if (harms & PLAIN_HEADER)
        erase(temp, &twins->plain, 0, MEMORY_SECTOR_BYTES);
    if (harms & PACK_FRAME)
        erase(temp, &twins->pack, 400, 64);
    if (harms & PACK_HEADER)
        erase(temp, &twins->pack, 0, BLOCK_HEADER_FIXED);
    if (harms & NO_MARK)
        file_remove(temp, "mark");
}

static void sweep_twins(struct temp_log *temp, struct trouble trouble)
{
    static const unsigned cases[] = {PLAIN_RECORD, PACK_FRAME, PACK_HEADER, PLAIN_HEADER | PACK_HEADER};
    const struct twins twins = make_twins(temp);
    for (size_t i = 0; i < 2 * sizeof(cases) / sizeof(*cases); i++) {
        use_harmed(temp, &twins, cases[i / 2] | (i % 2 == 1 ? NO_MARK : 0));
        sweep_opens(temp, trouble, assert_entries);
    }
    memory_disk_destroy(twins.disk);
}

static void lack_of_memory_frees_no_whole_twin(void **state)
{
    sweep_twins(*state, NO_MEMORY);
}

/* EIO counts as damage of the twin that was being read. */
static void an_unreadable_sector_frees_no_whole_twin(void **state)
{
    sweep_twins(*state, (struct trouble){EIO, MEMORY_DISK_READ});
}

static void another_read_error_frees_no_whole_twin(void **state)
{
    sweep_twins(*state, (struct trouble){ETIMEDOUT, MEMORY_DISK_READ});
}

/* The damaged pack could not be freed, and the block was packed again. */
static void the_whole_one_of_two_packs_counts(void **state)
{
    struct temp_log *temp = *state;
    uint8_t page[BLOCK_ALIGNMENT];
    const struct twins first = make_twins(temp);
    use_harmed(temp, &first, PACK_FRAME);
    file_read(temp, first.pack.file, page, sizeof(page), first.pack.offset);
    memory_disk_fail(temp->disk, MEMORY_DISK_PUNCH, 1, EIO, MEMORY_FAULT_ONCE);
    const struct twins second = pack_and_kill(temp);
    assert_true(strcmp(first.pack.file, second.pack.file) != 0 || first.pack.offset != second.pack.offset);
    for (unsigned i = 0; i < 4; i++) {
        use_harmed(temp, &second, (i % 2 == 1 ? NO_MARK : 0) | (i / 2 == 1 ? PACK_FRAME : PLAIN_RECORD));
        file_write(temp, first.pack.file, page, sizeof(page), first.pack.offset);
        for (unsigned opens = 0; opens < 2; opens++) {
            temp_log_open(temp);
            assert_entries(temp);
            temp_log_close(temp);
        }
    }
    memory_disk_destroy(first.disk);
    memory_disk_destroy(second.disk);
}

static bool has_plain_header(struct temp_log *temp, const struct twins *twins)
{
    uint8_t header[BLOCK_HEADER_FIXED];
    if (!file_exists(temp, twins->plain.file) || file_size(temp, twins->plain.file) <= twins->plain.offset)
        return false;
    file_read(temp, twins->plain.file, header, sizeof(header), twins->plain.offset);
    return !bytes_are_zero(header, sizeof(header));
}

static void two_damaged_twins_stay_until_their_entries_are_trimmed(void **state)
{
    struct temp_log *temp = *state;
    const struct twins twins = make_twins(temp);
    use_harmed(temp, &twins, PLAIN_RECORD | PACK_FRAME);
    temp_log_open(temp);
    assert_true(has_plain_header(temp, &twins));
    struct walrus_topic *topic = line_topic(temp, "t");
    OK(walrus_topic_trim(topic, ENTRIES, &failure));
    struct memory_disk *killed = memory_disk_clone(temp->disk);
    walrus_topic_close(topic);
    temp_log_close(temp);
    use_disk(temp, killed);
    temp_log_open(temp);
    topic = line_topic(temp, "t");
    assert_keyed(topic, ENTRIES, ENTRIES);
    walrus_topic_close(topic);
    temp_log_close(temp);
    assert_false(has_plain_header(temp, &twins));
    memory_disk_destroy(twins.disk);
}

/* Recovery asserts this before it punches a hole. No log should make it fail, so it is called directly. */
static void only_space_outside_live_blocks_may_be_cleared(void **state)
{
    static struct segment segment;
    static struct segment other;
    static struct recovery recovery;
    const uint64_t page = BLOCK_ALIGNMENT;
    const uint64_t at = SEGMENT_FIRST_BLOCK + page;
    struct found_block block = {.segment = &segment, .segment_offset = at, .disk_bytes = 2 * BLOCK_ALIGNMENT};
    struct found_node node = {.blocks = &block, .block_count = 1};
    (void)state;
    recovery.nodes.first = &node;
    assert_true(recovery_may_clear(&recovery, &segment, at - page, at));
    assert_true(recovery_may_clear(&recovery, &segment, at + 2 * page, at + 3 * page));
    assert_true(recovery_may_clear(&recovery, &other, at, at + page));
    assert_false(recovery_may_clear(&recovery, &segment, at - page, at + 1));
    assert_false(recovery_may_clear(&recovery, &segment, at + 2 * page - 1, at + 3 * page));
    assert_false(recovery_may_clear(&recovery, &other, 0, page)); /* the file's header */
    node.deleted = true;
    assert_true(recovery_may_clear(&recovery, &segment, at, at + page));
    recovery.read_only = true;
    assert_false(recovery_may_clear(&recovery, &segment, at, at + page));
    recovery.nodes.first = NULL;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(lack_of_memory_frees_no_whole_twin),
        LOG_TEST(an_unreadable_sector_frees_no_whole_twin),
        LOG_TEST(another_read_error_frees_no_whole_twin),
        LOG_TEST(the_whole_one_of_two_packs_counts),
        LOG_TEST(two_damaged_twins_stay_until_their_entries_are_trimmed),
        cmocka_unit_test(only_space_outside_live_blocks_may_be_cleared),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
