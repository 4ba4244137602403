/*
 * test_shared_batch.c - batches over several topics: what is written, limits, durability, and what a failed sync
 * leaves.
 */
#include "several_topics.h"

/* ---- what is written ---- */

static void entries_keep_their_order_and_are_told_their_places(void **state)
{
    struct temp_log *temp = *state;
    struct several several = {0};
    struct walrus_receipt receipts[ENTRIES_MAX];
    temp_log_open(temp);
    open_several(temp, &several, 3);
    append_keyed(several.topics[1], 10, 2);
    several.next[1] = 2;
    OK(append_to(temp, &several, "2011202", 100, 0, receipts));
    static const uint64_t sequences[] = {0, 0, 2, 3, 1, 1, 2};
    static const uint64_t offsets[] = {0, 0, 22, 125, 101, 102, 206};
    for (size_t i = 0; i < 7; i++) {
        assert_int_equal(receipts[i].sequence, sequences[i]);
        assert_int_equal(receipts[i].offset, offsets[i]);
    }
    assert_several(&several);
    assert_int_equal(log_info_of(temp).batches, 1);

    /* Mixed with all that may stand before and behind it in a topic. */
    for (int round = 0; round < 40; round++) {
        OK(append_to(temp, &several, round % 3 == 0 ? "01" : "2102201", (size_t)round * 37, 0, receipts));
        append_keyed(several.topics[round % 3], 20, 1);
        several.next[round % 3]++;
        OK(append_to(temp, &several, "1", 30, 0, receipts)); /* one topic, one entry */
        assert_int_equal(receipts[0].sequence, several.next[1] - 1);
        OK(append_to(temp, &several, "000", 30, 0, receipts)); /* one topic */
        assert_int_equal(receipts[2].sequence, several.next[0] - 1);
        assert_int_equal(receipts[1].offset, receipts[2].offset - 32);
    }
    assert_several(&several);
    reopen_several(temp, &several);
    assert_int_equal(log_info_of(temp).recovered_batches_dropped, 0);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    assert_several(&several);
    OK(append_to(temp, &several, "012", 50, 0, NULL));
    assert_several(&several);
    close_several(&several);
    temp_log_close(temp);
}

static void parts_span_blocks_and_segments(void **state)
{
    struct temp_log *temp = *state;
    struct several several = {0};
    temp->options.block_bytes_max = 4096;
    temp->options.segment_bytes = 65536;
    temp_log_open(temp);
    open_several(temp, &several, 4);
    for (int round = 0; round < 12; round++) {
        OK(append_to(temp, &several, "0123012301230123333300", 900 + (size_t)round * 300, 0, NULL));
        OK(append_to(temp, &several, "3210", 40000, 0, NULL)); /* from where they lie */
    }
    assert_several(&several);
    assert_true(log_info_of(temp).segment_count > 3);
    reopen_several(temp, &several);
    assert_int_equal(log_info_of(temp).recovered_batches_dropped, 0);
    assert_several(&several);
    close_several(&several);
    temp_log_close(temp);
}

/* The rest of the tail block takes the part, or its beginning, or nothing: for every split. */
static void a_part_splits_anywhere(void **state)
{
    struct temp_log *temp = *state;
    temp->options.block_bytes_max = 4096;
    temp_log_open(temp);
    struct walrus_topic *other = line_topic(temp, "other");
    uint64_t other_next = 0;
    for (size_t fill = 3896 - 40; fill > 3896 - 40 - 400; fill -= 8) {
        char name[16];
        uint8_t data[3][64], third[64];
        snprintf(name, sizeof(name), "t%zu", fill);
        struct walrus_topic *topic = line_topic(temp, name);
        append_keyed(topic, fill, 1);
        payload_fill(data[0], 30, 1);
        payload_fill(data[1], 0, 2);
        payload_fill(data[2], 64, 3);
        payload_fill(third, 10, other_next++);
        struct walrus_batch_entry entries[] = {
            {topic, data[0], 30}, {other, third, 10}, {topic, NULL, 0}, {topic, data[2], 64}};
        OK(walrus_append_batch_topics(temp->log, entries, 4, 0, NULL, &failure));
        append_keyed(topic, 10, 1);
        assert_keyed(topic, 0, 5);
        walrus_topic_close(topic);
    }
    walrus_topic_close(other);
    temp_log_close(temp);
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_batches_dropped, 0);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    for (size_t fill = 3896 - 40; fill > 3896 - 40 - 400; fill -= 8) {
        char name[16];
        snprintf(name, sizeof(name), "t%zu", fill);
        struct walrus_topic *topic = line_topic(temp, name);
        assert_keyed(topic, 0, 5);
        walrus_topic_close(topic);
    }
    temp_log_close(temp);
}

