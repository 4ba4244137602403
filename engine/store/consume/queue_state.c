#include "store/consume/queue_state.h"

#include "base/bytes.h"
#include "base/error.h"
#include "store/consume/checkpoint.h"
#include "store/consume/first_delivery.h"
#include "store/consume/unsaved.h"
#include "store/files/sabotage.h"
#include "store/queue/queue_round.h"
#include "store/state/log_state.h"

/* With more outstanding ranges than the first, unsaved acknowledgements are noted one by one, up to the second. */
#define MANY_RANGES 64u
#define UNSAVED_RUNS_MAX 65536u
/* A cursor can have a million ranges, so their records are written in pieces. */
#define RANGES_AT_ONCE 128U

static struct queue_file *file_of(const struct group_cursor *cursor)
{
    return &log_groups(cursor->topic->log)->queue;
}

static void add_totals(struct queue_records *records, struct queue_totals totals)
{
    queue_records_add(records, &(struct queue_record){.kind = QUEUE_TOTALS, .totals = totals});
}

static bool has_totals(struct queue_totals totals)
{
    return totals.redeliveries > 0 || totals.dead_letters > 0 || totals.missed > 0;
}

static void forget_unsaved(struct cursor_queue *queue)
{
    queue->unsaved = queue->unsaved_first = queue->unsaved_end = 0;
    if (queue->unsaved_runs.items)
        queue_records_free(&queue->unsaved_runs);
}

/* Writes the records and the changed totals, and frees the records. */
static enum walrus_code store(struct group_cursor *cursor, struct queue_records *records, bool sync,
                              struct walrus_error *error)
{
    const struct cursor_checkpoint *checkpoint = &cursor->checkpoint;
    struct cursor_place durable = {atomic_load(&cursor->durable_sequence), checkpoint->durable_offset};
    const struct queue_totals totals = group_cursor_totals_locked(cursor);
    bool has_changed = cursor->queue.totals_changed || totals.missed != cursor->queue.saved_missed;
    if (checkpoint->stream ? has_changed : has_totals(totals))
        add_totals(records, totals);
    enum walrus_code code = WALRUS_OK;
    if (checkpoint->stream)
        code = queue_file_append(file_of(cursor), checkpoint->stream, records, sync, error);
    else if (records->count > 0 || records->failed)
        code = checkpoint_start_epoch_locked(cursor, durable, records, error);
    if (code == WALRUS_OK)
        cursor->queue.totals_changed = false;
    if (code == WALRUS_OK && (sync || totals.missed < cursor->queue.saved_missed))
        cursor->queue.saved_missed = totals.missed;
    queue_records_free(records);
    return error_prefix(error, code, "save the work queue of group '%s' on '%s'", cursor->group->name,
                        cursor->topic->name);
}

enum walrus_code queue_state_unless_full(struct group_cursor *cursor, enum walrus_code code)
{
    if (code != WALRUS_E_NO_SPACE || atomic_load(&cursor->topic->log->syncs.any_failed))
        return code;
    unsaved_note_cursor_locked(cursor);
    return WALRUS_OK;
}

static uint64_t end_of_done(const struct queue_records *records)
{
    uint64_t end = 0;
    for (size_t i = 0; i < records->count; i++)
        if (records->items[i].kind == QUEUE_DONE)
            end = max_u64(end, records->items[i].range.end);
    return end;
}

/*
 * Makes durable the entries that the records call finished. A power cut could otherwise keep a record and lose its
 * entry. A new entry would then get that sequence, and count as finished without ever being delivered.
 */
static enum walrus_code ready_data(struct group_cursor *cursor, const struct queue_records *records,
                                   struct walrus_error *error)
{
    return checkpoint_ready_data(cursor, end_of_done(records), error);
}

