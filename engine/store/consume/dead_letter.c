#include "store/consume/dead_letter.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/error.h"
#include "base/stamp.h"
#include "format/not_before.h"
#include "store/consume/acknowledge.h"
#include "store/consume/activity.h"
#include "store/consume/checkpoint.h"
#include "store/consume/cursor_states.h"
#include "store/consume/letter_readers.h"
#include "store/consume/queue_state.h"
#include "store/files/must.h"
#include "store/files/sabotage.h"
#include "store/state/log_state.h"
#include "store/read/read.h"
#include "store/topic/topic_table.h"
#include "store/write/batch.h"

#define POSTPONE_NS UINT64_C(1000000000)

#define GATHER_READ_BYTES (16U << 10)
/* What the headers of a letter or a redrive, and an envelope, add to an entry's metadata, at most. */
#define GROWTH_BYTES_MAX (3 * WALRUS_NAME_MAX + 2 * WALRUS_NAME_COMPONENT_MAX + WALRUS_DETAIL_MAX + 512)

static const struct walrus_read_limits one_entry = {.max_entries = 1};

/* ---- moving ---- */

struct move {
    struct queue_file *file;
    const struct queue_stream *stream;
    struct queue_record records[MOVE_ENTRIES_MAX];
    size_t count;
    struct dead_letter_origin origin;
    uint64_t appended_ns; /* of the entry that `origin` describes */
    bool announced;
    uint64_t place;
};

/*
 * A move changes two files. This record is durable before the copy is written, and says where the copy will be. After a
 * crash, the open looks there to tell whether the entry has moved or must stay in the queue.
 */
static enum walrus_code announce(struct walrus_topic *target, uint64_t sequence, uint64_t time_ns, void *context,
                                 struct walrus_error *error)
{
    struct move *move = context;
    (void)target;
    for (size_t i = 0; i < move->count; i++) {
        move->records[i].move.target_sequence = sequence + i;
        move->records[i].move.target_time_ns = time_ns + SABOTAGED(move_unannounced);
    }
    enum walrus_code code =
        queue_file_begin_move(move->file, move->stream, move->records, move->count, &move->place, error);
    move->announced = code == WALRUS_OK;
    return code;
}

static bool is_text(struct walrus_slice slice, const char *text)
{
    return slice.length == strlen(text) && memcmp(slice.data, text, slice.length) == 0;
}

/* Returns the new length. */
static size_t drop_header(uint8_t *metadata, size_t length, const char *name)
{
    struct walrus_slice rest = {metadata, length};
    for (struct walrus_field field; metadata_next(&rest, &field);) {
        uint8_t encoded[2 * WALRUS_NAME_COMPONENT_MAX]; /* a longer value is no group and no time */
        size_t field_bytes = 0;
        if (field.kind == WALRUS_FIELD_HEADER && is_text(field.name, name) &&
            metadata_add(encoded, sizeof(encoded), &field_bytes, &field)) {
            length -= field_bytes;
            rest.data = memmove(metadata + length - rest.length, rest.data, rest.length);
        }
    }
    return length;
}

/* Metadata without room for the header stays as it is. Returns the new length. */
static size_t add_header(uint8_t *metadata, size_t length, const char *name, const char *value)
{
    const struct walrus_field field = {
        .kind = WALRUS_FIELD_HEADER, .name = {name, strlen(name)}, .value = {value, strlen(value)}};
    (void)metadata_add(metadata, max_u64(length, WALRUS_METADATA_MAX), &length, &field);
    return length;
}

static bool has_caller(struct walrus_slice metadata, const char *group)
{
    for (struct walrus_field field; metadata_next(&metadata, &field);) {
        if (field.kind == WALRUS_FIELD_HEADER && is_text(field.name, WALRUS_CALL) &&
            (field.value.length == 0 || is_text(field.value, group)))
            return true;
    }
    return false;
}

/*
 * Gives the letter of a call the header WALRUS_FIRST_CALL, and returns its new length. Only a redriven job keeps the
 * value that it has, because a producer could name another caller's job there.
 */
