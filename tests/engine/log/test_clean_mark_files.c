/*
 * test_clean_mark_files.c - clean marks and the files: segment files that were cut off, cleared or are gone since, how
 * a mark goes to the disk, and a disk that fails meanwhile.
 */
#include <walrus/walrus_replica.h>

#include "clean_marking.h"

/* ---- files that are not what they were ---- */

static void segment_file(unsigned id, char name[32])
{
    snprintf(name, 32, "segment-%016x", id);
}

/* Whatever is lost is told, no sequence is used twice, and every byte that is left is right; also after more appends.
 */
static void assert_loss_is_told(struct temp_log *temp)
{
    uint64_t readable[TOPICS];
    OK(quick_open(temp));
    assert_true(log_info_of(temp).recovered_damages > 0);
    for (int round = 0; round < 3; round++) {
        for (unsigned i = 0; i < TOPICS; i++) {
            struct survey survey;
            struct walrus_topic *topic = existing(temp, topic_names[i]);
            survey_topic(topic, key_base(i), &survey);
            assert_int_equal(survey.next_sequence, topic_entries[i] + 2 * (uint64_t)round);
            if (round > 0)
                assert_int_equal(survey.readable, readable[i] + 2);
            readable[i] = survey.readable;
            if (survey.readable < survey.next_sequence)
                assert_true(survey.reports > 0 && info_of(topic).damages > 0);
            append_to(topic, i, 0, 2);
            walrus_topic_close(topic);
        }
        temp_log_close(temp);
        OK(quick_open(temp));
    }
    temp_log_close(temp);
}

static void a_segment_cut_off_after_a_clean_close_is_damage(void **state)
{
    struct temp_log *temp = *state;
    struct image image;
    uint64_t seed = random_seed("a_segment_cut_off_after_a_clean_close_is_damage");
    image_take(temp, &image);
    for (unsigned id = 1; id < 40; id++) {
        char name[32];
        segment_file(id, name);
        image_put(temp, &image);
        if (!file_exists(temp, name))
            continue;
        uint64_t size = file_size(temp, name);
        for (uint64_t to = 0; to < size; to += 1 + random_next(&seed) % 9000) {
            image_put(temp, &image);
            file_truncate(temp, name, to);
            assert_loss_is_told(temp);
        }
        image_put(temp, &image);
        file_truncate(temp, name, size - 1);
        assert_loss_is_told(temp);
    }
    image_free(&image);
}

static void a_segment_that_is_gone_gives_no_sequence_back(void **state)
{
    struct temp_log *temp = *state;
    struct image image;
    image_take(temp, &image);
    unsigned tried = 0;
    for (unsigned id = 1; id < 40; id++) {
        char name[32];
        segment_file(id, name);
        image_put(temp, &image);
        if (!file_exists(temp, name))
            continue;
        file_remove(temp, name);
        assert_loss_is_told(temp);
        tried++;
    }
    assert_true(tried >= 3);
    image_free(&image);
}

/* Damage that an open met is told again by the next, though the log was closed well in between. */
static void known_damage_stays_told(void **state)
{
    struct temp_log *temp = *state;
    uint8_t first[300];
    payload_fill(first, length_of(0, 395), 395);
    file_remove(temp, MARK_NAME);
    char name[32];
    for (unsigned id = 1; id < 40; id++) {
        segment_file(id, name);
        size_t size = file_exists(temp, name) ? (size_t)file_size(temp, name) : 0;
        uint8_t *bytes = malloc(size + 1);
        if (size > 0)
            file_read(temp, name, bytes, size, 0);
        uint8_t *found = size > 0 ? memmem(bytes, size, first, length_of(0, 395)) : NULL;
        if (found)
            file_flip(temp, name, (uint64_t)(found - bytes) + 50, 2);
        free(bytes);
        if (found)
            break;
    }
    for (int round = 0; round < 3; round++) {
        OK(quick_open(temp));
        assert_int_equal(log_info_of(temp).recovered_damages, 1);
        struct walrus_topic *topic = existing(temp, "a");
        assert_int_equal(info_of(topic).damages, 1);
        struct survey survey;
        survey_topic(topic, 0, &survey);
        assert_int_equal(survey.skipped, 1);
        append_to(topic, 0, 0, 1);
        walrus_topic_close(topic);
        temp_log_close(temp);
    }
}