/* As store(), for records that include all noted acknowledgements. */
static enum walrus_code store_done(struct group_cursor *cursor, struct queue_records *records,
                                   struct walrus_error *error)
{
    enum walrus_code code = checkpoint_save_missed_locked(cursor, error);
    if (code == WALRUS_OK)
        code = ready_data(cursor, records, error);
    if (code != WALRUS_OK) {
        queue_records_free(records);
        return code;
    }
    code = store(cursor, records, !SABOTAGED(gaps_unsynced), error);
    if (code == WALRUS_OK)
        forget_unsaved(&cursor->queue);
    return queue_state_unless_full(cursor, code);
}

bool queue_state_ready_locked(struct group_cursor *cursor)
{
    if (cursor->checkpoint.stream)
        return true;
    checkpoint_notice_locked(cursor);
    if (atomic_load(&cursor->checkpoint.ahead_state) == AHEAD_IDLE)
        return true;
    checkpoint_await_locked(cursor);
    return false;
}

enum walrus_code queue_state_begin_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    struct queue_records records = {0};
    if (cursor->checkpoint.stream)
        return WALRUS_OK;
    add_totals(&records, group_cursor_totals_locked(cursor));
    return store(cursor, &records, true, error);
}

/* ---- acknowledgements ---- */

void queue_state_note_done_locked(struct group_cursor *cursor, uint64_t first, uint64_t end)
{
    struct cursor_queue *queue = &cursor->queue;
    struct queue_records *runs = &queue->unsaved_runs;
    if (runs->count > 0 || cursor->claims.outstanding.range_count > MANY_RANGES) {
        if (runs->count == 0)
            queue_records_add_range(runs, QUEUE_DONE, queue->unsaved_first, queue->unsaved_end, 0);
        if (runs->count > 0 && runs->items[runs->count - 1].range.end == first)
            runs->items[runs->count - 1].range.end = end;
        else
            queue_records_add_range(runs, QUEUE_DONE, first, end, 0);
        if (runs->failed || runs->count > UNSAVED_RUNS_MAX)
            queue_records_free(runs);
    }
    queue->unsaved_first = queue->unsaved > 0 ? min_u64(queue->unsaved_first, first) : first;
    queue->unsaved_end = max_u64(queue->unsaved_end, end);
    queue->unsaved += end - first;
}

static void cover(struct walrus_run *run, uint64_t first, uint64_t end)
{
    run->first = run->end == 0 ? first : min_u64(run->first, first);
    run->end = max_u64(run->end, end);
}

void queue_state_note_finished_locked(struct group_cursor *cursor, uint64_t first, uint64_t end)
{
    struct cursor_queue *queue = &cursor->queue;
    cover(&queue->finished, first, end);
    if (first < queue->last_read.end && queue->last_read.first < end) /* these entries have come again since */
        queue->last_read = (struct walrus_run){0};
}

uint64_t queue_state_unsaved_locked(struct group_cursor *cursor, uint64_t low, uint64_t more)
{
    const struct cursor_queue *queue = &cursor->queue;
    const struct outstanding *set = &cursor->claims.outstanding;
    uint64_t unsaved = (queue->unsaved_end > low ? queue->unsaved : 0) + more;
    /* Most of them have fallen below `low` again when several workers take turns. What is finished above `low` bounds
     * the rest, unless entries below it are outstanding too. */
    uint64_t above = cursor->claims.position.sequence - low, open = set->held_entries + set->given_back_entries;
    if (unsaved > 0 && outstanding_first(set)->first >= low)
        unsaved = min_u64(unsaved, above - open + more);
    return unsaved;
}

enum walrus_code queue_state_save_done_locked(struct group_cursor *cursor, uint64_t first, uint64_t end,
                                              struct walrus_error *error)
{
    struct queue_records records = {0};
    const struct cursor_queue *queue = &cursor->queue;
    uint64_t durable = atomic_load(&cursor->durable_sequence);
    if (queue->unsaved_runs.count == 0)
        claims_list_done(&cursor->claims, max_u64(queue->unsaved_first, durable), queue->unsaved_end, &records);
    for (size_t i = 0; i < queue->unsaved_runs.count; i++) {
        const struct queue_record *run = &queue->unsaved_runs.items[i];
        claims_list_done(&cursor->claims, max_u64(run->range.first, durable), run->range.end, &records);
    }
    queue_records_add_range(&records, QUEUE_DONE, first, end, 0);
    /* For a full disk. After another failure the range is still outstanding, and is never listed. */
    if (first < end)
        queue_state_note_done_locked(cursor, first, end);
    return store_done(cursor, &records, error);
}

