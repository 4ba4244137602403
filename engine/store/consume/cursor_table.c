#include "store/consume/cursor_table.h"

#include <stdlib.h>

#include <utlist.h>

#include "base/bytes.h"
#include "base/error.h"
#include "store/consume/activity.h"
#include "store/consume/checkpoint.h"
#include "store/consume/cursor_worker.h"
#include "store/consume/group_limits.h"
#include "store/consume/kafka_brokers.h"
#include "store/consume/offset_notes.h"
#include "store/consume/queue_state.h"
#include "store/consume/worker_mark.h"
#include "store/state/log_state.h"
#include "store/topic/retention_notes.h"
#include "store/topic/topic_table.h"
#include "store/topic/watch.h"

static struct group_cursor *find_locked(struct walrus_topic *topic, const struct group *group)
{
    return (struct group_cursor *)group_table_find_cursor(log_groups(topic->log),
                                                          (struct cursor_key){topic->id, group->id});
}

static void unlink_locked(struct walrus_topic *topic, struct group_cursor *cursor)
{
    DL_DELETE(topic->cursors, cursor);
    group_table_remove_cursor(log_groups(topic->log), &cursor->link);
}

static void free_slot_locked(struct group_cursor *cursor)
{
    /* The slot of a lost cursor is blanked, or the next open would report its damage again. */
    if (cursor->has_slot && atomic_exchange(&cursor->lost, false))
        checkpoint_blank(cursor);
    if (cursor->has_slot)
        cursor_file_free_slot(&cursor->topic->log->cursors, cursor->slot, cursor->checkpoint.highest_generation);
    cursor->has_slot = false;
    reservation_end(&cursor->reservation);
}

/* Takes an object that only remembers nothing out of the topic's list. */
static void drop_if_unused(struct walrus_topic *topic, struct group_cursor *cursor)
{
    struct group_cursor *dropped = NULL;
    pthread_mutex_lock(&topic->lock);
    if (find_locked(topic, cursor->group) == cursor && cursor->handle_count == 0 && !atomic_load(&cursor->exists) &&
        !atomic_load(&cursor->lost)) {
        unlink_locked(topic, cursor);
        dropped = cursor;
    }
    pthread_mutex_unlock(&topic->lock);
    if (dropped) {
        /* Who found it in the list before, to delete it, may be at it too. */
        pthread_mutex_lock(&dropped->lock);
        free_slot_locked(dropped);
        pthread_mutex_unlock(&dropped->lock);
        group_cursor_release(dropped);
    }
}

void group_cursors_destroy(struct walrus_topic *topic)
{
    bool deleted = atomic_load(&topic->deleted);
    while (topic->cursors) {
        struct group_cursor *cursor = topic->cursors;
        unlink_locked(topic, cursor);
        if (deleted) {
            (void)worker_mark_clear(cursor);
            failures_clear(&cursor->failures);
        }
        if (deleted || (!atomic_load(&cursor->exists) && !atomic_load(&cursor->lost)))
            free_slot_locked(cursor); /* nobody else knows it */
        if (cursor->counted)
            group_count_cursor(topic->log, cursor->group, false);
        group_cursor_release(cursor);
    }
}

/* ---- handles ---- */

/* The cursor of the group, made if need be, with one handle more. */
static struct group_cursor *enter(struct walrus_topic *topic, struct group *group)
{
    pthread_mutex_lock(&topic->lock);
    struct group_cursor *cursor = find_locked(topic, group);
    if (!cursor && (cursor = group_cursor_create(topic, group))) {
        if (group_table_add_cursor(log_groups(topic->log), &cursor->link)) {
            DL_APPEND(topic->cursors, cursor);
        } else {
            group_cursor_release(cursor);
            cursor = NULL;
        }
    }
    if (cursor) {
        cursor->handle_count++;
        group_cursor_acquire(cursor);
    }
    pthread_mutex_unlock(&topic->lock);
    return cursor;
}

/* Nothing ends delays while no handle is open, and on a replica a peek does not end them either. */
static void resume_delays(struct group_cursor *cursor)
{
    if (cursor->claims.outstanding.delayed_entries == 0)
        return;
    pthread_mutex_lock(&cursor->lock);
    group_cursor_expire_locked(cursor);
    cursor_worker_note_leases(cursor);
    group_cursor_unlock(cursor);
}

