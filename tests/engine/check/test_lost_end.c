/*
 * test_lost_end.c - a topic has lost its last records, and a batch in another topic proves how many there were. That
 * proof has no offset, but new entries must not get offsets that a cursor or a trim has passed.
 */
#include "acknowledging.h"
#include "checking.h"
#include "several_topics.h"

#include "base/bytes.h"
#include "store/topic/topic.h"

#define ENTRY_BYTES 100U
#define ENTRY_COUNT 10U /* before the batch */
#define FIRST_LOST 3U
#define PASSED_COUNT 8U
#define PASSED_BYTES ((uint64_t)PASSED_COUNT * (ENTRY_BYTES + 1))

enum { BY_CURSOR = 1, BY_TRIM = 2, BY_WORKER = 4 };

/* The worker's cursor is the farthest one. It stands inside what was taken, so it stores no offset. */
static void acknowledge_a_part(struct temp_log *temp, struct walrus_topic *topic)
{
    struct walrus_cursor *cursor = NULL;
    OK(walrus_group_create(temp->log, "workers", NULL, &failure));
    OK(walrus_cursor_open(topic, "workers", &strict, &cursor, &failure));
    take_expect(cursor, ENTRY_COUNT, 60000, 0, ENTRY_COUNT);
    acknowledge(cursor, 0, PASSED_COUNT + 1);
    close_cursor(cursor);
}

static void write_and_pass(struct temp_log *temp, void *context)
{
    const unsigned passed_by = *(const unsigned *)context;
    struct several several = {.next = {ENTRY_COUNT}};
    open_several(temp, &several, 2);
    append_keyed(several.topics[0], ENTRY_BYTES, ENTRY_COUNT);
    OK(append_to(temp, &several, "01", ENTRY_BYTES, 0, NULL));
    OK(walrus_sync(temp->log, &failure));
    if (passed_by & BY_WORKER) {
        acknowledge_a_part(temp, several.topics[0]);
    }
    if (passed_by & BY_TRIM) {
        OK(walrus_topic_trim(several.topics[0], PASSED_COUNT, &failure));
    }
    if (passed_by & BY_CURSOR) {
        struct walrus_cursor *cursor = open_cursor(several.topics[0], &strict);
        OK(walrus_cursor_set(cursor, PASSED_COUNT, &failure));
        OK(walrus_cursor_close(cursor, &failure));
    }
    for (int i = 0; i < 2; i++) { /* these say that the batch was durable */
        append_keyed(several.topics[1], ENTRY_BYTES, 1);
        OK(walrus_sync(temp->log, &failure));
    }
    close_several(&several);
}

static void lose_the_end(struct temp_log *temp, unsigned passed_by)
{
    static struct checked whole;
    static const uint8_t zeros[2 * ENTRY_BYTES];
    temp->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_NONE};
    temp->options.retention.mode = WALRUS_RETAIN_ALL;
    in_child(temp, write_and_pass, &passed_by);
    check_log(temp, &whole);
    uint64_t topic_id = 0;
    for (size_t i = 0; i < whole.count; i++) {
        const struct walrus_item *item = &whole.items[i];
        if (item->kind == WALRUS_ITEM_ENTRY && item->sequence == ENTRY_COUNT) {
            topic_id = item->topic_id;
        }
    }
    for (size_t i = 0; i < whole.count; i++) {
        const struct walrus_item *item = &whole.items[i];
        bool is_record = item->kind == WALRUS_ITEM_ENTRY || item->kind == WALRUS_ITEM_MARK;
        if (is_record && item->topic_id == topic_id && item->sequence >= FIRST_LOST) {
            assert_true(item->file_bytes <= sizeof(zeros));
            file_write(temp, item->file, zeros, item->file_bytes, item->file_offset);
        }
    }
}

/* Opens the log, and appends one entry after the `count` that the topic has had. */
static void assert_goes_on(struct temp_log *temp, uint64_t count)
{
    bool there[2 * ENTRY_COUNT];
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    assert_int_equal(info_of(topic).next_sequence, count);
    assert_in_range(info_of(topic).next_offset, PASSED_BYTES, count * (ENTRY_BYTES + 1));
    append_keyed(topic, ENTRY_BYTES, 1);
    read_keyed(topic, there, count + 1);
    assert_true(there[count]);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* The gap that the repair has recorded reaches to the new entry, which is the last. */
static void assert_gap_is_whole(struct temp_log *temp)
{
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    const struct walrus_topic_info info = info_of(topic);
    const uint64_t lost_from = max_u64(info.first_offset, (uint64_t)FIRST_LOST * (ENTRY_BYTES + 1));
    assert_int_equal(walrus_stream_after(topic, lost_from, 0), info.next_offset - (ENTRY_BYTES + 1));
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void lose_and_go_on(struct temp_log *temp, unsigned passed_by)
{
    struct image image;
    lose_the_end(temp, passed_by);
    image_take(temp, &image);
    assert_goes_on(temp, ENTRY_COUNT + 1);
    assert_goes_on(temp, ENTRY_COUNT + 2);
    assert_true(repair_log(temp) > 0);
    assert_goes_on(temp, ENTRY_COUNT + 3);

    image_put(temp, &image);
    assert_true(repair_log(temp) > 0);
    assert_goes_on(temp, ENTRY_COUNT + 1);
    assert_gap_is_whole(temp);
    image_free(&image);
}

static void a_topic_goes_on_after_the_offset_of_its_cursor(void **state)
{
    lose_and_go_on(*state, BY_CURSOR);
}

static void a_topic_goes_on_after_its_first_offset(void **state)
{
    lose_and_go_on(*state, BY_TRIM);
}

static void a_cursor_without_an_offset_hides_no_other_cursor(void **state)
{
    lose_and_go_on(*state, BY_WORKER | BY_CURSOR);
}

static void a_cursor_without_an_offset_hides_no_trim(void **state)
{
    lose_and_go_on(*state, BY_WORKER | BY_TRIM);
}

/* Version 0.2.4 went on at the offset of the last intact entry, also if a trim had passed it. */
static void a_repair_accepts_entries_before_the_first_offset(void **state)
{
    struct temp_log *temp = *state;
    bool there[ENTRY_COUNT + 2];
    lose_the_end(temp, BY_TRIM);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    topic->first.offset = topic->visible.offset = topic->writer.next_offset = (uint64_t)FIRST_LOST * (ENTRY_BYTES + 1);
    append_keyed(topic, ENTRY_BYTES, 1);
    walrus_topic_close(topic);
    temp_log_close(temp);
    assert_true(repair_log(temp) > 0);

    temp_log_open(temp);
    topic = line_topic(temp, "t0");
    read_keyed(topic, there, ENTRY_COUNT + 2);
    assert_true(there[ENTRY_COUNT + 1]);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_topic_goes_on_after_the_offset_of_its_cursor),   LOG_TEST(a_topic_goes_on_after_its_first_offset),
        LOG_TEST(a_cursor_without_an_offset_hides_no_other_cursor), LOG_TEST(a_cursor_without_an_offset_hides_no_trim),
        LOG_TEST(a_repair_accepts_entries_before_the_first_offset),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