/* Makes the records durable together with the entries that they call finished. */
static enum walrus_code store_with_data(struct group_cursor *cursor, const struct queue_stream *stream,
                                        const struct queue_records *records, struct walrus_error *error)
{
    struct queue_file *file = file_of(cursor);
    struct queue_round round;
    uint64_t place = 0;
    enum walrus_code code = queue_round_begin(&round, cursor->topic, end_of_done(records), error);
    queue_file_await_compaction(file);
    if (code == WALRUS_OK)
        code = queue_file_begin_round(file, stream, records, &place, error);
    const bool has_begun = code == WALRUS_OK;
    if (has_begun)
        code = queue_round_sync(&round, error);
    queue_round_end(&round);
    if (has_begun)
        queue_file_end_round(file, records->count, place, code == WALRUS_OK);
    return code;
}

/* The changed totals go first and under the lock, because the order of such records matters. */
static enum walrus_code store_unlocked(struct group_cursor *cursor, const struct queue_records *records,
                                       struct walrus_error *error)
{
    const struct queue_stream *stream = cursor->checkpoint.stream;
    enum walrus_code code = store(cursor, &(struct queue_records){0}, false, error);
    if (code != WALRUS_OK)
        return code;
    group_cursor_unlock(cursor);
    if (queue_round_saves_sync(cursor->topic, end_of_done(records)))
        code = store_with_data(cursor, stream, records, error);
    else if ((code = ready_data(cursor, records, error)) == WALRUS_OK)
        code = queue_file_append(file_of(cursor), stream, records, !SABOTAGED(gaps_unsynced), error);
    pthread_mutex_lock(&cursor->lock);
    return error_prefix(error, code, "save the work queue of group '%s' on '%s'", cursor->group->name,
                        cursor->topic->name);
}

enum walrus_code queue_state_save_shared_locked(struct group_cursor *cursor, struct queue_records *records,
                                                bool *is_full, struct walrus_error *error)
{
    enum walrus_code code = checkpoint_save_missed_locked(cursor, error);
    if (code == WALRUS_OK && cursor->checkpoint.stream)
        code = store_unlocked(cursor, records, error);
    else if (code == WALRUS_OK && (code = ready_data(cursor, records, error)) == WALRUS_OK)
        code = store(cursor, records, true, error);
    queue_records_free(records);
    *is_full = code != WALRUS_OK && queue_state_unless_full(cursor, code) == WALRUS_OK;
    return code;
}

enum walrus_code queue_state_save_deliveries_locked(struct group_cursor *cursor, uint64_t first, uint64_t end,
                                                    int change, enum delivery_mark mark, struct walrus_error *error)
{
    struct queue_records records = {0};
    if (SABOTAGED(counts_unwritten))
        return WALRUS_OK;
    if (first >= cursor->claims.position.sequence)
        queue_records_add_range(&records, QUEUE_DELIVERIES, first, end, deliveries_changed(0, change));
    else
        claims_list_deliveries(&cursor->claims, first, end, change, (struct claims_clock){0}, &records);
    for (size_t i = 0; i < records.count; i++) {
        records.items[i].range.is_last = mark == DELIVERY_LAST && cursor->claims.stores_last;
        if (mark == DELIVERY_DUE)
            records.items[i].range.due_ns = 1; /* a delay that has long ended */
    }
    return queue_state_unless_full(cursor, store(cursor, &records, false, error));
}

