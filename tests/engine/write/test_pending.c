/* test_pending.c - appends in two steps: what is written and not yet acknowledged, and what acknowledges it. */
#include "temp_log.h"

#define PENDING_MAX 16

static struct walrus_topic *durable_topic(struct temp_log *temp)
{
    return open_topic(temp, "t", WALRUS_FRAMING_LINE, WALRUS_SYNC_EACH);
}

/* Writes entries `from` up to `to` as one call; payload by sequence, as append_keyed() makes them. */
static void start(struct walrus_topic *topic, uint64_t from, uint64_t to, unsigned flags,
                  struct walrus_pending *pending)
{
    static uint8_t bytes[PENDING_MAX][100];
    struct walrus_slice slices[PENDING_MAX];
    struct walrus_receipt receipt = {99, 99};
    for (uint64_t i = from; i < to; i++) {
        payload_fill(bytes[i - from], 100, i);
        slices[i - from] = (struct walrus_slice){bytes[i - from], 100};
    }
    memset(pending, 0xee, sizeof(*pending));
    OK(walrus_append_start(topic, slices, (size_t)(to - from), flags, pending, &receipt, &failure));
    assert_int_equal(receipt.sequence, from);
    assert_int_equal(receipt.offset, from * 101);
}

static void nothing_is_shown_before_it_is_complete(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_pending pending[3];
    temp_log_open(temp);
    struct walrus_topic *topic = durable_topic(temp);
    start(topic, 0, 1, 0, &pending[0]);
    start(topic, 1, 5, WALRUS_NONBLOCK, &pending[1]);
    start(topic, 5, 6, WALRUS_NONBLOCK, &pending[2]);
    assert_true(pending[0].waits && pending[1].waits && pending[2].waits);
    assert_int_equal(info_of(topic).next_sequence, 0);
    FAILS(WALRUS_E_TIMED_OUT, walrus_topic_wait(topic, 0, 0, &failure));

    /* In any order: what is complete shows what was before it. */
    OK(walrus_append_complete(topic, &pending[1], &failure));
    assert_int_equal(info_of(topic).next_sequence, 5);
    OK(walrus_append_complete(topic, &pending[0], &failure));
    assert_int_equal(info_of(topic).next_sequence, 5);
    OK(walrus_append_complete(topic, &pending[2], &failure));
    assert_int_equal(info_of(topic).durable_sequence, 6);
    assert_keyed(topic, 0, 6);
    walrus_topic_close(topic);
    temp_log_close(temp);
    temp_log_open(temp);
    topic = durable_topic(temp);
    assert_keyed(topic, 0, 6);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void one_sync_serves_all_that_were_written_before(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_pending pending[PENDING_MAX];
    temp_log_open(temp);
    struct walrus_topic *topic = durable_topic(temp);
    append_keyed(topic, 100, 1);
    uint64_t syncs = log_info_of(temp).syncs;
    for (uint64_t i = 0; i < PENDING_MAX; i++)
        start(topic, 1 + i, 2 + i, 0, &pending[i]);
    assert_int_equal(log_info_of(temp).syncs, syncs);
    for (uint64_t i = 0; i < PENDING_MAX; i++)
        OK(walrus_append_complete(topic, &pending[i], &failure));
    assert_int_equal(log_info_of(temp).syncs, syncs + 1);
    assert_int_equal(info_of(topic).durable_sequence, 1 + PENDING_MAX);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void who_syncs_nothing_waits_for_nothing(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_pending pending;
    temp_log_open(temp);
    struct walrus_topic *topic = open_topic(temp, "t", WALRUS_FRAMING_LINE, WALRUS_SYNC_NONE);
    start(topic, 0, 3, 0, &pending);
    assert_false(pending.waits);
    assert_int_equal(info_of(topic).next_sequence, 3);
    OK(walrus_append_complete(topic, &pending, &failure));
    start(topic, 3, 4, WALRUS_DURABLE, &pending);
    assert_true(pending.waits);
    assert_int_equal(info_of(topic).next_sequence, 3);
    OK(walrus_append_complete(topic, &pending, &failure));
    assert_int_equal(info_of(topic).durable_sequence, 4);
    OK(walrus_append_start(topic, NULL, 0, 0, &pending, NULL, &failure));
    assert_false(pending.waits);
    FAILS(WALRUS_E_INVALID, walrus_append_start(topic, NULL, 0, 0, NULL, NULL, &failure));
    FAILS(WALRUS_E_INVALID, walrus_append_complete(topic, NULL, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_failed_sync_fails_all_that_wait_for_it(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_pending pending[2];
    NEEDS_FAULTS(temp);
    temp_log_open(temp);
    struct walrus_topic *topic = durable_topic(temp);
    append_keyed(topic, 100, 1);
    start(topic, 1, 2, 0, &pending[0]);
    start(topic, 2, 4, 0, &pending[1]);
    memory_disk_fail(temp->disk, MEMORY_DISK_SYNC, 1, EIO, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_IO, walrus_append_complete(topic, &pending[1], &failure));
    FAILS(WALRUS_E_IO, walrus_append_complete(topic, &pending[0], &failure));
    FAILS(WALRUS_E_REFUSED, walrus_append(topic, "x", 1, 0, NULL, &failure));
    assert_int_equal(info_of(topic).next_sequence, 1);
    walrus_topic_close(topic);
    FAILS(WALRUS_E_IO, walrus_close(temp->log, &failure));
    temp_log_open(temp);
    topic = durable_topic(temp);
    assert_keyed(topic, 0, 1);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(nothing_is_shown_before_it_is_complete),
        LOG_TEST(one_sync_serves_all_that_were_written_before),
        LOG_TEST(who_syncs_nothing_waits_for_nothing),
        LOG_TEST(a_failed_sync_fails_all_that_wait_for_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
