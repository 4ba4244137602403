#include "store/consume/offsets.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/error.h"
#include "store/consume/checkpoint.h"
#include "store/consume/cursor.h"
#include "store/consume/cursor_move.h"
#include "store/consume/cursor_table.h"
#include "store/consume/kafka_brokers.h"
#include "store/consume/offset_notes.h"
#include "store/consume/queue_state.h"
#include "store/consume/unsaved.h"
#include "store/read/seek.h"
#include "store/state/log_state.h"
#include "store/topic/topic_table.h"

/* False without memory. The entries that a repair has given up only look finished. */
static bool count_repeats_locked(const struct group_cursor *cursor, uint64_t low, uint64_t *repeats)
{
    struct queue_records done = {0};
    claims_list_done(&cursor->claims, low, UINT64_MAX, &done);
    *repeats = 0;
    for (size_t i = 0; i < done.count; i++) {
        uint64_t first = done.items[i].range.first;
        uint64_t end = done.items[i].range.end;
        *repeats += end - first - gaps_entries_between(&cursor->topic->gaps, first, end);
    }
    bool has_all = !done.failed;
    queue_records_free(&done);
    return has_all;
}

static enum walrus_code find_locked(struct group_cursor *cursor, struct walrus_offset *offset, uint64_t *repeats,
                                    struct walrus_error *error)
{
    uint64_t low = offset_notes_sequence_locked(cursor);
    if (low == NO_SEQUENCE)
        return error_set(error, WALRUS_E_NOT_FOUND, 0, "group '%s' has no cursor on '%s'", cursor->group->name,
                         cursor->topic->name);
    /* A commit resets the count of missed entries, so the count is the distance that retention has moved the cursor. */
    bool is_overtaken = repeats && low == atomic_load(&cursor->settled_first);
    offset_notes_read_locked(cursor, low, is_overtaken ? min_u64(atomic_load(&cursor->queue.missed), low) : 0, offset);
    if (repeats && !count_repeats_locked(cursor, low, repeats))
        return group_cursor_no_memory(cursor->topic, error);
    return WALRUS_OK;
}

enum walrus_code offsets_find(struct walrus_topic *topic, const char *name, struct walrus_offset *offset,
                              uint64_t *repeats, struct walrus_error *error)
{
    struct group *group = group_table_find(log_groups(topic->log), name);
    if (!group)
        return group_not_found(name, error);
    struct group_cursor *cursor = cursors_find(topic, group);
    group_release(group);
    if (!cursor)
        return error_set(error, WALRUS_E_NOT_FOUND, 0, "group '%s' has no cursor on '%s'", name, topic->name);
    pthread_mutex_lock(&cursor->lock);
    checkpoint_await_locked(cursor);
    enum walrus_code code = find_locked(cursor, offset, repeats, error);
    pthread_mutex_unlock(&cursor->lock);
    group_cursor_release(cursor);
    return code;
}

/* ---- committing ---- */

/* The commit for one topic. */
struct move {
    const struct walrus_commit *commit;
    struct walrus_cursor *handle;
    struct walrus_position to;
    uint64_t sequence; /* of the cursor after the commit; a negative offset may leave it elsewhere than `to` */
    bool is_needed;
    bool is_under_way;
    bool is_cancelled;
    struct offset_note_change note;
    struct checkpoint_write write;
};

struct committing {
    struct walrus_log *log;
    struct group *group;
    struct move *moves;
    size_t count;
    unsigned flags;
    bool keeps_more;
    bool needs_notes; /* the result would be wrong without the changes of the notes */
    bool has_cancelled;
    enum walrus_code sync_code; /* of the notes */
    struct walrus_error sync_error;
};

/* By topic, and the last commit of a topic first. */
static int by_topic(const void *left, const void *right)
{
    const struct walrus_commit *a = ((const struct move *)left)->commit;
    const struct walrus_commit *b = ((const struct move *)right)->commit;
    if (a->topic->id != b->topic->id)
        return a->topic->id < b->topic->id ? -1 : 1;
    return (a < b) - (a > b);
}

static void list_moves(struct committing *committing, const struct walrus_commit *commits, size_t count)
{
    struct move *moves = committing->moves;
    for (size_t i = 0; i < count; i++)
        moves[i].commit = &commits[i];
    qsort(moves, count, sizeof(*moves), by_topic);
    for (size_t i = 0; i < count; i++) {
        if (committing->count == 0 || moves[i].commit->topic != moves[committing->count - 1].commit->topic)
            moves[committing->count++].commit = moves[i].commit;
    }
}

