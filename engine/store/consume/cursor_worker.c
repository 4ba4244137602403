#include "store/consume/cursor_worker.h"

#include <string.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include <utlist.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/system_clock.h"
#include "store/consume/group_cursor.h"
#include "store/state/log_state.h"

/* A reader looks for the end of his checkpoint without pause, so he is back sooner than that. */
#define LOOK_AGAIN_NS 10000u
#define LATER_NS 50000000u
/* While entries are due later, the worker looks this often whether the system's clock has jumped. */
#define CLOCK_LOOK_NS UINT64_C(10000000000)

/* ---- leases ---- */

/* The cursor whose lease has ended by now, or NULL and when to look again. */
static struct group_cursor *due_locked(struct cursor_worker *worker, uint64_t now_ns, uint64_t *next_ns)
{
    struct group_cursor *cursor;
    *next_ns = NO_LEASE;
    DL_FOREACH2(worker->leases, cursor, lease_next)
    {
        if (cursor->lease_end_ns <= now_ns)
            return cursor;
        *next_ns = cursor->lease_end_ns < *next_ns ? cursor->lease_end_ns : *next_ns;
    }
    return NULL;
}

static void end_leases(struct group_cursor *cursor, uint64_t now_ns)
{
    pthread_mutex_lock(&cursor->lock);
    cursor->wake_due |= lost_jobs_expire(&cursor->lost_jobs, now_ns);
    if (cursor->limits.wake_ns != 0 && cursor->limits.wake_ns <= now_ns) {
        cursor->limits.wake_ns = 0;
        cursor->wake_due = true;
    }
    group_cursor_follow_clock_locked(cursor);
    cursor->wake_due |= outstanding_expire(&cursor->claims.outstanding, now_ns);
    group_cursor_note_overdue_locked(cursor);
    cursor_worker_note_leases(cursor);
    group_cursor_unlock(cursor);
}

static void leave_locked(struct cursor_worker *worker, struct group_cursor *cursor)
{
    if (cursor->has_lease)
        DL_DELETE2(worker->leases, cursor, lease_prev, lease_next);
    cursor->has_lease = false;
}

/* ---- sleeping ---- */

static bool set_alarm(const struct cursor_worker *worker, uint64_t in_ns)
{
    const struct itimerspec time = {.it_value = {(time_t)(in_ns / 1000000000u), (long)(in_ns % 1000000000u)}};
    return timerfd_settime(worker->alarm_fd, 0, &time, NULL) == 0;
}

static void wake_locked(struct cursor_worker *worker)
{
    if (worker->awaits_alarm)
        (void)set_alarm(worker, 1);
    else
        pthread_cond_signal(&worker->thread.wake);
}

static bool has_delays_locked(const struct cursor_worker *worker)
{
    const struct group_cursor *cursor = worker->leases;
    while (cursor && !cursor->has_delays)
        cursor = cursor->lease_next;
    return cursor != NULL;
}

/* If the machine has slept since the last call, makes the cursors with delays due for a look, and returns true. */
static bool notice_sleep_locked(struct cursor_worker *worker)
{
    uint64_t slept_ns = system_clock_slept_ns(worker->clock);
    if (slept_ns == worker->slept_ns)
        return false;
    worker->slept_ns = slept_ns;
    for (struct group_cursor *cursor = worker->leases; cursor; cursor = cursor->lease_next) {
        if (cursor->has_delays)
            cursor->lease_end_ns = 0;
    }
    return true;
}

/*
 * A wait on a condition does not count the time that the machine sleeps, and delays must. So while there are delays, the
 * thread waits for a timer that does. Without a descriptor for it, only the next call on the cursor notices the sleep.
 */
static void sleep_locked(struct cursor_worker *worker, uint64_t until_ns)
{
    bool needs_alarm = !worker->is_stopping && has_delays_locked(worker);
    if (needs_alarm && notice_sleep_locked(worker))
        return;
    if (needs_alarm && worker->alarm_fd < 0)
        worker->alarm_fd = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC);
    if (!needs_alarm || !set_alarm(worker, until_ns - min_u64(clock_monotonic_ns(), until_ns - 1))) {
        worker_thread_sleep_locked(&worker->thread, until_ns);
        return;
    }
    uint64_t expirations;
    worker->awaits_alarm = true;
    pthread_mutex_unlock(&worker->thread.lock);
    ssize_t got = read(worker->alarm_fd, &expirations, sizeof(expirations));
    (void)got; /* after an interruption the thread only looks early */
    pthread_mutex_lock(&worker->thread.lock);
    worker->awaits_alarm = false;
}

/* ---- the thread ---- */

static void hold(struct group_cursor *cursor)
{
    topic_acquire(cursor->topic);
    group_cursor_acquire(cursor);
}

