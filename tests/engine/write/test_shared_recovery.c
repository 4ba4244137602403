/*
 * test_shared_recovery.c - batches over several topics of which a part is missing on the disk: all parts or none after
 * a crash.
 */
#include "several_topics.h"

#include "base/bytes.h"
#include "base/checksum.h"
#include "format/block_header.h"
#include "format/file_header.h"
#include "format/record_header.h"

/* ---- incomplete on disk ---- */

struct unfinished {
    const char *to; /* of the batch */
    size_t before;  /* entries in each topic before it */
    size_t length;
};

static void write_and_die(struct temp_log *temp, void *context)
{
    const struct unfinished *work = context;
    struct several several = {0};
    open_several(temp, &several, 3);
    for (size_t i = 0; i < 3; i++) {
        append_keyed(several.topics[i], work->length, work->before);
        several.next[i] = work->before;
    }
    REQUIRE(append_to(temp, &several, work->to, work->length, 0, NULL) == WALRUS_OK);
}

/* The mark of a topic's part: the parts are numbered by the topics' ids, which grow as the topics are made. */
static void find_mark(struct temp_log *temp, char topic, char file[64], uint64_t *place)
{
    struct image image;
    bool found = false;
    image_take(temp, &image);
    for (size_t i = 0; i < image.count && !found; i++) {
        size_t mark = RECORD_HEADER_BYTES + SHARED_COMMIT_BYTES;
        if (strncmp(image.names[i], "segment-", 8) != 0)
            continue;
        for (size_t at = 4096; at + mark <= image.sizes[i] && !found; at += RECORD_ALIGNMENT) {
            const uint8_t *bytes = image.bytes[i] + at;
            struct shared_commit shared;
            shared_commit_decode(bytes + RECORD_HEADER_BYTES, &shared);
            found = bytes[20] == RECORD_SHARED_COMMIT && load_le32(bytes + 8) == SHARED_COMMIT_BYTES &&
                    shared.part_count == 3 && shared.part == (uint32_t)(topic - '0');
            *place = at;
        }
        snprintf(file, 64, "%s", image.names[i]);
    }
    image_free(&image);
    assert_true(found);
}

static void assert_all_dropped(struct temp_log *temp, const struct unfinished *work)
{
    struct several several = {0};
    temp_log_open(temp);
    open_several(temp, &several, 3);
    assert_true(log_info_of(temp).recovered_batches_dropped > 0);
    for (size_t i = 0; i < 3; i++) {
        several.next[i] = work->before;
        assert_keyed(several.topics[i], 0, work->before);
    }
    /* One topic goes on, the others stay as they are; nothing of the batch returns. */
    append_keyed(several.topics[1], 10, 2);
    several.next[1] += 2;
    OK(walrus_topic_sync(several.topics[1], &failure));
    for (int opens = 0; opens < 2; opens++) {
        reopen_several(temp, &several);
        assert_several(&several);
    }
    OK(append_to(temp, &several, "2012", 33, 0, NULL));
    reopen_several(temp, &several);
    assert_int_equal(log_info_of(temp).recovered_batches_dropped, 0);
    assert_several(&several);
    close_several(&several);
    temp_log_close(temp);
}

static void a_batch_with_a_part_missing_is_dropped_everywhere(void **state)
{
    struct temp_log *temp = *state;
    static const struct unfinished works[] = {{"011222", 5, 40}, {"0112221212", 2, 3000}, {"222110", 0, 100}};
    for (size_t w = 0; w < 3; w++) {
        for (char lost = '0'; lost <= '2'; lost++) {
            uint8_t zeros[RECORD_HEADER_BYTES + SHARED_COMMIT_BYTES] = {0};
            char file[64];
            uint64_t at;
            temp_log_erase(temp);
            in_child(temp, write_and_die, (void *)(uintptr_t)&works[w]);
            find_mark(temp, lost, file, &at);
            file_write(temp, file, zeros, sizeof(zeros), at);
            assert_all_dropped(temp, &works[w]);
        }
    }
}

