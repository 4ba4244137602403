#include "store/consume/checkpoint.h"

#include <inttypes.h>
#include <sched.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/probes.h"
#include "base/stamp.h"
#include "store/consume/unsaved.h"
#include "store/state/log_state.h"
#include "store/topic/retention_notes.h"
#include "store/files/must.h"
#include "store/files/sabotage.h"
#include "store/topic/sync.h"

/* With a shorter interval a checkpoint ahead of time would come with nearly every call. */
#define AHEAD_INTERVAL_MIN 64u
/* Where checkpoints take longer, who waits for one leaves the processor to others. */
#define LOOK_AGAIN_NS_MAX 300000u

static struct walrus_log *log_of(const struct group_cursor *cursor)
{
    return cursor->topic->log;
}

/* ---- one record ---- */

/* Larger than any before, and of the copy that is not the durable one. Of the first record there is one before it. */
static uint64_t next_generation(const struct group_cursor *cursor)
{
    uint64_t next = cursor->checkpoint.highest_generation + 1;
    if (cursor->checkpoint.generation == 0)
        return max_u64(next, 2);
    return next % 2 == cursor->checkpoint.generation % 2 ? next + 1 : next;
}

static struct cursor_record next_record(struct group_cursor *cursor, struct cursor_place place)
{
    cursor->reservation.end = 0; /* the position file does not name this record */
    cursor->checkpoint.highest_generation = next_generation(cursor);
    return (struct cursor_record){
        .topic_id = cursor->topic->id,
        .group_id = cursor->group->id,
        .generation = cursor->checkpoint.highest_generation,
        .sequence = place.sequence,
        .offset = place.offset,
        .time_ns = stamp_time_ns(),
        .epoch = queue_stream_epoch(cursor->checkpoint.stream),
        .has_workers = atomic_load(&cursor->checkpoint.has_worker_mark),
        .first = cursor->checkpoint.generation == 0,
    };
}

static bool has_durable_data(struct group_cursor *cursor, uint64_t sequence)
{
    return atomic_load(&cursor->topic->durable_sequence) >= sequence || log_of(cursor)->is_replica ||
           SABOTAGED(cursor_before_data);
}

enum walrus_code checkpoint_ready_data(struct group_cursor *cursor, uint64_t sequence, struct walrus_error *error)
{
    if (has_durable_data(cursor, sequence))
        return WALRUS_OK;
    return topic_make_durable(cursor->topic, sequence, NULL, 0, error);
}

/* A torn write must leave the durable copy, and a power cut must not leave a cursor beyond its topic's end. */
static enum walrus_code put_slot(struct group_cursor *cursor, const struct cursor_record *record, uint64_t *ticket,
                                 struct walrus_error *error)
{
    MUST(cursor->has_slot && record->generation > cursor->checkpoint.generation);
    MUST(record->first || record->generation % 2 != cursor->checkpoint.generation % 2);
    MUST(has_durable_data(cursor, record->sequence));
    return cursor_file_put(&log_of(cursor)->cursors, cursor->slot, record, ticket, error);
}

static enum walrus_code write_slot(struct group_cursor *cursor, const struct cursor_record *record,
                                   struct walrus_error *error)
{
    struct walrus_log *log = log_of(cursor);
    uint64_t ticket = 0;
    enum walrus_code code = put_slot(cursor, record, &ticket, error);
    if (code != WALRUS_OK || log->is_replica)
        return code;
    return cursor_file_wait(&log->cursors, ticket, error);
}

static enum walrus_code ready_slot(struct group_cursor *cursor, struct walrus_error *error)
{
    if (cursor->has_slot)
        return WALRUS_OK;
    enum walrus_code code = cursor_file_take_slot(&log_of(cursor)->cursors, BALLAST_FOR_CONSUMER, &cursor->slot,
                                                  &cursor->checkpoint.generation, error);
    cursor->has_slot = code == WALRUS_OK;
    if (cursor->has_slot)
        queue_file_keep_room(&log_groups(log_of(cursor))->queue);
    cursor->checkpoint.highest_generation = cursor->checkpoint.generation;
    return code;
}

