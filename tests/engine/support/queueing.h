/* queueing.h - work queue calls for tests whose entries are payload_fill(key = sequence). */
#ifndef WALRUS_TESTS_QUEUEING_H
#define WALRUS_TESTS_QUEUEING_H

#include "acknowledging.h"

static const struct walrus_queue_settings no_settings = {0};

/* Takes one job and checks its sequence and delivery count. Returns the number of dead letters on the way. */
HELPER uint64_t take_job(struct walrus_cursor *cursor, const struct walrus_queue_settings *settings, uint64_t sequence,
                         uint32_t deliveries)
{
    struct walrus_entries entries = {0};
    uint64_t dead_letters = 0;
    uint32_t counted = 0;
    OK(walrus_cursor_take_jobs(cursor, &one, 0, settings, &entries, &dead_letters, &failure));
    assert_int_equal(entries.count, 1);
    assert_int_equal(entries.items[0].sequence, sequence);
    assert_true(payload_is(entries.items[0].data, entries.items[0].length, sequence));
    OK(walrus_cursor_deliveries(cursor, sequence, &counted, &failure));
    assert_int_equal(counted, deliveries);
    walrus_entries_free(&entries);
    return dead_letters;
}

HELPER struct walrus_queue_info queue_of(struct walrus_topic *topic)
{
    struct walrus_cursor_info info;
    OK(walrus_cursor_find(topic, NULL, &info, NULL, &failure));
    return info.queue;
}

/* A log with the topic "jobs" and one handle on its default cursor. */
struct jobs {
    struct walrus_topic *topic;
    struct walrus_cursor *cursor;
};

HELPER struct jobs open_jobs(struct temp_log *temp, size_t more_entries)
{
    if (!temp->log)
        temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "jobs");
    append_keyed(topic, 10, more_entries);
    return (struct jobs){topic, open_cursor(topic, &strict)};
}

HELPER void close_jobs(struct temp_log *temp, struct jobs jobs)
{
    close_cursor(jobs.cursor);
    walrus_topic_close(jobs.topic);
    temp_log_close(temp);
}

#endif
