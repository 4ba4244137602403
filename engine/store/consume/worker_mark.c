#include "store/consume/worker_mark.h"

#include "store/consume/checkpoint.h"
#include "store/state/log_state.h"

static struct note_key key_of(const struct group_cursor *cursor)
{
    return (struct note_key){NOTE_WORKERS, cursor->group->id, cursor->topic->id};
}

/*
 * On a full disk each sync writes a new file, which draws on the ballast. Many cursors would use it up, and leave
 * nothing for the writes that free space. So no note is tried while the ballast is short.
 */
[[nodiscard]] static bool store_in_notes(const struct group_cursor *cursor)
{
    struct walrus_log *log = cursor->topic->log;
    if (!log->is_replica && io_lacks_room(ballast_fill(&log->room.ballast)))
        return false;
    if (notes_put(&log->notes, &(struct note){.key = key_of(cursor), .count = 1}, nullptr) == WALRUS_OK &&
        notes_sync(&log->notes, nullptr) == WALRUS_OK)
        return true;
    (void)notes_remove(&log->notes, key_of(cursor));
    return false;
}

/* An overwrite needs no space. If even that fails, no finished job could free any either. */
[[nodiscard]] static enum walrus_code store_in_slot_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    enum walrus_code code = checkpoint_write_back_locked(cursor, error);
    checkpoint_await_locked(cursor);
    if (code != WALRUS_OK || atomic_load(&cursor->checkpoint.has_worker_mark))
        return code;
    group_cursor_settle_locked(cursor);
    if (!atomic_load(&cursor->exists)) /* a slot's first write has no room for the mark */
        code = checkpoint_locked(cursor, group_cursor_low_locked(cursor), error);
    if (code != WALRUS_OK)
        return code;
    atomic_store(&cursor->checkpoint.has_worker_mark, true);
    code = checkpoint_locked(
        cursor, (struct cursor_place){atomic_load(&cursor->durable_sequence), cursor->checkpoint.durable_offset},
        error);
    atomic_store(&cursor->checkpoint.has_worker_mark, code == WALRUS_OK);
    return code;
}

enum walrus_code worker_mark_set(struct group_cursor *cursor, bool may_wait, struct walrus_error *error)
{
    struct walrus_log *log = cursor->topic->log;
    const unsigned first_level = cursor->group->id == DEFAULT_GROUP_ID ? 7 : 9;
    if (!(may_wait || log->is_replica) || !log_has_level(log, first_level) || worker_mark_is_set(cursor))
        return WALRUS_OK;
    /* A replica must not write a slot that the others leave alone. Its next take tries again. */
    if (store_in_notes(cursor) || log->is_replica)
        return WALRUS_OK;
    pthread_mutex_lock(&cursor->lock);
    const enum walrus_code code = store_in_slot_locked(cursor, error);
    group_cursor_unlock(cursor);
    return code;
}

bool worker_mark_is_set(const struct group_cursor *cursor)
{
    struct note note;
    return atomic_load(&cursor->checkpoint.has_worker_mark) ||
           notes_get(&cursor->topic->log->notes, key_of(cursor), &note, NULL);
}

bool worker_mark_has_jobs(const struct group_cursor *cursor)
{
    const struct group *group = cursor->group;
    if (!group_cursor_is_there(cursor) || atomic_load(&group->deleted) || atomic_load(&cursor_rules(cursor)->is_reader))
        return false;
    return group_is_of_queue(group, cursor->topic) || worker_mark_is_set(cursor) ||
           (group->id != DEFAULT_GROUP_ID && atomic_load(&group->has_queue_settings));
}

bool worker_mark_clear(struct group_cursor *cursor)
{
    struct notes *notes = &cursor->topic->log->notes;
    atomic_store(&cursor->checkpoint.has_worker_mark, false);
    const bool had_reader = notes_remove(notes, (struct note_key){NOTE_NONBLOCK, cursor->group->id, cursor->topic->id});
    return notes_remove(notes, key_of(cursor)) || had_reader;
}
