#include "store/consume/successor.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "store/consume/checkpoint.h"
#include "store/consume/cursor_table.h"
#include "store/consume/worker_mark.h"
#include "store/topic/former_names.h"

struct given_cursor {
    struct walrus_cursor *handle; /* NULL: its slot was not written */
    struct checkpoint_write write;
    bool has_workers;
};

static enum walrus_code begin_cursor(struct walrus_topic *topic, struct group *group, struct given_cursor *given,
                                     struct walrus_error *error)
{
    struct walrus_cursor *handle = NULL;
    enum walrus_code code = group_cursor_enter(topic, group, &handle, error);
    if (code == WALRUS_OK) {
        pthread_mutex_lock(&handle->shared->lock);
        code = checkpoint_begin_locked(handle->shared, (struct cursor_place){0}, &given->write, error);
        pthread_mutex_unlock(&handle->shared->lock);
    }
    if (code == WALRUS_OK)
        given->handle = handle;
    else if (handle)
        group_cursor_leave(handle);
    return atomic_load(&group->deleted) ? WALRUS_OK : code;
}

enum walrus_code successor_give_cursors(struct walrus_topic *topic, struct walrus_topic *predecessor,
                                        struct walrus_error *error)
{
    size_t count = 0;
    struct group_cursor **models = cursors_snapshot(predecessor, &count);
    if (!models)
        return group_cursor_no_memory(topic, error);
    struct given_cursor *given = calloc(count + 1, sizeof(*given));
    enum walrus_code code = given ? WALRUS_OK : group_cursor_no_memory(topic, error);
    for (size_t i = 0; i < count; i++) {
        if (given && code == WALRUS_OK)
            code = begin_cursor(topic, models[i]->group, &given[i], error);
        if (given)
            given[i].has_workers = worker_mark_is_set(models[i]);
        group_cursor_release(models[i]);
    }
    for (size_t i = 0; given && i < count; i++) {
        if (!given[i].handle)
            continue;
        struct group_cursor *cursor = given[i].handle->shared;
        if (code == WALRUS_OK && !topic->log->is_replica) /* the first sync serves all */
            code = cursor_file_wait(&topic->log->cursors, given[i].write.ticket, error);
        pthread_mutex_lock(&cursor->lock);
        checkpoint_end_locked(cursor, &given[i].write, code == WALRUS_OK);
        pthread_mutex_unlock(&cursor->lock);
        if (code == WALRUS_OK && given[i].has_workers)
            code = worker_mark_set(cursor, true, error);
        group_cursor_leave(given[i].handle);
    }
    free(given);
    free((void *)models);
    return code;
}

/* A replica closes the handles of a topic that is deleted for good. */
static struct unread unread_of(struct group_cursor *cursor, uint32_t closing_handles)
{
    struct walrus_topic *topic = cursor->topic;
    struct topic_view view;
    pthread_mutex_lock(&cursor->lock);
    group_cursor_settle_locked(cursor);
    topic_view(topic, &view);
    const uint64_t position = min_u64(cursor->claims.position.sequence, view.end_sequence);
    struct unread unread = {.group_id = cursor->group->id};
    unread.entry_count = view.end_sequence - position -
                         gaps_entries_between(&topic->gaps, position, view.end_sequence) +
                         outstanding_count(&cursor->claims.outstanding, view.first_sequence, position);
    pthread_mutex_unlock(&cursor->lock);
    pthread_mutex_lock(&topic->lock);
    unread.is_open = cursor->handle_count > closing_handles && !topic->log->is_replica;
    pthread_mutex_unlock(&topic->lock);
    return unread;
}

enum walrus_code successor_record_losses(struct walrus_topic *topic, struct walrus_error *error)
{
    if (!atomic_load(&topic->has_turns))
        return WALRUS_OK;
    size_t count = 0;
    struct group_cursor **cursors = cursors_snapshot(topic, &count);
    if (!cursors)
        return group_cursor_no_memory(topic, error);
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; i < count; i++) {
        const struct unread unread = unread_of(cursors[i], 0);
        pthread_mutex_lock(&topic->log->names.lock);
        if (code == WALRUS_OK && unread.entry_count > 0)
            code = former_names_add_loss_locked(topic, unread, error);
        pthread_mutex_unlock(&topic->log->names.lock);
        group_cursor_release(cursors[i]);
    }
    free((void *)cursors);
    return code;
}

void successor_note_close(struct group_cursor *cursor)
{
    struct walrus_log *log = cursor->topic->log;
    if (log->is_replica || !atomic_load(&cursor->topic->deleted) || atomic_load(&log->names.loss_count) == 0)
        return;
    const struct unread unread = unread_of(cursor, 1);
    pthread_mutex_lock(&log->names.lock);
    former_names_correct_loss_locked(cursor->topic, unread);
    pthread_mutex_unlock(&log->names.lock);
}

uint64_t successor_count_lost(const struct group_cursor *cursor, bool takes)
{
    struct topic_table *table = &cursor->topic->log->names;
    if (atomic_load(&table->loss_count) == 0)
        return 0;
    pthread_mutex_lock(&table->lock);
    const uint64_t count = former_names_count_lost_locked(cursor->topic, cursor->group->id, takes);
    pthread_mutex_unlock(&table->lock);
    return count;
}
