/* test_journal_full_disk.c - making and replaying the journal on a full disk. On the simulated disk. */
#include "journaled_topics.h"

#include "format/block_header.h"
#include "format/record_header.h"
#include "io/ballast.h"

#define LONG_ROUNDS 11U

static void without_room_for_it_appends_go_on(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topics[TOPICS];
    set_options(temp, 1 << 20);
    temp_limit_disk(temp, 600 << 10);
    open_topics(temp, topics);
    for (unsigned i = 0; i < 3 * ROUNDS; i++)
        append_round(topics);
    assert_false(journal_holds_something(temp));
    close_topics(temp, topics);
    assert_rounds(temp, 3 * ROUNDS);
}

/*
 * The last entries of each topic stand in the second page of a block. With a context, a record spans both pages, and
 * the first topic is deleted.
 */
static void append_long_rounds(struct temp_log *temp, void *context)
{
    struct walrus_topic *topics[TOPICS];
    temp_log_close(temp);
    open_topics(temp, topics);
    for (unsigned i = 0; i < LONG_ROUNDS; i++)
        append_round_of(topics, context ? LONG_LENGTH - 100 : LONG_LENGTH);
    if (!context)
        return;
    uint64_t before = file_disk_bytes(temp, SEGMENT);
    walrus_topic_close(topics[0]);
    REQUIRE(walrus_topic_delete(temp->log, topic_names[0], &failure) == WALRUS_OK);
    run_janitor(temp);
    REQUIRE(file_disk_bytes(temp, SEGMENT) < before);
}

static void punch(const struct temp_log *temp, uint64_t offset, uint64_t bytes)
{
    struct io *io = memory_disk_open(temp->disk);
    struct io_file *file = NULL;
    assert_int_equal(io->ops->open(io, SEGMENT, 0, &file), 0);
    assert_int_equal(file->ops->punch(file, offset, bytes), 0);
    assert_int_equal(file->ops->sync(file), 0);
    file->ops->close(file);
    io->ops->destroy(io);
}

/* After a power cut, a copy has a hole where the original had reserved space. */
static void a_full_disk_does_not_cost_what_belongs_into_a_hole(void **state)
{
    struct temp_log *temp = *state;
    uint8_t last[LONG_LENGTH];
    set_options(temp, 60 << 10);
    payload_fill(last, sizeof(last), key_of(0, LONG_ROUNDS - 1));
    for (unsigned damages_header = 0; damages_header < 2; damages_header++) {
        struct walrus_log *log = NULL;
        in_child(temp, append_long_rounds, NULL);
        uint64_t page = file_find(temp, SEGMENT, last, sizeof(last)) / BLOCK_ALIGNMENT * BLOCK_ALIGNMENT;
        assert_int_equal(file_find(temp, SEGMENT, last, sizeof(last)) - page, 2 * RECORD_HEADER_BYTES + LONG_LENGTH);
        punch(temp, page, BLOCK_ALIGNMENT);
        if (damages_header)
            file_flip(temp, SEGMENT, page - BLOCK_ALIGNMENT + 40, 0);
        temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
        FAILS(WALRUS_E_NO_SPACE, temp_log_try_open(temp, &log, &failure));
        temp_limit_disk(temp, 0);
        assert_rounds(temp, LONG_ROUNDS);
        temp_log_erase(temp);
    }
}

/* The clean mark may list the block, which then needs no header. */
static void a_block_with_a_zeroed_header_is_no_freed_one(void **state)
{
    static const uint8_t zeros[BLOCK_HEADER_FIXED];
    struct temp_log *temp = *state;
    struct walrus_log *log = NULL;
    uint8_t last[LONG_LENGTH];
    set_options(temp, 60 << 10);
    payload_fill(last, sizeof(last), key_of(0, LONG_ROUNDS - 1));
    in_child(temp, append_long_rounds, NULL);
    uint64_t page = file_find(temp, SEGMENT, last, sizeof(last)) / BLOCK_ALIGNMENT * BLOCK_ALIGNMENT;
    punch(temp, page, BLOCK_ALIGNMENT);
    file_write(temp, SEGMENT, zeros, sizeof(zeros), page - BLOCK_ALIGNMENT);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    FAILS(WALRUS_E_NO_SPACE, temp_log_try_open(temp, &log, &failure));
    assert_true(journal_holds_something(temp));
}