static void took_effect_locked(struct group_cursor *cursor, const struct cursor_record *record)
{
    cursor->checkpoint.generation = record->generation;
    cursor->checkpoint.put_back_due = false;
    cursor->checkpoint.ahead_code = WALRUS_OK;
    cursor->checkpoint.checkpointed_ns = record->time_ns;
    if (record->generation == cursor->reservation.newer.generation) {
        cursor->reservation.end = record->sequence;
    } else {
        reservation_end(&cursor->reservation);
        cursor->checkpoint.durable_offset = record->offset;
        atomic_store(&cursor->durable_sequence, record->sequence);
    }
    uint64_t durable = atomic_load(&cursor->durable_sequence);
    if (cursor->checkpoint.stream)
        queue_stream_set_floor(cursor->checkpoint.stream, durable);
    atomic_store(&cursor->lost, false);
    atomic_fetch_add(&log_of(cursor)->checkpoints, 1);
    if (!atomic_load(&log_of(cursor)->room.tails_are_due)) /* seldom, so that consumers only read its cache line */
        atomic_store(&log_of(cursor)->room.tails_are_due, true);
    /* Retention has something to do only when a whole block lies behind. */
    struct block *block;
    uint64_t block_end;
    if (!topic_find_block(cursor->topic, durable, &block, &block_end))
        return;
    bool passed = block->first_sequence > cursor->checkpoint.durable_block;
    cursor->checkpoint.durable_block = block->first_sequence;
    topic_block_release(cursor->topic, block);
    if (passed)
        retention_note_progress(cursor->topic);
}

/* What a failed write left must not move the cursor at the next open. */
static void put_back_locked(struct group_cursor *cursor, bool existed, uint64_t sequence)
{
    struct cursor_record record = next_record(cursor, (struct cursor_place){.sequence = sequence});
    if (!existed)
        record.topic_id = 0;
    cursor->checkpoint.put_back_due = !cursor_file_put_back(&log_of(cursor)->cursors, cursor->slot, &record);
}

/*
 * From now on the cursor holds back what it is about to hold back durably: retention must not free it meanwhile. A new
 * cursor does so from where it stands, one that is moved back from where it is moved to.
 */
static enum walrus_code claim_locked(struct group_cursor *cursor, uint64_t sequence, struct walrus_error *error)
{
    struct walrus_topic *topic = cursor->topic;
    enum walrus_code code = WALRUS_OK;
    cursor->checkpoint.due_place = (struct cursor_place){0}; /* this checkpoint replaces it, and may move back */
    pthread_mutex_lock(&topic->lock);
    if (!atomic_load(&cursor->exists)) {
        atomic_store(&cursor->durable_sequence, min_u64(cursor->claims.position.sequence, sequence));
        group_cursor_set_exists_locked(cursor, true);
    } else if (sequence < atomic_load(&cursor->durable_sequence)) {
        if (sequence < max_u64(topic->first.sequence, topic->first.planned))
            code =
                error_set(error, WALRUS_E_RANGE, 0, "entry %" PRIu64 " was removed by retention or a trim", sequence);
        else
            atomic_store(&cursor->durable_sequence, sequence);
    }
    pthread_mutex_unlock(&topic->lock);
    return code;
}

/* On a full disk the janitor stores the marks later. */
static enum walrus_code save_failures_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    const enum walrus_code code = failures_sync(&cursor->failures, error);
    if (code != WALRUS_E_NO_SPACE || atomic_load(&log_of(cursor)->syncs.any_failed))
        return code;
    unsaved_note_cursor_locked(cursor);
    return WALRUS_OK;
}

enum walrus_code checkpoint_locked(struct group_cursor *cursor, struct cursor_place place, struct walrus_error *error)
{
    enum walrus_code code = checkpoint_save_missed_locked(cursor, error);
    return code == WALRUS_OK ? checkpoint_switch_locked(cursor, place, cursor->checkpoint.stream, error) : code;
}