struct place {
    char file[SEGMENT_NAME_BYTES];
    uint64_t offset;
};

static struct place place_of_block(const struct walrus_topic *topic, size_t i)
{
    struct place place = {.offset = topic->blocks.items[i]->segment_offset};
    segment_name(topic->blocks.items[i]->segment->id, place.file);
    return place;
}

static bool is_cleared(const struct temp_log *temp, const struct place *place)
{
    uint8_t bytes[4096];
    file_read(temp, place->file, bytes, sizeof(bytes), place->offset);
    return bytes_are_zero(bytes, sizeof(bytes));
}

/* All that the mark knows of the topic was trimmed and cleared, and a crash took the block that came after. */
static void a_block_cleared_since_is_not_missed_when_the_next_is_lost(void **state)
{
    struct temp_log *temp = *state;
    static const uint8_t zeros[4096];
    uint8_t large[5000];
    struct image image;
    payload_fill(large, sizeof(large), 1);
    OK(quick_open(temp));
    struct walrus_topic *topic = existing(temp, "c");
    OK(walrus_append(topic, large, sizeof(large), 0, NULL, &failure));
    assert_int_equal(topic->blocks.count, 2);
    struct place old = place_of_block(topic, 0), lost = place_of_block(topic, 1);
    OK(walrus_topic_trim(topic, topic_entries[2], &failure));
    EVENTUALLY(is_cleared(temp, &old));
    image_take(temp, &image);
    walrus_topic_close(topic);
    temp_log_close(temp);
    image_put(temp, &image);
    image_free(&image);
    file_write(temp, lost.file, zeros, sizeof(zeros), lost.offset);

    OK(quick_open(temp));
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    topic = existing(temp, "c");
    assert_int_equal(info_of(topic).first_sequence, topic_entries[2]);
    assert_int_equal(info_of(topic).next_sequence, topic_entries[2]);
    append_to(topic, 2, 0, 5);
    walrus_topic_close(topic);
    temp_log_close(temp);
    OK(quick_open(temp));
    topic = existing(temp, "c");
    assert_int_equal(info_of(topic).next_sequence, topic_entries[2] + 5);
    assert_int_equal(info_of(topic).damages, 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- how a mark goes to the disk ---- */

#define BIG_ENTRY ((size_t)1 << 20)
#define BIG_ENTRIES 20u

/* What the disk is told to do, in its order. */
static struct {
    uint64_t pieces;   /* written back */
    uint64_t bytes;    /* they have, one behind the other */
    uint64_t settled;  /* that a sync followed before the next */
    bool out_of_order; /* a piece does not begin where the one before ended */
    int error;         /* what a sync says that follows a piece */
    bool piece_is_last;
} told;

static void tell_piece(struct io_file *file, uint64_t offset, uint64_t length)
{
    real_ops->write_back(file, offset, length);
    told.out_of_order = told.out_of_order || offset != told.bytes;
    told.pieces++;
    told.bytes += length;
    told.piece_is_last = true;
}

static int tell_sync(struct io_file *file)
{
    (void)file;
    bool follows = told.piece_is_last;
    told.settled += follows;
    told.piece_is_last = false;
    return follows ? told.error : 0;
}

/* A log with one segment of some size, whose syncs and pieces are told. */
static void open_told(struct temp_log *temp)
{
    temp->options.segment_bytes = (uint64_t)1 << 30;
    temp->options.block_bytes_max = 1u << 22;
    OK(quick_open(temp));
    quick_ops.write_back = tell_piece;
    quick_ops.sync = tell_sync;
    memset(&told, 0, sizeof(told));
    struct walrus_topic *topic = line_topic(temp, "big");
    append_keyed(topic, BIG_ENTRY, BIG_ENTRIES);
    walrus_topic_close(topic);
}

static void a_write_back_covers_only_unsynced_segments(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FILES(temp, "a simulated disk takes everything at once");
    open_told(temp);
    walrus_write_back(temp->log);
    assert_int_equal(told.pieces, 1);
    assert_true(told.bytes >= BIG_ENTRY * BIG_ENTRIES);
    assert_int_equal(told.settled, 0);
    OK(walrus_sync(temp->log, &failure));
    assert_int_equal(told.settled, 1);
    walrus_write_back(temp->log);
    assert_int_equal(told.pieces, 1);
    temp_log_close(temp);
}

static void what_a_mark_covers_goes_out_in_pieces(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FILES(temp, "a simulated disk takes everything at once");
    open_told(temp);
    OK(clean_mark_write(temp->log, false, &failure));
    assert_true(told.pieces > 1);
    assert_true(told.bytes >= BIG_ENTRY * BIG_ENTRIES);
    assert_false(told.out_of_order);
    /* None waits for the next: the disk is never asked to settle more than one. */
    assert_int_equal(told.settled, told.pieces);
    /* The next mark goes on where this one ended, as far as there is something. */
    uint64_t pieces = told.pieces;
    OK(clean_mark_write(temp->log, false, &failure));
    assert_int_equal(told.pieces, pieces);
    temp_log_close(temp);
}

static void fail_a_piece(struct temp_log *temp, int error, enum walrus_code wanted, bool goes_on)
{
    open_told(temp);
    uint64_t before = mark_id(temp);
    told.error = -error;
    assert_int_equal(clean_mark_write(temp->log, false, &failure), wanted);
    assert_int_equal(mark_id(temp), before);
    assert_int_equal(told.pieces, 1);
    told.error = 0;
    assert_int_equal(clean_mark_write(temp->log, false, &failure), goes_on ? WALRUS_OK : wanted);
    assert_int_equal(mark_id(temp) != before, goes_on);
    struct walrus_topic *topic = existing(temp, "big");
    assert_int_equal(walrus_append(topic, "x", 1, WALRUS_DURABLE, NULL, &failure),
                     goes_on ? WALRUS_OK : WALRUS_E_REFUSED);
    walrus_topic_close(topic);
    assert_int_equal(walrus_close(temp->log, &failure) == WALRUS_OK, goes_on);
    temp->log = NULL;
}

static void a_mark_whose_pieces_find_no_room_is_none(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FILES(temp, "a simulated disk takes everything at once");
    fail_a_piece(temp, ENOSPC, WALRUS_E_NO_SPACE, true);
}

/* It may be an error that only this sync was told of, so nothing is called durable any more. */
static void a_mark_whose_pieces_do_not_settle_ends_all_acknowledgement(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FILES(temp, "a simulated disk takes everything at once");
    fail_a_piece(temp, EIO, WALRUS_E_IO, false);
}

/* ---- a disk that fails ---- */

static void an_open_that_cannot_clear_the_state_removes_the_mark(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, ENOSPC, MEMORY_FAULT_ONCE);
    OK(quick_open(temp));
    assert_false(file_exists(temp, MARK_NAME));
    assert_whole(temp, topic_entries);
    memory_disk_clear_faults(temp->disk);
    temp_log_close(temp);
    assert_true(is_clean(temp));
}

static void a_close_without_room_for_a_mark_is_a_close(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    OK(quick_open(temp));
    struct walrus_topic *topic = existing(temp, "c");
    append_to(topic, 2, 0, 1);
    walrus_topic_close(topic);
    memory_disk_fail(temp->disk, MEMORY_DISK_OPEN, 1, ENOSPC, MEMORY_FAULT_FOR_GOOD);
    temp_log_close(temp);
    memory_disk_clear_faults(temp->disk);
    assert_false(is_clean(temp));
    OK(quick_open(temp));
    assert_whole(temp, (const size_t[]){400, 30, 4});
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        MARK_TEST(a_segment_cut_off_after_a_clean_close_is_damage),
        MARK_TEST(a_segment_that_is_gone_gives_no_sequence_back),
        MARK_TEST(known_damage_stays_told),
        MARK_TEST(a_block_cleared_since_is_not_missed_when_the_next_is_lost),
        LOG_TEST(a_write_back_covers_only_unsynced_segments),
        LOG_TEST(what_a_mark_covers_goes_out_in_pieces),
        MARK_TEST(a_mark_whose_pieces_find_no_room_is_none),
        MARK_TEST(a_mark_whose_pieces_do_not_settle_ends_all_acknowledgement),
        MARK_TEST(an_open_that_cannot_clear_the_state_removes_the_mark),
        MARK_TEST(a_close_without_room_for_a_mark_is_a_close),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