/* Each byte of each mark counts. */
static void a_damaged_mark_commits_nothing(void **state)
{
    struct temp_log *temp = *state;
    static const struct unfinished work = {"011222", 2, 40};
    struct image image;
    in_child(temp, write_and_die, (void *)(uintptr_t)&work);
    image_take(temp, &image);
    for (char topic = '0'; topic <= '2'; topic++) {
        char file[64];
        uint64_t mark;
        image_put(temp, &image);
        find_mark(temp, topic, file, &mark);
        for (uint64_t at = mark; at < mark + RECORD_HEADER_BYTES + SHARED_COMMIT_BYTES; at += 3) {
            struct several several = {0};
            image_put(temp, &image);
            file_flip(temp, file, at, (unsigned)(at % 8));
            temp_log_open(temp);
            open_several(temp, &several, 3);
            for (size_t i = 0; i < 3; i++)
                assert_keyed(several.topics[i], 0, 2);
            close_several(&several);
            temp_log_close(temp);
        }
    }
    image_free(&image);
}

/* The topic's only block: its entries are gone. */
static void wipe_out(struct temp_log *temp, const char *name)
{
    struct image image;
    uint8_t zeros[4096] = {0};
    image_take(temp, &image);
    bool wiped = false;
    for (size_t i = 0; i < image.count; i++) {
        if (strncmp(image.names[i], "segment-", 8) != 0)
            continue;
        /* By the name in its header: somewhere in the file two such bytes may well stand by chance. */
        for (uint64_t block = 4096; block + 4096 <= image.sizes[i]; block += 4096) {
            const uint8_t *header = image.bytes[i] + block;
            if (memcmp(header, "WBLK", 4) != 0 || memcmp(header + BLOCK_HEADER_FIXED, name, strlen(name) + 1) != 0)
                continue;
            file_write(temp, image.names[i], zeros, sizeof(zeros), block);
            wiped = true;
        }
    }
    assert_true(wiped);
    image_free(&image);
}

/* Once something behind a part says that it was durable, a part lost elsewhere is damage there, and nothing here. */
static void what_was_durable_stays(void **state)
{
    struct temp_log *temp = *state;
    struct several several = {0};
    temp->options.block_bytes_max = 4096;
    temp_log_open(temp);
    open_several(temp, &several, 2);
    OK(append_to(temp, &several, "0101", 700, WALRUS_DURABLE, NULL));
    append_keyed(several.topics[0], 30, 1); /* says so */
    several.next[0]++;
    close_several(&several);
    temp_log_close(temp);

    wipe_out(temp, "t1");
    temp_log_open(temp);
    several.topics[0] = line_topic(temp, "t0");
    assert_keyed(several.topics[0], 0, 3);
    walrus_topic_close(several.topics[0]);
    temp_log_close(temp);
}

static void chain_and_die(struct temp_log *temp, void *context)
{
    struct walrus_topic *topics[3];
    char name[3] = "t0";
    (void)context;
    for (int i = 0; i < 3; i++) {
        name[1] = (char)('0' + i);
        REQUIRE(walrus_topic_open(temp->log, name, WALRUS_CREATE, NULL, &topics[i], &failure) == WALRUS_OK);
    }
    const struct walrus_batch_entry first[] = {{topics[1], "one", 3}, {topics[2], "one", 3}};
    const struct walrus_batch_entry second[] = {{topics[0], "two", 3}, {topics[1], "two", 3}};
    REQUIRE(walrus_append_batch_topics(temp->log, first, 2, 0, NULL, &failure) == WALRUS_OK);
    REQUIRE(walrus_append_batch_topics(temp->log, second, 2, WALRUS_DURABLE, NULL, &failure) == WALRUS_OK);
    REQUIRE(walrus_append(topics[0], "says so", 7, 0, NULL, &failure) == WALRUS_OK);
}

/*
 * What says so stands in another topic: it proves the second batch there, and so in the topic that both have a part in,
 * and so the first one, although nothing in its own topics is behind it that does.
 */
static void what_was_durable_stays_by_a_proof_elsewhere(void **state)
{
    struct temp_log *temp = *state;
    temp->options.block_bytes_max = 4096;
    in_child(temp, chain_and_die, NULL);
    wipe_out(temp, "t2");
    temp_log_open(temp);
    struct walrus_topic *zero = line_topic(temp, "t0"), *one = line_topic(temp, "t1");
    assert_int_equal(info_of(zero).next_sequence, 2);
    assert_int_equal(info_of(one).next_sequence, 2);
    assert_int_equal(info_of(one).damages, 0);
    walrus_topic_close(zero);
    walrus_topic_close(one);
    temp_log_close(temp);
}