static size_t name_first_call(const struct move *move, const struct walrus_topic *source, struct walrus_slice of_job,
                              uint8_t *letter, size_t length)
{
    char value[sizeof "18446744073709551615@18446744073709551615"];
    if (metadata_is_redriven(of_job))
        return length;
    length = drop_header(letter, length, WALRUS_FIRST_CALL);
    (void)snprintf(value, sizeof(value), "%" PRIu64 "@%" PRIu64, move->origin.sequence, source->id);
    return has_caller(of_job, move->origin.group) ? add_header(letter, length, WALRUS_FIRST_CALL, value) : length;
}

/* Gives a letter the header WALRUS_APPENDED, and returns its new length. */
static size_t note_appended(const struct move *move, uint8_t *letter, size_t length)
{
    char value[sizeof "18446744073709551615"];
    (void)snprintf(value, sizeof(value), "%" PRIu64, move->appended_ns);
    return add_header(letter, drop_header(letter, length, WALRUS_APPENDED), WALRUS_APPENDED, value);
}

/* `buffer` has WALRUS_METADATA_BUFFER_BYTES. `*metadata` is the entry's, and becomes that of the copy. */
static enum walrus_code label_letter(const struct move *move, struct walrus_topic *source,
                                     const struct letter_target *to, uint8_t *buffer, struct walrus_slice *metadata,
                                     struct walrus_error *error)
{
    const struct walrus_slice of_job = *metadata;
    if (to->forward_to || log_has_level(source->log, 2))
        *metadata = (struct walrus_slice){buffer, metadata_of_dead_letter(*metadata, &move->origin, buffer)};
    /* The caller gets the failure and leaves, so a command that runs on the letter must keep its output. */
    if (log_has_level(source->log, 7))
        metadata->length = drop_header(buffer, metadata->length, WALRUS_CALL);
    if (log_has_level(source->log, 9)) {
        metadata->length = name_first_call(move, source, of_job, buffer, metadata->length);
        metadata->length = note_appended(move, buffer, metadata->length);
    }
    if (to->forward_to && !dead_letter_wrap(source, to->forward_to, buffer, &metadata->length))
        return error_set(error, WALRUS_E_TOO_LARGE, 0, "its metadata is too large");
    return WALRUS_OK;
}

/* A shard may not know the group yet, so there the caller has to check. */
static enum walrus_code check_group(struct walrus_log *log, const char *name, struct walrus_error *error)
{
    if (atomic_load(&log->replica_forwards_dead_letters))
        return WALRUS_OK;
    struct group *group = group_table_find(log_groups(log), name);
    if (!group)
        return group_not_found(name, error);
    group_release(group);
    return WALRUS_OK;
}

/* As label_letter(), for the way back. */
static enum walrus_code label_redriven(const struct move *move, struct walrus_topic *source,
                                       const struct letter_target *to, uint8_t *buffer, struct walrus_slice *metadata,
                                       struct walrus_error *error)
{
    char group[WALRUS_NAME_COMPONENT_MAX + 1];
    const struct dead_letter_origin letter = {.topic = source->name,
                                              .group = group,
                                              .sequence = move->origin.sequence,
                                              .time_ns = stamp_time_ns(),
                                              .names_origin = log_has_level(source->log, 9)};
    uint64_t due_ns = 0;
    if (!metadata_letter_group(*metadata, group))
        return error_set(error, WALRUS_E_INVALID, EINVAL, "it is no dead letter");
    *metadata = (struct walrus_slice){buffer, metadata_of_redriven(*metadata, &letter, buffer)};
    if (log_has_level(source->log, 8)) /* an operator wants the job to run */
        metadata->length = drop_header(buffer, metadata->length, WALRUS_EXPIRES);
    if (letter.names_origin)
        metadata->length = drop_header(buffer, metadata->length, WALRUS_APPENDED);
    if (log_has_level(source->log, 9) &&
        walrus_metadata_find(*metadata, WALRUS_FIELD_HEADER, WALRUS_FIRST_CALL, &(struct walrus_field){}))
        metadata->length = add_header(buffer, metadata->length, WALRUS_CALL, group);
    /* The other log would refuse such a copy, and all later ones would wait behind it. */
    if (to->forward_to && not_before_read(*metadata, stamp_time_ns(), &due_ns) != NOT_BEFORE_OK)
        return error_set(error, WALRUS_E_INVALID, EINVAL, "its header " WALRUS_NOT_BEFORE " is invalid");
    if (metadata->length == 0 ||
        (to->forward_to && !dead_letter_wrap_redriven(to->forward_to, buffer, &metadata->length)))
        return error_set(error, WALRUS_E_TOO_LARGE, EMSGSIZE,
                         "its metadata has no room for the header " WALRUS_REDRIVE);
    return check_group(source->log, group, error);
}