/* ---- limits ---- */

static void what_is_over_the_limits_or_wrong_writes_nothing(void **state)
{
    struct temp_log *temp = *state;
    struct several several = {0};
    static uint8_t small[16];
    struct walrus_receipt receipts[4] = {{7, 8}};
    temp_log_open(temp);
    open_several(temp, &several, 2);
    struct walrus_batch_entry *entries = calloc(2001, sizeof(*entries));
    for (size_t i = 0; i < 2001; i++)
        entries[i] = (struct walrus_batch_entry){several.topics[i % 2], small, 5};
    FAILS(WALRUS_E_TOO_MANY, walrus_append_batch_topics(temp->log, entries, 2001, 0, NULL, &failure));
    entries[1].length = WALRUS_ENTRY_MAX + 1;
    FAILS(WALRUS_E_TOO_LARGE, walrus_append_batch_topics(temp->log, entries, 3, 0, receipts, &failure));
    for (size_t i = 0; i < 11; i++)
        entries[i].length = WALRUS_ENTRY_MAX;
    FAILS(WALRUS_E_TOO_LARGE, walrus_append_batch_topics(temp->log, entries, 11, 0, NULL, &failure));
    assert_int_equal(failure.system_errno, EFBIG);
    entries[0] = (struct walrus_batch_entry){several.topics[0], NULL, 1};
    FAILS(WALRUS_E_INVALID, walrus_append_batch_topics(temp->log, entries, 2, 0, receipts, &failure));
    entries[0] = (struct walrus_batch_entry){NULL, small, 1};
    entries[1].length = 1;
    FAILS(WALRUS_E_INVALID, walrus_append_batch_topics(temp->log, entries, 2, 0, receipts, &failure));

    /* A topic that is gone, though the handle is not. */
    entries[0] = (struct walrus_batch_entry){several.topics[0], small, 1};
    struct walrus_topic *gone = line_topic(temp, "gone");
    entries[2] = (struct walrus_batch_entry){gone, small, 1};
    OK(walrus_topic_delete(temp->log, "gone", &failure));
    FAILS(WALRUS_E_DELETED, walrus_append_batch_topics(temp->log, entries, 3, 0, receipts, &failure));
    walrus_topic_close(gone);
    assert_int_equal(receipts[0].sequence, 7);
    assert_int_equal(log_info_of(temp).batches, 0);
    assert_several(&several);

    OK(walrus_append_batch_topics(temp->log, NULL, 0, 0, NULL, &failure));
    for (size_t i = 0; i < 2000; i++)
        entries[i] = (struct walrus_batch_entry){several.topics[i % 2], small, 0};
    OK(walrus_append_batch_topics(temp->log, entries, 2000, 0, NULL, &failure));
    assert_int_equal(info_of(several.topics[1]).next_sequence, 1000);
    free(entries);
    close_several(&several);
    temp_log_close(temp);
}