enum walrus_code checkpoint_switch_locked(struct group_cursor *cursor, struct cursor_place place,
                                          struct queue_stream *stream, struct walrus_error *error)
{
    struct walrus_log *log = log_of(cursor);
    bool existed = atomic_load(&cursor->exists);
    uint64_t durable_before = atomic_load(&cursor->durable_sequence);
    MUST(cursor->checkpoint.moves == 0 || !cursor->checkpoint.stream || stream == cursor->checkpoint.stream);
    PROBE4(checkpoint_begin, cursor->topic->id, cursor->topic->name, cursor->group->id, place.sequence);
    /* The caller may have given the lock up since he looked. */
    enum walrus_code code = group_cursor_check_locked(cursor, error);
    if (code == WALRUS_OK)
        code = save_failures_locked(cursor, error);
    if (code == WALRUS_OK)
        code = claim_locked(cursor, place.sequence, error);
    if (code == WALRUS_OK)
        code = checkpoint_ready_data(cursor, place.sequence, error);
    if (code == WALRUS_OK)
        code = ready_slot(cursor, error);
    if (code == WALRUS_OK) {
        struct cursor_record record = next_record(cursor, place);
        record.epoch = queue_stream_epoch(stream);
        code = write_slot(cursor, &record, error);
        if (code == WALRUS_OK && stream != cursor->checkpoint.stream) {
            queue_stream_close(&log_groups(log)->queue, cursor->checkpoint.stream);
            cursor->checkpoint.stream = stream;
        }
        if (code == WALRUS_OK)
            took_effect_locked(cursor, &record);
        else
            put_back_locked(cursor, existed || atomic_load(&cursor->lost), durable_before);
    }
    PROBE4(checkpoint_end, cursor->topic->id, cursor->group->id, place.sequence, code);
    if (code == WALRUS_OK)
        return WALRUS_OK;
    atomic_store(&cursor->durable_sequence, durable_before);
    group_cursor_set_exists_locked(cursor, existed);
    return error_prefix(error, code, "save the cursor of '%s' at %" PRIu64, cursor->topic->name, place.sequence);
}

enum walrus_code checkpoint_start_epoch_locked(struct group_cursor *cursor, struct cursor_place place,
                                               const struct queue_records *records, struct walrus_error *error)
{
    struct queue_file *file = &log_groups(log_of(cursor))->queue;
    struct queue_key key = {.topic_id = cursor->topic->id, .group_id = cursor->group->id};
    struct queue_stream *stream = queue_stream_open(file, key, place.sequence);
    if (!stream)
        return group_cursor_no_memory(cursor->topic, error);
    /*
     * Records count only once the slot names their epoch. They are synced first, so a crash leaves either the old
     * position with the old records, or the new one with all new ones.
     */
    enum walrus_code code = queue_file_append(file, stream, records, true, error);
    if (code == WALRUS_OK)
        code = checkpoint_switch_locked(cursor, place, stream, error);
    if (code != WALRUS_OK)
        queue_stream_close(file, stream);
    return code;
}

static bool has_unsaved_missed_locked(const struct group_cursor *cursor)
{
    return !log_of(cursor)->is_replica && atomic_load(&cursor->exists) &&
           (cursor->failures.is_unsynced || group_cursor_totals_locked(cursor).missed > cursor->queue.saved_missed);
}

enum walrus_code checkpoint_save_missed_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    enum walrus_code code = save_failures_locked(cursor, error);
    if (code != WALRUS_OK || !has_unsaved_missed_locked(cursor))
        return code;
    struct queue_record record = {.kind = QUEUE_TOTALS, .totals = group_cursor_totals_locked(cursor)};
    const struct queue_records records = {.items = &record, .count = 1};
    const struct cursor_place durable = {atomic_load(&cursor->durable_sequence), cursor->checkpoint.durable_offset};
    if (cursor->checkpoint.stream)
        code = queue_file_append(&log_groups(log_of(cursor))->queue, cursor->checkpoint.stream, &records, true, error);
    else
        code = checkpoint_start_epoch_locked(cursor, durable, &records, error);
    /* Consumers must go on in order to free space. The totals then go with the next record. */
    bool is_full = code == WALRUS_E_NO_SPACE && !atomic_load(&log_of(cursor)->syncs.any_failed);
    if (code != WALRUS_OK && !is_full)
        return error_prefix(error, code, "save how many entries of '%s' were missed", cursor->topic->name);
    if (is_full)
        unsaved_note_cursor_locked(cursor);
    cursor->queue.totals_changed |= is_full;
    cursor->queue.saved_missed = record.totals.missed;
    return WALRUS_OK;
}

static void take_back_locked(struct group_cursor *cursor, const struct checkpoint_write *write, bool was_written)
{
    if (was_written)
        put_back_locked(cursor, write->existed || atomic_load(&cursor->lost), write->durable_before);
    atomic_store(&cursor->durable_sequence, write->durable_before);
    group_cursor_set_exists_locked(cursor, write->existed);
}

