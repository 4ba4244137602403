/*
 * acknowledging.h - taking entries and acknowledging them, for tests whose entries are payload_fill(key = sequence).
 */
#ifndef WALRUS_TESTS_ACKNOWLEDGING_H
#define WALRUS_TESTS_ACKNOWLEDGING_H

#include "temp_log.h"

#include "store/consume/group_cursor.h"
#include "store/log/log.h"

static const struct walrus_consistency strict = {.mode = WALRUS_STRICTLY_AT_ONCE};
static const struct walrus_read_limits one = {.max_entries = 1, .max_bytes = SIZE_MAX};

HELPER struct walrus_consistency at_least_once(uint32_t n)
{
    return (struct walrus_consistency){.mode = WALRUS_AT_LEAST_ONCE, .interval_entries = n};
}

HELPER struct walrus_cursor *open_cursor(struct walrus_topic *topic, const struct walrus_consistency *consistency)
{
    struct walrus_cursor *cursor = NULL;
    OK(walrus_cursor_open(topic, NULL, consistency, &cursor, &failure));
    return cursor;
}

HELPER void close_cursor(struct walrus_cursor *cursor)
{
    OK(walrus_cursor_close(cursor, &failure));
}

/* Entries are payload_fill(key = sequence). */
HELPER void take_expect(struct walrus_cursor *cursor, size_t most, uint32_t lease_ms, uint64_t first, size_t count)
{
    struct walrus_entries entries = {0};
    struct walrus_read_limits limits = {.max_entries = most, .max_bytes = SIZE_MAX};
    OK(walrus_cursor_take(cursor, &limits, 0, lease_ms, &entries, &failure));
    assert_int_equal(entries.count, count);
    for (size_t i = 0; i < count; i++) {
        assert_int_equal(entries.items[i].sequence, first + i);
        assert_true(payload_is(entries.items[i].data, entries.items[i].length, first + i));
    }
    walrus_entries_free(&entries);
}

HELPER void read_expect(struct walrus_cursor *cursor, size_t most, uint64_t first, size_t count)
{
    struct walrus_entries entries = {0};
    struct walrus_read_limits limits = {.max_entries = most, .max_bytes = SIZE_MAX};
    OK(walrus_cursor_read(cursor, &limits, 0, &entries, &failure));
    assert_int_equal(entries.count, count);
    for (size_t i = 0; i < count; i++) {
        assert_int_equal(entries.items[i].sequence, first + i);
        assert_true(payload_is(entries.items[i].data, entries.items[i].length, first + i));
    }
    walrus_entries_free(&entries);
}

HELPER void acknowledge(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count)
{
    OK(walrus_cursor_acknowledge(cursor, sequence, count, &failure));
}

HELPER void refused(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count)
{
    FAILS(WALRUS_E_RANGE, walrus_cursor_acknowledge(cursor, sequence, count, &failure));
    FAILS(WALRUS_E_RANGE, walrus_cursor_give_back(cursor, sequence, count, &failure));
}

HELPER int note_info(const struct walrus_cursor_info *info, void *context)
{
    *(struct walrus_cursor_info *)context = *info;
    return 0;
}

HELPER struct walrus_cursor_info state_of(struct walrus_topic *topic)
{
    struct walrus_cursor_info info = {0};
    OK(walrus_cursor_list(topic, note_info, &info, &failure));
    return info;
}

/* Where a crash would leave the cursor. */
HELPER uint64_t durable(struct walrus_topic *topic)
{
    return state_of(topic).durable_sequence;
}

/* Has the worker wait for a cursor whose first entry's lease has ended, until its lock is given up. */
HELPER struct group_cursor *occupy_worker(struct walrus_cursor *busy)
{
    struct group_cursor *in_use = busy->shared;
    take_expect(busy, 1, 1, 0, 1);
    usleep(2000); /* the lease ends */
    pthread_mutex_lock(&in_use->lock);
    cursor_worker_note_lease(in_use, 1); /* the worker may have come and gone already */
    EVENTUALLY(other_threads_sleep());
    return in_use;
}

#endif
