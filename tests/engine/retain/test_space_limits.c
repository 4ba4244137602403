/* test_space_limits.c - options.topic_bytes_max and free_bytes_min: what an append may take of the disk, and what makes
 * room again. */
#include "consuming.h"
#include "grouping.h"

#define KIB ((uint64_t)1024)

/* Appends until it is refused, which it must be for that reason. How many went in. */
static size_t fill(struct walrus_topic *topic, size_t length, int system_errno)
{
    uint8_t data[40000];
    size_t count = 0;
    enum walrus_code code;
    for (;; count++) {
        payload_fill(data, length, info_of(topic).next_sequence);
        code = walrus_append(topic, data, length, 0, NULL, &failure);
        if (code != WALRUS_OK)
            break;
        assert_true(count < 10000);
    }
    check_code(code, WALRUS_E_NO_SPACE, "walrus_append", __FILE__, __LINE__);
    assert_int_equal(failure.system_errno, system_errno);
    return count;
}

static void a_topic_takes_no_more_than_it_may(void **state)
{
    struct temp_log *temp = *state;
    temp->options.topic_bytes_max = 100 * KIB; /* not a power of two, and the blocks are none of its parts */
    temp->options.retention.mode = WALRUS_RETAIN_ALL;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t"), *other = line_topic(temp, "other");
    size_t count = fill(topic, 1000, EDQUOT);
    assert_non_null(strstr(failure.message, "topic_bytes_max"));
    assert_in_range(info_of(topic).block_bytes, 96 * KIB, 100 * KIB);
    assert_in_range(count, 85, 100);
    assert_int_equal(info_of(topic).next_sequence, count);
    /* What is there stays, also when the log is opened again, with less. */
    append_keyed(other, 1000, 10);
    walrus_topic_close(other);
    temp->options.topic_bytes_max = 50 * KIB;
    topic = reopen_topic(temp, topic, "t");
    assert_keyed(topic, 0, count);
    assert_int_equal(fill(topic, 1000, EDQUOT), 0);
    /* A trim to the last entry makes room, and one to the end. */
    OK(walrus_topic_trim(topic, count - 1, &failure));
    assert_true(fill(topic, 1000, EDQUOT) > 20);
    assert_true(info_of(topic).block_bytes <= 50 * KIB);
    for (int round = 0; round < 5; round++) {
        OK(walrus_topic_trim(topic, info_of(topic).next_sequence, &failure));
        assert_true(fill(topic, 30000, EDQUOT) > 0); /* any two are too many */
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_batch_is_refused_whole(void **state)
{
    struct temp_log *temp = *state;
    temp->options.topic_bytes_max = 100 * KIB;
    temp->options.retention.mode = WALRUS_RETAIN_ALL;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 1000, 5);
    uint64_t before = info_of(topic).block_bytes;
    FAILS(WALRUS_E_NO_SPACE, append_even_batch(topic, 1000, 120));
    assert_int_equal(failure.system_errno, EDQUOT);
    assert_int_equal(info_of(topic).next_sequence, 5);
    assert_int_equal(info_of(topic).block_bytes, before);
    OK(append_even_batch(topic, 1000, 60));
    FAILS(WALRUS_E_NO_SPACE, append_even_batch(topic, 1000, 60));
    assert_true(info_of(topic).block_bytes <= 100 * KIB);
    topic = reopen_topic(temp, topic, "t");
    assert_keyed(topic, 0, 65);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Its records would have room, and its blocks have not: each has one entry, and half as much that stays empty. */
static void all_blocks_of_a_batch_count(void **state)
{
    struct temp_log *temp = *state;
    const size_t length = 40 * 1024 * KIB;
    char *data = calloc(1, length);
    const struct walrus_slice slices[] = {{data, length}, {data, length}, {data, length}};
    temp->options.topic_bytes_max = 130 * 1024 * KIB;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    FAILS(WALRUS_E_NO_SPACE, walrus_append_batch(topic, slices, 3, 0, NULL, &failure));
    assert_int_equal(failure.system_errno, EDQUOT);
    assert_int_equal(info_of(topic).block_bytes, 0);
    OK(walrus_append_batch(topic, slices, 2, 0, NULL, &failure));
    assert_true(info_of(topic).block_bytes <= 130 * 1024 * KIB);
    walrus_topic_close(topic);
    temp_log_close(temp);
    free(data);
}

/* However long the entries are: a topic that is empty for all who consume takes the next one. */
static void consuming_makes_room(void **state)
{
    struct temp_log *temp = *state;
    static const size_t lengths[] = {100, 3000, 30000, 30000};
    temp->options.topic_bytes_max = 50 * KIB;
    temp->options.retention.mode = WALRUS_RETAIN_CONSUMED;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    struct walrus_cursor *cursor = open_cursor(topic, NULL);
    for (size_t round = 0; round < 12; round++) {
        uint64_t first = info_of(topic).next_sequence;
        size_t count = fill(topic, lengths[round % 4], EDQUOT);
        assert_true(count > 0);
        read_expect(cursor, first, count);
        EVENTUALLY(info_of(topic).block_count == 1);
    }
    close_cursor(cursor);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void age_makes_room(void **state)
{
    struct temp_log *temp = *state;
    temp->options.topic_bytes_max = 32 * KIB; /* one entry's block, and not a byte more for the one that lets it go */
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, 3600000};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    assert_int_equal(fill(topic, 30000, EDQUOT), 1);
    run_janitor_at(temp, info_of(topic).appended_ns + UINT64_C(3660000000000));
    assert_int_equal(info_of(topic).first_sequence, 1);
    append_keyed(topic, 30000, 1);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void use_small_disk(struct temp_log *temp, uint64_t disk_bytes, uint64_t spare_bytes)
{
    temp_limit_disk(temp, disk_bytes);
    temp->options.free_bytes_min = spare_bytes;
    temp->options.block_bytes_max = 16384;
    temp->options.journal_bytes = 0;
}

static void the_disk_keeps_what_it_is_to_keep(void **state)
{
    struct temp_log *temp = *state;
    const uint64_t disk_bytes = 2048 * KIB, spare_bytes = 1000 * KIB;
    use_small_disk(temp, disk_bytes, spare_bytes);
    temp->options.retention.mode = WALRUS_RETAIN_CONSUMED;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t"), *other = line_topic(temp, "other");
    append_keyed(other, 1000, 100);
    size_t count = fill(topic, 1000, ENOSPC);
    assert_non_null(strstr(failure.message, "free_bytes_min"));
    uint64_t used = log_disk_bytes(temp);
    assert_in_range(used, disk_bytes - spare_bytes - 50 * KIB, disk_bytes - spare_bytes);
    FAILS(WALRUS_E_NO_SPACE, append_even_batch(topic, 1000, 100));
    assert_int_equal(info_of(topic).next_sequence, count);
    /* The log asks for each block of 16 entries and a varying few times more, and not at each append. */
    if (temp->disk)
        assert_true(memory_disk_operations(temp->disk, MEMORY_DISK_FREE_BYTES) < count / 8);

    /* What gives space back goes on, and with it appending. */
    struct walrus_cursor *cursor = open_cursor(topic, NULL);
    read_expect(cursor, 0, count / 2);
    close_cursor(cursor);
    EVENTUALLY(log_disk_bytes(temp) < used - 200 * KIB);
    assert_true(fill(topic, 1000, ENOSPC) > 100);
    walrus_topic_close(other);
    OK(walrus_topic_delete(temp->log, "other", &failure));
    EVENTUALLY(log_disk_bytes(temp) < disk_bytes - spare_bytes - 50 * KIB);
    append_keyed(topic, 1000, 20);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Expiry ends a topic with an empty block, which no limit stops. */
static void an_empty_block_reserves_nothing_beyond_the_limit(void **state)
{
    struct temp_log *temp = *state;
    const uint64_t disk_bytes = 2048 * KIB, spare_bytes = 1000 * KIB;
    use_small_disk(temp, disk_bytes, spare_bytes);
    temp->options.sync.mode = WALRUS_SYNC_EACH; /* such topics share a segment file */
    temp_log_open(temp);
    const struct walrus_topic_settings settings = {.sync = temp->options.sync,
                                                   .retention = {WALRUS_RETAIN_AGE, 3600000}};
    struct walrus_topic *topic = line_topic(temp, "t"), *aging = NULL;
    OK(walrus_topic_open(temp->log, "aging", WALRUS_CREATE, &settings, &aging, &failure));
    append_keyed(aging, 100, 1);
    (void)fill(topic, 1000, ENOSPC);
    run_janitor_at(temp, clock_realtime_ns() + UINT64_C(7200000000000));
    assert_int_equal(info_of(aging).first_sequence, 1);
    assert_in_range(log_disk_bytes(temp), 0, disk_bytes - spare_bytes + 16 * KIB);
    walrus_topic_close(aging);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_topic_takes_no_more_than_it_may),
        LOG_TEST(a_batch_is_refused_whole),
        LOG_TEST(all_blocks_of_a_batch_count),
        LOG_TEST(consuming_makes_room),
        LOG_TEST(age_makes_room),
        LOG_TEST(the_disk_keeps_what_it_is_to_keep),
        LOG_TEST(an_empty_block_reserves_nothing_beyond_the_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