enum walrus_code group_cursor_enter(struct walrus_topic *topic, struct group *group, struct walrus_cursor **cursor,
                                    struct walrus_error *error)
{
    struct walrus_cursor *handle = calloc(1, sizeof(*handle));
    if (handle) {
        handle->holder.is_handle = true;
        handle->shared = enter(topic, group);
    }
    if (!handle || !handle->shared) {
        free(handle);
        return group_cursor_no_memory(topic, error);
    }
    /* A group that was deleted meanwhile may have looked at this topic before the cursor was in place. */
    if (atomic_load(&group->deleted)) {
        group_cursor_leave(handle);
        return group_not_found(group->name, error);
    }
    *cursor = handle;
    return WALRUS_OK;
}

enum walrus_code group_cursor_open(struct walrus_topic *topic, const char *name,
                                   const struct walrus_consistency *consistency, struct walrus_cursor **cursor,
                                   struct walrus_error *error)
{
    struct walrus_cursor *handle = NULL;
    struct group *group = group_table_find(log_groups(topic->log), name);
    if (!group)
        return group_not_found(name, error);
    atomic_fetch_add(&group->handle_count, 1);
    enum walrus_code code = brokers_check_group_free(topic->log, name, error);
    if (code == WALRUS_OK && atomic_load(&group->is_committing))
        code = error_set(error, WALRUS_E_BUSY, 0, "a Kafka client is committing offsets for group '%s'", name);
    if (code == WALRUS_OK)
        code = group_cursor_enter(topic, group, &handle, error);
    if (handle) {
        handle->has_own = consistency != NULL;
        if (consistency)
            handle->own = *consistency;
        activity_note_open(handle);
        resume_delays(handle->shared);
        *cursor = handle;
    } else {
        atomic_fetch_sub(&group->handle_count, 1);
    }
    group_release(group);
    return code;
}

void group_cursor_close(struct walrus_cursor *handle)
{
    struct walrus_log *log = handle->shared->topic->log;
    struct group *group = handle->shared->group;
    group_acquire(group);
    pthread_mutex_lock(&handle->shared->lock);
    offset_notes_drop_stale_locked(handle->shared);
    pthread_mutex_unlock(&handle->shared->lock);
    group_cursor_leave(handle);
    if (log->read_only_errno == 0 && brokers_note_group_use(log, group))
        (void)notes_sync(&log->notes, NULL); /* the next sync tries again */
    atomic_fetch_sub(&group->handle_count, 1);
    group_release(group);
}

void group_cursor_leave(struct walrus_cursor *handle)
{
    struct group_cursor *cursor = handle->shared;
    struct walrus_topic *topic = cursor->topic;
    pthread_mutex_lock(&cursor->lock);
    if (handle->holder_id != 0)
        DL_DELETE2(cursor->identified, handle, identified_prev, identified_next);
    pthread_mutex_lock(&topic->lock);
    bool last = --cursor->handle_count == 0;
    pthread_mutex_unlock(&topic->lock);
    if (last) {
        walrus_entries_free(&cursor->ahead);
        cursor->ahead_next = 0;
        entry_window_free(&cursor->schedule.of_new);
        entry_window_free(&cursor->schedule.of_old);
        pace_reset(&cursor->reservation.pace); /* a program that opens the cursor for each entry reserves nothing */
        cursor->limits.wake_ns = 0;
        /* With no handle nobody holds anything. A lease that ended, and whose entries went to others, may still be
         * noted; the cursor, too, may go from now on. */
        cursor_worker_note_lease(cursor, NO_LEASE);
    }
    pthread_mutex_unlock(&cursor->lock);
    if (last) {
        drop_if_unused(topic, cursor);
        /* Who has only looked holds nothing back any more. */
        if (!atomic_load(&cursor->exists))
            retention_note_progress(topic);
    }
    group_cursor_release(cursor);
    free(handle);
}

/* ---- recovery ---- */

