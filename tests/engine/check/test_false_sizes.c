/*
 * test_false_sizes.c - sizes, counts and offsets that are wrong but have a valid checksum. Memory, time and disk space
 * must depend on the bytes that the files have, and not on what those bytes claim.
 */
#include "checking.h"
#include "quick_log.h"

#include "base/bytes.h"
#include "base/checksum.h"
#include "format/journal_frame.h"
#include "format/mark_record.h"
#include "format/record_header.h"
#include "store/block/block_scan.h"
#include "store/block/pack_view.h"
#include "store/log/clean_mark.h"

#define SEGMENT "segment-0000000000000001"
#define ENTRY_BYTES 100U
#define FAR_OFFSET (UINT64_C(1) << 40)
#define SMALL_BYTES (UINT64_C(1) << 20)

static struct io *open_io(const struct temp_log *temp)
{
    struct io *io = temp->disk ? memory_disk_open(temp->disk) : NULL;
    if (!io)
        assert_int_equal(io_fd_open(temp->options.data_dir, NULL, false, false, &io), 0);
    return io;
}

static uint64_t count_damage(const struct temp_log *temp)
{
    struct walrus_inspect_summary summary;
    struct io *io = open_io(temp);
    OK(inspect_on(io, 0, NULL, NULL, &summary, &failure));
    io->ops->destroy(io);
    return summary.damaged + summary.missing;
}

static struct walrus_repair_summary repair(const struct temp_log *temp)
{
    struct walrus_repair_summary summary;
    struct io *io = open_io(temp);
    OK(repair_on(io, 0, NULL, NULL, &summary, &failure));
    io->ops->destroy(io);
    assert_int_equal(summary.after.damaged + summary.after.missing, 0);
    return summary;
}

static struct file_header header_of(const struct temp_log *temp, const char *name, enum file_kind kind)
{
    uint8_t bytes[FILE_HEADER_BYTES];
    struct file_header header;
    file_read(temp, name, bytes, sizeof(bytes), 0);
    assert_int_equal(file_header_decode(bytes, kind, &header), FILE_HEADER_OK);
    return header;
}