enum walrus_code queue_state_sync(struct group_cursor *cursor, struct walrus_error *error)
{
    enum walrus_code code = cursor->topic->log->is_replica ? WALRUS_OK : queue_file_sync(file_of(cursor), error);
    return error_prefix(error, code, "save the work queue of group '%s' on '%s'", cursor->group->name,
                        cursor->topic->name);
}

void queue_state_save_delays_locked(struct group_cursor *cursor, uint64_t first, uint64_t end)
{
    struct queue_records records = {0};
    const struct walrus_log *log = cursor->topic->log;
    cursor->queue.claims_changed = true;
    if (log->read_only_errno != 0 || atomic_load(&cursor->group->deleted))
        return;
    claims_list_deliveries(&cursor->claims, first, end, 0, group_cursor_claims_clock(cursor), &records);
    (void)queue_state_unless_full(cursor, store(cursor, &records, false, NULL));
}

enum walrus_code queue_state_save_records_locked(struct group_cursor *cursor, struct queue_records *records, bool sync,
                                                 struct walrus_error *error)
{
    if (records->count == 0 && !records->failed)
        return WALRUS_OK;
    enum walrus_code code = checkpoint_save_missed_locked(cursor, error);
    if (code == WALRUS_OK)
        code = ready_data(cursor, records, error);
    if (code == WALRUS_OK)
        code = store(cursor, records, sync, error);
    queue_records_free(records);
    /* A replica does not rely on its records after a crash, and a failure would stop it. */
    return cursor->topic->log->is_replica ? queue_state_unless_full(cursor, code) : code;
}

/* ---- closing ---- */

static bool is_live(const struct group_cursor *cursor)
{
    return atomic_load(&cursor->exists) && !topic_is_given_up(cursor->topic) && !atomic_load(&cursor->group->deleted);
}

enum walrus_code queue_state_save_pending_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    const struct cursor_queue *queue = &cursor->queue;
    bool pending =
        queue->unsaved_end > atomic_load(&cursor->durable_sequence) || (queue->totals_changed && queue->missed > 0);
    return pending && is_live(cursor) ? queue_state_save_done_locked(cursor, 0, 0, error) : WALRUS_OK;
}

/* The entries from `first` to `end` as they are in memory, and then those up to `dropped_end` as finished. */
struct stored_part {
    uint64_t first, end, dropped_end;
    bool is_required; /* a full disk is a failure, because the slot alone would bring finished jobs back */
};

struct piece_writer {
    struct group_cursor *cursor;
    struct queue_stream *stream; /* NULL: the first record opens one for a new epoch */
    uint64_t floor;              /* of that stream */
    bool restates;               /* the records must leave the space of the next compaction; they are not synced */
    struct queue_records records;
};

static enum walrus_code write_piece(struct piece_writer *writer, bool sync, struct walrus_error *error)
{
    struct group_cursor *cursor = writer->cursor;
    if (writer->records.count == 0 && !writer->records.failed)
        return WALRUS_OK;
    const struct queue_key key = {.topic_id = cursor->topic->id, .group_id = cursor->group->id};
    if (!writer->stream)
        writer->stream = queue_stream_open(file_of(cursor), key, writer->floor);
    if (!writer->stream)
        return group_cursor_no_memory(cursor->topic, error);
    if (writer->stream == cursor->checkpoint.stream)
        queue_file_put_off_replacing(file_of(cursor), &writer->records);
    enum walrus_code code = ready_data(cursor, &writer->records, error);
    if (code == WALRUS_OK && writer->restates)
        code = queue_file_restate(file_of(cursor), writer->stream, &writer->records, error);
    else if (code == WALRUS_OK)
        code = queue_file_append(file_of(cursor), writer->stream, &writer->records, sync, error);
    writer->records.count = 0;
    return code;
}