enum walrus_code checkpoint_begin_locked(struct group_cursor *cursor, struct cursor_place place,
                                         struct checkpoint_write *write, struct walrus_error *error)
{
    *write = (struct checkpoint_write){.existed = atomic_load(&cursor->exists),
                                       .durable_before = atomic_load(&cursor->durable_sequence)};
    enum walrus_code code = group_cursor_check_locked(cursor, error);
    if (code == WALRUS_OK)
        code = checkpoint_save_missed_locked(cursor, error);
    if (code == WALRUS_OK)
        code = claim_locked(cursor, place.sequence, error);
    if (code == WALRUS_OK)
        code = checkpoint_ready_data(cursor, place.sequence, error);
    if (code == WALRUS_OK)
        code = ready_slot(cursor, error);
    bool writes = code == WALRUS_OK;
    if (writes) {
        cursor->checkpoint.ahead_record = next_record(cursor, place);
        code = put_slot(cursor, &cursor->checkpoint.ahead_record, &write->ticket, error);
    }
    if (code == WALRUS_OK)
        atomic_store(&cursor->checkpoint.ahead_state, AHEAD_UNDER_WAY);
    else
        take_back_locked(cursor, write, writes);
    return error_prefix(error, code, "save the cursor of '%s' at %" PRIu64, cursor->topic->name, place.sequence);
}

void checkpoint_end_locked(struct group_cursor *cursor, const struct checkpoint_write *write, bool is_durable)
{
    if (is_durable)
        took_effect_locked(cursor, &cursor->checkpoint.ahead_record);
    else
        take_back_locked(cursor, write, true);
    atomic_store(&cursor->checkpoint.ahead_state, AHEAD_IDLE);
    pthread_cond_broadcast(&cursor->checkpoint.ended);
}

enum walrus_code checkpoint_shared_locked(struct group_cursor *cursor, struct cursor_place place,
                                          struct walrus_error *error)
{
    struct checkpoint_write write;
    PROBE4(checkpoint_begin, cursor->topic->id, cursor->topic->name, cursor->group->id, place.sequence);
    enum walrus_code code = checkpoint_begin_locked(cursor, place, &write, error);
    if (code == WALRUS_OK) {
        group_cursor_unlock(cursor);
        code = cursor_file_wait(&log_of(cursor)->cursors, write.ticket, error);
        pthread_mutex_lock(&cursor->lock);
        checkpoint_end_locked(cursor, &write, code == WALRUS_OK);
        code = error_prefix(error, code, "save the cursor of '%s' at %" PRIu64, cursor->topic->name, place.sequence);
    }
    PROBE4(checkpoint_end, cursor->topic->id, cursor->group->id, place.sequence, code);
    return code;
}

enum walrus_code checkpoint_low_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    checkpoint_notice_locked(cursor);
    /* The slot is about to pass what was trimmed, so that has to be counted as missed first. */
    if (cursor->claims.outstanding.root)
        group_cursor_settle_locked(cursor);
    struct cursor_place low = group_cursor_low_locked(cursor);
    /* Also for a deleted topic, which undo can bring back. */
    if (cursor->reservation.is_stored && !atomic_load(&cursor->group->deleted))
        return checkpoint_write_back_locked(cursor, error);
    if (cursor->checkpoint.put_back_due && !topic_is_given_up(cursor->topic) &&
        !atomic_load(&cursor->group->deleted))
        put_back_locked(cursor, atomic_load(&cursor->exists) || atomic_load(&cursor->lost),
                        atomic_load(&cursor->durable_sequence));
    if (!atomic_load(&cursor->exists) || low.sequence == atomic_load(&cursor->durable_sequence) ||
        topic_is_given_up(cursor->topic) || atomic_load(&cursor->group->deleted))
        return WALRUS_OK;
    return checkpoint_locked(cursor, low, error);
}

/* The first entry that a crash must deliver again. An at-least-once reader may not have handled its last read yet. */
static struct cursor_place handled_place_locked(struct group_cursor *cursor)
{
    const struct walrus_run read = cursor->queue.last_read;
    struct cursor_place low = group_cursor_low_locked(cursor);
    if (read.first < read.end && read.first < low.sequence)
        return (struct cursor_place){.sequence = read.first};
    return low;
}

