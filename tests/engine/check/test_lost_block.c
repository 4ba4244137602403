/*
 * test_lost_block.c - a block is lost that had superseded a dropped batch. The batch's records are still valid, and
 * stand where the topic goes on in the block after the lost one.
 */
#include "checking.h"
#include "several_topics.h"

#define BLOCK_BYTES 4096U
#define KEPT_COUNT 3U
#define LARGE_BYTES 1500U /* two fit into a block */
#define AFTER_LOST (KEPT_COUNT + 2U)
#define ENTRY_COUNT (AFTER_LOST + 3U)

static void write_batch(struct temp_log *temp, void *context)
{
    struct several several = {.next = {KEPT_COUNT}};
    (void)context;
    open_several(temp, &several, 1);
    append_keyed(several.topics[0], 10, KEPT_COUNT);
    OK(append_to(temp, &several, "000000", 10, 0, NULL));
    close_several(&several);
}

static void write_two_blocks(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = line_topic(temp, "t0");
    (void)context;
    assert_int_equal(info_of(topic).next_sequence, KEPT_COUNT);
    append_keyed(topic, LARGE_BYTES, ENTRY_COUNT - KEPT_COUNT - 1);
    OK(walrus_sync(temp->log, &failure));
    append_keyed(topic, 10, 1); /* only this record says that the lost block was durable, so an open walks past it */
    walrus_topic_close(topic);
}

/* Zeroes the first item of that kind and sequence. */
static void erase(struct temp_log *temp, enum walrus_item_kind kind, uint64_t sequence)
{
    static struct checked checked;
    static const uint8_t zeros[BLOCK_BYTES];
    check_log(temp, &checked);
    const struct walrus_item *item = checked.items;
    while (item->kind != kind || item->sequence != sequence) {
        assert_true(++item < checked.items + checked.count);
    }
    assert_true(item->file_bytes <= sizeof(zeros));
    file_write(temp, item->file, zeros, item->file_bytes, item->file_offset);
}

static void lose_the_block(struct temp_log *temp)
{
    temp->options.block_bytes_max = BLOCK_BYTES;
    temp->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_NONE};
    in_child(temp, write_batch, NULL);
    erase(temp, WALRUS_ITEM_MARK, KEPT_COUNT + 6);
    in_child(temp, write_two_blocks, NULL);
    erase(temp, WALRUS_ITEM_BLOCK, KEPT_COUNT);
}

static void a_check_reports_the_lost_block(void **state)
{
    static struct checked checked;
    lose_the_block(*state);
    check_log(*state, &checked);
    assert_int_equal(checked.summary.damaged, 1);
}

static void a_repair_and_an_open_go_on_in_the_next_block(void **state)
{
    struct temp_log *temp = *state;
    bool there[ENTRY_COUNT];
    lose_the_block(temp);
    assert_true(repair_log(temp) > 0);

    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    assert_int_equal(info_of(topic).next_sequence, ENTRY_COUNT);
    read_keyed(topic, there, ENTRY_COUNT);
    for (unsigned i = 0; i < ENTRY_COUNT; i++) {
        assert_true(there[i] || (i >= KEPT_COUNT && i < AFTER_LOST));
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_check_reports_the_lost_block),
        LOG_TEST(a_repair_and_an_open_go_on_in_the_next_block),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