/* A piece cuts no range, and has at most RANGES_AT_ONCE + 1 of them. */
static uint64_t end_of_piece(const struct outstanding *set, uint64_t first, uint64_t end)
{
    const struct outstanding_range *range = outstanding_from(set, first);
    if (range)
        range = outstanding_from(set, range->end + RANGES_AT_ONCE - 1);
    return range ? min_u64(range->end, end) : end;
}

/* Leaves at least the last record in the writer, so that the caller's write of the rest can sync them all. */
static enum walrus_code write_kind(struct piece_writer *writer, enum queue_record_kind kind, struct stored_part part,
                                   struct walrus_error *error)
{
    const struct claims *claims = &writer->cursor->claims;
    struct queue_records *records = &writer->records;
    const struct claims_clock clock = group_cursor_claims_clock(writer->cursor);
    enum walrus_code code = WALRUS_OK;
    for (uint64_t first = part.first, end = 0; code == WALRUS_OK && first < part.end; first = end) {
        end = end_of_piece(&claims->outstanding, first, part.end);
        if (kind == QUEUE_DONE)
            claims_list_done(claims, first, end, records);
        else if (queue_stream_was_loaded(writer->stream))
            claims_list_new_deliveries(claims, first, end, clock, records);
        else
            claims_list_deliveries(claims, first, end, 0, clock, records);
        if (records->count > RANGES_AT_ONCE) {
            const struct queue_record last = records->items[--records->count];
            code = write_piece(writer, false, error);
            queue_records_add(records, &last);
        }
    }
    return code;
}

/* Acknowledgements come first, because they matter most if the disk fills. */
static enum walrus_code write_part(struct piece_writer *writer, struct stored_part part, struct walrus_error *error)
{
    enum walrus_code code = write_kind(writer, QUEUE_DONE, part, error);
    queue_records_add_range(&writer->records, QUEUE_DONE, part.end, part.dropped_end, 0);
    return code == WALRUS_OK ? write_kind(writer, QUEUE_DELIVERIES, part, error) : code;
}

static enum walrus_code begin_restating(struct group_cursor *cursor, struct piece_writer *writer,
                                        struct walrus_error *error)
{
    enum walrus_code code = checkpoint_save_missed_locked(cursor, error);
    /* With fewer ranges no piece is written ahead, and the last write begins an epoch only if it has records. */
    if (code == WALRUS_OK && cursor->claims.outstanding.range_count >= RANGES_AT_ONCE / 2)
        code = queue_state_begin_locked(cursor, error);
    *writer = (struct piece_writer){.cursor = cursor, .stream = cursor->checkpoint.stream, .restates = true};
    return code;
}

/* Writes the rest and the totals if `code` is WALRUS_OK, makes all durable, and frees the records. */
static enum walrus_code end_restating(struct piece_writer *writer, enum walrus_code code, struct walrus_error *error)
{
    struct group_cursor *cursor = writer->cursor;
    if (code == WALRUS_OK && writer->stream)
        code = write_piece(writer, false, error);
    if (code == WALRUS_OK)
        code = ready_data(cursor, &writer->records, error);
    if (code == WALRUS_OK)
        code = store(cursor, &writer->records, false, error);
    queue_records_free(&writer->records);
    return code == WALRUS_OK ? queue_state_sync(cursor, error) : code;
}

static enum walrus_code save_claims(struct group_cursor *cursor, struct walrus_error *error)
{
    const struct stored_part all = {.first = atomic_load(&cursor->durable_sequence), .end = UINT64_MAX};
    struct piece_writer writer;
    enum walrus_code code = begin_restating(cursor, &writer, error);
    if (code == WALRUS_OK)
        code = write_part(&writer, all, error);
    code = end_restating(&writer, code, error);
    if (code == WALRUS_OK)
        forget_unsaved(&cursor->queue);
    return queue_state_unless_full(cursor, code);
}

