/*
 * test_check_places.c - `walrus check` finds whatever is damaged and names its place: each thing that a log consists of
 * is damaged in turn, and is told where it begins; besides it only what is missing by it. Then a repair mends it, and a
 * second one finds nothing to do.
 */
#include "checking.h"
#include "several_topics.h"

#include "format/cursor_slot.h"
#include "format/file_header.h"
#include "format/mark_record.h"
#include "format/record_header.h"
#include "store/files/catalog.h"

static struct checked whole, checked;

/* Topics with entries and batches in several blocks and two files, one of them trimmed, a group with cursors; closed.
 */
static void make(struct temp_log *temp)
{
    struct several several = {0};
    struct walrus_cursor *cursor = NULL;
    temp->options.block_bytes_max = 4096;
    temp->options.retention.mode = WALRUS_RETAIN_ALL;
    temp_log_open(temp);
    open_several(temp, &several, 3);
    OK(walrus_group_create(temp->log, "group", NULL, &failure));
    for (size_t i = 0; i < 12; i++) {
        static const char *const batches[] = {"0", "0011", "111", "2", "02"};
        OK(append_to(temp, &several, batches[i % 5], 100 + 150 * (i % 4), 0, NULL));
    }
    for (size_t i = 0; i < 2; i++) {
        OK(walrus_cursor_open(several.topics[i], i ? "group" : NULL, NULL, &cursor, &failure));
        OK(walrus_cursor_set(cursor, 3, &failure));
        OK(walrus_cursor_close(cursor, &failure));
    }
    OK(walrus_topic_trim(several.topics[2], 1, &failure));
    close_several(&several);
    temp_log_close(temp);
    check_log(temp, &whole);
    assert_int_equal(whole.summary.damaged + whole.summary.missing + whole.summary.torn, 0);
}

static void assert_told(struct temp_log *temp, const char *what, const char *file, uint64_t offset)
{
    size_t there = 0, elsewhere = 0;
    check_log(temp, &checked);
    for (size_t i = 0; i < checked.count; i++) {
        const struct walrus_item *item = &checked.items[i];
        bool same = strcmp(item->file, file) == 0 && item->file_offset == offset;
        there += is_damage(item) && same;
        elsewhere += item->verdict == WALRUS_VERDICT_DAMAGED && !same;
    }
    for (size_t i = 0; (there == 0 || elsewhere > 0) && i < checked.count; i++) {
        if (is_damage(&checked.items[i]))
            print_error("told: %s:%" PRIu64 ", %s\n", checked.items[i].file, checked.items[i].file_offset,
                        checked.items[i].note);
    }
    if (there == 0 || elsewhere > 0)
        fail_msg("%s is damaged at %s:%" PRIu64, what, file, offset);
}

/* More than one bit of its beginning, which would be put right. */
static void scribble(struct temp_log *temp, const char *file, uint64_t offset)
{
    uint8_t bytes[24];
    file_read(temp, file, bytes, sizeof(bytes), offset);
    for (size_t i = 0; i < sizeof(bytes); i++)
        bytes[i] ^= 0x55;
    file_write(temp, file, bytes, sizeof(bytes), offset);
}

static void each_item_is_told_where_it_stands(void **state)
{
    struct temp_log *temp = *state;
    struct image image;
    make(temp);
    image_take(temp, &image);
    for (size_t i = 0; i < whole.count; i++) {
        const struct walrus_item *item = &whole.items[i];
        if (item->verdict != WALRUS_VERDICT_OK)
            continue; /* trimmed */
        image_put(temp, &image);
        scribble(temp, item->file, item->file_offset);
        if (item->kind == WALRUS_ITEM_CURSOR || item->kind == WALRUS_ITEM_HEAD)
            scribble(temp, item->file, item->file_offset + CURSOR_SLOT_BYTES / 2); /* the other copy */
        assert_told(temp, item->note[0] ? item->note : "a header", item->file, item->file_offset);
        assert_true(repair_log(temp) > 0);
        if (item->payload_bytes == 0)
            continue;
        image_put(temp, &image);
        file_flip(temp, item->file, item->file_offset + RECORD_HEADER_BYTES + item->payload_bytes / 2, 5);
        assert_told(temp, "a payload", item->file, item->file_offset);
        assert_true(repair_log(temp) > 0);
    }
    image_free(&image);
}

/* ---- files ---- */

enum how { SCRIBBLED, REMOVED, CUT, EXCHANGED };

