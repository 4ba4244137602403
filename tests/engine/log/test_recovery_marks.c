/* test_recovery_marks.c - a clean mark whose checksums are valid, but that is wrong, must not cost an entry. */
#include "clean_marking.h"
#include "troubled_opens.h"

#include "base/checksum.h"
#include "format/file_header.h"

struct mark {
    uint8_t bytes[16384];
    size_t size;
    uint64_t log_id;
    struct mark_summary summary;
};

static struct mark *read_mark(struct temp_log *temp)
{
    static struct mark mark;
    struct file_header header;
    mark.size = file_size(temp, MARK_NAME);
    assert_true(mark.size <= sizeof(mark.bytes));
    file_read(temp, MARK_NAME, mark.bytes, mark.size, 0);
    assert_int_equal(file_header_decode(mark.bytes, FILE_MARK, &header), FILE_HEADER_OK);
    mark.log_id = header.log_id;
    assert_true(mark_summary_decode(mark.bytes + MARK_SUMMARY_PLACE, mark.log_id, &mark.summary));
    return &mark;
}

static void write_mark(struct temp_log *temp, struct mark *mark)
{
    mark->summary.body_crc = crc32c(0, mark->bytes + MARK_BODY_PLACE, mark->size - MARK_BODY_PLACE);
    mark_summary_encode(&mark->summary, mark->log_id, mark->bytes + MARK_SUMMARY_PLACE);
    file_put(temp, MARK_NAME, mark->bytes, mark->size);
}

static void assert_entries(struct temp_log *temp)
{
    assert_whole(temp, topic_entries);
}

/* `words` are part of what the open reports. */
static void assert_opens_whole(struct temp_log *temp, uint64_t damages, const char *words)
{
    temp_log_open(temp);
    const struct walrus_log_info info = log_info_of(temp);
    assert_int_equal(info.recovered_damages, damages);
    if (!strstr(info.recovery_note, words))
        fail_msg("the open says: %s", info.recovery_note);
    assert_entries(temp);
    temp_log_close(temp);
}

static void assert_mark_is_refused(struct temp_log *temp, struct mark *mark)
{
    write_mark(temp, mark);
    assert_opens_whole(temp, 1, "mark: damaged");
    assert_opens_whole(temp, 0, "");
}

static void a_mark_that_lists_a_topic_twice_is_refused(void **state)
{
    struct mark *mark = read_mark(*state);
    struct mark_topic first;
    struct mark_topic second;
    uint8_t *at = mark->bytes + MARK_BODY_PLACE;
    assert_true(mark_topic_decode(at, mark->summary.body_bytes, mark->log_id, &first));
    at += MARK_TOPIC_BYTES + (size_t)first.block_count * MARK_BLOCK_BYTES;
    assert_true(mark_topic_decode(at, (uint64_t)(mark->bytes + mark->size - at), mark->log_id, &second));
    second.topic_id = first.topic_id;
    mark_topic_encode(&second, mark->log_id, at);
    assert_mark_is_refused(*state, mark);
}

static void a_mark_that_lists_a_segment_twice_is_refused(void **state)
{
    struct mark *mark = read_mark(*state);
    uint8_t *last = mark->bytes + mark->size - MARK_SEGMENT_BYTES;
    assert_true(mark->summary.segment_count > 1);
    memcpy(last, last - MARK_SEGMENT_BYTES, MARK_SEGMENT_BYTES);
    assert_mark_is_refused(*state, mark);
}

static void a_mark_with_more_blocks_than_it_counts_is_refused(void **state)
{
    struct mark *mark = read_mark(*state);
    /* The counts still add up to the size of the body. */
    mark->summary.block_count -= 4;
    mark->summary.segment_count += 4 * MARK_BLOCK_BYTES / MARK_SEGMENT_BYTES;
    assert_mark_is_refused(*state, mark);
}

static void a_mark_with_an_invalid_segment_is_refused(void **state)
{
    struct mark *mark = read_mark(*state);
    memset(mark->bytes + mark->size - MARK_SEGMENT_BYTES, 0, MARK_SEGMENT_BYTES);
    assert_mark_is_refused(*state, mark);
}