enum walrus_code queue_state_save_all_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    if (!is_live(cursor))
        return WALRUS_OK;
    bool has_changed = cursor->queue.claims_changed || queue_stream_has_stale_delays(cursor->checkpoint.stream);
    enum walrus_code code =
        has_changed ? save_claims(cursor, error) : store_done(cursor, &(struct queue_records){0}, error);
    /* Also for the records that were only written. */
    if (code == WALRUS_OK)
        code = queue_file_sync(file_of(cursor), error);
    if (code == WALRUS_OK)
        code = first_delivery_end_locked(cursor, error);
    return queue_state_unless_full(cursor, code);
}

/* Covers the finished jobs that the files may lack. */
static struct walrus_run unsaved_span(const struct group_cursor *cursor)
{
    struct walrus_run span = cursor->queue.finished;
    if (cursor->queue.unsaved_end > 0)
        cover(&span, cursor->queue.unsaved_first, cursor->queue.unsaved_end);
    span.first = max_u64(span.first, atomic_load(&cursor->durable_sequence));
    return span;
}

static bool has_unsaved_finished(const struct group_cursor *cursor)
{
    const struct walrus_run span = unsaved_span(cursor);
    return span.first < span.end && is_live(cursor);
}

enum walrus_code queue_state_save_finished_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    struct cursor_queue *queue = &cursor->queue;
    if (has_unsaved_finished(cursor))
        checkpoint_await_locked(cursor);
    if (!has_unsaved_finished(cursor))
        return WALRUS_OK;
    /* A kill must still repeat the last read. */
    const struct walrus_run span = unsaved_span(cursor);
    const struct walrus_run read = queue->last_read;
    const struct stored_part before = {.first = span.first, .end = min_u64(span.end, read.first)};
    const struct stored_part after = {.first = max_u64(span.first, read.end), .end = span.end};
    bool is_read_noted = read.first < queue->unsaved_end && queue->unsaved_first < read.end;
    struct piece_writer writer;
    enum walrus_code code = begin_restating(cursor, &writer, error);
    if (code == WALRUS_OK)
        code = write_kind(&writer, QUEUE_DONE, before, error);
    if (code == WALRUS_OK)
        code = write_kind(&writer, QUEUE_DONE, after, error);
    code = end_restating(&writer, code, error);
    if (code != WALRUS_OK)
        return code;
    forget_unsaved(queue);
    queue->finished = (struct walrus_run){0};
    if (is_read_noted)
        queue_state_note_done_locked(cursor, read.first, read.end);
    return WALRUS_OK;
}

enum walrus_code queue_state_save_again_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    checkpoint_await_locked(cursor);
    if (!is_live(cursor))
        return WALRUS_OK;
    /* A new epoch rewrites the slot, which must not take a reader back from its reservation. */
    enum walrus_code code = checkpoint_write_back_locked(cursor, error);
    if (code == WALRUS_OK)
        code = queue_state_save_finished_locked(cursor, error);
    if (code != WALRUS_OK)
        return code;
    const struct stored_part all = {.first = atomic_load(&cursor->durable_sequence), .end = UINT64_MAX};
    struct piece_writer writer;
    code = begin_restating(cursor, &writer, error);
    if (code == WALRUS_OK)
        code = write_kind(&writer, QUEUE_DELIVERIES, all, error);
    return end_restating(&writer, code, error);
}

/* ---- new epochs ---- */

