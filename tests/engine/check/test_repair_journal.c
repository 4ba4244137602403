/* test_repair_journal.c - what a repair takes from the journal when a segment file is lost. */
#include "checking.h"

#include "base/bytes.h"
#include "format/block_header.h"

#define SEGMENT "segment-0000000000000001"

#define KEPT_TOPICS 4u
#define KEPT_ROUNDS 5u

static const char *const kept_names[KEPT_TOPICS] = {"t0", "t1", "t2", "t3"};

static void append_to_each(struct walrus_topic *topics[KEPT_TOPICS])
{
    struct walrus_pending pending[KEPT_TOPICS];
    struct walrus_receipt receipt;
    uint8_t data[50];
    struct walrus_slice slice = {data, sizeof(data)};
    payload_fill(data, sizeof(data), info_of(topics[0]).next_sequence);
    for (unsigned i = 0; i < KEPT_TOPICS; i++)
        REQUIRE(walrus_append_start(topics[i], &slice, 1, 0, &pending[i], &receipt, &failure) == WALRUS_OK);
    for (unsigned i = 0; i < KEPT_TOPICS; i++)
        REQUIRE(walrus_append_complete(topics[i], &pending[i], &failure) == WALRUS_OK);
}

static void open_kept(struct temp_log *temp, struct walrus_topic *topics[KEPT_TOPICS])
{
    temp->options.sync.mode = WALRUS_SYNC_EACH;
    temp->options.journal_bytes = 60 << 10;
    temp_log_open(temp);
    for (unsigned i = 0; i < KEPT_TOPICS; i++)
        topics[i] = line_topic(temp, kept_names[i]);
}

/* One sync for all topics: the journal has them. *context, if not NULL: they are deleted, and so their file is. */
static void append_kept_and_die(struct temp_log *temp, void *context)
{
    struct walrus_topic *topics[KEPT_TOPICS];
    temp_log_close(temp);
    open_kept(temp, topics);
    for (unsigned i = 0; i < KEPT_ROUNDS; i++)
        append_to_each(topics);
    if (!context)
        return;
    for (unsigned i = 0; i < KEPT_TOPICS; i++) {
        REQUIRE(walrus_topic_delete(temp->log, kept_names[i], &failure) == WALRUS_OK);
        walrus_topic_close(topics[i]);
    }
    /* The file goes once it is full, and all in it deleted. */
    for (unsigned i = 0; i < 100 && file_exists(temp, SEGMENT); i++) {
        struct walrus_topic *next = line_topic(temp, "next");
        append_keyed(next, 1000, 60);
        walrus_topic_close(next);
        REQUIRE(walrus_topic_delete(temp->log, "next", &failure) == WALRUS_OK);
    }
}

static enum walrus_code repair_with_room(struct temp_log *temp, uint64_t bytes)
{
    struct io *io = memory_disk_open(temp->disk);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk) + bytes);
    enum walrus_code code = repair_on(io, 0, NULL, NULL, NULL, &failure);
    temp_limit_disk(temp, 0);
    io->ops->destroy(io);
    return code;
}

/* False: the repair has fewer operations, so none failed. */
static bool repair_with_failure(struct temp_log *temp, uint64_t nth)
{
    struct io *io = memory_disk_open(temp->disk);
    const uint64_t before = memory_disk_operations(temp->disk, MEMORY_DISK_ANY);
    memory_disk_fail(temp->disk, MEMORY_DISK_ANY, nth, EIO, MEMORY_FAULT_ONCE);
    (void)repair_on(io, 0, NULL, NULL, NULL, &failure);
    memory_disk_clear_faults(temp->disk);
    io->ops->destroy(io);
    return memory_disk_operations(temp->disk, MEMORY_DISK_ANY) - before >= nth;
}