/* The caller frees `*labels`, which holds the metadata of all copies. */
static enum walrus_code label_copies(struct move *move, struct walrus_topic *source, const struct letter_target *to,
                                     const struct walrus_entry *entries, uint8_t **labels,
                                     struct walrus_slice *metadata, struct walrus_error *error)
{
    size_t size = WALRUS_METADATA_BUFFER_BYTES;
    for (size_t i = 1; i < move->count; i++)
        size += metadata_before(entries[i - 1].data).length + GROWTH_BYTES_MAX;
    uint8_t *buffer = *labels = malloc(size);
    if (!buffer)
        return error_system(error, -ENOMEM, "add the headers");
    for (size_t i = 0; i < move->count; i++) {
        metadata[i] = metadata_before(entries[i].data);
        move->origin.sequence = entries[i].sequence;
        move->appended_ns = entries[i].time_ns;
        enum walrus_code code = to->kind == LETTER_GOES_BACK
                                    ? label_redriven(move, source, to, buffer, &metadata[i], error)
                                    : label_letter(move, source, to, buffer, &metadata[i], error);
        if (code != WALRUS_OK)
            return code;
        buffer += metadata[i].length;
    }
    return WALRUS_OK;
}

static enum walrus_code append_copies(struct move *move, struct walrus_topic *source, const struct letter_target *to,
                                      const struct walrus_entry *entries, struct walrus_error *error)
{
    struct walrus_topic *target = to->topic;
    struct walrus_slice payloads[MOVE_ENTRIES_MAX];
    struct walrus_slice metadata[MOVE_ENTRIES_MAX];
    uint8_t *labels = NULL;
    for (size_t i = 0; i < move->count; i++) {
        payloads[i] = (struct walrus_slice){entries[i].data, entries[i].length};
        move->records[i] =
            (struct queue_record){.kind = QUEUE_MOVING,
                                  .move = {.sequence = entries[i].sequence,
                                           .target_id = target->id,
                                           .payload_crc = crc32c(0, entries[i].data, entries[i].length)}};
    }
    const struct append_witness witness = {.announce = announce, .context = move, .keeps_repeats = true};
    enum walrus_code code = label_copies(move, source, to, entries, &labels, metadata, error);
    if (code == WALRUS_OK)
        code = topic_append_some(target, payloads, metadata, move->count, (struct append_terms){.witness = &witness},
                                 WALRUS_DURABLE, NULL, NULL, error);
    free(labels);
    /* After a failed sync the copies may still appear, so the next open has to decide. */
    if (code == WALRUS_OK)
        queue_file_commit_move(move->file, move->stream, move->records, move->count, move->place);
    else if (move->announced && !atomic_load(&target->refuses))
        queue_file_abandon_move(move->file);
    else if (move->announced)
        queue_file_leave_move_open(move->file);
    return code;
}

/* Returns the neighbors among the entries from *index on, and moves *index past them. */
static struct walrus_run next_neighbors(const struct walrus_entries *entries, size_t *index)
{
    struct walrus_run run = {entries->items[*index].sequence, entries->items[*index].sequence};
    for (; *index < entries->count && entries->items[*index].sequence == run.end; ++*index)
        run.end++;
    return run;
}

static bool cut_entries(struct outstanding *set, const struct walrus_entries *entries)
{
    for (size_t i = 0; i < entries->count;) {
        const struct walrus_run run = next_neighbors(entries, &i);
        if (!outstanding_cut(set, run.first, run.end))
            return false;
    }
    return true;
}

/* Without `terms`, the entries are finished. */
static void pass_entries(struct group_cursor *cursor, enum cursor_event event, const struct walrus_entries *entries,
                         const struct claim_terms *terms)
{
    for (size_t i = 0; i < entries->count;) {
        const struct walrus_run run = next_neighbors(entries, &i);
        if (terms)
            cursor_pass_locked(cursor, event, run.first, run.end, terms);
        else
            cursor_remove_locked(cursor, event, run.first, run.end);
    }
}

