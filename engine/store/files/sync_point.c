#include "store/files/sync_point.h"

#include <sched.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/probes.h"

/* Waking takes no longer where the disk is slow, and who gathers keeps a processor busy. */
#define GATHER_MAX_NS 200000u

void sync_point_init(struct sync_point *point, struct io_file *file, struct sync_figures *figures)
{
    point->file = file;
    atomic_init(&point->written, 0);
    atomic_init(&point->synced, 0);
    atomic_init(&point->failed, 0);
    point->figures = figures;
    atomic_init(&point->syncing, false);
    wait_word_init(&point->round);
    point->crowd = 0;
    point->gather_until_ns = 0;
    point->home = NULL;
    point->appenders = (struct gathering){0};
}

static void take_grip(struct sync_point *point)
{
    for (;;) {
        uint32_t round = wait_word_read(&point->round);
        bool free = false;
        if (atomic_compare_exchange_strong(&point->syncing, &free, true))
            return;
        wait_word_sleep(&point->round, round);
    }
}

static void give_grip_up(struct sync_point *point)
{
    atomic_store(&point->syncing, false);
    wait_word_wake_all(&point->round);
}

uint64_t sync_point_note_bytes(struct sync_point *point, const struct written_bytes *written)
{
    struct journal_home *home = point->home;
    if (!home)
        return sync_point_note_write(point);
    pthread_mutex_lock(&home->lock);
    uint64_t ticket = sync_point_note_write(point);
    journal_keep_locked(home, written);
    pthread_mutex_unlock(&home->lock);
    return ticket;
}

int sync_point_sync_file(struct sync_point *point)
{
    int rc = point->file->ops->sync(point->file);
    if (rc == 0 && point->home)
        point->home->behind = false;
    return rc;
}

static void give_up(struct sync_point *point, int rc)
{
    atomic_store(&point->failed, rc);
    atomic_store(&point->figures->any_failed, true);
}

/* Makes durable what was written so far, up to the ticket *covers. */
static int sync_written(struct sync_point *point, uint64_t *covers)
{
    struct journal_home *home = point->home;
    int rc;
    /* Read before the sync begins: what is written during it may or may not be in it. */
    if (!home) {
        *covers = atomic_load(&point->written);
        return sync_point_sync_file(point);
    }
    pthread_mutex_lock(&home->lock);
    *covers = atomic_load(&point->written);
    const struct journal_pending *pending = journal_take_locked(home);
    pthread_mutex_unlock(&home->lock);
    /* Else there are writes of which nothing is known. */
    if (pending->writes == *covers - atomic_load(&point->synced) && journal_make_durable(home, pending, &rc))
        return rc;
    return sync_point_sync_file(point);
}

/*
 * Those whom the last sync woke are about to write again. Who began the next one at once would split them into two
 * halves that take turns, each waiting for two syncs. Who does not come within half a sync has something else to do.
 */
static void gather_writers(struct sync_point *point)
{
    if (point->crowd == 0)
        return;
    uint64_t whole_group = atomic_load(&point->synced) + point->crowd + 1;
    do
        sched_yield();
    while (atomic_load(&point->written) < whole_group && clock_monotonic_ns() < point->gather_until_ns);
}

/* The caller is the only one syncing. */
static void sync_as_leader(struct sync_point *point)
{
    gather_writers(point);
    gathering_begin(&point->appenders);

    uint64_t covers;
    uint64_t synced = atomic_load_explicit(&point->synced, memory_order_relaxed);
    PROBE1(sync_begin, atomic_load(&point->written) - synced);
    uint64_t began_ns = clock_monotonic_ns();
    int rc = sync_written(point, &covers);
    uint64_t duration_ns = clock_monotonic_ns() - began_ns;
    gathering_end(&point->appenders);
    sync_figures_note(point->figures, duration_ns, rc);
    PROBE3(sync_end, covers - synced, duration_ns, rc);

    if (rc < 0) {
        give_up(point, rc);
    } else if (sync_point_failed(point) ==
               0) { /* else another file's sync failed meanwhile: nobody is told a success */
        atomic_store(&point->synced, covers);
    }
    point->crowd = wait_word_sleepers(&point->round);
    point->gather_until_ns = began_ns + duration_ns + min_u64(duration_ns / 2, GATHER_MAX_NS);
    give_grip_up(point);
}

int sync_point_wait(struct sync_point *point, uint64_t ticket)
{
    for (;;) {
        uint32_t round = wait_word_read(&point->round);
        bool free = false;
        if (sync_point_is_durable(point, ticket))
            return 0;
        int rc = sync_point_failed(point);
        if (rc < 0)
            return rc;
        if (!atomic_compare_exchange_strong(&point->syncing, &free, true)) {
            wait_word_sleep(&point->round, round);
        } else if (sync_point_is_durable(point, ticket) || sync_point_failed(point) < 0) {
            /* Somebody finished between the look and the grip. Nobody sleeps for what this grip was for, but some may
             * sleep because of it. */
            give_grip_up(point);
        } else {
            sync_as_leader(point);
        }
    }
}

void sync_point_write_back(struct sync_point *point, uint64_t offset, uint64_t length)
{
    bool free = false;
    if (!atomic_compare_exchange_strong(&point->syncing, &free, true))
        return;
    /* One that was retired has no file any more; until then it keeps it as long as this grip lasts. */
    if (atomic_load(&point->synced) != UINT64_MAX && atomic_load(&point->failed) == 0 && point->file->ops->write_back)
        point->file->ops->write_back(point->file, offset, length);
    give_grip_up(point);
}

void sync_point_replace_file(struct sync_point *point, struct io_file *file)
{
    take_grip(point);
    point->file = file;
    give_grip_up(point);
}

void sync_point_retire(struct sync_point *point)
{
    take_grip(point);
    atomic_store(&point->synced, UINT64_MAX);
    give_grip_up(point);
}

int sync_point_settle(struct sync_point *point)
{
    take_grip(point);
    /* One that was retired has no file any more, and nothing in it mattered. */
    const uint64_t synced = atomic_load(&point->synced);
    /* The writes that a round has put into the journal still count as not synced here. */
    bool behind =
        synced != UINT64_MAX && ((point->home && point->home->behind) || synced < atomic_load(&point->written));
    int rc = behind ? sync_point_failed(point) : 0;
    if (behind && rc == 0) {
        rc = sync_figures_note_error(point->figures, sync_point_sync_file(point));
        if (rc < 0)
            give_up(point, rc);
    }
    give_grip_up(point);
    return rc;
}
