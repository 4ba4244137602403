/* journaled_topics.h - four topics whose appends share their syncs, and so go through the journal. */
#ifndef WALRUS_TESTS_JOURNALED_TOPICS_H
#define WALRUS_TESTS_JOURNALED_TOPICS_H

#include "temp_log.h"

#define TOPICS 4U
#define ROUNDS 10U
#define LENGTH 100U
#define LONG_LENGTH 760U /* a block's header and five such records fill a page exactly */
#define JOURNAL "journal"
#define SEGMENT "segment-0000000000000001"

static const char *const topic_names[TOPICS] = {"a", "b", "c", "d"};

/* Journals from the first sync on that it serves, if its size allows. */
HELPER void set_options(struct temp_log *temp, uint64_t journal_bytes)
{
    temp->options.sync.mode = WALRUS_SYNC_EACH;
    temp->options.journal_bytes = journal_bytes;
}

HELPER uint64_t key_of(unsigned topic, uint64_t sequence)
{
    return (uint64_t)topic * 1000 + sequence;
}

HELPER void open_topics(struct temp_log *temp, struct walrus_topic *topics[TOPICS])
{
    temp_log_open(temp);
    for (unsigned i = 0; i < TOPICS; i++)
        topics[i] = open_topic(temp, topic_names[i], WALRUS_FRAMING_WRITE, WALRUS_SYNC_INHERIT);
}

HELPER void close_topics(struct temp_log *temp, struct walrus_topic *topics[TOPICS])
{
    for (unsigned i = 0; i < TOPICS; i++)
        walrus_topic_close(topics[i]);
    temp_log_close(temp);
}

/* An entry for each topic, and one sync for all. */
HELPER void append_round_of(struct walrus_topic *topics[TOPICS], size_t length)
{
    struct walrus_pending pending[TOPICS];
    uint8_t data[LONG_LENGTH];
    for (unsigned i = 0; i < TOPICS; i++) {
        struct walrus_receipt receipt;
        struct walrus_slice slice = {data, length};
        payload_fill(data, length, key_of(i, info_of(topics[i]).next_sequence));
        OK(walrus_append_start(topics[i], &slice, 1, 0, &pending[i], &receipt, &failure));
    }
    for (unsigned i = 0; i < TOPICS; i++)
        OK(walrus_append_complete(topics[i], &pending[i], &failure));
}

HELPER void append_round(struct walrus_topic *topics[TOPICS])
{
    append_round_of(topics, LENGTH);
}

HELPER bool journal_holds_something(const struct temp_log *temp)
{
    return file_exists(temp, JOURNAL) && file_size(temp, JOURNAL) > 0;
}

HELPER void assert_topic(struct walrus_topic *topic, unsigned number, uint64_t count)
{
    struct walrus_position position = {0};
    struct walrus_entries entries = {0};
    struct walrus_read_limits limits = {.max_bytes = 1U << 20};
    assert_int_equal(info_of(topic).next_sequence, count);
    OK(walrus_read_entries(topic, &position, &limits, &entries, &failure));
    assert_int_equal(entries.count, count);
    for (size_t i = 0; i < entries.count; i++)
        assert_true(payload_is(entries.items[i].data, entries.items[i].length, key_of(number, i)));
    walrus_entries_free(&entries);
}

HELPER void assert_rounds(struct temp_log *temp, uint64_t count)
{
    struct walrus_topic *topics[TOPICS];
    open_topics(temp, topics);
    for (unsigned i = 0; i < TOPICS; i++)
        assert_topic(topics[i], i, count);
    close_topics(temp, topics);
}

#endif