static enum walrus_code name_move(const struct group_cursor *cursor, uint64_t sequence,
                                  const struct letter_target *target, enum walrus_code code, struct walrus_error *error)
{
    return error_prefix(error, code, "move entry %" PRIu64 " of '%s' %s '%s'", sequence, cursor->topic->name,
                        target->kind == LETTER_GOES_BACK ? "back to" : "to the dead-letter topic",
                        target->forward_to ? target->forward_to : target->topic->name);
}

bool dead_letter_has_caller(const struct walrus_entry *entry, const char *group)
{
    return entry->data && has_caller(metadata_before(entry->data), group);
}

static uint32_t deliveries_locked(const struct group_cursor *cursor, uint64_t sequence)
{
    return outstanding_from(&cursor->claims.outstanding, sequence)->deliveries;
}

void dead_letter_note_reason(struct walrus_cursor *handle, uint64_t sequence, const char *detail, const char *letters)
{
    struct group_cursor *cursor = handle->shared;
    pthread_mutex_lock(&cursor->lock);
    if (cursor_check_held_locked(handle, sequence, 1, nullptr) == WALRUS_OK)
        failures_add_reason(&cursor->failures, sequence, deliveries_locked(cursor, sequence), detail, letters);
    pthread_mutex_unlock(&cursor->lock);
}

static enum walrus_code mark_as_failed_locked(struct group_cursor *cursor, const struct walrus_entries *jobs,
                                              const struct letter_target *target, struct walrus_error *error)
{
    const struct walrus_run run = {jobs->items->sequence, jobs->items->sequence + jobs->count};
    const bool has_expired = target->kind == LETTER_OF_EXPIRY;
    MUST(jobs->count == 1 || has_expired);
    failures_mark(&cursor->failures, &cursor->claims, &run, 1, has_expired ? WALRUS_EXPIRED : WALRUS_BECAME_LETTER);
    if (!has_expired)
        failures_add_reason(&cursor->failures, run.first, deliveries_locked(cursor, run.first),
                            target->detail ? target->detail : "its last delivery has failed",
                            target->forward_to ? target->forward_to : target->topic->name);
    return queue_state_unless_full(cursor, failures_sync(&cursor->failures, error));
}

/* Moves outstanding entries, which ascend. Gives up the lock for the append. On failure they pass to `fallback`. */
static enum walrus_code move_entries_locked(struct walrus_cursor *handle, const struct walrus_entries *entries,
                                            const struct letter_target *target, const char *reason,
                                            const struct claim_terms *fallback, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    struct outstanding *set = &cursor->claims.outstanding;
    const uint64_t sequence = entries->items[0].sequence;
    const uint64_t end = entries->items[entries->count - 1].sequence + 1;
    /* The move calls the entry finished, so the entry must be durable first; see ready_data() in queue_state.c. */
    enum walrus_code code = checkpoint_ready_data(cursor, end, error);
    if (code == WALRUS_OK)
        code = queue_state_begin_locked(cursor, error);
    /* An earlier job of the key may be finished only in memory: by a plain read, or before the group was ordered. */
    if (code == WALRUS_OK && cursor_is_ordered(cursor))
        code = queue_state_save_pending_locked(cursor, error);
    if (code == WALRUS_OK && !cut_entries(set, entries))
        code = group_cursor_no_memory(cursor->topic, error);
    if (code == WALRUS_OK && target->kind != LETTER_GOES_BACK)
        code = mark_as_failed_locked(cursor, entries, target, error);
    if (code == WALRUS_OK) {
        struct move move = {.file = &log_groups(cursor->topic->log)->queue,
                            .stream = cursor->checkpoint.stream,
                            .count = entries->count};
        move.origin = (struct dead_letter_origin){.topic = cursor->topic->name,
                                                  .group = cursor->group->name,
                                                  .deliveries = deliveries_locked(cursor, sequence),
                                                  .reason = reason,
                                                  .detail = target->detail,
                                                  .keeps_old_detail = !log_steers_jobs(cursor->topic->log)};
        struct holder mover = {0};
        struct claim_terms moving = {&mover, NO_LEASE, .taken_ns = group_cursor_clock_ns(cursor->topic->log)};
        pass_entries(cursor, EVENT_BEGIN_LETTER, entries, &moving);
        cursor->checkpoint.moves++;
        group_cursor_unlock(cursor);
        code = append_copies(&move, cursor->topic, target, entries->items, error);
        pthread_mutex_lock(&cursor->lock);
        cursor->checkpoint.moves--;
        pthread_cond_broadcast(&cursor->checkpoint.ended);
        if (code == WALRUS_OK) {
            pass_entries(cursor, EVENT_SETTLE, entries, NULL);
            cursor->queue.dead_letters += target->kind == LETTER_GOES_BACK ? 0 : entries->count;
            cursor->queue.totals_changed = true;
        } else {
            pass_entries(cursor, EVENT_SETTLE, entries, fallback);
        }
        cursor_worker_note_leases(cursor);
    }
    if (code != WALRUS_OK)
        failures_drop_unfinished(&cursor->failures, &cursor->claims);
    else if (target->kind != LETTER_GOES_BACK)
        cursor_advance_slot_locked(handle);
    return name_move(cursor, sequence, target, code, error);
}