/* The file is missing, cut off behind its first block's header, or another one stands over it. */
static void lose_file(struct temp_log *temp, unsigned way)
{
    uint8_t other[8192] = {0};
    if (way == 0) {
        file_remove(temp, SEGMENT);
    } else if (way == 1) {
        file_truncate(temp, SEGMENT, 4200);
    } else {
        file_read(temp, "catalog", other, min_u64(file_size(temp, "catalog"), sizeof(other)), 0);
        file_put(temp, SEGMENT, other, sizeof(other));
    }
}

static void assert_kept(struct temp_log *temp, unsigned way)
{
    struct walrus_topic *topics[KEPT_TOPICS];
    bool there[1 + KEPT_ROUNDS];
    open_kept(temp, topics);
    for (unsigned i = 0; i < KEPT_TOPICS; i++) {
        read_keyed(topics[i], there, sizeof(there));
        for (unsigned round = 2; round < sizeof(there); round++)
            if (!there[round])
                fail_msg("way %u round %u topic %u", way, round, i);
        walrus_topic_close(topics[i]);
    }
    temp_log_close(temp);
}

/* Also if the first repair finds the disk full or meets an I/O error, wherever that is. */
static void what_the_journal_has_of_a_lost_file_comes_back(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topics[KEPT_TOPICS];
    struct image image;
    open_kept(temp, topics);
    append_to_each(topics);
    for (unsigned i = 0; i < KEPT_TOPICS; i++)
        walrus_topic_close(topics[i]);
    temp_log_close(temp);
    in_child(temp, append_kept_and_die, NULL);
    image_take(temp, &image);
    for (unsigned way = 0; way < 3; way++) {
        image_put(temp, &image);
        lose_file(temp, way);
        assert_true(repair_log(temp) > 0);
        assert_kept(temp, way);
        enum walrus_code code = WALRUS_E_NO_SPACE;
        for (uint64_t room = 0; code == WALRUS_E_NO_SPACE; room += BLOCK_ALIGNMENT) {
            image_put(temp, &image);
            lose_file(temp, way);
            code = repair_with_room(temp, room);
            (void)repair_log(temp);
            assert_kept(temp, way);
        }
        assert_int_equal(code, WALRUS_OK);
        bool has_failed = true;
        for (uint64_t nth = 1; has_failed; nth++) {
            image_put(temp, &image);
            lose_file(temp, way);
            has_failed = repair_with_failure(temp, nth);
            (void)repair_log(temp);
            assert_kept(temp, way);
        }
    }
    image_free(&image);
}

/* In the log's first use: no clean mark knows the blocks, whose headers the journal does not have. */
static void append_first_and_die(struct temp_log *temp, void *context)
{
    struct walrus_topic *topics[KEPT_TOPICS];
    (void)context;
    temp_log_close(temp);
    open_kept(temp, topics);
    for (unsigned i = 0; i < KEPT_TOPICS; i++)
        append_keyed(topics[i], 50, 1);
    append_to_each(topics);
}

/* Entries that nobody would find: the file is told as gone, and not made anew for them. */
static void a_lost_file_whose_blocks_nothing_tells_of_is_gone(void **state)
{
    struct temp_log *temp = *state;
    in_child(temp, append_first_and_die, NULL);
    assert_true(file_size(temp, "journal") > 0);
    file_remove(temp, SEGMENT);
    assert_true(repair_log(temp) > 0);
    assert_false(file_exists(temp, SEGMENT));
}

static void what_the_journal_has_of_a_file_that_was_freed_stays_gone(void **state)
{
    struct temp_log *temp = *state;
    bool deleted = true;
    temp->options.segment_bytes = 65536;
    in_child(temp, append_kept_and_die, &deleted);
    assert_false(file_exists(temp, SEGMENT));
    assert_true(file_size(temp, "journal") > 0);
    assert_int_equal(repair_log(temp), 0);
    assert_false(file_exists(temp, SEGMENT));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(what_the_journal_has_of_a_lost_file_comes_back),
        LOG_TEST(a_lost_file_whose_blocks_nothing_tells_of_is_gone),
        LOG_TEST(what_the_journal_has_of_a_file_that_was_freed_stays_gone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