/* Whether a slot at `sequence` would let go of a block that it holds now. At the topic's end it lets go of the last. */
static bool would_pass_block(struct group_cursor *cursor, uint64_t sequence)
{
    uint64_t durable = atomic_load(&cursor->durable_sequence);
    struct topic_view view;
    struct block *block;
    uint64_t block_end;
    if (sequence <= durable || !topic_find_block(cursor->topic, sequence, &block, &block_end))
        return false;
    bool passes = block->first_sequence > durable;
    topic_block_release(cursor->topic, block);
    topic_view(cursor->topic, &view);
    return passes || sequence >= view.end_sequence;
}

void checkpoint_for_room_locked(struct group_cursor *cursor)
{
    checkpoint_notice_locked(cursor);
    if (!would_pass_block(cursor, group_cursor_low_locked(cursor).sequence))
        return;
    checkpoint_await_locked(cursor);
    if (!atomic_load(&cursor->exists) || group_cursor_check_locked(cursor, NULL) != WALRUS_OK)
        return;
    /* The slot may be about to pass what was trimmed, so that has to be counted as missed first. */
    if (cursor->claims.outstanding.root)
        group_cursor_settle_locked(cursor);
    struct cursor_place place = handled_place_locked(cursor);
    if (would_pass_block(cursor, place.sequence) && checkpoint_locked(cursor, place, NULL) == WALRUS_OK)
        log_note_gain(log_of(cursor));
}

enum walrus_code checkpoint_erase_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    struct cursor_file *file = &log_of(cursor)->cursors;
    struct cursor_record record = next_record(cursor, (struct cursor_place){0});
    record.topic_id = 0;
    enum walrus_code code = write_slot(cursor, &record, error);
    if (code != WALRUS_OK) {
        put_back_locked(cursor, true, atomic_load(&cursor->durable_sequence));
        return error_prefix(error, code, "delete the cursor of '%s'", cursor->topic->name);
    }
    atomic_store(&cursor->lost, false);
    group_cursor_set_exists_locked(cursor, false);
    cursor->has_slot = false;
    reservation_end(&cursor->reservation);
    cursor_file_free_slot(file, cursor->slot, record.generation);
    return WALRUS_OK;
}

void checkpoint_blank(struct group_cursor *cursor)
{
    struct cursor_record record = next_record(cursor, (struct cursor_place){0});
    record.topic_id = 0;
    (void)cursor_file_put_back(&log_of(cursor)->cursors, cursor->slot, &record);
}

/* ---- ahead of time ---- */

void checkpoint_notice_locked(struct group_cursor *cursor)
{
    if (atomic_load_explicit(&cursor->checkpoint.ahead_state, memory_order_acquire) != AHEAD_ENDED)
        return;
    /* A failure is met by the call that has to wait for this, or may not. All up to the place was handed out: no need
     * to put anything back. */
    if (cursor->checkpoint.ahead_code == WALRUS_OK)
        took_effect_locked(cursor, &cursor->checkpoint.ahead_record);
    else
        cursor->reservation.end = 0;
    cursor->checkpoint.ahead_took_ns = cursor->checkpoint.ahead_ended_ns - cursor->checkpoint.ahead_asked_ns;
    atomic_store(&cursor->checkpoint.ahead_state, AHEAD_IDLE);
}

/* Most of what is waited for has passed already: to sleep and to be woken would take as long as what is left, and who
 * keeps the lock need not fetch again. It should take about as long as the last one did. True: nothing is under way any
 * more. */
static bool look_again_locked(const struct group_cursor *cursor)
{
    uint64_t end_ns = cursor->checkpoint.ahead_asked_ns + cursor->checkpoint.ahead_took_ns * 3 / 2;
    if (cursor->checkpoint.ahead_took_ns > LOOK_AGAIN_NS_MAX)
        return false;
    while (atomic_load(&cursor->checkpoint.ahead_state) == AHEAD_UNDER_WAY) {
        if (clock_monotonic_ns() >= end_ns)
            return false;
        sched_yield();
    }
    return true;
}