/* Moves entries from run->first on, which are in one range, and sets run->end after the last. */
static enum walrus_code move_locked(struct walrus_cursor *handle, struct walrus_run *run,
                                    const struct letter_target *target, const char *reason,
                                    const struct claim_terms *fallback, struct walrus_error *error)
{
    const struct walrus_read_limits limits = {.max_entries = (size_t)min_u64(run->end - run->first, MOVE_ENTRIES_MAX),
                                              .max_bytes = MOVE_BYTES_MAX};
    struct walrus_position position = {.sequence = run->first};
    struct walrus_entries entries = {0};
    enum walrus_code code = topic_read_entries(handle->shared->topic, &position, &limits, &entries, error);
    if (code == WALRUS_OK && (entries.count == 0 || entries.items[0].sequence != run->first))
        code = error_set(error, WALRUS_E_RANGE, 0, "it is gone");
    run->end = run->first + max_u64(entries.count, 1);
    if (code == WALRUS_OK)
        code = move_entries_locked(handle, &entries, target, reason, fallback, error);
    else
        code = name_move(handle->shared, run->first, target, code, error);
    walrus_entries_free(&entries);
    return code;
}

enum walrus_code dead_letter_prepare_locked(struct group_cursor *cursor, struct walrus_error *error)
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
    while ((code = dead_letter_prepare_locked(cursor, error)) == WALRUS_OK &&
           find_exhausted_locked(cursor, &rest, &rest.first)) {
        MUST(outstanding_delivered(&cursor->claims.outstanding, rest.first, rest.first + 1) == 1);
        code = move_locked(handle, &(struct walrus_run){rest.first, rest.first + 1}, target, "max-deliveries",
                           &CLAIM_NONE, error);
        if (code != WALRUS_OK)
            break;
        (*moved)++;
    }
    group_cursor_unlock(cursor);
    return code;
}

enum walrus_code dead_letter_move_overdue(struct walrus_cursor *handle, const struct letter_target *target,
                                          uint64_t *moved, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    const struct claim_terms overdue = {.lease_end_ns = NO_LEASE, .is_last = true};
    const struct outstanding_range *range;
    enum walrus_code code;
    pthread_mutex_lock(&cursor->lock);
    while (
        (code = dead_letter_prepare_locked(cursor, error)) == WALRUS_OK &&
        (range = outstanding_first_overdue(&cursor->claims.outstanding, group_cursor_clock_ns(cursor->topic->log)))) {
        struct walrus_run job = {range->first, range->first + 1};
        MUST(range->deliveries > 0);
        code = move_locked(handle, &job, target, "max-deliveries", &overdue, error);
        *moved += code == WALRUS_OK;
        bool is_trimmed = code == WALRUS_E_RANGE && job.first < atomic_load(&cursor->topic->first.sequence);
        if (code != WALRUS_OK && !is_trimmed)
            break;
    }
    cursor->wake_due |= code != WALRUS_OK; /* a take may have found nothing while the move held the job */
    group_cursor_unlock(cursor);
    return code;
}

enum walrus_code dead_letter_move_expired_locked(struct walrus_cursor *handle, const struct walrus_entries *jobs,
                                                 const struct letter_target *target, struct walrus_error *error)
{
    return move_entries_locked(handle, jobs, target, "expired", &CLAIM_NONE, error);
}

