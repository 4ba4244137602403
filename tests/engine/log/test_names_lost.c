/* test_names_lost.c - names that the catalogue lost while other records or blocks tell of them: found once, they stay.
 */
#include "undoing.h"

#include "format/catalog_record.h"

/* Zeroes the catalogue's record that gives this name, as a power cut does that took the record's sector alone. */
static void lose_record_of(struct temp_log *temp, const char *name)
{
    uint8_t bytes[65536];
    uint64_t size = file_size(temp, "catalog");
    assert_true(size > 64 && size <= sizeof(bytes));
    file_read(temp, "catalog", bytes, (size_t)size, 0);
    size_t length = strlen(name), lost = 0;
    for (size_t at = 64; at + 44 + length <= size;) {
        size_t record = (24 + (bytes[at + 4] | (size_t)bytes[at + 5] << 8) + 7) & ~(size_t)7;
        /* A record of a creation or a rename begins its fields with the name. So does that of a former name. */
        if (bytes[at + 16] != CATALOG_NAME_LEFT && bytes[at + 40] == 1 && bytes[at + 42] == length &&
            memcmp(bytes + at + 44, name, length) == 0) {
            memset(bytes + at, 0, record);
            lost++;
        }
        at += record;
    }
    assert_int_equal(lost, 1);
    file_write(temp, "catalog", bytes, (size_t)size, 0);
}

static bool exists(struct temp_log *temp, const char *name)
{
    struct walrus_node node;
    return walrus_lookup(temp->log, name, &node, &failure) == WALRUS_OK;
}