enum walrus_code group_cursor_restore(struct walrus_topic *topic, struct group *group, uint64_t slot,
                                      const struct cursor_record *stored, bool lost, struct walrus_error *error)
{
    struct group_table *groups = log_groups(topic->log);
    struct cursor_record exact = *stored;
    const struct cursor_record *record = &exact;
    int corrected = lost ? 0 : position_file_correct(&topic->log->positions, slot, &exact);
    if (corrected < 0)
        return error_system(error, corrected, "read %s", POSITION_FILE_NAME);
    struct group_cursor *cursor = group_cursor_create(topic, group);
    if (!cursor)
        return group_cursor_no_memory(topic, error);
    /*
     * A cursor never points past durable entries, so only damage can leave it beyond the topic's end. It is moved back
     * to the end, because new entries get the lost sequences again, and the group would skip them. A cursor before the
     * topic's first entry stays there until it is settled, which counts the entries that it has missed.
     */
    uint64_t sequence = min_u64(record->sequence, topic->writer.next_sequence);
    bool has_records = !lost && record->epoch != 0;
    if (has_records)
        cursor->checkpoint.stream =
            queue_stream_open(&groups->queue, (struct queue_key){topic->id, group->id, record->epoch}, sequence);
    if ((has_records && !cursor->checkpoint.stream) || !group_table_add_cursor(groups, &cursor->link)) {
        group_cursor_release(cursor);
        return group_cursor_no_memory(topic, error);
    }
    cursor->has_slot = true;
    cursor->slot = slot;
    cursor->checkpoint.generation = cursor->checkpoint.highest_generation = record->generation;
    DL_APPEND(topic->cursors, cursor);
    atomic_store(&cursor->lost, lost);
    group_cursor_set_exists_locked(cursor, false);
    if (lost)
        return WALRUS_OK;
    cursor->reservation.is_stored = corrected > 0;
    cursor->opened_first = topic->first.sequence;
    cursor->checkpoint.durable_offset = record->offset;
    cursor->checkpoint.checkpointed_ns = record->time_ns;
    atomic_store(&cursor->checkpoint.has_worker_mark, record->has_workers);
    cursor->claims.position.sequence = sequence;
    cursor->claims.position.offset = sequence == record->sequence ? record->offset : 0;
    atomic_store(&cursor->durable_sequence, sequence);
    group_cursor_set_exists_locked(cursor, true);
    if (cursor_has_limits(cursor))
        limits_note_restored(cursor);
    return WALRUS_OK;
}

/* ---- deletion ---- */

struct group_cursor *cursors_find(struct walrus_topic *topic, const struct group *group)
{
    pthread_mutex_lock(&topic->lock);
    struct group_cursor *cursor = find_locked(topic, group);
    if (cursor)
        group_cursor_acquire(cursor);
    pthread_mutex_unlock(&topic->lock);
    return cursor;
}

static enum walrus_code forget(struct walrus_topic *topic, void *group, struct walrus_error *error)
{
    (void)error;
    struct group_cursor *cursor = cursors_find(topic, group);
    if (!cursor)
        return WALRUS_OK;
    pthread_mutex_lock(&cursor->lock);
    checkpoint_await_locked(cursor);
    atomic_store(&cursor->exists, false);
    outstanding_clear(&cursor->claims.outstanding);
    queue_state_forget_locked(cursor);
    cursor_worker_note_lease(cursor, NO_LEASE);
    free_slot_locked(cursor);
    group_cursor_set_exists_locked(cursor, false);
    pthread_mutex_unlock(&cursor->lock);
    (void)worker_mark_clear(cursor);
    retention_note_progress(topic);
    topic_wake(topic);
    drop_if_unused(topic, cursor);
    group_cursor_release(cursor);
    return WALRUS_OK;
}

enum walrus_code cursors_delete_group(struct walrus_log *log, const char *name, struct walrus_error *error)
{
    struct group *group = NULL;
    enum walrus_code code = brokers_check_group_free(log, name, error);
    if (code == WALRUS_OK)
        code = groups_delete(log, name, &group, error);
    if (code != WALRUS_OK)
        return code;
    /* Cursors on topics that are themselves deleted, and kept by open handles only, go with those. */
    code = topic_table_each(&log->names, forget, group, error);
    janitor_note_all(&log->janitor); /* it may have been the last that was not used */
    group_release(group);
    return error_prefix(error, code, "delete group '%s'", name);
}