void dead_letter_postpone(struct walrus_cursor *handle, uint64_t first, uint32_t max_deliveries)
{
    struct group_cursor *cursor = handle->shared;
    struct outstanding *set = &cursor->claims.outstanding;
    const struct outstanding_range *range;
    pthread_mutex_lock(&cursor->lock);
    const struct claim_terms delayed = {.lease_end_ns = group_cursor_clock_ns(cursor->topic->log) + POSTPONE_NS};
    for (uint64_t at = first; (range = range_tree_ready_from(set->root, at)) != NULL;) {
        at = range->end;
        if (range->deliveries >= max_deliveries)
            cursor_pass_locked(cursor, EVENT_RESCHEDULE, range->first, range->end, &delayed);
    }
    cursor_worker_note_leases(cursor);
    group_cursor_unlock(cursor);
}

enum walrus_code dead_letter_move_held(struct walrus_cursor *handle, uint64_t sequence,
                                       const struct letter_target *target, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    pthread_mutex_lock(&cursor->lock);
    enum walrus_code code = dead_letter_prepare_locked(cursor, error);
    if (code == WALRUS_OK)
        code = cursor_check_held_locked(handle, sequence, 1, error);
    if (code == WALRUS_OK) {
        const struct outstanding_range *range = outstanding_from(&cursor->claims.outstanding, sequence);
        struct claim_terms held = {.holder = &handle->holder,
                                   .lease_end_ns = range->available ? 1 : range->lease_end_ns, /* 1: long over */
                                   .taken_ns = range->taken_ns,
                                   .revocable = range->revocable,
                                   .is_last = range->is_last};
        code = move_locked(handle, &(struct walrus_run){sequence, sequence + 1}, target, "rejected", &held, error);
    }
    if (code == WALRUS_OK)
        activity_note_failure_locked(cursor, 1);
    group_cursor_unlock(cursor);
    return code;
}

/* ---- the way back ---- */

/* Waits for the moves of other redrives, and makes the letters before `end` outstanding. */
static enum walrus_code reach_letters_locked(struct group_cursor *cursor, uint64_t end, struct walrus_error *error)
{
    checkpoint_await_locked(cursor);
    enum walrus_code code = checkpoint_write_back_locked(cursor, error);
    if (code == WALRUS_OK)
        code = dead_letter_prepare_locked(cursor, error);
    if (code == WALRUS_OK)
        code = group_cursor_check_loaded_locked(cursor, error);
    if (code == WALRUS_OK && !atomic_load(&cursor->exists))
        code = checkpoint_locked(cursor, group_cursor_low_locked(cursor), error);
    if (code != WALRUS_OK)
        return code;
    cursor->queue.claims_changed = true;
    if (claims_extend(&cursor->claims, end) && claims_drop_gaps(&cursor->claims, &cursor->topic->gaps))
        return WALRUS_OK;
    return group_cursor_no_memory(cursor->topic, error);
}

static bool concerns_one_letter(enum walrus_code code)
{
    return code == WALRUS_E_INVALID || code == WALRUS_E_NOT_FOUND || code == WALRUS_E_TOO_LARGE;
}

/* What is left of a redrive: the letters of `runs` from `sequence` on and before `end`. */
struct redrive {
    const struct walrus_run *runs;
    size_t run_count;
    uint64_t sequence;
    uint64_t end;
    bool goes_singly; /* to find the letter that has to stay */
};

/* Moves redrive->sequence into a run. False: none is left. */
static bool enter_run(struct redrive *redrive)
{
    for (; redrive->run_count > 0; redrive->runs++, redrive->run_count--) {
        redrive->sequence = max_u64(redrive->sequence, redrive->runs->first);
        if (redrive->sequence < min_u64(redrive->runs->end, redrive->end))
            return true;
    }
    return false;
}