static void a_replay_on_a_full_disk_draws_on_the_ballast(void **state)
{
    static const enum walrus_access ways[] = {WALRUS_READ_WRITE, WALRUS_READ_UNTIL_CHANGED};
    static const uint8_t ballast[32 << 10] = {1};
    struct temp_log *temp = *state;
    uint8_t last[LONG_LENGTH];
    set_options(temp, 60 << 10);
    payload_fill(last, sizeof(last), key_of(0, LONG_ROUNDS - 1));
    for (size_t i = 0; i < sizeof(ways) / sizeof(ways[0]); i++) {
        in_child(temp, append_long_rounds, NULL);
        punch(temp, file_find(temp, SEGMENT, last, sizeof(last)) / BLOCK_ALIGNMENT * BLOCK_ALIGNMENT, BLOCK_ALIGNMENT);
        file_put(temp, BALLAST_NAME, ballast, sizeof(ballast));
        temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
        temp->options.access = ways[i];
        temp_log_open(temp);
        walrus_log_pause_retention(temp->log, false); /* it counts as a change */
        assert_false(journal_holds_something(temp));
        temp_log_close(temp);
        temp->options.access = WALRUS_READ_WRITE;
        temp_limit_disk(temp, 0);
        assert_rounds(temp, LONG_ROUNDS);
        temp_log_erase(temp);
    }
}

/* A btrfs quota can refuse a truncation. */
static void a_reader_that_becomes_a_writer_truncates_with_the_ballast(void **state)
{
    static const uint8_t ballast[32 << 10] = {1};
    struct temp_log *temp = *state;
    set_options(temp, 60 << 10);
    in_child(temp, append_long_rounds, NULL);
    file_put(temp, BALLAST_NAME, ballast, sizeof(ballast));
    temp->options.access = WALRUS_READ_UNTIL_CHANGED;
    temp_log_open(temp);
    memory_disk_fail(temp->disk, MEMORY_DISK_TRUNCATE, 1, EDQUOT, MEMORY_FAULT_ONCE);
    walrus_log_pause_retention(temp->log, false);
    assert_int_equal(memory_disk_fault_hits(temp->disk, MEMORY_DISK_TRUNCATE), 1);
    assert_false(log_info_of(temp).read_only);
    assert_false(journal_holds_something(temp));
    temp_log_close(temp);
}

static void freed_blocks_need_no_room(void **state)
{
    struct temp_log *temp = *state;
    bool deletes = true;
    set_options(temp, 60 << 10);
    for (unsigned pages = 0; pages < 4; pages++) {
        in_child(temp, append_long_rounds, &deletes);
        assert_true(journal_holds_something(temp));
        temp_limit_disk(temp, memory_disk_used_bytes(temp->disk) + pages * BLOCK_ALIGNMENT);
        temp_log_open(temp);
        assert_false(journal_holds_something(temp));
        temp_limit_disk(temp, 0);
        for (unsigned i = 1; i < TOPICS; i++) {
            struct walrus_topic *topic = open_topic(temp, topic_names[i], WALRUS_FRAMING_WRITE, WALRUS_SYNC_INHERIT);
            assert_topic(topic, i, LONG_ROUNDS);
            walrus_topic_close(topic);
        }
        temp_log_close(temp);
        temp_log_erase(temp);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(without_room_for_it_appends_go_on),
        LOG_TEST(a_full_disk_does_not_cost_what_belongs_into_a_hole),
        LOG_TEST(a_block_with_a_zeroed_header_is_no_freed_one),
        LOG_TEST(a_replay_on_a_full_disk_draws_on_the_ballast),
        LOG_TEST(a_reader_that_becomes_a_writer_truncates_with_the_ballast),
        LOG_TEST(freed_blocks_need_no_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