static void a_topic_of_another_log_is_refused(void **state)
{
    struct temp_log *temp = *state;
    struct temp_log *second = NULL;
    assert_int_equal(temp_log_setup((void **)&second), 0);
    temp_log_open(temp);
    temp_log_open(second);
    struct walrus_topic *here = line_topic(temp, "t"), *there = line_topic(second, "t");
    struct walrus_batch_entry entries[] = {{here, "a", 1}, {there, "b", 1}};
    FAILS(WALRUS_E_INVALID, walrus_append_batch_topics(temp->log, entries, 2, 0, NULL, &failure));
    FAILS(WALRUS_E_INVALID, walrus_append_batch_topics(second->log, entries, 2, 0, NULL, &failure));
    assert_int_equal(info_of(here).next_sequence + info_of(there).next_sequence, 0);
    walrus_topic_close(here);
    walrus_topic_close(there);
    temp_log_close(temp);
    temp_log_close(second);
    temp_log_teardown((void **)&second);
}

/* ---- durability ---- */

static void one_topic_that_syncs_makes_all_durable(void **state)
{
    struct temp_log *temp = *state;
    struct several several = {.count = 3};
    temp_log_open(temp);
    static const enum walrus_sync_mode modes[] = {WALRUS_SYNC_NONE, WALRUS_SYNC_EACH, WALRUS_SYNC_EVERY};
    for (size_t i = 0; i < 3; i++) {
        char name[] = {'t', (char)('0' + i), '\0'};
        several.topics[i] = open_topic(temp, name, WALRUS_FRAMING_LINE, modes[i]);
    }
    OK(append_to(temp, &several, "02", 10, 0, NULL));
    assert_int_equal(info_of(several.topics[0]).durable_sequence, 0);
    OK(append_to(temp, &several, "0012", 10, 0, NULL)); /* the second one syncs */
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(info_of(several.topics[i]).durable_sequence, several.next[i]);
    OK(append_to(temp, &several, "02", 10, WALRUS_DURABLE, NULL));
    assert_int_equal(info_of(several.topics[0]).durable_sequence, several.next[0]);
    assert_int_equal(info_of(several.topics[2]).durable_sequence, several.next[2]);
    FAILS(WALRUS_E_WOULD_BLOCK, append_to(temp, &several, "01", 10, WALRUS_NONBLOCK, NULL));
    OK(append_to(temp, &several, "02", 10, WALRUS_NONBLOCK, NULL));
    FAILS(WALRUS_E_WOULD_BLOCK, append_to(temp, &several, "02", 10, WALRUS_NONBLOCK | WALRUS_DURABLE, NULL));
    assert_several(&several);
    close_several(&several);
    temp_log_close(temp);
}

/* What is lost and kept of two topics when the power fails after `act`, over many ways for it to fail. */
static void cut_the_power(struct temp_log *temp, unsigned cuts,
                          void (*check)(struct temp_log *temp, struct several *several))
{
    struct memory_disk *whole = temp->disk;
    struct walrus_log *log = temp->log;
    for (unsigned seed = 1; seed <= cuts; seed++) {
        struct several several = {0};
        temp->disk = memory_disk_crash(whole, seed);
        temp_log_open(temp);
        open_several(temp, &several, 2);
        check(temp, &several);
        close_several(&several);
        temp_log_close(temp);
        memory_disk_destroy(temp->disk);
    }
    temp->disk = whole;
    temp->log = log;
}

static void check_both_are_there(struct temp_log *temp, struct several *several)
{
    (void)temp;
    assert_keyed(several->topics[0], 0, 6);
    assert_keyed(several->topics[1], 0, 3);
}

static void a_sync_of_one_topic_keeps_the_whole_batch(void **state)
{
    struct temp_log *temp = *state;
    struct several several = {0};
    NEEDS_FAULTS(temp);
    temp->options.segment_bytes = 65536;
    temp_log_open(temp);
    open_several(temp, &several, 2);
    append_keyed(several.topics[0], 50, 4);
    append_keyed(several.topics[1], 30000, 2); /* its part goes to another segment file */
    several.next[0] = 4;
    several.next[1] = 2;
    OK(append_to(temp, &several, "001", 20000, 0, NULL));
    OK(walrus_topic_sync(several.topics[1], &failure));
    cut_the_power(temp, 60, check_both_are_there);
    close_several(&several);
    temp_log_close(temp);
}