#define FIRST "segment-0000000000000001"
#define SECOND "segment-0000000000000002"

static void plant(struct temp_log *temp, enum how how, const char *file, uint64_t offset)
{
    switch (how) {
    case SCRIBBLED:
        scribble(temp, file, offset);
        break;
    case REMOVED:
        file_remove(temp, file);
        break;
    case CUT:
        file_truncate(temp, file, offset);
        break;
    case EXCHANGED:
        file_rename(temp, file, "between");
        file_rename(temp, SECOND, file);
        file_rename(temp, "between", SECOND);
        break;
    }
}

static void each_file_is_told(void **state)
{
    struct temp_log *temp = *state;
    static const struct {
        const char *what;
        enum how how;
        const char *file;
        uint64_t offset;
    } rows[] = {
        {"the header of a segment file", SCRIBBLED, FIRST, 0},
        {"the header of the catalogue", SCRIBBLED, "catalog", 0},
        {"the header of the cursors", SCRIBBLED, "cursors", 0},
        {"the header of the mark", SCRIBBLED, "mark", 0},
        {"the summary of the mark", SCRIBBLED, "mark", MARK_SUMMARY_PLACE},
        {"a topic in the mark", SCRIBBLED, "mark", MARK_BODY_PLACE},
        {"a missing segment file", REMOVED, FIRST, 0},
        {"a missing cursor file", REMOVED, "cursors", 0},
        {"a segment file cut between its blocks", CUT, FIRST, 8192},
        {"a segment file cut in a block", CUT, FIRST, 5000},
        {"a mark cut off", CUT, "mark", MARK_BODY_PLACE + 50},
    };
    struct image image;
    make(temp);
    image_take(temp, &image);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        image_put(temp, &image);
        plant(temp, rows[i].how, rows[i].file, rows[i].offset);
        assert_told(temp, rows[i].what, rows[i].file, rows[i].offset);
        assert_true(repair_log(temp) > 0);
    }
    image_put(temp, &image);
    plant(temp, EXCHANGED, FIRST, 0);
    check_log(temp, &checked);
    for (size_t i = 0; i < checked.count; i++) {
        const struct walrus_item *item = &checked.items[i];
        if (item->verdict == WALRUS_VERDICT_DAMAGED)
            assert_true(item->file_offset == 0 && (strcmp(item->file, FIRST) == 0 || strcmp(item->file, SECOND) == 0));
    }
    assert_int_equal(checked.summary.damaged, 2);
    assert_true(repair_log(temp) > 0);
    image_free(&image);
}

/* A file with the part [from, to) of its header, and zeros. */
static void put_part_of_header(struct temp_log *temp, const char *file, enum file_kind kind, size_t from, size_t to)
{
    uint8_t header[FILE_HEADER_BYTES], bytes[SEGMENT_FIRST_BLOCK] = {0};
    struct io *io = memory_disk_open(temp->disk);
    struct io_file *made = NULL;
    file_header_encode(&(struct file_header){.kind = kind, .log_id = 7, .file_id = 1, .created_ns = 9}, header);
    memcpy(bytes + from, header + from, to - from);
    (void)io->ops->unlink(io, file); /* that of the round before */
    assert_int_equal(io->ops->open(io, file, IO_CREATE, &made), 0);
    assert_int_equal(io_full_write_bytes(made, bytes, sizeof(bytes), 0), 0);
    made->ops->close(made);
    io->ops->destroy(io);
}

/* A power cut while the files are made: neither who looks nor who opens calls them damaged. */
static void torn_headers_of_new_files_are_no_damage(void **state)
{
    struct temp_log *temp = *state;
    struct io *io = memory_disk_open(temp->disk);
    OK(catalog_create(io, 7, 0, NULL, &failure));
    io->ops->destroy(io);
    for (size_t at = 8; at < FILE_HEADER_BYTES; at += 8) {
        for (unsigned end_came = 0; end_came < 2; end_came++) {
            size_t from = end_came ? at : 0, to = end_came ? FILE_HEADER_BYTES : at;
            put_part_of_header(temp, FIRST, FILE_SEGMENT, from, to);
            put_part_of_header(temp, "cursors", FILE_CURSORS, from, to);
            check_log(temp, &checked);
            assert_int_equal(checked.summary.damaged, 0);
        }
    }
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    temp_log_close(temp);
}