static void let_go(struct group_cursor *cursor)
{
    struct walrus_topic *topic = cursor->topic;
    group_cursor_release(cursor);
    topic_release(topic);
}

/*
 * A reader that has to wait for a checkpoint asks for the next one as soon as he learns of this one. To sleep and be
 * woken for it would add a quarter to each.
 */
static void look_again(const struct cursor_worker *worker)
{
    uint64_t end_ns = clock_monotonic_ns() + LOOK_AGAIN_NS;
    while (!atomic_load(&worker->asked) && clock_monotonic_ns() < end_ns)
        ;
}

/* Does one round of work, with the lock given up. False: there is nothing to do before *next_ns. */
static bool work_locked(struct cursor_worker *worker, uint64_t *next_ns)
{
    struct group_cursor *cursors[CHECKPOINTS_AT_ONCE];
    size_t count = 0;
    while (worker->queue && count < CHECKPOINTS_AT_ONCE) {
        struct group_cursor *cursor = worker->queue;
        LL_DELETE2(worker->queue, cursor, queue_next);
        cursors[count++] = cursor;
    }
    cursor_worker_task *task = worker->task;
    bool ends_leases = worker->leases && !worker->leases->topic->log->is_replica;
    *next_ns = NO_LEASE;
    struct group_cursor *due = ends_leases ? due_locked(worker, clock_monotonic_ns(), next_ns) : NULL;
    if (due) {
        /* It is in the list only while a handle is open, so its topic is there. */
        hold(due);
        leave_locked(worker, due);
    }
    if (count == 0 && !due)
        return false;
    atomic_store(&worker->asked, false);
    pthread_mutex_unlock(&worker->thread.lock);
    if (count > 0)
        task(cursors, count);
    for (size_t i = 0; i < count; i++)
        let_go(cursors[i]);
    if (due) {
        end_leases(due, clock_monotonic_ns());
        let_go(due);
    }
    if (count > 0)
        look_again(worker);
    pthread_mutex_lock(&worker->thread.lock);
    return true;
}

/* Visits the cursors that asked for later, with the lock given up. False: there are none, or it is too early. */
static bool visit_later_locked(struct cursor_worker *worker)
{
    struct group_cursor *cursor = worker->later;
    if (!cursor || (!worker->thread.ending && clock_monotonic_ns() < worker->later_ns))
        return false;
    cursor_worker_visit *visit = worker->visit;
    worker->later = NULL;
    pthread_mutex_unlock(&worker->thread.lock);
    while (cursor) {
        struct group_cursor *next = cursor->later_next; /* the visit lets the cursor join the list again */
        visit(cursor);
        let_go(cursor);
        cursor = next;
    }
    pthread_mutex_lock(&worker->thread.lock);
    return true;
}

/* A failure is final, so the next take reports it. False: nobody has asked for a sync. */
static bool sync_queue_locked(struct cursor_worker *worker)
{
    struct queue_file *file = worker->unsynced;
    if (!file)
        return false;
    worker->unsynced = NULL;
    pthread_mutex_unlock(&worker->thread.lock);
    (void)queue_file_sync(file, NULL);
    pthread_mutex_lock(&worker->thread.lock);
    return true;
}

static void *run(void *argument)
{
    struct cursor_worker *worker = argument;
    uint64_t next_ns;
    pthread_mutex_lock(&worker->thread.lock);
    for (;;) {
        bool has_synced = sync_queue_locked(worker);
        bool has_visited = visit_later_locked(worker);
        if (work_locked(worker, &next_ns) || has_visited || has_synced)
            continue;
        if (worker->thread.ending)
            break;
        if (worker->later && worker->later_ns < next_ns)
            next_ns = worker->later_ns;
        worker->wake_ns = next_ns;
        sleep_locked(worker, next_ns);
    }
    pthread_mutex_unlock(&worker->thread.lock);
    return NULL;
}

void cursor_worker_init(struct cursor_worker *worker, struct system_clock *clock)
{
    memset(worker, 0, sizeof(*worker));
    worker->clock = clock;
    worker->alarm_fd = -1;
    worker->slept_ns = system_clock_slept_ns(worker->clock);
    worker_thread_init(&worker->thread, "walrus-cursors");
}

void cursor_worker_stop(struct cursor_worker *worker)
{
    pthread_mutex_lock(&worker->thread.lock);
    worker->is_stopping = true;
    wake_locked(worker);
    pthread_mutex_unlock(&worker->thread.lock);
    worker_thread_end(&worker->thread);
}

void cursor_worker_fini(struct cursor_worker *worker)
{
    if (worker->alarm_fd >= 0)
        close(worker->alarm_fd);
    worker_thread_fini(&worker->thread);
}

/* ---- asking ---- */