static void await_locked(struct group_cursor *cursor, bool awaits_moves)
{
    /* Either the worker finds that it is awaited, or we find that it has ended. Counted: when we go on, and perhaps ask
     * for the next one, others may not have woken yet, and then wait for that. */
    atomic_fetch_add(&cursor->checkpoint.ahead_awaited, 1);
    while (atomic_load(&cursor->checkpoint.ahead_state) == AHEAD_UNDER_WAY ||
           (awaits_moves && cursor->checkpoint.moves > 0))
        pthread_cond_wait(&cursor->checkpoint.ended, &cursor->lock);
    atomic_fetch_sub(&cursor->checkpoint.ahead_awaited, 1);
    pthread_cond_broadcast(&cursor->checkpoint.ended); /* for checkpoint_give_way_locked() */
    checkpoint_notice_locked(cursor);
}

void checkpoint_await_locked(struct group_cursor *cursor)
{
    await_locked(cursor, true);
}

void checkpoint_await_slot_locked(struct group_cursor *cursor)
{
    await_locked(cursor, false);
}

/* Only once, so that a steady stream of such threads cannot stop the caller either. */
void checkpoint_give_way_locked(struct group_cursor *cursor)
{
    if (atomic_load(&cursor->checkpoint.ahead_awaited) > 0)
        pthread_cond_wait(&cursor->checkpoint.ended, &cursor->lock);
}

/* False: there is no worker. */
static bool hand_over_locked(struct group_cursor *cursor, const struct cursor_record *record)
{
    cursor->checkpoint.ahead_record = *record;
    cursor->checkpoint.ahead_asked_ns = clock_monotonic_ns();
    atomic_store(&cursor->checkpoint.ahead_state, AHEAD_UNDER_WAY);
    if (cursor_worker_ask_checkpoint(cursor, checkpoint_many))
        return true;
    atomic_store(&cursor->checkpoint.ahead_state, AHEAD_IDLE);
    return false;
}

static void ask_later_locked(struct group_cursor *cursor);

static void ask_locked(struct group_cursor *cursor, struct cursor_place place)
{
    if (atomic_load(&cursor->checkpoint.ahead_state) != AHEAD_IDLE)
        return;
    /* The caller may not wait for the sync of that count, so catch_up() stores it. */
    if (has_unsaved_missed_locked(cursor)) {
        cursor->checkpoint.due_place = place;
        ask_later_locked(cursor);
        return;
    }
    struct cursor_record record = next_record(cursor, place);
    (void)hand_over_locked(cursor, &record);
}

/* The worker does not wait for a lock that a busy reader hardly gives up: who comes next takes note. */
static void end_ahead(struct group_cursor *cursor, enum walrus_code code)
{
    cursor->checkpoint.ahead_code = code;
    cursor->checkpoint.ahead_ended_ns = clock_monotonic_ns();
    atomic_store(&cursor->checkpoint.ahead_state, AHEAD_ENDED);
    if (atomic_load(&cursor->checkpoint.ahead_awaited) > 0) {
        pthread_mutex_lock(&cursor->lock);
        pthread_cond_broadcast(&cursor->checkpoint.ended);
        pthread_mutex_unlock(&cursor->lock);
    } else if (pthread_mutex_trylock(&cursor->lock) == 0) {
        checkpoint_notice_locked(cursor);
        pthread_mutex_unlock(&cursor->lock);
    }
}

void checkpoint_many(struct group_cursor **cursors, size_t count)
{
    enum walrus_code codes[CHECKPOINTS_AT_ONCE];
    uint64_t tickets[CHECKPOINTS_AT_ONCE];
    for (size_t i = 0; i < count; i++) {
        struct group_cursor *cursor = cursors[i];
        PROBE4(checkpoint_begin, cursor->topic->id, cursor->topic->name, cursor->group->id,
               cursor->checkpoint.ahead_record.sequence);
        codes[i] = checkpoint_ready_data(cursor, cursor->checkpoint.ahead_record.sequence, NULL);
        if (codes[i] == WALRUS_OK)
            codes[i] = put_slot(cursor, &cursor->checkpoint.ahead_record, &tickets[i], NULL);
    }
    /* The newest first: its sync serves the others. */
    for (size_t i = count; i-- > 0;) {
        if (codes[i] == WALRUS_OK)
            codes[i] = cursor_file_wait(&log_of(cursors[i])->cursors, tickets[i], NULL);
        PROBE4(checkpoint_end, cursors[i]->topic->id, cursors[i]->group->id,
               cursors[i]->checkpoint.ahead_record.sequence, codes[i]);
        end_ahead(cursors[i], codes[i]);
    }
}