/* Files on record had their headers: one that looks torn has lost it since. */
static void headers_of_files_on_record_are_never_torn(void **state)
{
    static const char *const files[] = {FIRST, "cursors"};
    struct temp_log *temp = *state;
    static const uint8_t zeros[FILE_HEADER_BYTES];
    struct image image;
    make(temp);
    file_remove(temp, "mark");
    file_truncate(temp, FIRST, SEGMENT_FIRST_BLOCK);
    image_take(temp, &image);
    for (size_t i = 0; i < 4; i++) {
        const char *file = files[i / 2];
        image_put(temp, &image);
        file_write(temp, file, zeros, i % 2 ? sizeof(zeros) : 8, 0);
        check_log(temp, &checked);
        size_t told = 0;
        for (size_t n = 0; n < checked.count; n++)
            told += is_damage(&checked.items[n]) && checked.items[n].file_offset == 0 &&
                    strcmp(checked.items[n].file, file) == 0 &&
                    strcmp(checked.items[n].note, "damaged file header") == 0;
        assert_int_equal(told, 1);
        assert_true(repair_log(temp) > 0);
    }
    image_free(&image);
}

/* A damaged header of the catalogue hides no other damage: the other files say which log this is. */
static void a_damaged_catalogue_header_hides_nothing(void **state)
{
    struct temp_log *temp = *state;
    size_t told = 0;
    make(temp);
    scribble(temp, "catalog", 0);
    scribble(temp, "cursors", 0);
    scribble(temp, FIRST, SEGMENT_FIRST_BLOCK);
    check_log(temp, &checked);
    for (size_t i = 0; i < checked.count; i++) {
        const struct walrus_item *item = &checked.items[i];
        told += is_damage(item) && item->file_offset == (strcmp(item->file, FIRST) == 0 ? SEGMENT_FIRST_BLOCK : 0);
    }
    assert_int_equal(told, 3);
    assert_int_equal(checked.summary.topics, whole.summary.topics);
    assert_true(repair_log(temp) > 0);
}

/* Without it nothing tells which topics there were: the call fails, and says why. */
static void a_missing_catalogue_is_named(void **state)
{
    struct temp_log *temp = *state;
    make(temp);
    file_remove(temp, "catalog");
    struct io *io = memory_disk_open(temp->disk);
    FAILS(WALRUS_E_DAMAGED, inspect_on(io, 0, NULL, NULL, NULL, &failure));
    assert_non_null(strstr(failure.message, "catalog"));
    io->ops->destroy(io);
    assert_true(repair_log(temp) > 0);
}

static void go_on_trim_and_die(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = line_topic(temp, "t0");
    (void)context;
    for (unsigned i = 0; i < 20; i++)
        REQUIRE(walrus_append(topic, "an entry that fills some room of its block, and is at rest there", 64, 0, NULL,
                              &failure) == WALRUS_OK);
    REQUIRE(walrus_topic_trim(topic, 8, &failure) == WALRUS_OK);
}

/*
 * All that the mark of the last close knows of the topic was trimmed since, so its block may have been cleared. But the
 * topic had gone on in it, and something else was written over its beginning.
 */
static void a_block_that_outlived_what_the_mark_knows(void **state)
{
    struct temp_log *temp = *state;
    uint8_t other[512];
    struct walrus_item block = {0};
    temp->options.block_bytes_max = 4096;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    append_keyed(topic, 0, 5);
    walrus_topic_close(topic);
    temp_log_close(temp);
    in_child(temp, go_on_trim_and_die, NULL);
    check_log(temp, &whole);
    assert_int_equal(whole.summary.damaged + whole.summary.missing, 0);
    for (size_t i = 0; i < whole.count; i++) {
        if (whole.items[i].kind == WALRUS_ITEM_BLOCK)
            block = whole.items[i];
    }
    memset(other, 'x', sizeof(other));
    file_write(temp, FIRST, other, sizeof(other), block.file_offset);
    assert_told(temp, "a block's header", FIRST, block.file_offset);
    assert_true(repair_log(temp) > 0);
    temp_log_open(temp);
    topic = line_topic(temp, "t0");
    assert_int_equal(info_of(topic).next_sequence, 25);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(each_item_is_told_where_it_stands),         LOG_TEST(each_file_is_told),
        LOG_TEST(torn_headers_of_new_files_are_no_damage),   LOG_TEST(headers_of_files_on_record_are_never_torn),
        LOG_TEST(a_damaged_catalogue_header_hides_nothing),  LOG_TEST(a_missing_catalogue_is_named),
        LOG_TEST(a_block_that_outlived_what_the_mark_knows),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