/* One topic with one block, and one cursor. The log is closed. */
static void make_small_log(struct temp_log *temp)
{
    struct walrus_cursor *cursor = NULL;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, ENTRY_BYTES, 3);
    OK(walrus_cursor_open(topic, NULL, NULL, &cursor, &failure));
    OK(walrus_cursor_set(cursor, 1, &failure));
    OK(walrus_cursor_close(cursor, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- the cursor slots that a mark counts ---- */

static void claim_slots(struct temp_log *temp, uint64_t slots, bool is_clean)
{
    uint8_t bytes[MARK_STATE_BYTES];
    struct mark_state state;
    const uint64_t log_id = header_of(temp, MARK_NAME, FILE_MARK).log_id;
    file_read(temp, MARK_NAME, bytes, sizeof(bytes), MARK_STATE_PLACE);
    assert_true(mark_state_decode(bytes, log_id, &state));
    file_truncate(temp, CURSOR_FILE_NAME, cursor_slot_place(state.cursors.slots));
    state.cursors.slots = slots;
    state.clean = is_clean;
    mark_state_encode(&state, log_id, bytes);
    file_write(temp, MARK_NAME, bytes, sizeof(bytes), MARK_STATE_PLACE);
}

/* The file has one slot. The smaller counts come first, so that a fault fails the test before it takes 8 GiB. */
static const struct slot_claim {
    uint64_t slots, losses;
} slot_claims[] = {{100, 99}, {5000, CURSOR_SLOTS_BELIEVED}, {CURSOR_SLOTS_MAX, CURSOR_SLOTS_BELIEVED}};

static void slots_beyond_the_cursor_file_are_bounded_losses(void **state)
{
    struct temp_log *temp = *state;
    for (unsigned i = 0; i < 6; i++) {
        const struct slot_claim claim = slot_claims[i / 2];
        temp_log_erase(temp);
        make_small_log(temp);
        claim_slots(temp, claim.slots, i % 2);
        assert_int_equal(count_damage(temp), claim.losses);
        assert_int_equal(repair(temp).after.entries, 3);
        assert_true(file_size(temp, CURSOR_FILE_NAME) < SMALL_BYTES);
        temp_log_open(temp);
        assert_int_equal(log_info_of(temp).damaged_cursors, 1);
        temp_log_close(temp);
    }
}

static void expect_losses(struct temp_log *temp, void *context)
{
    const struct slot_claim *claim = context;
    struct walrus_log_info info;
    REQUIRE(walrus_log_info(temp->log, &info, NULL) == WALRUS_OK && info.damaged_cursors == claim->losses);
}

static void an_open_records_those_losses_once(void **state)
{
    struct temp_log *temp = *state;
    for (unsigned i = 0; i < 6; i++) {
        struct slot_claim claim = slot_claims[i / 2];
        temp_log_erase(temp);
        make_small_log(temp);
        claim_slots(temp, claim.slots, i % 2);
        in_child(temp, expect_losses, &claim);
        in_child(temp, expect_losses, &claim); /* after a kill, with the same mark */
        assert_true(file_size(temp, CURSOR_FILE_NAME) < SMALL_BYTES);
    }
}

/* ---- the blocks that a mark lists ---- */

/* The mark of make_small_log(). */
struct small_mark {
    uint64_t log_id;
    struct mark_summary summary;
    struct mark_topic topic;
    struct mark_block block;
    struct mark_segment segment;
};

enum { AT_BLOCK = MARK_TOPIC_BYTES, AT_SEGMENT = AT_BLOCK + MARK_BLOCK_BYTES, BODY = AT_SEGMENT + MARK_SEGMENT_BYTES };

static struct small_mark read_mark(const struct temp_log *temp)
{
    uint8_t bytes[BODY];
    struct small_mark mark = {.log_id = header_of(temp, MARK_NAME, FILE_MARK).log_id};
    file_read(temp, MARK_NAME, bytes, MARK_SUMMARY_BYTES, MARK_SUMMARY_PLACE);
    assert_true(mark_summary_decode(bytes, mark.log_id, &mark.summary));
    assert_int_equal(mark.summary.body_bytes, BODY);
    file_read(temp, MARK_NAME, bytes, BODY, MARK_BODY_PLACE);
    assert_true(mark_topic_decode(bytes, BODY, mark.log_id, &mark.topic));
    assert_true(mark_block_decode(bytes + AT_BLOCK, &mark.block));
    assert_true(mark_segment_decode(bytes + AT_SEGMENT, mark.log_id, &mark.segment));
    return mark;
}

static void write_mark(const struct temp_log *temp, struct small_mark *mark)
{
    uint8_t bytes[BODY];
    mark_block_encode(&mark->block, bytes + AT_BLOCK);
    mark_topic_encode(&mark->topic, mark->log_id, bytes);
    mark_segment_encode(&mark->segment, mark->log_id, bytes + AT_SEGMENT);
    file_write(temp, MARK_NAME, bytes, BODY, MARK_BODY_PLACE);
    mark->summary.body_crc = crc32c(0, bytes, BODY);
    mark_summary_encode(&mark->summary, mark->log_id, bytes);
    file_write(temp, MARK_NAME, bytes, MARK_SUMMARY_BYTES, MARK_SUMMARY_PLACE);
}

static uint64_t pieces;

static void count_piece(struct io_file *file, uint64_t offset, uint64_t length)
{
    real_ops->write_back(file, offset, length);
    pieces++;
}

static void a_far_used_end_does_not_slow_the_next_mark(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FILES(temp, "a simulated disk takes everything at once");
    make_small_log(temp);
    struct small_mark mark = read_mark(temp);
    mark.segment.used_end = FAR_OFFSET;
    write_mark(temp, &mark);

    OK(quick_open(temp));
    quick_ops.write_back = count_piece;
    struct walrus_topic *topic = line_topic(temp, "new");
    append_keyed(topic, ENTRY_BYTES, 1);
    walrus_topic_close(topic);
    OK(clean_mark_write(temp->log, false, &failure));
    temp_log_close(temp);
    assert_in_range(pieces, 0, 2);
    assert_int_equal(file_size(temp, SEGMENT), mark.segment.size);
}

static void a_read_allocates_nothing_for_bytes_beyond_the_file(void **state)
{
    struct temp_log *temp = *state;
    uint8_t bytes[RECORD_HEADER_BYTES];
    make_small_log(temp);
    struct small_mark mark = read_mark(temp);
    mark.block.bytes = BLOCK_BYTES_MAX;
    mark.topic.end_place = BLOCK_BYTES_MAX / 2;
    mark.segment.used_end = mark.block.segment_offset + mark.block.bytes;
    write_mark(temp, &mark);
    const uint64_t place = mark.block.segment_offset + mark.block.first_place;
    file_read(temp, SEGMENT, bytes, sizeof(bytes), place);
    store_le32(bytes + 8, 64U << 20);
    store_le32(bytes, crc32c(mark.block.seed, bytes + 4, sizeof(bytes) - 4));
    file_write(temp, SEGMENT, bytes, sizeof(bytes), place);

    struct walrus_position position = {0};
    struct walrus_entries entries = {0};
    const struct walrus_read_limits limits = {.max_bytes = 4096};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    FAILS(WALRUS_E_DAMAGED, walrus_read_entries(topic, &position, &limits, &entries, &failure));
    assert_in_range(entries.buffer_capacity, 0, SMALL_BYTES);
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- holes ---- */

static void a_search_for_records_reads_no_holes(void **state)
{
    struct temp_log *temp = *state;
    uint8_t bytes[BLOCK_HEADER_MAX];
    struct block_header header;
    ONLY_IF(temp->disk, "only the simulated disk counts reads");
    make_small_log(temp);
    const struct small_mark mark = read_mark(temp);
    file_read(temp, SEGMENT, bytes, sizeof(bytes), SEGMENT_FIRST_BLOCK);
    assert_true(block_header_decode(bytes, sizeof(bytes), &header));
    header.block_bytes = BLOCK_BYTES_MAX;
    file_write(temp, SEGMENT, bytes, block_header_encode(&header, bytes), SEGMENT_FIRST_BLOCK);
    file_write(temp, SEGMENT, "torn", 4, SEGMENT_FIRST_BLOCK + mark.topic.end_place + 64);
    file_remove(temp, MARK_NAME);

    const uint64_t before = memory_disk_operations(temp->disk, MEMORY_DISK_READ);
    assert_int_equal(count_damage(temp), 0);
    assert_in_range(memory_disk_operations(temp->disk, MEMORY_DISK_READ) - before, 1, 100);
}

static void a_search_finds_the_record_after_a_hole(void **state)
{
    struct temp_log *temp = *state;
    uint8_t record[RECORD_HEADER_BYTES + ENTRY_BYTES];
    make_small_log(temp);
    const struct mark_block block = read_mark(temp).block;
    file_read(temp, SEGMENT, record, sizeof(record), block.segment_offset + block.first_place);
    for (uint64_t i = 0; i < 6; i++) {
        const uint64_t place = (i + 1) * 4 * SMALL_BYTES - i * RECORD_ALIGNMENT; /* at and across a page's edge */
        struct io_file *file = NULL;
        struct scan_window window = {0};
        struct block_scan scan;
        struct record_header header;
        uint64_t found = 0;
        file_write(temp, SEGMENT, record, sizeof(record), block.segment_offset + place);
        struct io *io = open_io(temp);
        assert_int_equal(io->ops->open(io, SEGMENT, IO_READ_ONLY, &file), 0);
        block_scan_init(&scan, file, block.segment_offset, BLOCK_BYTES_MAX, block.seed, &window);
        assert_int_equal(block_scan_search(&scan, place - 3 * SMALL_BYTES, 0, &found, &header), 1);
        assert_int_equal(found, place);
        free(window.bytes);
        file->ops->close(file);
        io->ops->destroy(io);
    }
}

static void a_report_takes_no_space_for_holes(void **state)
{
    struct temp_log *temp = *state;
    const uint64_t size = 64 * SMALL_BYTES;
    char last[4];
    make_small_log(temp);
    file_remove(temp, MARK_NAME);
    file_write(temp, SEGMENT, "damaged", 7, SEGMENT_FIRST_BLOCK + 32);
    file_write(temp, SEGMENT, "last", 4, size / 2);
    file_truncate(temp, SEGMENT, size);

    assert_true(repair(temp).dropped_bytes >= size - SEGMENT_FIRST_BLOCK);
    assert_true(file_size(temp, "repair-1.bytes") >= size - SEGMENT_FIRST_BLOCK);
    file_read(temp, "repair-1.bytes", last, sizeof(last), size / 2 - SEGMENT_FIRST_BLOCK);
    assert_memory_equal(last, "last", 4);
    assert_in_range(file_disk_bytes(temp, "repair-1.bytes"), 1, 8 * SMALL_BYTES);
}

/* ---- the journal ---- */

/* Replaces the journal by one with one range of the first segment file. */
static void write_journal(const struct temp_log *temp, uint64_t offset, const uint8_t *record, uint32_t length)
{
    uint8_t bytes[JOURNAL_FIRST_FRAME + JOURNAL_FRAME_ALIGNMENT] = {0};
    uint8_t *frame = bytes + JOURNAL_FIRST_FRAME;
    struct file_header header = header_of(temp, SEGMENT, FILE_SEGMENT);
    header.kind = FILE_JOURNAL;
    header.file_bytes = sizeof(bytes);
    file_header_encode(&header, bytes);
    journal_range_encode(&(struct journal_range){offset, length}, frame + JOURNAL_FRAME_HEADER_BYTES);
    memcpy(frame + JOURNAL_FRAME_HEADER_BYTES + JOURNAL_RANGE_BYTES, record, length);
    const uint32_t frame_bytes = JOURNAL_FRAME_HEADER_BYTES + JOURNAL_RANGE_BYTES + length;
    journal_frame_seal(&(struct journal_frame){.number = 1, .segment_id = 1, .bytes = frame_bytes},
                       &(struct journal_identity){header.log_id, header.file_id}, frame);
    file_put(temp, JOURNAL_NAME, bytes, sizeof(bytes));
}

static void a_missing_file_is_not_recreated_for_a_range_in_no_block(void **state)
{
    struct temp_log *temp = *state;
    make_small_log(temp);
    write_journal(temp, UINT64_C(1) << 30, (const uint8_t *)"a record", 8);
    file_remove(temp, SEGMENT);
    repair(temp);
    assert_false(file_exists(temp, SEGMENT));
}

/* A log with large segment files, whose first blocks were freed, has such a mark and journal. */
static void a_far_block_of_a_missing_file_takes_no_space(void **state)
{
    struct temp_log *temp = *state;
    uint8_t record[RECORD_HEADER_BYTES + ENTRY_BYTES];
    NEEDS_FILES(temp, "the simulated disk needs memory for each page of a hole");
    make_small_log(temp);
    struct small_mark mark = read_mark(temp);
    file_read(temp, SEGMENT, record, sizeof(record), mark.block.segment_offset + mark.block.first_place);
    mark.block.segment_offset = FAR_OFFSET;
    mark.block.bytes = BLOCK_BYTES_MAX;
    mark.segment.used_end = mark.segment.size = FAR_OFFSET + BLOCK_BYTES_MAX;
    write_mark(temp, &mark);
    write_journal(temp, FAR_OFFSET + mark.block.first_place, record, sizeof(record));
    file_remove(temp, SEGMENT);

    assert_int_equal(repair(temp).after.entries, 1);
    assert_true(file_size(temp, SEGMENT) > FAR_OFFSET);
    assert_in_range(file_disk_bytes(temp, SEGMENT) + file_disk_bytes(temp, "repair-1.bytes"), 1, SMALL_BYTES);
    temp_log_open(temp);
    temp_log_close(temp);
}

/* ---- packs ---- */

enum { FRAMES = 32, PACK_SALT = 7, PACK_DISK_BYTES = 4 * BLOCK_ALIGNMENT };

/* A pack with a plain size of 2 GiB, and a scan of its view as recovery would make it. */
struct false_pack {
    struct pack_view view; /* first, for read_counted() */
    const struct io_ops *view_ops;
    struct io_ops counting_ops;
    uint64_t read_bytes;
    struct io *io;
    struct frame_cache cache;
    struct scan_window window;
    struct block_scan scan;
};

static ssize_t read_counted(struct io_file *file, void *buffer, size_t size, uint64_t offset)
{
    struct false_pack *pack = (struct false_pack *)file;
    pack->read_bytes += size;
    if (pack->read_bytes > 4 * SMALL_BYTES) {
        fail_msg("the scan went on to byte %llu of the claimed size", (unsigned long long)offset);
    }
    return pack->view_ops->read(file, buffer, size, offset);
}

static void open_pack(const struct temp_log *temp, struct false_pack *pack)
{
    struct pack_place place = {.segment_offset = SEGMENT_FIRST_BLOCK,
                               .disk_bytes = PACK_DISK_BYTES,
                               .plain_bytes = BLOCK_BYTES_MAX,
                               .seed = record_seed(PACK_SALT)};
    *pack = (struct false_pack){.io = open_io(temp)};
    assert_int_equal(pack->io->ops->open(pack->io, SEGMENT, IO_READ_ONLY, &place.file), 0);
    frame_cache_init(&pack->cache);
    pack_view_init(&pack->view, &pack->cache, &place);
    pack->view_ops = pack->view.file.ops;
    pack->counting_ops = *pack->view_ops;
    pack->counting_ops.read = read_counted;
    pack->view.file.ops = &pack->counting_ops;
    block_scan_init(&pack->scan, &pack->view.file, place.segment_offset, place.plain_bytes, place.seed, &pack->window);
}

static void close_pack(struct false_pack *pack)
{
    free(pack->window.bytes);
    frame_cache_fini(&pack->cache);
    pack->view.place.file->ops->close(pack->view.place.file);
    pack->io->ops->destroy(pack->io);
}

/* The place of a frame of write_pack(). */
static uint64_t frame_place(uint64_t number)
{
    return block_header_bytes(strlen("t")) + number * FRAME_PLAIN_MAX;
}

/* Replaces the block of make_small_log() by a pack of full frames. Frame `sound` holds `plain`. The others are bad. */
static void write_pack(const struct temp_log *temp, uint32_t sound, const uint8_t *plain)
{
    static uint8_t stored[FRAME_STORED_MAX];
    uint8_t bytes[PACK_DISK_BYTES] = {0};
    struct pack_frame frames[FRAMES];
    struct block_header header;
    file_read(temp, SEGMENT, stored, BLOCK_HEADER_MAX, SEGMENT_FIRST_BLOCK);
    assert_true(block_header_decode(stored, BLOCK_HEADER_MAX, &header));
    header.salt = PACK_SALT;
    header.block_bytes = PACK_DISK_BYTES;
    header.pack = (struct pack_summary){.plain_bytes = BLOCK_BYTES_MAX, .frame_count = FRAMES, .entry_count = 1};
    const uint32_t header_bytes = block_header_encode(&header, bytes);
    for (uint32_t i = 0; i < FRAMES; i++) {
        frames[i] = (struct pack_frame){.place = frame_place(i), .plain_bytes = FRAME_PLAIN_MAX, .stored_bytes = 1};
    }
    const struct frame_origin origin = {record_seed(PACK_SALT), header.framing, header.first_sequence};
    struct frame_coder *coder = frame_coder_create();
    assert_int_equal(frame_encode(coder, &origin, &frames[sound], plain, 1, stored), 0);
    frame_coder_destroy(coder);
    assert_in_range(frames[sound].stored_bytes, 1, BLOCK_ALIGNMENT);
    memcpy(bytes + header_bytes + pack_index_bytes(FRAMES) + sound, stored, frames[sound].stored_bytes);
    pack_index_encode(&header, frames, bytes + header_bytes);
    file_write(temp, SEGMENT, bytes, sizeof(bytes), SEGMENT_FIRST_BLOCK);
}

/* Writes the header of an entry for the payload that follows it. */
static void seal_entry(uint8_t *record, uint32_t payload_bytes)
{
    const struct record_header header = {.kind = RECORD_ENTRY,
                                         .payload_bytes = payload_bytes,
                                         .payload_crc = crc32c(0, record + RECORD_HEADER_BYTES, payload_bytes)};
    record_header_encode(&header, record_seed(PACK_SALT), record);
}

/* The place of the next record, or 0. */
static uint64_t search_pack(struct false_pack *pack, uint64_t place)
{
    struct record_header header;
    uint64_t found = 0;
    pack->read_bytes = 0;
    assert_in_range(block_scan_search(&pack->scan, place, 0, &found, &header), 0, 1);
    return found;
}

/* A clean mark can call any block a pack. The block's header does not match, so the pack has no index. */
static void a_search_skips_a_pack_without_an_index(void **state)
{
    struct temp_log *temp = *state;
    struct false_pack pack;
    make_small_log(temp);
    open_pack(temp, &pack);
    assert_int_equal(search_pack(&pack, frame_place(0)), 0);
    assert_int_equal(block_scan_is_zero(&pack.scan, frame_place(FRAMES)), 0);
    close_pack(&pack);
}

static void a_search_skips_bad_frames_and_no_record(void **state)
{
    static uint8_t plain[FRAME_PLAIN_MAX];
    const uint32_t last = FRAME_PLAIN_MAX - RECORD_HEADER_BYTES;
    struct temp_log *temp = *state;
    struct false_pack pack;
    make_small_log(temp);
    memset(plain, PACK_BAD_BYTE, sizeof(plain)); /* a sound frame may hold these bytes too */
    seal_entry(plain, 0);
    seal_entry(plain + last, 0);
    write_pack(temp, FRAMES / 2, plain);
    open_pack(temp, &pack);
    const uint64_t sound = frame_place(FRAMES / 2);
    for (uint64_t i = 0; i < 6; i++) { /* the first window ends at and around the frame's edge */
        assert_int_equal(search_pack(&pack, frame_place(0)), sound);
        assert_int_equal(search_pack(&pack, sound - SCAN_WINDOW_BYTES + (i * RECORD_ALIGNMENT)), sound);
    }
    assert_int_equal(search_pack(&pack, sound + RECORD_HEADER_BYTES), sound + last);
    assert_int_equal(search_pack(&pack, sound + FRAME_PLAIN_MAX), 0);
    assert_int_equal(block_scan_is_zero(&pack.scan, frame_place(FRAMES - 1)), 0);
    close_pack(&pack);
}

static void no_scan_reads_the_zeros_after_the_last_frame(void **state)
{
    static uint8_t plain[FRAME_PLAIN_MAX];
    const uint32_t last = FRAME_PLAIN_MAX - RECORD_HEADER_BYTES;
    struct temp_log *temp = *state;
    struct false_pack pack;
    make_small_log(temp);
    seal_entry(plain + last, 0);
    write_pack(temp, FRAMES - 1, plain);
    open_pack(temp, &pack);
    assert_int_equal(block_scan_is_zero(&pack.scan, frame_place(FRAMES)), 1);
    assert_int_equal(block_scan_is_zero(&pack.scan, frame_place(FRAMES - 1)), 0);
    assert_int_equal(search_pack(&pack, frame_place(FRAMES - 1)), frame_place(FRAMES - 1) + last);
    assert_int_equal(search_pack(&pack, frame_place(FRAMES)), 0);
    close_pack(&pack);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(slots_beyond_the_cursor_file_are_bounded_losses),
        LOG_TEST(an_open_records_those_losses_once),
        LOG_TEST(a_far_used_end_does_not_slow_the_next_mark),
        LOG_TEST(a_read_allocates_nothing_for_bytes_beyond_the_file),
        LOG_TEST(a_search_for_records_reads_no_holes),
        LOG_TEST(a_search_finds_the_record_after_a_hole),
        LOG_TEST(a_report_takes_no_space_for_holes),
        LOG_TEST(a_missing_file_is_not_recreated_for_a_range_in_no_block),
        LOG_TEST(a_far_block_of_a_missing_file_takes_no_space),
        LOG_TEST(a_search_skips_a_pack_without_an_index),
        LOG_TEST(a_search_skips_bad_frames_and_no_record),
        LOG_TEST(no_scan_reads_the_zeros_after_the_last_frame),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
