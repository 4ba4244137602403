/*
 * test_lost_block.c - a block is lost that had superseded a dropped batch. The batch's records are still valid, and
 * have the sequences of the lost entries, but other lengths.
 *
 * With the argument "known-bug", it runs only the test that fails today.
 */
#include "checking.h"
#include "several_topics.h"

#define BLOCK_BYTES 4096U
#define KEPT_COUNT 3U
#define AFTER_LOST (KEPT_COUNT + 2U)
#define ENTRY_COUNT (AFTER_LOST + 2U)

struct loss {
    const char *batch; /* for append_to() */
    size_t dropped_bytes;
    size_t lost_bytes;
    bool is_torn; /* the batch has lost its first entry too */
};

static const struct loss losses[] = {
    {.batch = "000000", .dropped_bytes = 10, .lost_bytes = 1500},
    {.batch = "00", .dropped_bytes = 10, .lost_bytes = 1500},
    {.batch = "000000", .dropped_bytes = 400, .lost_bytes = 100},
    {.batch = "00", .dropped_bytes = 400, .lost_bytes = 300},
    {.batch = "00", .dropped_bytes = 400, .lost_bytes = 20, .is_torn = true},
};

static void write_batch(struct temp_log *temp, void *context)
{
    const struct loss *loss = context;
    struct several several = {.next = {KEPT_COUNT}};
    open_several(temp, &several, 1);
    append_keyed(several.topics[0], 10, KEPT_COUNT);
    OK(append_to(temp, &several, loss->batch, loss->dropped_bytes, 0, NULL));
    close_several(&several);
}

/* The second block begins before the first is durable, so an open walks past the loss. */
static void write_two_blocks(struct temp_log *temp, void *context)
{
    const struct loss *loss = context;
    struct walrus_topic *topic = line_topic(temp, "t0");
    assert_int_equal(info_of(topic).next_sequence, KEPT_COUNT);
    append_keyed(topic, loss->lost_bytes, AFTER_LOST - KEPT_COUNT);
    append_keyed(topic, BLOCK_BYTES - 300, 1);
    OK(walrus_topic_sync(topic, &failure));
    append_keyed(topic, 10, 1);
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

static void for_each_loss(struct temp_log *temp, void (*judge)(struct temp_log *, const struct loss *))
{
    struct image empty;
    temp->options.block_bytes_max = BLOCK_BYTES;
    temp->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_NONE};
    image_take(temp, &empty);
    for (size_t i = 0; i < sizeof(losses) / sizeof(losses[0]); i++) {
        struct loss loss = losses[i];
        image_put(temp, &empty);
        in_child(temp, write_batch, &loss);
        erase(temp, WALRUS_ITEM_MARK, KEPT_COUNT + strlen(loss.batch));
        if (loss.is_torn) {
            erase(temp, WALRUS_ITEM_ENTRY, KEPT_COUNT);
        }
        in_child(temp, write_two_blocks, &loss);
        erase(temp, WALRUS_ITEM_BLOCK, KEPT_COUNT);
        judge(temp, &loss);
    }
    image_free(&empty);
}

struct stream {
    char bytes[4 * BLOCK_BYTES];
    size_t size;
};

/* Reads the stream up to its end or the first error. It skips only what a repair gave up. */
static enum walrus_code read_stream(struct walrus_topic *topic, struct stream *stream)
{
    struct walrus_position position = {0};
    enum walrus_code code = WALRUS_OK;
    uint64_t offset = info_of(topic).first_offset;
    while (code == WALRUS_OK && offset < info_of(topic).next_offset) {
        size_t got = 0;
        offset = walrus_stream_after(topic, offset, 0);
        code = walrus_read_stream(topic, &position, offset, stream->bytes + stream->size,
                                  sizeof(stream->bytes) - stream->size, &got, &failure);
        assert_true(code != WALRUS_OK || got > 0);
        offset += got;
        stream->size += got;
    }
    return code;
}

static void assert_stream_has_the_entries(struct walrus_topic *topic)
{
    struct stream stream = {0};
    struct walrus_position position = {.sequence = info_of(topic).first_sequence};
    struct walrus_entries entries = {0};
    struct walrus_read_limits limits = {.max_bytes = sizeof(stream.bytes)};
    size_t at = 0;
    OK(read_stream(topic, &stream));
    while (position.sequence < ENTRY_COUNT) {
        OK(walrus_read_entries(topic, &position, &limits, &entries, &failure));
        for (size_t i = 0; i < entries.count; i++) {
            assert_memory_equal(stream.bytes + at, entries.items[i].data, entries.items[i].length);
            at += entries.items[i].length + 1;
        }
    }
    assert_int_equal(at, stream.size);
    walrus_entries_free(&entries);
}

/* `at_hole` is the result if the dropped entries are shorter than the lost ones. Longer ones overlap the next block. */
static void assert_stream_read_ends(struct walrus_topic *topic, const struct loss *loss, enum walrus_code at_hole)
{
    const enum walrus_code code = read_stream(topic, &(struct stream){0});
    if (loss->dropped_bytes < loss->lost_bytes) {
        assert_int_equal(code, at_hole);
    } else {
        assert_true(code == WALRUS_OK || code == WALRUS_E_DAMAGED);
    }
}

static void assert_damage_is_reported(struct temp_log *temp, const struct loss *loss)
{
    static struct checked checked;
    check_log(temp, &checked);
    assert_int_equal(checked.summary.damaged, loss->is_torn ? 2 : 1);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    assert_stream_read_ends(topic, loss, WALRUS_E_DAMAGED);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void assert_repair_keeps_the_rest(struct temp_log *temp, const struct loss *loss)
{
    bool there[ENTRY_COUNT];
    assert_true(repair_log(temp) > 0);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    assert_int_equal(info_of(topic).next_sequence, ENTRY_COUNT);
    read_keyed(topic, there, ENTRY_COUNT);
    for (uint64_t i = 0; i < ENTRY_COUNT; i++) {
        assert_true(there[i] || (i >= KEPT_COUNT && i < AFTER_LOST));
    }
    assert_stream_read_ends(topic, loss, WALRUS_OK);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void assert_dropped_entries_stay_away(struct temp_log *temp, const struct loss *loss)
{
    bool there[ENTRY_COUNT];
    assert_repair_keeps_the_rest(temp, loss);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    read_keyed(topic, there, ENTRY_COUNT);
    if (there[KEPT_COUNT] || there[AFTER_LOST - 1]) {
        fail_msg("an entry of the dropped batch is back");
    }
    assert_stream_has_the_entries(topic);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_check_reports_the_loss_and_a_stream_read_ends(void **state)
{
    for_each_loss(*state, assert_damage_is_reported);
}

static void a_repair_keeps_the_other_blocks(void **state)
{
    for_each_loss(*state, assert_repair_keeps_the_rest);
}

static void the_dropped_batch_stays_dropped(void **state)
{
    for_each_loss(*state, assert_dropped_entries_stay_away);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest known_bugs[] = {LOG_TEST(the_dropped_batch_stays_dropped)};
    if (argc > 1 && strcmp(argv[1], "known-bug") == 0) {
        return cmocka_run_group_tests(known_bugs, NULL, NULL);
    }
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_check_reports_the_loss_and_a_stream_read_ends),
        LOG_TEST(a_repair_keeps_the_other_blocks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
