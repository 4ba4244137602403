/* undoing.h - helpers for tests of undo and of replicas. */
#ifndef WALRUS_TESTS_UNDOING_H
#define WALRUS_TESTS_UNDOING_H

#include <walrus/walrus_undo.h>

#include "base/clock.h"
#include "consuming.h"
#include "store/log/log.h"

#define HOUR_MS UINT64_C(3600000)
#define HOUR_NS (HOUR_MS * 1000000)
#define DELETED_TOPICS_DEFAULT 16384U
#define ENTRY_BYTES 1000
#define BLOCK_ENTRIES 3 /* of ENTRY_BYTES in a block of 4 KiB */

HELPER void set_undo(struct temp_log *temp, uint64_t time_ms, uint64_t bytes)
{
    OK(walrus_undo_configure(temp->log, &(struct walrus_undo_settings){time_ms, bytes}, &failure));
}

/* A log with small blocks, the default retention, and an hour of undo. */
HELPER struct temp_log *undo_log(void **state, uint64_t undo_bytes)
{
    struct temp_log *temp = *state;
    temp->options.retention.mode = WALRUS_RETAIN_INHERIT;
    temp->options.block_bytes_max = 4096;
    temp_log_open(temp);
    set_undo(temp, HOUR_MS, undo_bytes);
    return temp;
}

HELPER struct walrus_undo_info undo_of(struct temp_log *temp)
{
    struct walrus_undo_info info;
    OK(walrus_undo_info(temp->log, &info, &failure));
    return info;
}

/* Does the janitor's work as if so many hours had passed. */
HELPER void look_after_hours(struct temp_log *temp, unsigned hours)
{
    run_janitor_at(temp, clock_realtime_ns() + hours * HOUR_NS);
}

/* Frees all that undo keeps, as for an append that finds no room. */
HELPER void take_room_from_undo(struct temp_log *temp)
{
    run_janitor(temp);
    janitor_free_now(&temp->log->janitor,
                     &(struct janitor_errand){.undo_bytes = UINT64_MAX, .releases = temp->log->undo.releases});
}

HELPER void consume_to(struct walrus_topic *topic, uint64_t sequence)
{
    struct walrus_cursor *cursor = cursor_on(topic, NULL);
    OK(walrus_cursor_set(cursor, sequence, &failure));
    OK(walrus_cursor_close(cursor, &failure));
}

HELPER struct walrus_topic *filled_topic(struct temp_log *temp, const char *name, size_t count)
{
    struct walrus_topic *topic = line_topic(temp, name);
    append_keyed(topic, ENTRY_BYTES, count);
    return topic;
}

/* Returns whether the topic can be restored. */
HELPER bool unlink_topic(struct temp_log *temp, const char *name)
{
    bool restorable = false;
    OK(walrus_topic_unlink(temp->log, name, &restorable, &failure));
    return restorable;
}

/* Creates and unlinks the topics "0", "1" and so on. */
HELPER void churn_topics(struct temp_log *temp, unsigned count)
{
    char name[16];
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(name, sizeof(name), "%u", i);
        walrus_topic_close(line_topic(temp, name));
        assert_true(unlink_topic(temp, name));
    }
}

/* After churn_topics(): nearly as many as the limit allows are left, and they are the newest. */
HELPER void assert_oldest_were_purged(struct temp_log *temp, unsigned count)
{
    char name[16];
    unsigned left = (unsigned)undo_of(temp).deleted_topics;
    assert_in_range(left, DELETED_TOPICS_DEFAULT * 9 / 10, DELETED_TOPICS_DEFAULT);
    (void)snprintf(name, sizeof(name), "%u", count - left - 1);
    FAILS(WALRUS_E_NOT_FOUND, walrus_topic_restore(temp->log, name, 0, NULL, &failure));
    (void)snprintf(name, sizeof(name), "%u", count - left);
    OK(walrus_topic_restore(temp->log, name, 0, NULL, &failure));
}

HELPER void reopen(struct temp_log *temp)
{
    temp_log_close(temp);
    temp_log_open(temp);
}

/* The next open for writing then rewrites the catalog, with only the features that it needs. */
HELPER void add_obsolete_records(struct temp_log *temp)
{
    for (int i = 0; i < 600; i++) {
        OK(walrus_namespace_create(temp->log, "obsolete", NULL, &failure));
        OK(walrus_namespace_remove(temp->log, "obsolete", &failure));
    }
}

#endif
