/* test_failing_batches.c - a batch with repeats is stored once or not at all, whichever allocation fails. */
#include <walrus/walrus_once.h>

#include "../sweeps/allocation_faults.h"
#include "temp_log.h"

/* Two unique topics that each have the entry "old". */
struct pair {
    struct walrus_topic *left, *right;
};

static struct walrus_topic *unique_topic(struct temp_log *temp, const char *name)
{
    struct walrus_topic *topic = line_topic(temp, name);
    OK(walrus_topic_set_unique(topic, 3600000, &failure));
    OK(walrus_append(topic, "old", 3, 0, NULL, &failure));
    return topic;
}

static struct pair open_pair(struct temp_log *temp)
{
    memory_disk_knobs(temp->disk)->threads = false;
    temp_log_open(temp);
    struct walrus_topic *left = unique_topic(temp, "left");
    return (struct pair){left, unique_topic(temp, "right")};
}

static void assert_counts(struct pair pair, uint64_t left, uint64_t right)
{
    assert_int_equal(info_of(pair.left).next_sequence, left);
    assert_int_equal(info_of(pair.right).next_sequence, right);
}

static void close_pair(struct temp_log *temp, struct pair pair)
{
    walrus_topic_close(pair.left);
    walrus_topic_close(pair.right);
    temp_log_close(temp);
    temp_log_erase(temp);
}

static void a_batch_without_memory_does_not_use_up_its_ids(void **state)
{
    struct temp_log *temp = *state;
    unsigned failures = 0;
    bool was_hit = true;
    for (uint64_t nth = 1; was_hit; nth++) {
        struct pair pair = open_pair(temp);
        const struct walrus_batch_entry batch[] = {
            {pair.left, "old", 3}, {pair.right, "old", 3}, {pair.right, "new", 3}};
        struct walrus_receipt receipts[3];
        allocation_faults_arm(nth, false);
        enum walrus_code code = walrus_append_batch_topics(temp->log, batch, 3, WALRUS_DURABLE, receipts, NULL);
        allocation_faults_disarm();
        was_hit = allocation_faults_hit();
        if (code != WALRUS_OK) {
            failures++;
            assert_int_equal(code, WALRUS_E_NO_MEMORY);
            assert_counts(pair, 1, 1);
            OK(walrus_append_batch_topics(temp->log, batch, 3, WALRUS_DURABLE, receipts, &failure));
        }
        assert_int_equal(receipts[0].sequence, WALRUS_REPEATED);
        assert_int_equal(receipts[1].sequence, WALRUS_REPEATED);
        assert_int_equal(receipts[2].sequence, 1);
        assert_counts(pair, 1, 2);
        close_pair(temp, pair);
    }
    assert_true(failures > 0);
}

static void a_batch_of_one_repeat_says_so(void **state)
{
    struct temp_log *temp = *state;
    struct pair pair = open_pair(temp);
    struct walrus_receipt receipt;
    OK(walrus_append_batch_topics(temp->log, &(struct walrus_batch_entry){pair.left, "old", 3}, 1, 0, &receipt,
                                  &failure));
    assert_int_equal(receipt.sequence, WALRUS_REPEATED);
    assert_int_equal(receipt.offset, WALRUS_REPEATED);
    assert_counts(pair, 1, 1);
    close_pair(temp, pair);
}

static void a_deleted_topic_fails_the_whole_batch(void **state)
{
    struct temp_log *temp = *state;
    struct pair pair = open_pair(temp);
    const struct walrus_batch_entry batch[] = {{pair.left, "new", 3}, {pair.right, "new", 3}};
    OK(walrus_topic_delete(temp->log, "right", &failure));
    FAILS(WALRUS_E_DELETED, walrus_append_batch_topics(temp->log, batch, 2, 0, NULL, &failure));
    assert_counts(pair, 1, 1);
    OK(walrus_append_batch_topics(temp->log, batch, 1, 0, NULL, &failure));
    assert_counts(pair, 2, 1);
    close_pair(temp, pair);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_batch_without_memory_does_not_use_up_its_ids),
        LOG_TEST(a_batch_of_one_repeat_says_so),
        LOG_TEST(a_deleted_topic_fails_the_whole_batch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
