/* quiet_jobs.h - the topic "jobs" on a simulated disk without background work, so that a fault hits the caller. */
#ifndef WALRUS_TESTS_QUIET_JOBS_H
#define WALRUS_TESTS_QUIET_JOBS_H

#include "scheduling.h"

#include "base/clock.h"

#define HOUR_MS 3600000U

HELPER struct jobs open_quiet(struct temp_log *temp, size_t entry_count)
{
    memory_disk_knobs(temp->disk)->threads = false;
    struct jobs jobs = open_jobs(temp, entry_count);
    OK(walrus_topic_sync(jobs.topic, &failure));
    return jobs;
}

HELPER void close_after_failure(struct temp_log *temp, struct jobs jobs)
{
    (void)walrus_cursor_close(jobs.cursor, NULL);
    walrus_topic_close(jobs.topic);
    (void)walrus_close(temp->log, NULL);
    temp->log = NULL;
}

#define RESERVED_READS 40U

/* With so long a tick, the reader counts as fast whatever the machine does. */
HELPER void read_and_reserve(struct walrus_cursor *cursor)
{
    struct walrus_entries entries = {0};
    pthread_mutex_lock(&cursor->shared->lock);
    cursor->shared->reservation.pace = (struct pace){.tick_ns = UINT64_MAX};
    pthread_mutex_unlock(&cursor->shared->lock);
    for (unsigned i = 0; i < RESERVED_READS; i++)
        OK(walrus_cursor_read(cursor, &one, WALRUS_RESERVE, &entries, &failure));
    walrus_entries_free(&entries);
    assert_true(cursor->shared->reservation.is_stored);
}

HELPER uint64_t in_an_hour_ns(void)
{
    return clock_realtime_ns() + HOUR_NS;
}

HELPER struct memory_disk *power_cut(const struct temp_log *temp)
{
    return memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_LOSES_ALL);
}

/* Where the cursor is durable when the log on `disk` is opened. It destroys the disk. */
HELPER uint64_t position_on(const struct temp_log *temp, struct memory_disk *disk)
{
    struct temp_log copy = {.options = temp->options, .disk = disk};
    struct jobs jobs = open_jobs(&copy, 0);
    uint64_t position = durable(jobs.topic);
    close_jobs(&copy, jobs);
    memory_disk_destroy(disk);
    return position;
}

#endif
