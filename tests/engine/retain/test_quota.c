/*
 * test_quota.c - a btrfs quota also refuses what needs no space elsewhere: an overwrite, a truncation, a rename and a
 * new empty file. An open and a close get that space from the ballast.
 */
#include "temp_log.h"

#include "format/journal_frame.h"
#include "format/record_header.h"
#include "io/ballast.h"

#define JOURNAL "journal"
#define SEGMENT "segment-0000000000000001"
#define TOPICS 4U
#define ROUNDS 5U

static const char *const topic_names[TOPICS] = {"a", "b", "c", "d"};

static void put_ballast(const struct temp_log *temp)
{
    static const uint8_t ballast[64 << 10] = {1};
    file_put(temp, BALLAST_NAME, ballast, sizeof(ballast));
}

static void open_topics(struct temp_log *temp, struct walrus_topic *topics[TOPICS])
{
    for (unsigned i = 0; i < TOPICS; i++)
        topics[i] = open_topic(temp, topic_names[i], WALRUS_FRAMING_WRITE, WALRUS_SYNC_INHERIT);
}

static void close_topics(struct walrus_topic *topics[TOPICS])
{
    for (unsigned i = 0; i < TOPICS; i++)
        walrus_topic_close(topics[i]);
}

static void assert_entries(struct temp_log *temp, uint64_t count)
{
    struct walrus_topic *topics[TOPICS];
    open_topics(temp, topics);
    for (unsigned i = 0; i < TOPICS; i++)
        assert_int_equal(info_of(topics[i]).next_sequence, count);
    close_topics(topics);
}

/* Appends to several topics that share a sync go into the journal. */
static void fill_journal(struct temp_log *temp, void *context)
{
    struct walrus_topic *topics[TOPICS];
    struct walrus_pending pending[TOPICS];
    (void)context;
    open_topics(temp, topics);
    for (unsigned round = 0; round < ROUNDS; round++) {
        for (unsigned i = 0; i < TOPICS; i++)
            OK(walrus_append_start(topics[i], &(struct walrus_slice){"entry", 5}, 1, 0, &pending[i], NULL, &failure));
        for (unsigned i = 0; i < TOPICS; i++)
            OK(walrus_append_complete(topics[i], &pending[i], &failure));
    }
    close_topics(topics);
    assert_true(file_size(temp, JOURNAL) > 0);
}

static void use_journal(struct temp_log *temp)
{
    temp->options.sync.mode = WALRUS_SYNC_EACH;
    temp->options.journal_bytes = 60 << 10;
}

struct refusal {
    unsigned nth; /* among the creations, renames and truncations */
    unsigned seen;
};

static void refuse_nth(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct refusal *refusal = context;
    const bool counts = kind == MEMORY_DISK_OPEN || kind == MEMORY_DISK_RENAME || kind == MEMORY_DISK_TRUNCATE;
    if (counts && ++refusal->seen == refusal->nth)
        memory_disk_fail(disk, kind, 1, EDQUOT, MEMORY_FAULT_ONCE);
}

/* Opens what a crash has left once for each such operation, which the quota refuses at its first try. */
static void refuse_each(struct temp_log *temp, enum walrus_access access, bool is_damaged)
{
    struct image crashed;
    use_journal(temp);
    in_child(temp, fill_journal, NULL);
    if (is_damaged)
        file_flip(temp, JOURNAL, JOURNAL_FIRST_FRAME + JOURNAL_FRAME_HEADER_BYTES, 0);
    image_take(temp, &crashed);
    temp->options.access = access;
    for (struct refusal refusal = {0}; refusal.seen >= refusal.nth;) {
        refusal = (struct refusal){.nth = refusal.nth + 1};
        image_put(temp, &crashed);
        put_ballast(temp);
        struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
        knobs->on_operation = refuse_nth;
        knobs->on_operation_context = &refusal;
        temp_log_open(temp);
        walrus_log_pause_retention(temp->log, false); /* it counts as a change */
        knobs->on_operation = NULL;
        assert_false(log_info_of(temp).read_only);
        assert_int_equal(file_size(temp, JOURNAL), 0);
        assert_int_equal(file_exists(temp, JOURNAL ".damaged"), is_damaged);
        assert_entries(temp, ROUNDS);
        temp_log_close(temp);
    }
    image_free(&crashed);
}

static void an_open_empties_the_journal(void **state)
{
    refuse_each(*state, WALRUS_READ_WRITE, false);
}

static void an_open_puts_a_damaged_journal_aside(void **state)
{
    refuse_each(*state, WALRUS_READ_WRITE, true);
}

static void a_reader_that_becomes_a_writer_renames_and_creates_files(void **state)
{
    refuse_each(*state, WALRUS_READ_UNTIL_CHANGED, true);
}

static void a_close_empties_the_journal(void **state)
{
    struct temp_log *temp = *state;
    use_journal(temp);
    temp_log_open(temp);
    temp_log_close(temp);
    put_ballast(temp);
    temp_log_open(temp);
    fill_journal(temp, NULL);
    memory_disk_fail(temp->disk, MEMORY_DISK_TRUNCATE, 1, EDQUOT, MEMORY_FAULT_ONCE);
    temp_log_close(temp);
    assert_int_equal(memory_disk_fault_hits(temp->disk, MEMORY_DISK_TRUNCATE), 1);
    assert_int_equal(file_size(temp, JOURNAL), 0);
}

static const char second_part[] = "second part";

static void append_to_both(struct temp_log *temp, void *context)
{
    struct walrus_topic *topics[TOPICS];
    (void)context;
    open_topics(temp, topics);
    const struct walrus_batch_entry batch[] = {{topics[0], "first", 5}, {topics[1], second_part, sizeof(second_part)}};
    OK(walrus_append_batch_topics(temp->log, batch, 2, 0, NULL, &failure));
    close_topics(topics);
}

static void an_open_drops_an_unfinished_batch(void **state)
{
    static const uint8_t zeros[256];
    struct temp_log *temp = *state;
    use_journal(temp);
    in_child(temp, append_to_both, NULL);
    uint64_t place = file_find(temp, SEGMENT, second_part, sizeof(second_part)) - RECORD_HEADER_BYTES;
    file_write(temp, SEGMENT, zeros, sizeof(zeros), place);
    put_ballast(temp);
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EDQUOT, MEMORY_FAULT_ONCE);
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_batches_dropped, 1);
    assert_entries(temp, 0);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(an_open_empties_the_journal),
        LOG_TEST(an_open_puts_a_damaged_journal_aside),
        LOG_TEST(a_reader_that_becomes_a_writer_renames_and_creates_files),
        LOG_TEST(a_close_empties_the_journal),
        LOG_TEST(an_open_drops_an_unfinished_batch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