static void check_the_other_is_there(struct temp_log *temp, struct several *several)
{
    (void)temp;
    assert_keyed(several->topics[1], 0, 2);
}

static void a_deletion_keeps_the_other_parts(void **state)
{
    struct temp_log *temp = *state;
    struct several several = {0};
    NEEDS_FAULTS(temp);
    temp_log_open(temp);
    open_several(temp, &several, 2);
    OK(append_to(temp, &several, "0101", 500, 0, NULL));
    OK(walrus_topic_delete(temp->log, "t0", &failure));
    cut_the_power(temp, 60, check_the_other_is_there);
    close_several(&several);
    temp_log_close(temp);
}

static void append_delete_and_die(struct temp_log *temp, void *context)
{
    struct several several = {0};
    (void)context;
    open_several(temp, &several, 2);
    REQUIRE(append_to(temp, &several, "0101", 500, 0, NULL) == WALRUS_OK);
    REQUIRE(walrus_topic_delete(temp->log, "t0", &failure) == WALRUS_OK);
    close_several(&several);
}

/* An open that believes the clean mark does not look at old batches, and rewrites the catalogue all the same; the next
 * one has no mark, as after a repair. */
static void a_deletion_counts_after_a_rewrite_that_met_no_part(void **state)
{
    struct temp_log *temp = *state;
    in_child(temp, append_delete_and_die, NULL);
    for (int opens = 0; opens < 3; opens++) {
        if (opens == 2)
            file_remove(temp, "mark");
        temp_log_open(temp);
        struct walrus_topic *other = line_topic(temp, "t1");
        assert_keyed(other, 0, 2);
        walrus_topic_close(other);
        for (int i = 0; opens == 0 && i < 600; i++) { /* enough dead records for a rewrite */
            walrus_topic_close(line_topic(temp, "passing"));
            OK(walrus_topic_delete(temp->log, "passing", &failure));
        }
        temp_log_close(temp);
    }
}

/* What the deleted topic's record says is still needed when the catalogue is rewritten without dead records. */
static void a_deletion_is_remembered_as_long_as_a_part_needs_it(void **state)
{
    struct temp_log *temp = *state;
    struct several several = {0};
    NEEDS_FAULTS(temp);
    temp_log_open(temp);
    open_several(temp, &several, 2);
    OK(append_to(temp, &several, "0101", 500, 0, NULL));
    walrus_topic_close(several.topics[0]);
    OK(walrus_topic_delete(temp->log, "t0", &failure));
    for (int i = 0; i < 1100; i++) { /* enough dead records for a rewrite */
        struct walrus_topic *topic = line_topic(temp, "passing");
        walrus_topic_close(topic);
        OK(walrus_topic_delete(temp->log, "passing", &failure));
    }
    struct memory_disk *before = temp->disk;
    struct walrus_log *log = temp->log;
    for (int opens = 0; opens < 3; opens++) {
        struct memory_disk *after = memory_disk_crash(temp->disk, 5);
        if (temp->disk != before)
            memory_disk_destroy(temp->disk);
        temp->disk = after;
        temp_log_open(temp);
        struct walrus_topic *other = line_topic(temp, "t1");
        assert_keyed(other, 0, 2);
        assert_true(file_size(temp, "catalog") < 20000);
        walrus_topic_close(other);
        struct walrus_log *opened = temp->log;
        temp->log = opened;
        if (opens < 2) {
            /* Killed, so that no durable mark is written; the disk of the next round is a copy. */
            struct memory_disk *copy = memory_disk_clone(temp->disk);
            temp_log_close(temp);
            memory_disk_destroy(temp->disk);
            temp->disk = copy;
        } else {
            temp_log_close(temp);
            memory_disk_destroy(temp->disk);
        }
    }
    temp->disk = before;
    temp->log = log;
    walrus_topic_close(several.topics[1]);
    temp_log_close(temp);
}

/* ---- failures ---- */