/* t1 shares a batch with t0 and t2, and a later one with t3. Only t3 says that they were durable. */
static void share_twice_and_die(struct temp_log *temp, void *context)
{
    struct several several = {0};
    struct walrus_topic **topics = several.topics;
    (void)context;
    open_several(temp, &several, 4);
    const struct walrus_batch_entry first[] = {{topics[0], "x", 1}, {topics[1], "old part", 8}, {topics[2], "x", 1}};
    const struct walrus_batch_entry second[] = {{topics[1], "new part", 8}, {topics[3], "x", 1}};
    REQUIRE(walrus_append_batch_topics(temp->log, first, 3, 0, NULL, &failure) == WALRUS_OK);
    REQUIRE(walrus_append(topics[1], "x", 1, 0, NULL, &failure) == WALRUS_OK);
    REQUIRE(walrus_append_batch_topics(temp->log, second, 2, 0, NULL, &failure) == WALRUS_OK);
    REQUIRE(walrus_append(topics[1], "x", 1, 0, NULL, &failure) == WALRUS_OK);
    REQUIRE(walrus_append(topics[3], "x", 1, WALRUS_DURABLE, NULL, &failure) == WALRUS_OK);
    REQUIRE(walrus_append(topics[3], "says so", 7, 0, NULL, &failure) == WALRUS_OK);
}

/* t2 is lost, and so is one bit of the mark after `part`. With `loses_end`, t1 also ends before its new part. */
static void assert_first_batch_stays(struct temp_log *temp, const char *part, bool loses_end)
{
    static const char file[] = "segment-0000000000000002"; /* t1's */
    static const uint8_t zeros[256];
    temp->options.block_bytes_max = 4096;
    in_child(temp, share_twice_and_die, NULL);
    wipe_out(temp, "t2");
    const uint64_t mark = file_find(temp, file, part, 8) + 8;
    if (loses_end)
        file_write(temp, file, zeros, sizeof(zeros), file_find(temp, file, "new part", 8) - RECORD_HEADER_BYTES);
    struct image image;
    image_take(temp, &image);
    for (uint64_t at = mark; at < mark + record_bytes(SHARED_COMMIT_BYTES); at += 4) {
        image_put(temp, &image);
        file_flip(temp, file, at, 0);
        temp_log_open(temp);
        struct walrus_topic *zero = line_topic(temp, "t0"), *one = line_topic(temp, "t1");
        assert_int_equal(info_of(zero).next_sequence, 1);
        assert_int_equal(info_of(one).next_sequence, loses_end ? 3 : 4);
        walrus_topic_close(zero);
        walrus_topic_close(one);
        temp_log_close(temp);
    }
    image_free(&image);
}

static void a_damaged_durable_part_proves_the_batch_before_it(void **state)
{
    assert_first_batch_stays(*state, "new part", false);
}

static void a_lost_durable_part_proves_a_damaged_part_before_it(void **state)
{
    assert_first_batch_stays(*state, "old part", true);
}

#define PARTNERS 3
#define PART_TEXT "t0's part"

/* t0 shares one batch with each other topic. Only its last entry, of *context bytes, says that they were durable. */
static void share_with_each_and_die(struct temp_log *temp, void *context)
{
    struct several several = {0};
    open_several(temp, &several, PARTNERS + 1);
    for (size_t i = 1; i <= PARTNERS; i++) {
        uint8_t data[20];
        payload_fill(data, sizeof(data), 0);
        const struct walrus_batch_entry batch[] = {{several.topics[0], PART_TEXT, strlen(PART_TEXT)},
                                                   {several.topics[i], data, sizeof(data)}};
        unsigned flags = i == PARTNERS ? WALRUS_DURABLE : 0;
        REQUIRE(walrus_append_batch_topics(temp->log, batch, 2, flags, NULL, &failure) == WALRUS_OK);
    }
    append_keyed(several.topics[0], *(const size_t *)context, 1);
}

/* The bytes of t0's first records, in which entries and marks alternate. */
static size_t bytes_of_records(size_t count)
{
    return (count + 1) / 2 * record_bytes(strlen(PART_TEXT)) + count / 2 * record_bytes(SHARED_COMMIT_BYTES);
}