static void a_namespace_that_a_topic_tells_of_outlives_the_topic(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic;
    OK(walrus_topic_open(temp->log, "space/topic", WALRUS_CREATE | WALRUS_CREATE_PARENTS, NULL, &topic, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
    lose_record_of(temp, "space");

    temp_log_open(temp);
    assert_true(exists(temp, "space"));
    OK(walrus_topic_delete(temp->log, "space/topic", &failure));
    temp_log_close(temp);
    temp_log_open(temp);
    assert_true(exists(temp, "space"));
    temp_log_close(temp);
}

static void a_topic_that_its_blocks_tell_of_is_on_record_again(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic;
    OK(walrus_topic_open(temp->log, "topic", WALRUS_CREATE, NULL, &topic, &failure));
    OK(walrus_append(topic, "entry", 5, 0, NULL, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
    lose_record_of(temp, "topic");

    struct walrus_log_info info;
    temp_log_open(temp);
    OK(walrus_log_info(temp->log, &info, &failure));
    assert_int_equal(info.recovered_adopted, 1);
    assert_true(exists(temp, "topic"));
    temp_log_close(temp);
    temp_log_open(temp);
    OK(walrus_log_info(temp->log, &info, &failure));
    assert_int_equal(info.recovered_adopted, 0);
    assert_true(exists(temp, "topic"));
    temp_log_close(temp);
}

/* Such an open skips the rewrites that only tidy the catalog, but not this one. */
static void a_reader_that_becomes_a_writer_stores_a_recovered_topic(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "topic");
    OK(walrus_append(topic, "entry", 5, 0, NULL, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
    lose_record_of(temp, "topic");

    temp->options.access = WALRUS_READ_UNTIL_CHANGED;
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_adopted, 1);
    walrus_topic_close(line_topic(temp, "other"));
    temp_log_close(temp);
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_adopted, 0);
    assert_true(exists(temp, "topic"));
    temp_log_close(temp);
}

/* The number of the record that a topic was deleted, in the catalogue. */
#define TOPIC_DELETED 2u

static void damage_deletion(struct temp_log *temp)
{
    uint8_t bytes[65536];
    uint64_t size = file_size(temp, "catalog");
    unsigned found = 0;
    assert_true(size <= sizeof(bytes));
    file_read(temp, "catalog", bytes, (size_t)size, 0);
    for (size_t at = 64; at + 40 <= size && bytes[at + 4] != 0;) {
        if (bytes[at + 16] == TOPIC_DELETED) {
            file_flip(temp, "catalog", at + 24, 1);
            file_flip(temp, "catalog", at + 25, 2);
            found++;
        }
        at += (24 + (bytes[at + 4] | (size_t)bytes[at + 5] << 8) + 7) & ~(size_t)7;
    }
    assert_int_equal(found, 1);
}

/* The deleted one does not come back in its place. */
static void of_two_topics_with_one_name_the_later_exists(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 100, 7);
    walrus_topic_close(topic);
    OK(walrus_topic_delete(temp->log, "t", &failure));
    topic = line_topic(temp, "t");
    append_keyed(topic, 10, 3);
    walrus_topic_close(topic);
    temp_log_close(temp);
    damage_deletion(temp);
    for (unsigned opens = 0; opens < 3; opens++) {
        temp_log_open(temp);
        assert_int_equal(log_info_of(temp).recovered_damages, opens == 0); /* the record; then it is written anew */
        assert_int_equal(log_info_of(temp).topic_count, 1);
        topic = line_topic(temp, "t");
        assert_int_equal(info_of(topic).next_sequence, 3 + opens);
        assert_keyed(topic, 0, 3 + opens);
        append_keyed(topic, 10, 1);
        walrus_topic_close(topic);
        temp_log_close(temp);
    }
}

static void expect_entries(struct temp_log *temp, const char *name, uint64_t count)
{
    struct walrus_topic *topic;
    OK(walrus_topic_open(temp->log, name, 0, NULL, &topic, &failure));
    assert_keyed(topic, 0, count);
    walrus_topic_close(topic);
}

static uint64_t add_topic(struct temp_log *temp, const char *name, size_t count)
{
    struct walrus_topic *topic = filled_topic(temp, name, count);
    uint64_t id = info_of(topic).id;
    walrus_topic_close(topic);
    return id;
}

static void a_rename_outlives_the_record_of_the_creation(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    add_topic(temp, "old", 7);
    OK(walrus_topic_rename(temp->log, "old", "new", 0, NULL, &failure));
    temp_log_close(temp);
    lose_record_of(temp, "old");
    temp_log_open(temp);
    expect_entries(temp, "new", 7);
    assert_false(exists(temp, "old"));
    temp_log_close(temp);
}

/* Released versions ignore the new name of a topic that has no record. */
static void a_rename_records_a_topic_that_a_full_disk_left_unrecorded(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    temp_log_open(temp);
    add_topic(temp, "space/old", 7);
    temp_log_close(temp);
    lose_record_of(temp, "space/old");
    lose_record_of(temp, "space");
    memory_disk_knobs(temp->disk)->capacity_bytes = 1;
    temp_log_open(temp);
    assert_true(temp->log->names.has_unrecorded);
    memory_disk_knobs(temp->disk)->capacity_bytes = 0;
    OK(walrus_topic_rename(temp->log, "space/old", "new", 0, NULL, &failure));
    reopen(temp);
    assert_int_equal(log_info_of(temp).recovered_adopted, 0);
    assert_true(exists(temp, "space"));
    expect_entries(temp, "new", 7);
    temp_log_close(temp);
}

/* The old name belongs to a topic or a namespace by now, or lies in a topic. */
static void a_topic_whose_rename_is_lost_can_be_restored(void **state)
{
    static const char *const successors[] = {"dir/old", "dir/old/inside", "dir"};
    struct temp_log *temp = *state;
    for (size_t i = 0; i < sizeof(successors) / sizeof(*successors); i++) {
        temp_log_erase(temp);
        temp_log_open(temp);
        add_topic(temp, "first", 3);
        uint64_t id = add_topic(temp, "dir/old", 7);
        OK(walrus_topic_rename(temp->log, "dir/old", "new", 0, NULL, &failure));
        OK(walrus_namespace_remove(temp->log, "dir", &failure));
        if (i == 0)
            add_topic(temp, successors[i], 3);
        else
            OK(walrus_topic_rename(temp->log, "first", successors[i], 0, NULL, &failure));
        temp_log_close(temp);
        lose_record_of(temp, "new");
        temp_log_open(temp);
        reopen(temp);
        assert_int_equal(log_info_of(temp).recovered_damages, 0);
        OK(walrus_topic_restore(temp->log, NULL, id, "new", &failure));
        expect_entries(temp, "new", 7);
        expect_entries(temp, successors[i], 3);
        temp_log_close(temp);
    }
}

/* Closes the log, with a catalog that has one record for the present name of each topic. */
static void close_with_rewritten_catalog(struct temp_log *temp)
{
    for (int i = 0; i < 600; i++) {
        OK(walrus_namespace_create(temp->log, "obsolete", NULL, &failure));
        OK(walrus_namespace_remove(temp->log, "obsolete", &failure));
    }
    const uint64_t old_size = file_size(temp, "catalog");
    reopen(temp);
    temp_log_close(temp);
    assert_true(file_size(temp, "catalog") < old_size);
}

/* After a rewrite of the catalog, the records of the renames are gone. */
static void an_old_name_in_a_block_deletes_no_topic(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    uint64_t id = add_topic(temp, "a", 7);
    add_topic(temp, "b", 3);
    OK(walrus_topic_rename(temp->log, "b", "c", 0, NULL, &failure));
    OK(walrus_topic_rename(temp->log, "a", "b", 0, NULL, &failure));
    close_with_rewritten_catalog(temp);
    lose_record_of(temp, "c");
    temp_log_open(temp);
    OK(walrus_topic_restore(temp->log, NULL, id, "saved", &failure));
    expect_entries(temp, "saved", 7);
    expect_entries(temp, "b", 3);
    temp_log_close(temp);
}

/* Otherwise the retired topic would come back as "live". */
static void a_topic_without_a_record_has_the_name_in_its_newest_block(void **state)
{
    struct temp_log *temp = *state;
    temp->options.block_bytes_max = 4096;
    temp_log_open(temp);
    uint64_t retired = add_topic(temp, "live", 7);
    struct walrus_topic *topic = filled_topic(temp, "staging", 2);
    OK(walrus_topic_rename(temp->log, "live", "retired", 0, NULL, &failure));
    OK(walrus_topic_rename(temp->log, "staging", "live", 0, NULL, &failure));
    append_keyed(topic, ENTRY_BYTES, BLOCK_ENTRIES);
    walrus_topic_close(topic);
    close_with_rewritten_catalog(temp);
    lose_record_of(temp, "live");
    lose_record_of(temp, "retired");
    temp_log_open(temp);
    assert_false(exists(temp, "staging"));
    expect_entries(temp, "live", 2 + BLOCK_ENTRIES);
    OK(walrus_topic_restore(temp->log, NULL, retired, "retired", &failure));
    expect_entries(temp, "retired", 7);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_namespace_that_a_topic_tells_of_outlives_the_topic),
        LOG_TEST(a_topic_that_its_blocks_tell_of_is_on_record_again),
        LOG_TEST(a_reader_that_becomes_a_writer_stores_a_recovered_topic),
        LOG_TEST(of_two_topics_with_one_name_the_later_exists),
        LOG_TEST(a_rename_outlives_the_record_of_the_creation),
        LOG_TEST(a_rename_records_a_topic_that_a_full_disk_left_unrecorded),
        LOG_TEST(a_topic_whose_rename_is_lost_can_be_restored),
        LOG_TEST(an_old_name_in_a_block_deletes_no_topic),
        LOG_TEST(a_topic_without_a_record_has_the_name_in_its_newest_block),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