static void a_failed_sync_shows_and_keeps_nothing(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    for (unsigned nth = 1; nth <= 3; nth++) {
        struct several several = {0};
        temp_log_erase(temp);
        temp_log_open(temp);
        open_several(temp, &several, 3);
        OK(append_to(temp, &several, "012", 40, WALRUS_DURABLE, NULL));
        OK(append_to(temp, &several, "012", 40, 0, NULL));
        memory_disk_fail(temp->disk, MEMORY_DISK_SYNC, nth, EIO, MEMORY_FAULT_ONCE);
        struct walrus_receipt receipts[3] = {{99, 99}};
        FAILS(WALRUS_E_IO, append_to(temp, &several, "012", 40, WALRUS_DURABLE, receipts));
        assert_int_equal(receipts[0].sequence, 99);
        assert_several(&several); /* what was acknowledged before is still to see */
        for (size_t i = 0; i < 3; i++) {
            assert_true(info_of(several.topics[i]).refuses_appends);
            FAILS(WALRUS_E_REFUSED, walrus_append(several.topics[i], "x", 1, 0, NULL, &failure));
        }
        FAILS(WALRUS_E_REFUSED, append_to(temp, &several, "01", 40, 0, NULL));
        close_several(&several);
        (void)walrus_close(temp->log, &failure);
        temp_log_open(temp);
        open_several(temp, &several, 3);
        uint64_t count = info_of(several.topics[0]).next_sequence;
        assert_true(count == 1 || count == 2);
        for (size_t i = 0; i < 3; i++)
            assert_keyed(several.topics[i], 0, count);
        close_several(&several);
        temp_log_close(temp);
    }
}

/* A topic whose own segment is well refuses too, once a batch's other part is known to be lost. */
static void a_failed_sync_elsewhere_stops_what_depends_on_it(void **state)
{
    struct temp_log *temp = *state;
    struct several several = {0};
    NEEDS_FAULTS(temp);
    temp_log_open(temp);
    open_several(temp, &several, 3);
    OK(append_to(temp, &several, "01", 40, 0, NULL));
    append_keyed(several.topics[2], 10, 1);
    /* After the catalogue's; an error of the disk would stop the whole log. */
    memory_disk_fail(temp->disk, MEMORY_DISK_SYNC, 2, ENOSPC, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_NO_SPACE, walrus_topic_sync(several.topics[0], &failure));
    FAILS(WALRUS_E_REFUSED, walrus_append(several.topics[0], "x", 1, 0, NULL, &failure));
    FAILS(WALRUS_E_REFUSED, walrus_append(several.topics[1], "x", 1, 0, NULL, &failure));
    FAILS(WALRUS_E_REFUSED, walrus_topic_sync(several.topics[1], &failure));
    append_keyed(several.topics[2], 10, 1); /* not concerned */
    /* The deletion would say that the batch was durable. */
    assert_int_not_equal(walrus_topic_delete(temp->log, "t0", &failure), WALRUS_OK);
    close_several(&several);
    (void)walrus_close(temp->log, &failure);
    temp_log_open(temp);
    open_several(temp, &several, 3);
    assert_int_equal(info_of(several.topics[0]).next_sequence, info_of(several.topics[1]).next_sequence);
    close_several(&several);
    OK(walrus_topic_delete(temp->log, "t0", &failure));
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(entries_keep_their_order_and_are_told_their_places),
        LOG_TEST(parts_span_blocks_and_segments),
        LOG_TEST(a_part_splits_anywhere),
        LOG_TEST(what_is_over_the_limits_or_wrong_writes_nothing),
        LOG_TEST(a_topic_of_another_log_is_refused),
        LOG_TEST(one_topic_that_syncs_makes_all_durable),
        LOG_TEST(a_sync_of_one_topic_keeps_the_whole_batch),
        LOG_TEST(a_deletion_keeps_the_other_parts),
        LOG_TEST(a_deletion_is_remembered_as_long_as_a_part_needs_it),
        LOG_TEST(a_deletion_counts_after_a_rewrite_that_met_no_part),
        LOG_TEST(a_failed_sync_shows_and_keeps_nothing),
        LOG_TEST(a_failed_sync_elsewhere_stops_what_depends_on_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