/* Copies the next letters for one move. It ends before any letter that needs more care, or cannot be read. */
static void gather_locked(struct group_cursor *cursor, struct redrive rest, struct walrus_entries *letters)
{
    struct entry_window window = {0};
    uint64_t bytes = 0;
    for (; letters->count < MOVE_ENTRIES_MAX && enter_run(&rest); rest.sequence++) {
        const struct outstanding_range *range = outstanding_from(&cursor->claims.outstanding, rest.sequence);
        const struct walrus_entry *entry = NULL;
        if (!range || range->first > rest.sequence || !range->available ||
            entry_window_get(&window, cursor->topic, rest.sequence, GATHER_READ_BYTES, &entry, NULL) != WALRUS_OK ||
            !entry || entry->sequence != rest.sequence)
            break;
        bytes += entry->length;
        if (bytes > MOVE_BYTES_MAX || !entries_add_copy(letters, entry))
            break;
    }
    entries_settle(letters);
    entry_window_free(&window);
}

/* Makes one move, which starts in `range`. */
static enum walrus_code move_letters_locked(struct walrus_cursor *handle, struct redrive *redrive,
                                            const struct outstanding_range *range, const struct letter_target *target,
                                            uint64_t *moved, struct walrus_error *error)
{
    const struct claim_terms as_before = {.lease_end_ns = range->available ? NO_LEASE : range->lease_end_ns};
    struct walrus_run run = {redrive->sequence, min_u64(range->end, min_u64(redrive->runs->end, redrive->end))};
    struct walrus_entries letters = {0};
    enum walrus_code code;
    if (redrive->goes_singly)
        run.end = run.first + 1;
    else if (redrive->run_count > 1)
        gather_locked(handle->shared, *redrive, &letters);
    uint64_t count = letters.count;
    if (count > 0) {
        run.end = letters.items[count - 1].sequence + 1;
        code = move_entries_locked(handle, &letters, target, NULL, &as_before, error);
    } else {
        code = move_locked(handle, &run, target, NULL, &as_before, error);
        count = run.end - run.first;
    }
    walrus_entries_free(&letters);
    if (code != WALRUS_OK)
        return code;
    *moved += count;
    redrive->sequence = run.end;
    return WALRUS_OK;
}

static enum walrus_code redrive_locked(struct walrus_cursor *handle, struct redrive redrive,
                                       const struct letter_target *target, uint64_t *moved, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    while (enter_run(&redrive)) {
        enum walrus_code code = reach_letters_locked(cursor, redrive.end, error);
        const struct outstanding_range *range = outstanding_from(&cursor->claims.outstanding, redrive.sequence);
        if (code != WALRUS_OK || !range)
            return code;
        if (range->first > redrive.sequence) {
            redrive.sequence = range->first;
            continue;
        }
        if (range->holder && !range->available)
            return error_set(error, WALRUS_E_BUSY, EBUSY, "a worker holds entry %" PRIu64 " of '%s'", redrive.sequence,
                             cursor->topic->name);
        code = move_letters_locked(handle, &redrive, range, target, moved, error);
        if (code != WALRUS_OK && (!concerns_one_letter(code) || redrive.goes_singly))
            return code;
        redrive.goes_singly |= code != WALRUS_OK;
    }
    return WALRUS_OK;
}

enum walrus_code dead_letter_redrive(struct walrus_cursor *handle, const struct walrus_run *runs, size_t run_count,
                                     const struct letter_target *target, uint64_t *moved, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    uint64_t moved_before = *moved;
    struct topic_view view;
    topic_view(cursor->topic, &view);
    const struct redrive redrive = {.runs = runs,
                                    .run_count = run_count,
                                    .end = run_count > 0 ? min_u64(runs[run_count - 1].end, view.end_sequence) : 0};
    pthread_mutex_lock(&cursor->lock);
    enum walrus_code code = redrive_locked(handle, redrive, target, moved, error);
    if (*moved > moved_before) {
        /* An open counts each move after the last totals as a dead letter. This writes the totals. */
        checkpoint_await_locked(cursor);
        if (group_cursor_check_locked(cursor, NULL) == WALRUS_OK)
            (void)queue_state_save_done_locked(cursor, 0, 0, NULL);
        cursor_advance_slot_locked(handle);
    }
    cursor->wake_due = true;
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
    if (move->end != 0) {
        search->found = topic->writer.next_sequence > move->target_sequence;
        return WALRUS_OK;
    }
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
    /* The topic of results was durable before their record, so it is missing only if it has been deleted since. */
    struct search search = {.move = move, .found = move->end != 0};
    enum walrus_code code = topic_table_each(&log->names, search_topic, &search, error);
    *found = search.found;
    return code;
}