/* Zeroes each run of the records of t0's parts in turn. */
static void assert_partners_survive(struct temp_log *temp, size_t last_length)
{
    static const char file[] = "segment-0000000000000001";
    static const uint8_t zeros[4096];
    struct image image;
    temp->options.block_bytes_max = 4096;
    in_child(temp, share_with_each_and_die, &last_length);
    uint64_t first = file_find(temp, file, PART_TEXT, strlen(PART_TEXT)) - RECORD_HEADER_BYTES;
    image_take(temp, &image);
    for (size_t from = 0; from < 2 * PARTNERS; from++) {
        for (size_t to = from + 1; to <= 2 * PARTNERS; to++) {
            struct several several = {0};
            size_t skipped = bytes_of_records(from);
            image_put(temp, &image);
            file_write(temp, file, zeros, bytes_of_records(to) - skipped, first + skipped);
            temp_log_open(temp);
            open_several(temp, &several, PARTNERS + 1);
            for (size_t i = 1; i <= PARTNERS; i++) {
                if (info_of(several.topics[i]).next_sequence != 1)
                    fail_msg("t%zu lost its entry with records %zu to %zu of t0", i, from, to - 1);
                assert_keyed(several.topics[i], 0, 1);
            }
            close_several(&several);
            temp_log_close(temp);
        }
    }
    image_free(&image);
}

static void parts_lost_inside_a_block_cost_other_topics_nothing(void **state)
{
    assert_partners_survive(*state, 30);
}

static void parts_lost_at_the_end_of_a_block_cost_other_topics_nothing(void **state)
{
    assert_partners_survive(*state, 3800);
}

/* ---- older files ---- */

/* A segment file of a version that knew no batches over several topics gets none. */
static void an_older_segment_takes_no_part(void **state)
{
    struct temp_log *temp = *state;
    struct several several = {0};
    static const char old[] = "segment-0000000000000001";
    temp_log_open(temp);
    open_several(temp, &several, 2);
    append_keyed(several.topics[0], 10, 3);
    append_keyed(several.topics[1], 10, 3);
    several.next[0] = several.next[1] = 3;
    close_several(&several);
    temp_log_close(temp);
    struct image image;
    image_take(temp, &image);
    for (size_t i = 0; i < image.count; i++) {
        uint8_t header[FILE_HEADER_BYTES];
        if (strncmp(image.names[i], "segment-", 8) != 0)
            continue;
        memcpy(header, image.bytes[i], sizeof(header));
        assert_int_equal(load_le32(header + 16), FORMAT_INCOMPATIBLE);
        store_le32(header + 16, 0);
        store_le32(header + 60, crc32c(0, header, 60));
        file_write(temp, image.names[i], header, sizeof(header), 0);
    }
    uint64_t old_bytes = file_size(temp, old);
    image_free(&image);

    temp_log_open(temp);
    open_several(temp, &several, 2);
    append_keyed(several.topics[0], 10, 1); /* goes on in the old file */
    several.next[0]++;
    OK(append_to(temp, &several, "00111", 10, 0, NULL));
    append_keyed(several.topics[1], 10, 1);
    several.next[1]++;
    assert_several(&several);
    reopen_several(temp, &several);
    assert_several(&several);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    close_several(&several);
    temp_log_close(temp);
    assert_int_equal(file_size(temp, old), old_bytes);
    uint8_t *content = malloc(old_bytes);
    file_read(temp, old, content, old_bytes, 0);
    for (uint64_t at = 4096; at + RECORD_HEADER_BYTES <= old_bytes; at += RECORD_ALIGNMENT)
        assert_false(content[at + 20] == RECORD_SHARED_COMMIT && load_le32(content + at + 8) == SHARED_COMMIT_BYTES);
    free(content);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_batch_with_a_part_missing_is_dropped_everywhere),
        LOG_TEST(a_damaged_mark_commits_nothing),
        LOG_TEST(what_was_durable_stays),
        LOG_TEST(what_was_durable_stays_by_a_proof_elsewhere),
        LOG_TEST(a_damaged_durable_part_proves_the_batch_before_it),
        LOG_TEST(a_lost_durable_part_proves_a_damaged_part_before_it),
        LOG_TEST(parts_lost_inside_a_block_cost_other_topics_nothing),
        LOG_TEST(parts_lost_at_the_end_of_a_block_cost_other_topics_nothing),
        LOG_TEST(an_older_segment_takes_no_part),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