static enum walrus_code check_unused(struct walrus_topic *topic, const struct group_cursor *cursor,
                                     struct walrus_error *error)
{
    pthread_mutex_lock(&topic->lock);
    bool used = cursor->handle_count > 0;
    pthread_mutex_unlock(&topic->lock);
    return used ? error_set(error, WALRUS_E_BUSY, 0,
                            "the cursor of group '%s' on '%s' is in use; stop its consumers first", cursor->group->name,
                            topic->name)
                : WALRUS_OK;
}

static enum walrus_code delete_existing(struct walrus_topic *topic, struct group_cursor *cursor, bool *existed,
                                        struct walrus_error *error)
{
    pthread_mutex_lock(&cursor->lock);
    checkpoint_await_locked(cursor);
    /* Checked again under the lock: a consumer may have opened the cursor and read through it since the first check. */
    enum walrus_code code = check_unused(topic, cursor, error);
    *existed = group_cursor_is_there(cursor);
    if (*existed && code == WALRUS_OK)
        code = checkpoint_erase_locked(cursor, error);
    if (*existed && code == WALRUS_OK) {
        /* For a handle that was opened meanwhile. */
        outstanding_clear(&cursor->claims.outstanding);
        cursor->claims.position = (struct walrus_position){0};
        successes_forget(&cursor->successes, 0);
        queue_state_forget_locked(cursor);
        offset_notes_drop_stale_locked(cursor);
        cursor->settled_first = 0;
        cursor->overtaken_entries = 0;
        cursor->checkpoint.durable_block = 0;
        cursor->ahead_next = cursor->ahead.count = 0;
        retention_note_progress(topic);
    }
    pthread_mutex_unlock(&cursor->lock);
    return code;
}

enum walrus_code cursors_delete(struct walrus_topic *topic, const char *name, struct walrus_error *error)
{
    struct group *group = group_table_find(log_groups(topic->log), name);
    if (!group)
        return group_not_found(name, error);
    struct group_cursor *cursor = cursors_find(topic, group);
    group_release(group);
    bool existed = false;
    /* At once, and not when the reader is done. */
    enum walrus_code code = cursor ? check_unused(topic, cursor, error) : WALRUS_OK;
    if (cursor && code == WALRUS_OK && group_cursor_is_there(cursor))
        group_note_stood(topic->log, cursor->group);
    if (cursor && code == WALRUS_OK)
        code = delete_existing(topic, cursor, &existed, error);
    if (code == WALRUS_OK && existed && worker_mark_clear(cursor))
        (void)notes_sync(&topic->log->notes, NULL); /* the next sync tries again */
    if (code == WALRUS_OK && existed)
        janitor_note_all(&topic->log->janitor); /* it may have held other partitions back */
    if (code == WALRUS_OK && !existed)
        code = error_set(error, WALRUS_E_NOT_FOUND, 0, "group '%s' has no cursor on '%s'", name, topic->name);
    if (cursor) {
        drop_if_unused(topic, cursor);
        group_cursor_release(cursor);
    }
    return code;
}

/* ---- limits ---- */

struct limits_change {
    struct group *group;
    bool had_rate;
};

static enum walrus_code follow_limits(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    const struct limits_change *change = context;
    struct group_cursor *cursor = cursors_find(topic, change->group);
    (void)error;
    if (!cursor)
        return WALRUS_OK;
    pthread_mutex_lock(&cursor->lock);
    if (!group_is_of_queue(cursor->group, topic))
        limits_follow_change_locked(cursor, change->had_rate);
    group_cursor_unlock(cursor);
    group_cursor_release(cursor);
    return WALRUS_OK;
}

enum walrus_code cursors_follow_limits(struct walrus_log *log, struct group *group, bool had_rate,
                                       struct walrus_error *error)
{
    return topic_table_each(&log->names, follow_limits, &(struct limits_change){group, had_rate}, error);
}

