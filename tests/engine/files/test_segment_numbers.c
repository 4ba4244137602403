/*
 * test_segment_numbers.c - the number of a segment file is never used twice, whatever a crash took of what tells of it:
 * a clean mark that describes the earlier file would be believed about the new one.
 */
#include "temp_log.h"

#include "base/bytes.h"
#include "format/catalog_record.h"
#include "format/file_header.h"

#define KEPT 30u /* entries of "kept" in segment 1 */
#define MORE 60u /* so many more take a block, and with it the file */
#define CHANGES 1200u

static const char *const emptied_file = "segment-0000000000000002";

static struct walrus_topic *existing(struct temp_log *temp, const char *name)
{
    struct walrus_topic *topic = NULL;
    REQUIRE(walrus_topic_open(temp->log, name, 0, NULL, &topic, &failure) == WALRUS_OK);
    return topic;
}

/* Topics whose blocks lie in files of their own, since they have been written to since the log was opened. */
static void fill_two_files(struct temp_log *temp, void *context)
{
    (void)context;
    struct walrus_topic *kept = line_topic(temp, "kept"), *gone = line_topic(temp, "gone");
    OK(walrus_sync(temp->log, &failure));
    append_keyed(kept, 300, KEPT);
    append_keyed(gone, 300, 60);
}

static int setup(void **state)
{
    int rc = temp_log_setup(state);
    if (rc == 0) {
        struct temp_log *temp = *state;
        temp->options.segment_bytes = 65536;
        temp->options.block_bytes_max = 8192;
        temp->options.mark_bytes = 0;
    }
    return rc;
}

#define NUMBERS_TEST(function) cmocka_unit_test_setup_teardown(function, setup, temp_log_teardown)

/* What a power cut may do to the record as long as nothing behind it was synced. */
static void lose_record_of_emptied_file(const struct temp_log *temp)
{
    static const uint8_t zeros[CATALOG_RECORD_MAX];
    struct file_header header;
    struct catalog_record record;
    size_t size = (size_t)file_size(temp, "catalog"), lost = 0;
    uint8_t *bytes = malloc(size);
    file_read(temp, "catalog", bytes, size, 0);
    assert_int_equal(file_header_decode(bytes, FILE_CATALOG, &header), FILE_HEADER_OK);
    for (size_t at = FILE_HEADER_BYTES, taken; at < size; at += taken) {
        taken = catalog_record_decode(bytes + at, size - at, header.log_id, &record);
        if (taken == 0)
            break;
        if (record.type == CATALOG_SEGMENT_CREATED && record.node_id == 2) {
            file_write(temp, "catalog", zeros, taken, at);
            lost++;
        }
    }
    assert_int_equal(lost, 1);
    free(bytes);
}

static void empty_second_file(struct temp_log *temp)
{
    REQUIRE(walrus_topic_delete(temp->log, "gone", &failure) == WALRUS_OK);
    run_janitor(temp);
    REQUIRE(log_info_of(temp).segment_count == 1);
}

static void empty_and_die(struct temp_log *temp, void *context)
{
    (void)context;
    empty_second_file(temp);
}

/* So many that the next open writes the catalogue anew. */
static void empty_change_and_die(struct temp_log *temp, void *context)
{
    (void)context;
    empty_second_file(temp);
    for (unsigned i = 0; i < CHANGES; i++) {
        struct walrus_attributes attributes = {.mode = 0600 + i % 64};
        REQUIRE(walrus_set_attributes(temp->log, "kept", &attributes, WALRUS_SET_ALL_ATTRIBUTES,
                                      &failure) == WALRUS_OK);
    }
}

static void open_and_die(struct temp_log *temp, void *context)
{
    (void)temp;
    (void)context;
}

static void write_into_new_file_and_die(struct temp_log *temp, void *context)
{
    (void)context;
    append_keyed(existing(temp, "kept"), 300, MORE);
    append_keyed(line_topic(temp, "new"), 300, 5);
    REQUIRE(walrus_sync(temp->log, &failure) == WALRUS_OK);
}

static void assert_number_is_not_used_again(struct temp_log *temp, uint64_t damages)
{
    assert_false(file_exists(temp, emptied_file));
    in_child(temp, write_into_new_file_and_die, NULL);
    assert_false(file_exists(temp, emptied_file));
    assert_true(file_exists(temp, "segment-0000000000000003"));
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, damages);
    struct walrus_topic *topic = existing(temp, "new");
    assert_keyed(topic, 0, 5);
    walrus_topic_close(topic);
    topic = existing(temp, "kept");
    assert_keyed(topic, 0, KEPT + MORE);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void the_record_of_its_removal_tells_of_it(void **state)
{
    struct temp_log *temp = *state;
    in_child(temp, fill_two_files, NULL);
    lose_record_of_emptied_file(temp);
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    assert_int_equal(log_info_of(temp).segment_count, 2);
    temp_log_close(temp);
    in_child(temp, empty_and_die, NULL);
    assert_number_is_not_used_again(temp, 0);
}

static void a_catalogue_written_anew_tells_of_it(void **state)
{
    struct temp_log *temp = *state;
    in_child(temp, fill_two_files, NULL);
    in_child(temp, empty_change_and_die, NULL);
    uint64_t before = file_size(temp, "catalog");
    in_child(temp, open_and_die, NULL);
    assert_true(file_size(temp, "catalog") < before / 10);
    assert_number_is_not_used_again(temp, 0);
}

static void the_mark_tells_of_it(void **state)
{
    struct temp_log *temp = *state;
    in_child(temp, fill_two_files, NULL);
    lose_record_of_emptied_file(temp);
    temp_log_open(temp);
    temp_log_close(temp);
    file_remove(temp, emptied_file); /* by nobody of us: nothing else knows of it now */
    assert_number_is_not_used_again(temp, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        NUMBERS_TEST(the_record_of_its_removal_tells_of_it),
        NUMBERS_TEST(a_catalogue_written_anew_tells_of_it),
        NUMBERS_TEST(the_mark_tells_of_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
