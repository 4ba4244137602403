/* backing_up.h - helpers for tests that copy a log to another directory. */
#ifndef WALRUS_TESTS_BACKING_UP_H
#define WALRUS_TESTS_BACKING_UP_H

#include <walrus/walrus_backup.h>
#include <walrus/walrus_inspect.h>

#include "undoing.h"

HELPER struct walrus_point *point_of(struct temp_log *temp)
{
    struct walrus_point *point = NULL;
    OK(walrus_point_create(temp->log, &point, &failure));
    return point;
}

HELPER void check_and_open(struct temp_log *temp)
{
    struct walrus_inspect_summary found;
    OK(walrus_inspect(temp->options.data_dir, NULL, 0, NULL, NULL, &found, &failure));
    assert_int_equal(found.damaged + found.missing + found.unknown + found.torn + found.uncommitted, 0);
    temp_log_open(temp);
    assert_string_equal(log_info_of(temp).recovery_note, "");
}

HELPER void assert_topic(struct temp_log *temp, const char *name, uint64_t first, uint64_t end)
{
    struct walrus_topic *topic;
    OK(walrus_topic_open(temp->log, name, 0, NULL, &topic, &failure));
    assert_int_equal(info_of(topic).first_sequence, first);
    assert_keyed(topic, first, end);
    walrus_topic_close(topic);
}

HELPER void add_entries(struct temp_log *temp, const char *name, size_t count)
{
    walrus_topic_close(filled_topic(temp, name, count));
}

#endif