/* ---- when ---- */

static void catch_up(struct group_cursor *cursor);

static bool lags_locked(const struct group_cursor *cursor)
{
    return atomic_load(&cursor->exists) && !topic_is_given_up(cursor->topic) &&
           !atomic_load(&cursor->group->deleted) &&
           cursor->checkpoint.due_place.sequence > atomic_load(&cursor->durable_sequence);
}

static void ask_later_locked(struct group_cursor *cursor)
{
    if (!cursor->checkpoint.is_lagging && (lags_locked(cursor) || cursor->reservation.is_stored))
        cursor->checkpoint.is_lagging = cursor_worker_ask_later(cursor, catch_up);
}

/* Whether the readers have paused, or have become too slow for what is left of their reservation. */
static bool reserves_in_vain_locked(struct group_cursor *cursor)
{
    struct reservation *reservation = &cursor->reservation;
    if (!reservation->is_stored || atomic_load(&cursor->group->deleted))
        return false;
    uint64_t recent = pace_update(&reservation->pace);
    return reservation->end == 0 || recent < reservation->min_entries ||
           reservation->end > group_cursor_low_locked(cursor).sequence + 2 * recent;
}

/* On the worker's thread. After a failure, the next call that needs the checkpoint reports it. */
static void save_missed_and_ask_locked(struct group_cursor *cursor, struct cursor_place place)
{
    enum walrus_code code = checkpoint_save_missed_locked(cursor, NULL);
    if (code == WALRUS_OK)
        ask_locked(cursor, place);
    else
        cursor->checkpoint.ahead_code = code;
}

/* On the worker's thread. The cursor may be further by now, but what a reader has just got may still be on its way. */
static void catch_up(struct group_cursor *cursor)
{
    pthread_mutex_lock(&cursor->lock);
    cursor->checkpoint.is_lagging = false;
    checkpoint_notice_locked(cursor);
    if (atomic_load(&cursor->checkpoint.ahead_state) != AHEAD_IDLE)
        ask_later_locked(cursor);
    else if (reserves_in_vain_locked(cursor))
        save_missed_and_ask_locked(cursor, group_cursor_low_locked(cursor));
    else if (lags_locked(cursor))
        save_missed_and_ask_locked(cursor, cursor->checkpoint.due_place);
    else if (!atomic_load(&cursor->group->deleted))
        ask_later_locked(cursor);
    pthread_mutex_unlock(&cursor->lock);
}

void checkpoint_soon_locked(struct group_cursor *cursor)
{
    cursor->checkpoint.due_place = group_cursor_low_locked(cursor);
    ask_later_locked(cursor);
}

void checkpoint_early_locked(struct group_cursor *cursor, const struct walrus_consistency *consistency)
{
    if (consistency->mode != WALRUS_AT_LEAST_ONCE || consistency->interval_entries < AHEAD_INTERVAL_MIN ||
        log_of(cursor)->is_replica ||        !atomic_load_explicit(&cursor->exists, memory_order_relaxed))
        return;
    checkpoint_notice_locked(cursor);
    struct cursor_place low = group_cursor_low_locked(cursor);
    if (low.sequence - atomic_load_explicit(&cursor->durable_sequence, memory_order_relaxed) >=
        consistency->interval_entries / 2)
        ask_locked(cursor, low);
}

/* A call that may not wait has the worker do it, so that a later one gets on; and hears of it if that has failed. */
static enum walrus_code leave_to_worker_locked(struct group_cursor *cursor, const struct checkpoint_step *step,
                                               struct walrus_error *error)
{
    const char *name = cursor->topic->name;
    if (step->consistency.mode == WALRUS_AT_LEAST_ONCE && atomic_load(&cursor->exists) &&
        atomic_load(&cursor->checkpoint.ahead_state) == AHEAD_IDLE) {
        enum walrus_code failed = cursor->checkpoint.ahead_code;
        cursor->checkpoint.ahead_code = WALRUS_OK;
        if (failed != WALRUS_OK)
            return error_set(error, failed, 0, "cannot read '%s': saving its cursor failed", name);
        ask_locked(cursor, step->before);
    }
    return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "reading '%s' would wait for its cursor to be saved", name);
}