static enum walrus_code aim(struct move *move, struct walrus_error *error)
{
    struct walrus_topic *topic = move->commit->topic;
    uint64_t wanted = move->commit->offset > 0 ? (uint64_t)move->commit->offset : 0;
    enum walrus_code code;
    do {
        pthread_mutex_lock(&topic->lock);
        uint64_t first = max_u64(topic->first.sequence, topic->first.planned);
        uint64_t sequence = min_u64(max_u64(wanted, first), topic->visible.sequence);
        pthread_mutex_unlock(&topic->lock);
        code = topic_seek_sequence(topic, sequence, &move->to, error);
        if (sequence >= atomic_load(&topic->first.sequence))
            break;
    } while (code == WALRUS_E_RANGE);
    return code;
}

/* Whether setting the cursor from `present` to `sequence` would change nothing. */
static bool is_already_at_locked(struct group_cursor *cursor, uint64_t present, uint64_t sequence)
{
    return !cursor->topic->log->is_replica && sequence == present && !cursor->reservation.is_stored &&
           present == atomic_load(&cursor->durable_sequence) && queue_state_is_blank_locked(cursor);
}

static enum walrus_code prepare(struct committing *committing, struct move *move, struct walrus_error *error)
{
    enum walrus_code code = group_cursor_enter(move->commit->topic, committing->group, &move->handle, error);
    if (code == WALRUS_OK)
        code = aim(move, error);
    if (code != WALRUS_OK)
        return code;
    struct group_cursor *cursor = move->handle->shared;
    pthread_mutex_lock(&cursor->lock);
    checkpoint_await_locked(cursor);
    uint64_t present = offset_notes_sequence_locked(cursor);
    bool stays =
        move->commit->offset < 0 && (committing->flags & WALRUS_COMMIT_NEGATIVE_STAYS) != 0 && present != NO_SEQUENCE;
    uint64_t sequence = stays ? present : move->to.sequence;
    move->sequence = sequence;
    committing->keeps_more |= sequence < present;
    move->is_needed = !stays && !is_already_at_locked(cursor, present, sequence);
    code = offset_notes_put_locked(cursor, move->commit, sequence, &move->note, error);
    committing->needs_notes |= move->note.is_made;
    pthread_mutex_unlock(&cursor->lock);
    return code;
}

/* Writes the slot without a sync. A cursor with the state of a work queue takes the longer way of a set. */
static enum walrus_code try_move(struct move *move, struct walrus_error *error)
{
    struct group_cursor *cursor = move->handle->shared;
    enum walrus_code code = WALRUS_OK;
    pthread_mutex_lock(&cursor->lock);
    checkpoint_await_locked(cursor);
    bool is_plain = !cursor->topic->log->is_replica && queue_state_is_blank_locked(cursor);
    if (is_plain) {
        const struct cursor_place place = {move->to.sequence, move->to.offset};
        code = checkpoint_begin_locked(cursor, place, &move->write, error);
        move->is_under_way = code == WALRUS_OK;
    }
    pthread_mutex_unlock(&cursor->lock);
    return is_plain ? code : cursor_set(move->handle, move->to.sequence, true, error);
}

/* If retention overtakes the target, the cursor goes to the first entry, and the note no longer counts. */
static enum walrus_code begin_move(struct move *move, struct walrus_error *error)
{
    for (;;) {
        uint64_t before = move->to.sequence;
        enum walrus_code code = try_move(move, error);
        if (code != WALRUS_E_RANGE || aim(move, NULL) != WALRUS_OK || move->to.sequence == before)
            return code;
    }
}

/* After a failure the next open may find the cursor at either place, so both notes stay. */
static void end_move(struct move *move, bool is_durable, bool has_failed)
{
    struct group_cursor *cursor = move->handle->shared;
    pthread_mutex_lock(&cursor->lock);
    if (move->is_under_way)
        checkpoint_end_locked(cursor, &move->write, is_durable);
    if (move->is_under_way && is_durable)
        cursor_take_position_locked(cursor, &move->to);
    if (!has_failed)
        offset_notes_drop_stale_locked(cursor);
    pthread_mutex_unlock(&cursor->lock);
    group_cursor_leave(move->handle);
}

/*
 * After a failed sync, cancels each commit for whose position the next open would find a note with another offset,
 * because a consumer could then skip entries. The file may still have notes that are long gone from memory.
 */
