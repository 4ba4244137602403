/*
 * test_lost_sectors.c - a sector of the cursor file or of the catalogue that reads as zeros, as if nothing had ever
 * stood there. Only the clean mark tells that something did: nothing that somebody has not consumed is freed for it.
 */
#include "checking.h"
#include "consuming.h"

#include "format/cursor_slot.h"
#include "store/log/clean_mark.h"

#define ENTRY_BYTES 999u /* 1,000 with the delimiter: three to a block */
#define ENTRIES 60u
#define SECTOR 512u
#define GROUPS 10u /* slots and records of more than one sector */

static struct checked checked;

static void zero(struct temp_log *temp, const char *file, uint64_t offset, size_t size)
{
    static const uint8_t zeros[SECTOR];
    file_write(temp, file, zeros, size, offset);
}

static void move(struct walrus_topic *topic, const char *group, uint64_t to)
{
    struct walrus_cursor *cursor = NULL;
    OK(walrus_cursor_open(topic, group, NULL, &cursor, &failure));
    OK(walrus_cursor_set(cursor, to, &failure));
    OK(walrus_cursor_close(cursor, &failure));
}

static void open_and_die(struct temp_log *temp, void *context)
{
    (void)temp;
    (void)context;
}

/* A topic with ten groups that have read ten entries. Closed; and then left by a process that died, if `killed`. */
static void make(struct temp_log *temp, bool killed)
{
    temp_log_erase(temp);
    temp->options.block_bytes_max = 4096;
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_ALL, 0};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, ENTRY_BYTES, ENTRIES);
    for (unsigned i = 0; i < GROUPS; i++) {
        char group[] = {'g', (char)('0' + i), '\0'};
        OK(walrus_group_create(temp->log, group, NULL, &failure));
        move(topic, group, 10);
    }
    for (unsigned i = 0; i < 9; i++) { /* more records behind those of the groups */
        char name[] = {'n', (char)('0' + i), '\0'};
        walrus_topic_close(line_topic(temp, name));
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
    if (killed)
        in_child(temp, open_and_die, NULL);
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_CONSUMED, 0};
}

/* All who are still known go to the end, and nothing is freed for that. */
static void assert_held(struct temp_log *temp, uint64_t damages)
{
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, damages);
    struct walrus_topic *topic = line_topic(temp, "t");
    for (unsigned i = 0; i < GROUPS; i++) {
        char group[] = {'g', (char)('0' + i), '\0'};
        struct walrus_cursor *cursor = NULL;
        if (walrus_cursor_open(topic, group, NULL, &cursor, NULL) != WALRUS_OK)
            continue; /* its record is lost */
        OK(walrus_cursor_close(cursor, &failure));
        move(topic, group, ENTRIES);
    }
    run_janitor(temp);
    assert_int_equal(info_of(topic).first_sequence, 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void lost_cursors_free_nothing(void **state)
{
    struct temp_log *temp = *state;
    for (unsigned killed = 0; killed < 2; killed++) {
        uint64_t forgotten;
        make(temp, killed);
        zero(temp, "cursors", CURSOR_FILE_FIRST_SLOT, SECTOR);
        check_log(temp, &checked);
        assert_int_equal(checked.summary.damaged, SECTOR / CURSOR_SLOT_BYTES);
        assert_held(temp, SECTOR / CURSOR_SLOT_BYTES);
        assert_held(temp, 0); /* told once, and kept in mind */
        in_child(temp, open_and_die, NULL);
        assert_held(temp, 0);

        temp_log_open(temp);
        OK(walrus_cursors_forget_damaged(temp->log, &forgotten, &failure));
        assert_int_equal(forgotten, SECTOR / CURSOR_SLOT_BYTES);
        struct walrus_topic *topic = line_topic(temp, "t");
        EVENTUALLY(info_of(topic).first_sequence > 50);
        walrus_topic_close(topic);
        temp_log_close(temp);
        in_child(temp, open_and_die, NULL);
        check_log(temp, &checked);
        assert_int_equal(checked.summary.damaged + checked.summary.missing, 0);
    }
}

static void a_cut_cursor_file_frees_nothing(void **state)
{
    struct temp_log *temp = *state;
    /* The end of the header; and what a slot's first write leaves when a power cut takes the rest. */
    const uint64_t ends[] = {100, cursor_slot_place(0) + 12};
    for (unsigned i = 0; i < 4; i++) {
        make(temp, i % 2 == 1);
        file_truncate(temp, "cursors", ends[i / 2]);
        check_log(temp, &checked);
        assert_true(checked.summary.damaged >= GROUPS);
        assert_held(temp, GROUPS);
        assert_held(temp, 0);
    }
}

/* No cursor was in it: an open tells of nothing, and a repair ends what the check tells. */
static void a_cut_cursor_file_without_cursors_has_lost_none(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, ENTRY_BYTES, 3);
    walrus_topic_close(topic);
    temp_log_close(temp);
    in_child(temp, open_and_die, NULL);
    file_truncate(temp, "cursors", 2000);
    (void)repair_log(temp);
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    temp_log_close(temp);
}