static void a_mark_with_bytes_after_its_body_is_refused(void **state)
{
    struct temp_log *temp = *state;
    file_write(temp, MARK_NAME, "more", 4, file_size(temp, MARK_NAME));
    assert_opens_whole(temp, 1, "mark: damaged");
}

/* The old summary does not know the entries that were appended since. */
static void the_state_of_another_mark_does_not_make_an_old_one_clean(void **state)
{
    struct temp_log *temp = *state;
    const size_t counts[TOPICS] = {topic_entries[0], topic_entries[1] + 5, topic_entries[2]};
    struct mark *old = read_mark(temp);
    temp_log_open(temp);
    struct walrus_topic *topic = existing(temp, topic_names[1]);
    append_to(topic, 1, 0, 5);
    walrus_topic_close(topic);
    temp_log_close(temp);
    assert_true(is_clean(temp) && mark_id(temp) != old->summary.mark_id);
    file_read(temp, MARK_NAME, old->bytes + MARK_STATE_PLACE, MARK_STATE_BYTES, MARK_STATE_PLACE);
    write_mark(temp, old);
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    assert_whole(temp, counts);
    temp_log_close(temp);
}

static void a_mark_that_is_wrong_about_the_catalog_costs_no_entry(void **state)
{
    struct temp_log *temp = *state;
    for (unsigned i = 0; i < 2; i++) {
        struct mark *mark = read_mark(temp);
        if (i == 0)
            mark->summary.catalog_number++;
        else
            mark->summary.catalog_bytes += 8;
        write_mark(temp, mark);
        temp_log_open(temp);
        assert_entries(temp);
        temp_log_close(temp);
    }
}

static void a_mark_that_puts_the_end_into_an_early_block_costs_no_entry(void **state)
{
    struct temp_log *temp = *state;
    struct mark *mark = read_mark(temp);
    struct mark_topic topic;
    struct mark_block first;
    uint8_t *at = mark->bytes + MARK_BODY_PLACE;
    assert_true(mark_topic_decode(at, mark->summary.body_bytes, mark->log_id, &topic));
    assert_true(topic.block_count > 1);
    assert_true(mark_block_decode(at + MARK_TOPIC_BYTES, &first));
    topic.end_block_index = first.index;
    topic.end_place = first.first_place;
    mark_topic_encode(&topic, mark->log_id, at);
    write_mark(temp, mark);
    assert_opens_whole(temp, 0, "");
    assert_opens_whole(temp, 0, "");
}

static void a_mark_that_may_not_be_read_is_no_damage(void **state)
{
    struct temp_log *temp = *state;
    struct memory_disk *closed = memory_disk_clone(temp->disk);
    bool was_noted = false;
    for (uint64_t nth = 1; !was_noted; nth++) {
        use_disk(temp, memory_disk_clone(closed));
        memory_disk_fail(temp->disk, MEMORY_DISK_OPEN, nth, EACCES, MEMORY_FAULT_ONCE);
        const enum walrus_code code = temp_log_try_open(temp, &temp->log, &failure);
        assert_true(memory_disk_fault_hits(temp->disk, MEMORY_DISK_OPEN) > 0);
        if (code != WALRUS_OK)
            continue;
        const struct walrus_log_info info = log_info_of(temp);
        was_noted = strstr(info.recovery_note, "mark: permission denied") != NULL;
        assert_int_equal(info.recovered_damages, 0);
        assert_entries(temp);
        temp_log_close(temp);
    }
    memory_disk_destroy(closed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        MARK_TEST(a_mark_that_lists_a_topic_twice_is_refused),
        MARK_TEST(a_mark_that_lists_a_segment_twice_is_refused),
        MARK_TEST(a_mark_with_more_blocks_than_it_counts_is_refused),
        MARK_TEST(a_mark_with_an_invalid_segment_is_refused),
        MARK_TEST(a_mark_with_bytes_after_its_body_is_refused),
        MARK_TEST(the_state_of_another_mark_does_not_make_an_old_one_clean),
        MARK_TEST(a_mark_that_is_wrong_about_the_catalog_costs_no_entry),
        MARK_TEST(a_mark_that_puts_the_end_into_an_early_block_costs_no_entry),
        MARK_TEST(a_mark_that_may_not_be_read_is_no_damage),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