static enum walrus_code cancel_unsafe_moves(struct committing *committing, struct walrus_error *error)
{
    struct notes stored;
    enum walrus_code code = offset_notes_load_stored(committing->log, &stored, error);
    for (size_t i = 0; i < committing->count; i++) {
        struct move *move = &committing->moves[i];
        struct group_cursor *cursor = move->handle->shared;
        if (code == WALRUS_OK && !move->note.outdates_offset &&
            !offset_notes_contradict(&stored, cursor, move->sequence, move->commit->offset))
            continue;
        pthread_mutex_lock(&cursor->lock);
        offset_notes_undo_locked(cursor, &move->note);
        pthread_mutex_unlock(&cursor->lock);
        move->is_needed = false;
        move->is_cancelled = true;
        committing->has_cancelled = true;
    }
    notes_fini(&stored);
    return code;
}

/*
 * The notes that the commit needs are durable before any cursor moves. Otherwise a crash could keep a new position
 * without its text or offset. But on a full disk the cursors must move, because that may free entries. Their notes stay
 * in memory until a later sync or the janitor finds space.
 */
static enum walrus_code sync_notes(struct committing *committing, struct walrus_error *error)
{
    enum walrus_code code = notes_sync(&committing->log->notes, &committing->sync_error);
    committing->sync_code = code;
    if (code == WALRUS_OK)
        return WALRUS_OK;
    if (code == WALRUS_E_NO_SPACE)
        unsaved_note(committing->log);
    else if (committing->needs_notes)
        return error_pass(error, code, &committing->sync_error);
    return cancel_unsafe_moves(committing, error);
}

/* A pipe that has failed commits only a text. That must not make its group Kafka's, which would forbid a rotation. */
static bool counts_as_use(const struct committing *committing)
{
    for (size_t i = 0; i < committing->count; i++) {
        if (committing->moves[i].commit->offset >= 0)
            return true;
    }
    return committing->count == 0 || committing->group->is_temporary;
}

static enum walrus_code move_all(struct committing *committing, struct walrus_error *error)
{
    struct walrus_log *log = committing->log;
    struct move *moves = committing->moves;
    enum walrus_code code = WALRUS_OK;
    uint64_t ticket = 0;
    for (size_t i = 0; code == WALRUS_OK && i < committing->count; i++)
        code = prepare(committing, &moves[i], error);
    if (code == WALRUS_OK) {
        if (counts_as_use(committing))
            brokers_note_commit(log, committing->group);
        code = sync_notes(committing, error);
    }
    for (size_t i = 0; code == WALRUS_OK && i < committing->count; i++) {
        code = moves[i].is_needed ? begin_move(&moves[i], error) : WALRUS_OK;
        ticket = moves[i].is_under_way ? moves[i].write.ticket : ticket;
    }
    enum walrus_code waited = WALRUS_OK;
    if (ticket != 0)
        waited = cursor_file_wait(&log->cursors, ticket, code == WALRUS_OK ? error : NULL);
    for (size_t i = 0; i < committing->count && moves[i].handle; i++)
        end_move(&moves[i], waited == WALRUS_OK, code != WALRUS_OK || waited != WALRUS_OK || moves[i].is_cancelled);
    if (code == WALRUS_OK)
        code = waited;
    if (code == WALRUS_OK && committing->has_cancelled)
        return error_pass(error, committing->sync_code, &committing->sync_error);
    return code;
}

/* An open counts its handle and then looks at is_committing, so one of the two sees the other. */
static enum walrus_code commit_alone(struct committing *committing, struct walrus_error *error)
{
    struct group *group = committing->group;
    pthread_mutex_lock(&group->commit_lock);
    atomic_store(&group->is_committing, true);
    bool is_reserved = brokers_check_group_free(committing->log, group->name, NULL) != WALRUS_OK;
    enum walrus_code code = is_reserved ? WALRUS_OK : brokers_check_no_handles(group, error);
    if (code == WALRUS_OK)
        code = move_all(committing, error);
    atomic_store(&group->is_committing, false);
    pthread_mutex_unlock(&group->commit_lock);
    return code;
}

/* A group that another thread is creating exists, but cannot be found yet. */
static enum walrus_code find_or_create(struct committing *committing, const char *name, struct walrus_error *error)
{
    struct group_table *groups = log_groups(committing->log);
    struct walrus_error own;
    committing->group = group_table_find(groups, name);
    if (committing->group)
        return WALRUS_OK;
    pthread_mutex_lock(&groups->create_lock);
    enum walrus_code code = groups_create(committing->log, name, NULL, true, 0, &own);
    pthread_mutex_unlock(&groups->create_lock);
    if (code != WALRUS_OK && code != WALRUS_E_EXISTS)
        return error_pass(error, code, &own);
    committing->group = group_table_find(groups, name);
    return committing->group ? WALRUS_OK
                             : error_set(error, WALRUS_E_BUSY, 0, "the group is being created or deleted; try again");
}