/* ---- all of a topic ---- */

struct group_cursor **cursors_snapshot(struct walrus_topic *topic, size_t *count)
{
    struct group_cursor **cursors = NULL;
    pthread_mutex_lock(&topic->lock);
    *count = 0;
    for (struct group_cursor *cursor = topic->cursors; cursor; cursor = cursor->next)
        (*count)++;
    cursors = calloc(*count + 1, sizeof(struct group_cursor *));
    *count = 0;
    for (struct group_cursor *cursor = topic->cursors; cursors && cursor; cursor = cursor->next) {
        if (!group_cursor_is_there(cursor) || atomic_load(&cursor->group->deleted))
            continue;
        group_cursor_acquire(cursor);
        cursors[(*count)++] = cursor;
    }
    pthread_mutex_unlock(&topic->lock);
    return cursors;
}

void cursors_note_stood(struct walrus_topic *topic)
{
    size_t count;
    struct group_cursor **cursors = cursors_snapshot(topic, &count);
    for (size_t i = 0; cursors && i < count; i++) {
        group_note_stood(topic->log, cursors[i]->group);
        group_cursor_release(cursors[i]);
    }
    free(cursors);
}

enum walrus_code cursors_persist(struct walrus_topic *topic, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (struct group_cursor *cursor = topic->cursors; cursor; cursor = cursor->next) {
        struct walrus_error own; /* a full disk fills it without a failure */
        pthread_mutex_lock(&cursor->lock);
        enum walrus_code one = checkpoint_low_locked(cursor, &own);
        if (one == WALRUS_OK)
            one = queue_state_save_all_locked(cursor, &own);
        if (one == WALRUS_OK && !limits_save_window_locked(cursor))
            one = group_cursor_no_memory(topic, &own);
        pthread_mutex_unlock(&cursor->lock);
        if (code == WALRUS_OK && one != WALRUS_OK && error)
            *error = own;
        code = code == WALRUS_OK ? one : code;
    }
    return code;
}

static enum walrus_code save_finished(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    (void)context;
    size_t count = 0;
    struct group_cursor **cursors = cursors_snapshot(topic, &count);
    for (size_t i = 0; cursors && i < count; i++) {
        pthread_mutex_lock(&cursors[i]->lock);
        (void)queue_state_save_finished_locked(cursors[i], error); /* the other cursors may still succeed */
        pthread_mutex_unlock(&cursors[i]->lock);
        group_cursor_release(cursors[i]);
    }
    free(cursors);
    return WALRUS_OK;
}

void cursors_save_finished(struct walrus_log *log)
{
    if (log->read_only_errno == 0)
        (void)topic_table_each(&log->names, save_finished, NULL, &(struct walrus_error){0});
}

static enum walrus_code store_progress(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    (void)context;
    (void)error;
    size_t count = 0;
    struct group_cursor **cursors = cursors_snapshot(topic, &count);
    for (size_t i = 0; cursors && i < count; i++) {
        pthread_mutex_lock(&cursors[i]->lock);
        checkpoint_for_room_locked(cursors[i]);
        pthread_mutex_unlock(&cursors[i]->lock);
        group_cursor_release(cursors[i]);
    }
    free(cursors);
    return WALRUS_OK;
}

/* A thread that finds the flag cleared must not go on before the thread that has cleared it has stored the cursors. */
void cursors_store_progress(struct walrus_log *log)
{
    pthread_mutex_lock(&log->room.cursors_lock);
    if (atomic_exchange(&log->room.cursors_lag, false))
        (void)topic_table_each(&log->names, store_progress, NULL, NULL);
    pthread_mutex_unlock(&log->room.cursors_lock);
}

static enum walrus_code look_again(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    (void)context;
    (void)error;
    retention_note_progress(topic);
    return WALRUS_OK;
}

enum walrus_code cursors_forget_damaged(struct walrus_log *log, uint64_t *forgotten, struct walrus_error *error)
{
    enum walrus_code code = cursor_file_forget_unowned(&log->cursors, forgotten, error);
    return code == WALRUS_OK && *forgotten > 0 ? topic_table_each(&log->names, look_again, NULL, error) : code;
}