bool checkpoint_stores_each_step(const struct group_cursor *cursor)
{
    return log_of(cursor)->is_replica && log_has_level(log_of(cursor), 5);
}

/* Whether the step has to wait until the cursor is durable at `place`. */
static bool must_wait_locked(const struct group_cursor *cursor, const struct checkpoint_step *step,
                             const struct cursor_place *place)
{
    uint64_t durable = atomic_load_explicit(&cursor->durable_sequence, memory_order_relaxed);
    if (!atomic_load_explicit(&cursor->exists, memory_order_relaxed) || cursor->reservation.is_stored)
        return true;
    if (place->sequence > durable && checkpoint_stores_each_step(cursor) && !step->nonblock)
        return true;
    return place->sequence != durable && (step->consistency.mode == WALRUS_STRICTLY_AT_ONCE ||
                                          step->after.sequence - durable > step->consistency.interval_entries);
}

static const struct cursor_place *place_of(const struct checkpoint_step *step)
{
    return step->consistency.mode == WALRUS_STRICTLY_AT_ONCE ? &step->after : &step->before;
}

bool checkpoint_step_waits_locked(struct group_cursor *cursor, const struct checkpoint_step *step)
{
    checkpoint_notice_locked(cursor);
    return must_wait_locked(cursor, step, place_of(step));
}

enum walrus_code checkpoint_step_locked(struct group_cursor *cursor, const struct checkpoint_step *step, bool *again,
                                        struct walrus_error *error)
{
    const struct cursor_place *place = place_of(step);
    *again = false;
    checkpoint_notice_locked(cursor);
    while (must_wait_locked(cursor, step, place)) {
        if (step->nonblock)
            return leave_to_worker_locked(cursor, step, error);
        if (atomic_load(&cursor->checkpoint.ahead_state) == AHEAD_IDLE)
            return checkpoint_locked(cursor, *place, error);
        if (!look_again_locked(cursor)) {
            checkpoint_await_locked(cursor);
            *again = true;
            return WALRUS_OK;
        }
        checkpoint_notice_locked(cursor);
    }
    checkpoint_early_locked(cursor, &step->consistency);
    return WALRUS_OK;
}

/* ---- ahead of the position ---- */

bool checkpoint_store_exact_locked(struct group_cursor *cursor, struct cursor_place exact)
{
    struct reservation *reservation = &cursor->reservation;
    const struct position_record record = {
        .sequence = exact.sequence, .offset = exact.offset, .older = reservation->older, .newer = reservation->newer};
    if (!has_unsaved_missed_locked(cursor) && position_file_put(&log_of(cursor)->positions, cursor->slot, record))
        return true;
    reservation->end = 0;
    pace_reset(&reservation->pace); /* so that not every read tries again on a full disk */
    return false;
}

void checkpoint_reserve_locked(struct group_cursor *cursor, struct cursor_place exact, uint64_t end, bool waits)
{
    struct reservation *reservation = &cursor->reservation;
    bool has_worker = !log_of(cursor)->io->no_threads;
    if (has_worker && !cursor->checkpoint.is_lagging)
        cursor->checkpoint.is_lagging = cursor_worker_ask_later(cursor, catch_up);
    if (has_worker && !cursor->checkpoint.is_lagging)
        return; /* no thread would write the position back when the reader pauses */
    uint64_t end_so_far = reservation->end;
    struct cursor_record record = next_record(cursor, (struct cursor_place){.sequence = end});
    reservation->older = reservation->newer;
    reservation->newer = (struct slot_version){record.generation, record.time_ns};
    /* The position file comes first, so that a kill finds it whichever of the two versions the slot has. */
    if (!checkpoint_store_exact_locked(cursor, exact))
        return;
    reservation->is_stored = true;
    if (has_worker && !waits && hand_over_locked(cursor, &record))
        reservation->end = end_so_far;
    else if (checkpoint_ready_data(cursor, end, NULL) == WALRUS_OK && write_slot(cursor, &record, NULL) == WALRUS_OK)
        took_effect_locked(cursor, &record);
}

enum walrus_code checkpoint_write_back_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    if (!cursor->reservation.is_stored)
        return WALRUS_OK;
    checkpoint_await_locked(cursor);
    return cursor->reservation.is_stored ? checkpoint_locked(cursor, group_cursor_low_locked(cursor), error)
                                         : WALRUS_OK;
}