enum walrus_code offsets_commit(struct walrus_log *log, const char *group, const struct walrus_commit *commits,
                                size_t count, unsigned flags, bool *keeps_more, struct walrus_error *error)
{
    struct committing committing = {.log = log, .flags = flags, .moves = calloc(count + 1, sizeof(struct move))};
    if (!committing.moves)
        return error_system(error, -ENOMEM, "commit offsets");
    list_moves(&committing, commits, count);
    enum walrus_code code = find_or_create(&committing, group, error);
    if (committing.group) {
        code = commit_alone(&committing, error);
        group_release(committing.group);
    }
    free(committing.moves);
    if (keeps_more)
        *keeps_more = committing.keeps_more;
    return error_prefix(error, code, "commit the offsets of group '%s'", group);
}

/* ---- expiry ---- */

struct expiring {
    struct walrus_log *log;
    uint32_t idle_ms;
    void (*deleted)(const char *group, void *context);
    void *context;
    enum walrus_code code;
    struct walrus_error *error;
};

static int expire_group(const struct walrus_group_info *info, void *context)
{
    struct expiring *expiring = context;
    struct group *group = group_table_find_id(log_groups(expiring->log), info->id);
    struct walrus_error own;
    if (!group)
        return 0;
    enum walrus_code code = WALRUS_E_BUSY;
    pthread_mutex_lock(&group->commit_lock);
    /* The lock keeps a commit from arriving between the check and the deletion, which would lose that commit. */
    if (brokers_group_is_idle(expiring->log, group, expiring->idle_ms))
        code = cursors_delete_group(expiring->log, info->name, &own);
    pthread_mutex_unlock(&group->commit_lock);
    group_release(group);
    if (code == WALRUS_OK && expiring->deleted)
        expiring->deleted(info->name, expiring->context);
    if (code != WALRUS_E_BUSY && code != WALRUS_E_NOT_FOUND)
        expiring->code = error_pass(expiring->error, code, &own);
    return expiring->code != WALRUS_OK;
}

struct id_list {
    uint64_t *ids;
    size_t count;
    size_t room;
};

static enum walrus_code collect_id(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct id_list *list = context;
    if (!ARRAY_RESERVE(&list->ids, &list->room, list->count + 1))
        return error_system(error, -ENOMEM, "free the offsets of deleted topics");
    list->ids[list->count++] = topic->id;
    return WALRUS_OK;
}

static int by_value(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) - (*(const uint64_t *)a < *(const uint64_t *)b);
}

static bool is_orphan(struct walrus_log *log, const struct id_list *topics, const struct note_key *key)
{
    struct group *group = group_table_find_id(log_groups(log), key->first);
    if (!group)
        return true;
    group_release(group);
    return key->kind != NOTE_GROUP_USED &&
           (topics->count == 0 || !bsearch(&key->second, topics->ids, topics->count, sizeof(*topics->ids), by_value));
}

/* The keys come first, so that the topic of each is in the list unless it is deleted. */
static enum walrus_code remove_orphans(struct walrus_log *log, enum note_kind kind, struct walrus_error *error)
{
    struct id_list topics = {0};
    size_t count = 0;
    struct note_key *keys = notes_keys(&log->notes, kind, &count);
    if (!keys)
        return error_system(error, -ENOMEM, "free the offsets of deleted groups");
    enum walrus_code code = count > 0 ? topic_table_each(&log->names, collect_id, &topics, error) : WALRUS_OK;
    if (topics.count > 0)
        qsort(topics.ids, topics.count, sizeof(*topics.ids), by_value);
    for (size_t i = 0; code == WALRUS_OK && i < count; i++) {
        if (is_orphan(log, &topics, &keys[i]))
            (void)notes_remove(&log->notes, keys[i]);
    }
    free(topics.ids);
    free(keys);
    return code;
}

enum walrus_code offsets_expire_groups(struct walrus_log *log, uint32_t idle_ms,
                                       void (*deleted)(const char *group, void *context), void *context,
                                       struct walrus_error *error)
{
    static const enum note_kind kinds[] = {NOTE_OFFSET, NOTE_OFFSET_TWIN, NOTE_GROUP_USED};
    struct expiring expiring = {log, idle_ms, deleted, context, WALRUS_OK, error};
    enum walrus_code code = groups_list(log, expire_group, &expiring, error);
    if (code == WALRUS_OK)
        code = expiring.code;
    for (size_t i = 0; code == WALRUS_OK && i < sizeof(kinds) / sizeof(kinds[0]); i++)
        code = remove_orphans(log, kinds[i], error);
    if (code == WALRUS_OK && !brokers_sweep(log))
        code = error_system(error, -ENOMEM, "end reservations");
    return code == WALRUS_OK ? notes_sync(&log->notes, error) : code;
}