/* Also where nothing but the file says how many slots there are. */
static void a_slot_that_is_cut_off_counts_as_far_as_it_goes(void **state)
{
    struct temp_log *temp = *state;
    make(temp, false);
    file_truncate(temp, "cursors", cursor_slot_place(GROUPS - 1) + CURSOR_COPY_BYTES + 20);
    file_remove(temp, MARK_NAME);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    struct walrus_cursor *cursor = NULL;
    uint64_t sequence = 0;
    OK(walrus_cursor_open(topic, "g9", NULL, &cursor, &failure));
    OK(walrus_cursor_get(cursor, &sequence, &failure));
    assert_int_equal(sequence, 10);
    OK(walrus_cursor_close(cursor, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* What is repaired is damaged no more, and still frees nothing. */
static void a_repair_keeps_the_loss_in_mind(void **state)
{
    struct temp_log *temp = *state;
    make(temp, false);
    zero(temp, "cursors", CURSOR_FILE_FIRST_SLOT, SECTOR);
    assert_true(repair_log(temp) > 0);
    assert_held(temp, 0);
}

/* A closed log has no copy that a crash tore: the one before it is used, which says so. After a crash it is no news. */
static void a_lost_copy_is_told_where_the_log_was_closed(void **state)
{
    struct temp_log *temp = *state;
    for (unsigned killed = 0; killed < 2; killed++) {
        for (unsigned copy = 0; copy < 2; copy++) {
            make(temp, killed);
            zero(temp, "cursors", CURSOR_FILE_FIRST_SLOT + copy * CURSOR_COPY_BYTES, CURSOR_COPY_BYTES);
            check_log(temp, &checked);
            assert_int_equal(checked.summary.damaged, !killed);
            temp_log_open(temp);
            assert_int_equal(log_info_of(temp).recovered_damages, !killed);
            temp_log_close(temp);
        }
    }
}

/* Two letters can also occur in a time or a checksum, so the search includes the tag and the length of their field. */
static uint64_t sector_of_name(struct temp_log *temp, const char name[2])
{
    const char field[] = {1, 0, 2, 0, name[0], name[1]};
    return (file_find(temp, "catalog", field, sizeof field) + 4) / SECTOR * SECTOR;
}

static void lost_names_free_nothing(void **state)
{
    struct temp_log *temp = *state;
    for (unsigned killed = 0; killed < 2; killed++) {
        make(temp, killed);
        /* Records of groups: behind them others stand. */
        uint64_t place = sector_of_name(temp, "g3");
        assert_true(place > 0);
        zero(temp, "catalog", place, SECTOR);
        check_log(temp, &checked);
        assert_true(checked.summary.damaged > 0);
        temp_log_open(temp);
        assert_true(log_info_of(temp).recovered_damages > 0);
        temp_log_close(temp);
        assert_held(temp, 1);
        assert_true(repair_log(temp) > 0);
        temp->options.retention = (struct walrus_retention){0}; /* it has set what is kept: all */
        assert_held(temp, 0);
    }
}

static void create_and_die(struct temp_log *temp, void *context)
{
    const char *names = context;
    for (; *names; names++) {
        char name[] = {*names, *names, '\0'};
        struct walrus_topic *topic = line_topic(temp, name);
        walrus_topic_close(topic);
    }
}

/* What a crash left between the records of a catalogue stays there, and is no damage when the next close covers it. */
static void a_gap_of_a_crash_stays_none(void **state)
{
    struct temp_log *temp = *state;
    make(temp, false);
    char names[] = "abcdefghijklmnopq";
    in_child(temp, create_and_die, names);
    zero(temp, "catalog", sector_of_name(temp, "hh"), SECTOR);
    for (unsigned opens = 0; opens < 4; opens++) {
        check_log(temp, &checked);
        assert_int_equal(checked.summary.damaged + checked.summary.missing, 0);
        temp_log_open(temp);
        assert_int_equal(log_info_of(temp).recovered_damages, 0);
        if (opens == 1)
            walrus_topic_close(line_topic(temp, "later"));
        temp_log_close(temp);
        if (opens == 2)
            in_child(temp, open_and_die, NULL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(lost_cursors_free_nothing),
        LOG_TEST(a_cut_cursor_file_frees_nothing),
        LOG_TEST(a_cut_cursor_file_without_cursors_has_lost_none),
        LOG_TEST(a_slot_that_is_cut_off_counts_as_far_as_it_goes),
        LOG_TEST(a_repair_keeps_the_loss_in_mind),
        LOG_TEST(a_lost_copy_is_told_where_the_log_was_closed),
        LOG_TEST(lost_names_free_nothing),
        LOG_TEST(a_gap_of_a_crash_stays_none),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
