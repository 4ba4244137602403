#include "store/consume/dead_letter.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/error.h"
#include "store/consume/acknowledge.h"
#include "store/consume/checkpoint.h"
#include "store/consume/letter_readers.h"
#include "store/consume/queue_state.h"
#include "store/files/sabotage.h"
#include "store/state/log_state.h"
#include "store/read/read.h"
#include "store/topic/topic_table.h"
#include "store/write/append.h"

#define POSTPONE_NS UINT64_C(1000000000)

static const struct walrus_read_limits one_entry = {.max_entries = 1};

/* ---- moving ---- */

struct move {
    struct queue_file *file;
    const struct queue_stream *stream;
    struct queue_move record;
    struct dead_letter_origin origin;
    bool announced;
    uint64_t place;
};

/*
 * A move changes two files. This record is durable before the copy is written, and says where the copy will be. After a
 * crash, the open looks there to tell whether the entry has moved or must stay in the queue.
 */
static enum walrus_code announce(uint64_t sequence, uint64_t time_ns, void *context, struct walrus_error *error)
{
    struct move *move = context;
    move->record.target_sequence = sequence;
    move->record.target_time_ns = time_ns + SABOTAGED(move_unannounced);
    enum walrus_code code = queue_file_begin_move(move->file, move->stream, &move->record, &move->place, error);
    move->announced = code == WALRUS_OK;
    return code;
}

static enum walrus_code append_copy(struct move *move, struct walrus_topic *source, const struct letter_target *to,
                                    const struct walrus_entry *entry, struct walrus_error *error)
{
    struct walrus_topic *target = to->topic;
    move->record = (struct queue_move){
        .sequence = entry->sequence, .target_id = target->id, .payload_crc = crc32c(0, entry->data, entry->length)};
    struct walrus_slice metadata = metadata_before(entry->data);
    uint8_t *labeled = NULL;
    if (to->forward_to || !target->log->is_replica || atomic_load(&target->log->replica_labels_dead_letters)) {
        labeled = malloc(WALRUS_METADATA_BUFFER_BYTES);
        if (!labeled)
            return error_system(error, -ENOMEM, "add the headers");
        metadata = (struct walrus_slice){labeled, metadata_of_dead_letter(metadata, &move->origin, labeled)};
    }
    if (to->forward_to && !dead_letter_wrap(source, to->forward_to, labeled, &metadata.length)) {
        free(labeled);
        return error_set(error, WALRUS_E_TOO_LARGE, 0, "its metadata is too large");
    }
    enum walrus_code code = topic_append_announced(target, (struct walrus_slice){entry->data, entry->length}, metadata,
                                                   announce, move, error);
    free(labeled);
    /* After a failed sync the copy may still appear, so the next open has to decide. */
    if (code == WALRUS_OK)
        queue_file_commit_move(move->file, move->stream, entry->sequence, move->place);
    else if (move->announced && !atomic_load(&target->refuses))
        queue_file_abandon_move(move->file);
    return code;
}

/* The move is durable already. This only lets retention and the lag follow. */
static void advance_slot_locked(struct walrus_cursor *handle)
{
    struct checkpoint_step step = {.consistency = cursor_consistency(handle)};
    for (bool again = true; again;) {
        step.before = step.after = group_cursor_low_locked(handle->shared);
        (void)checkpoint_step_locked(handle->shared, &step, &again, NULL);
    }
}

/* Gives up the lock for the append. On failure the entry passes to `fallback`. */
static enum walrus_code move_locked(struct walrus_cursor *handle, uint64_t sequence, const struct letter_target *target,
                                    const char *reason, const struct claim_terms *fallback, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    struct outstanding *set = &cursor->claims.outstanding;
    struct walrus_position position = {.sequence = sequence};
    struct walrus_entries entries = {0};
    enum walrus_code code = topic_read_entries(cursor->topic, &position, &one_entry, &entries, error);
    /* The move calls the entry finished, so the entry must be durable first; see ready_data() in queue_state.c. */
    if (code == WALRUS_OK)
        code = checkpoint_ready_data(cursor, sequence + 1, error);
    if (code == WALRUS_OK)
        code = queue_state_begin_locked(cursor, error);
    /* An earlier job of the key may be finished only in memory: by a plain read, or before the group was ordered. */
    if (code == WALRUS_OK && group_is_ordered(cursor->group))
        code = queue_state_save_pending_locked(cursor, error);
    if (code == WALRUS_OK && !outstanding_cut(set, sequence, sequence + 1))
        code = group_cursor_no_memory(cursor->topic, error);
    if (code == WALRUS_OK) {
        struct move move = {.file = &log_groups(cursor->topic->log)->queue, .stream = cursor->checkpoint.stream};
        move.origin = (struct dead_letter_origin){.topic = cursor->topic->name,
                                                  .group = cursor->group->name,
                                                  .sequence = sequence,
                                                  .deliveries = outstanding_from(set, sequence)->deliveries,
                                                  .reason = reason};
        struct holder mover = {0};
        struct claim_terms moving = {&mover, NO_LEASE, .taken_ns = group_cursor_clock_ns(cursor->topic->log)};
        outstanding_pass(set, sequence, sequence + 1, &moving);
        cursor->checkpoint.moves++;
        group_cursor_unlock(cursor);
        code = append_copy(&move, cursor->topic, target, &entries.items[0], error);
        pthread_mutex_lock(&cursor->lock);
        cursor->checkpoint.moves--;
        pthread_cond_broadcast(&cursor->checkpoint.ended);
        if (code == WALRUS_OK) {
            outstanding_remove(set, sequence, sequence + 1);
            cursor->queue.dead_letters++;
            cursor->queue.totals_changed = true;
        } else {
            outstanding_pass(set, sequence, sequence + 1, fallback);
        }
        cursor_worker_note_leases(cursor);
    }
    if (code == WALRUS_OK)
        advance_slot_locked(handle);
    walrus_entries_free(&entries);
    return error_prefix(error, code, "move entry %" PRIu64 " of '%s' to the dead-letter topic '%s'", sequence,
                        cursor->topic->name, target->forward_to ? target->forward_to : target->topic->name);
}