bool cursor_worker_ask_sync(struct walrus_log *log, struct queue_file *file)
{
    struct cursor_worker *worker = log_cursor_worker(log);
    pthread_mutex_lock(&worker->thread.lock);
    bool asked = worker_thread_ready_locked(&worker->thread, run, worker);
    if (asked) {
        worker->unsynced = file;
        wake_locked(worker);
    }
    pthread_mutex_unlock(&worker->thread.lock);
    return asked;
}

bool cursor_worker_ask_checkpoint(struct group_cursor *cursor, cursor_worker_task *task)
{
    struct cursor_worker *worker = log_cursor_worker(cursor->topic->log);
    pthread_mutex_lock(&worker->thread.lock);
    bool asked = worker_thread_ready_locked(&worker->thread, run, worker);
    if (asked) {
        hold(cursor);
        worker->task = task;
        LL_APPEND2(worker->queue, cursor, queue_next);
        atomic_store(&worker->asked, true);
        wake_locked(worker);
    }
    pthread_mutex_unlock(&worker->thread.lock);
    return asked;
}

bool cursor_worker_ask_later(struct group_cursor *cursor, cursor_worker_visit *visit)
{
    struct cursor_worker *worker = log_cursor_worker(cursor->topic->log);
    pthread_mutex_lock(&worker->thread.lock);
    bool asked = worker_thread_ready_locked(&worker->thread, run, worker);
    if (asked && !worker->later) {
        worker->later_ns = clock_monotonic_ns() + LATER_NS;
        wake_locked(worker);
    }
    if (asked) {
        hold(cursor);
        worker->visit = visit;
        LL_PREPEND2(worker->later, cursor, later_next);
    }
    pthread_mutex_unlock(&worker->thread.lock);
    return asked;
}

void cursor_worker_note_lease(struct group_cursor *cursor, uint64_t lease_end_ns)
{
    struct walrus_log *log = cursor->topic->log;
    struct cursor_worker *worker = log_cursor_worker(log);
    pthread_mutex_lock(&worker->thread.lock);
    leave_locked(worker, cursor);
    if (lease_end_ns != NO_LEASE) {
        cursor->lease_end_ns = lease_end_ns;
        cursor->has_lease = true;
        cursor->has_delays = !log->is_replica && cursor->claims.outstanding.delayed_entries > 0;
        DL_APPEND2(worker->leases, cursor, lease_prev, lease_next);
        if (!log->is_replica && worker_thread_ready_locked(&worker->thread, run, worker) &&
            (lease_end_ns < worker->wake_ns || (cursor->has_delays && !worker->awaits_alarm)))
            wake_locked(worker);
    }
    pthread_mutex_unlock(&worker->thread.lock);
}

void cursor_worker_note_leases(struct group_cursor *cursor)
{
    const struct outstanding *set = &cursor->claims.outstanding;
    /* Delays outlast the handles, and without a handle the topic may go. The next open notes them again. */
    bool is_open = true;
    if (set->delayed_entries > 0) {
        pthread_mutex_lock(&cursor->topic->lock);
        is_open = cursor->handle_count > 0;
        pthread_mutex_unlock(&cursor->topic->lock);
    }
    uint64_t end_ns = min_u64(outstanding_next_lease_end(set), lost_jobs_next_lease_end(&cursor->lost_jobs));
    if (cursor->limits.wake_ns != 0)
        end_ns = min_u64(end_ns, cursor->limits.wake_ns);
    bool follows_clock = set->later_entries > 0 || (set->delayed_entries > 0 && set->has_rescheduled);
    if (follows_clock && !cursor->topic->log->is_replica)
        end_ns = min_u64(end_ns, cursor->schedule.clock_looked_ns + CLOCK_LOOK_NS);
    cursor_worker_note_lease(cursor, is_open ? end_ns : NO_LEASE);
}

uint64_t cursor_worker_next_deadline(struct walrus_log *log)
{
    struct cursor_worker *worker = log_cursor_worker(log);
    uint64_t next_ns;
    pthread_mutex_lock(&worker->thread.lock);
    (void)due_locked(worker, 0, &next_ns);
    pthread_mutex_unlock(&worker->thread.lock);
    return next_ns == NO_LEASE ? UINT64_MAX : next_ns + group_cursor_clock_offset_ns(log);
}

void cursor_worker_expire(struct walrus_log *log)
{
    struct cursor_worker *worker = log_cursor_worker(log);
    uint64_t now_ns = group_cursor_clock_ns(log), next_ns;
    struct group_cursor *due;
    pthread_mutex_lock(&worker->thread.lock);
    while ((due = due_locked(worker, now_ns, &next_ns))) {
        hold(due);
        leave_locked(worker, due);
        pthread_mutex_unlock(&worker->thread.lock);
        end_leases(due, now_ns);
        let_go(due);
        pthread_mutex_lock(&worker->thread.lock);
    }
    pthread_mutex_unlock(&worker->thread.lock);
}