/* Replaces all records of the cursor with those of `part` and the totals. The slot names them once they are durable. */
static enum walrus_code replace(struct group_cursor *cursor, struct cursor_place place, struct stored_part part,
                                struct queue_totals totals, struct walrus_error *error)
{
    struct piece_writer writer = {.cursor = cursor, .floor = place.sequence, .restates = part.is_required};
    enum walrus_code code = write_part(&writer, part, error);
    struct walrus_run uncertain = cursor->first_deliveries.uncertain;
    uncertain = (struct walrus_run){max_u64(uncertain.first, part.first), min_u64(uncertain.end, part.end)};
    queue_records_add_range(&writer.records, QUEUE_RESERVED, uncertain.first, uncertain.end, 0);
    if (has_totals(totals))
        add_totals(&writer.records, totals);
    if (code == WALRUS_OK)
        code = write_piece(&writer, true, error);
    if (code == WALRUS_OK && writer.restates)
        code = queue_state_sync(cursor, error);
    queue_records_free(&writer.records);
    bool full = code == WALRUS_E_NO_SPACE && (!part.is_required || cursor->topic->log->is_replica);
    if (code == WALRUS_OK || full)
        code = checkpoint_switch_locked(cursor, place, full ? NULL : writer.stream, error);
    if (code != WALRUS_OK || full)
        queue_stream_close(file_of(cursor), writer.stream);
    if (code != WALRUS_OK)
        return code;
    forget_unsaved(&cursor->queue);
    cursor->queue.claims_changed = cursor->queue.totals_changed = full;
    cursor->queue.finished = (struct walrus_run){0, full ? UINT64_MAX : 0};
    cursor->queue.saved_missed = full ? 0 : totals.missed;
    cursor->queue.unloaded_end = 0;
    cursor->first_deliveries = (struct first_deliveries){.uncertain = uncertain};
    if (full)
        unsaved_note_cursor_locked(cursor);
    return WALRUS_OK;
}

enum walrus_code queue_state_rewrite_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    struct cursor_place low = group_cursor_low_locked(cursor);
    const struct stored_part all = {.first = low.sequence, .end = UINT64_MAX};
    return replace(cursor, low, all, group_cursor_totals_locked(cursor), error);
}

enum walrus_code queue_state_reset_locked(struct group_cursor *cursor, struct cursor_place place,
                                          struct walrus_error *error)
{
    struct queue_totals totals = group_cursor_totals_locked(cursor);
    totals.missed = 0; /* the caller has chosen where the group continues */
    enum walrus_code code = replace(cursor, place, (struct stored_part){0}, totals, error);
    if (code == WALRUS_OK)
        cursor->queue.missed = 0;
    return code;
}

enum walrus_code queue_state_move_locked(struct group_cursor *cursor, uint64_t kept_end, struct cursor_place place,
                                         struct walrus_error *error)
{
    struct cursor_place low = group_cursor_low_locked(cursor);
    if (low.sequence >= kept_end)
        return replace(cursor, place, (struct stored_part){0}, group_cursor_totals_locked(cursor), error);
    const struct stored_part kept = {low.sequence, kept_end, place.sequence, .is_required = true};
    return replace(cursor, low, kept, group_cursor_totals_locked(cursor), error);
}

bool queue_state_is_blank_locked(const struct group_cursor *cursor)
{
    return !cursor->checkpoint.stream && !cursor->claims.outstanding.root && cursor->queue.unsaved == 0 &&
           !has_totals(group_cursor_totals_locked(cursor));
}

void queue_state_forget_locked(struct group_cursor *cursor)
{
    struct cursor_queue *queue = &cursor->queue;
    queue_stream_close(file_of(cursor), cursor->checkpoint.stream);
    cursor->checkpoint.stream = NULL;
    cursor->first_deliveries = (struct first_deliveries){0};
    forget_unsaved(queue);
    queue->redeliveries = queue->dead_letters = 0;
    queue->missed = queue->saved_missed = 0;
    queue->unloaded_end = 0;
    queue->finished = queue->last_read = (struct walrus_run){0};
    queue->claims_changed = queue->totals_changed = false;
}

uint64_t queue_state_take_missed_locked(struct group_cursor *cursor)
{
    struct queue_records none = {0};
    uint64_t missed = atomic_exchange(&cursor->queue.missed, 0);
    cursor->queue.totals_changed |= missed > 0;
    if (missed > 0)
        cursor->queue.saved_missed = 0;
    /* If this is lost, a consumer is told a second time. */
    if (missed > 0 && cursor->checkpoint.stream && cursor->topic->log->read_only_errno == 0)
        (void)queue_state_unless_full(cursor, store(cursor, &none, false, NULL));
    return missed;
}