/* Waits, perhaps without the lock, until a move can start. */
static enum walrus_code prepare_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    while (!queue_state_ready_locked(cursor))
        ;
    group_cursor_expire_locked(cursor);
    group_cursor_settle_locked(cursor);
    return group_cursor_check_locked(cursor, error);
}

static bool find_exhausted_locked(const struct group_cursor *cursor, const struct exhausted_jobs *jobs,
                                  uint64_t *sequence)
{
    const struct outstanding_range *range;
    for (uint64_t at = jobs->first; at < jobs->end; at = range->end) {
        range = outstanding_from(&cursor->claims.outstanding, at);
        if (!range || range->first >= jobs->end)
            break;
        if (range->available && range->deliveries >= jobs->max_deliveries) {
            *sequence = max_u64(range->first, at);
            return true;
        }
    }
    return false;
}

bool dead_letter_is_due(struct walrus_cursor *handle, const struct exhausted_jobs *jobs)
{
    uint64_t sequence;
    pthread_mutex_lock(&handle->shared->lock);
    group_cursor_settle_locked(handle->shared);
    bool due = find_exhausted_locked(handle->shared, jobs, &sequence);
    pthread_mutex_unlock(&handle->shared->lock);
    return due;
}

enum walrus_code dead_letter_move_exhausted(struct walrus_cursor *handle, const struct exhausted_jobs *jobs,
                                            const struct letter_target *target, uint64_t *moved,
                                            struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    struct exhausted_jobs rest = *jobs;
    enum walrus_code code;
    pthread_mutex_lock(&cursor->lock);
    while ((code = prepare_locked(cursor, error)) == WALRUS_OK && find_exhausted_locked(cursor, &rest, &rest.first)) {
        code = move_locked(handle, rest.first, target, "max-deliveries", &CLAIM_NONE, error);
        if (code != WALRUS_OK)
            break;
        (*moved)++;
    }
    group_cursor_unlock(cursor);
    return code;
}

void dead_letter_postpone(struct walrus_cursor *handle, uint32_t max_deliveries)
{
    struct group_cursor *cursor = handle->shared;
    struct outstanding *set = &cursor->claims.outstanding;
    struct exhausted_jobs rest = {0, UINT64_MAX, max_deliveries};
    pthread_mutex_lock(&cursor->lock);
    const struct claim_terms delayed = {.lease_end_ns = group_cursor_clock_ns(cursor->topic->log) + POSTPONE_NS};
    while (find_exhausted_locked(cursor, &rest, &rest.first)) {
        uint64_t end = outstanding_from(set, rest.first)->end;
        outstanding_pass(set, rest.first, end, &delayed);
        rest.first = end;
    }
    cursor_worker_note_leases(cursor);
    group_cursor_unlock(cursor);
}

enum walrus_code dead_letter_move_held(struct walrus_cursor *handle, uint64_t sequence,
                                       const struct letter_target *target, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    pthread_mutex_lock(&cursor->lock);
    enum walrus_code code = prepare_locked(cursor, error);
    if (code == WALRUS_OK)
        code = cursor_check_held_locked(handle, sequence, 1, error);
    if (code == WALRUS_OK) {
        const struct outstanding_range *range = outstanding_from(&cursor->claims.outstanding, sequence);
        struct claim_terms held = {.holder = &handle->holder,
                                   .lease_end_ns = range->available ? 1 : range->lease_end_ns, /* 1: long over */
                                   .taken_ns = range->taken_ns,
                                   .revocable = range->revocable};
        code = move_locked(handle, sequence, target, "rejected", &held, error);
    }
    group_cursor_unlock(cursor);
    return code;
}

/* ---- recovery ---- */

struct search {
    const struct queue_move *move;
    bool found;
};

static enum walrus_code search_topic(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct search *search = context;
    const struct queue_move *move = search->move;
    struct walrus_position position = {.sequence = move->target_sequence};
    struct walrus_entries entries = {0};
    if (topic->id != move->target_id)
        return WALRUS_OK;
    enum walrus_code code = topic_read_entries(topic, &position, &one_entry, &entries, error);
    const struct walrus_entry *copy = code == WALRUS_OK && entries.count > 0 ? &entries.items[0] : NULL;
    /* If the crash lost the copy, another entry may have its sequence. The time and the checksum tell them apart. */
    search->found = copy && copy->sequence == move->target_sequence && copy->time_ns == move->target_time_ns &&
                    crc32c(0, copy->data, copy->length) == move->payload_crc;
    walrus_entries_free(&entries);
    /* Without proof of the copy the entry stays in the queue. */
    return code == WALRUS_E_RANGE || code == WALRUS_E_DAMAGED ? WALRUS_OK : code;
}

enum walrus_code dead_letter_find_copy(struct walrus_log *log, const struct queue_move *move, bool *found,
                                       struct walrus_error *error)
{
    struct search search = {.move = move};
    enum walrus_code code = topic_table_each(&log->names, search_topic, &search, error);
    *found = search.found;
    return code;
}
