#include "store/consume/ack_commit.h"

#include <stdlib.h>

#include <utlist.h>

#include "base/bytes.h"
#include "base/error.h"
#include "store/consume/acknowledge.h"
#include "store/consume/checkpoint.h"
#include "store/consume/cursor_states.h"
#include "store/consume/first_delivery.h"
#include "store/consume/queue_state.h"
#include "store/queue/queue_round.h"
#include "store/state/log_state.h"

enum ack_state { ACK_UNUSED, ACK_WAITING, ACK_ENDED };

struct queued_ack {
    enum ack_state state;           /* lock of the queue */
    struct queued_ack *prev, *next; /* in the queue, and then in a list of the round */
    struct walrus_cursor *handle;
    uint64_t first, count;
    struct job_results *results; /* in place of these two, and of what follows; or NULL */
    /* The round writes the rest. */
    struct walrus_run run;
    struct job_results passenger; /* stands for it in a batch of results */
    struct holder holder;         /* holds the entries during the sync */
    struct claim_terms before;    /* how the handle held them */
    enum walrus_code code;
    struct walrus_error error;
};

static uint64_t end_of(const struct queued_ack *ack)
{
    return ack->first + ack->count;
}

/* Only these wait for a sync each. */
static bool is_synced(const struct walrus_cursor *handle)
{
    return !handle->shared->topic->log->is_replica && cursor_ack_consistency(handle).mode == WALRUS_STRICTLY_AT_ONCE;
}

/* ---- a round ---- */

/* Whether the slot lags behind entries that no round has finished, such as those of an at-least-once handle. */
static bool has_other_lag_locked(const struct group_cursor *cursor)
{
    uint64_t expected = max_u64(atomic_load(&cursor->durable_sequence), cursor->checkpoint.due_place.sequence);
    return group_cursor_low_locked(cursor).sequence > expected;
}

/* The entries must be one range, so that one set of terms can restore them. */
static bool can_share_locked(const struct group_cursor *cursor, const struct queued_ack *ack)
{
    const struct outstanding_range *range = outstanding_from(&cursor->claims.outstanding, ack->first);
    bool has_unsaved = cursor->queue.unsaved_end > atomic_load(&cursor->durable_sequence);
    return is_synced(ack->handle) && !has_unsaved && !has_other_lag_locked(cursor) && range &&
           range->first <= ack->first && ack->count <= range->end - ack->first;
}

/* Passes the entries from the handle to the round. False: the acknowledgement has failed. */
static bool hold_locked(struct group_cursor *cursor, struct queued_ack *ack)
{
    struct outstanding *set = &cursor->claims.outstanding;
    ack->code = group_cursor_check_locked(cursor, &ack->error);
    if (ack->code == WALRUS_OK)
        ack->code = cursor_check_held_locked(ack->handle, ack->first, ack->count, &ack->error);
    if (ack->code == WALRUS_OK && !outstanding_cut(set, ack->first, end_of(ack)))
        ack->code = group_cursor_no_memory(cursor->topic, &ack->error);
    if (ack->code != WALRUS_OK)
        return false;
    const struct outstanding_range *range = outstanding_from(set, ack->first);
    ack->before = cursor_terms_of_held(ack->handle, range);
    ack->holder = (struct holder){0};
    const struct claim_terms held = {.holder = &ack->holder, .lease_end_ns = NO_LEASE, .taken_ns = range->taken_ns};
    cursor_pass_locked(cursor, EVENT_BEGIN_ROUND, ack->first, end_of(ack), &held);
    return true;
}

static int compare_acks(const struct queued_ack *a, const struct queued_ack *b)
{
    return (a->first > b->first) - (a->first < b->first);
}

/* Where the cursor may be durable once the acknowledgements, which are sorted, are finished. */
static struct cursor_place low_after_locked(const struct group_cursor *cursor, const struct queued_ack *acks)
{
    struct cursor_place low = group_cursor_low_locked(cursor);
    for (const struct queued_ack *ack = acks; ack && ack->first <= low.sequence; ack = ack->next) {
        if (low.sequence < end_of(ack))
            low = group_cursor_low_without_locked(cursor, 0, end_of(ack));
    }
    return low;
}

/* The first record says what the slot would say at `low`. */
static enum walrus_code save_records_locked(struct group_cursor *cursor, const struct queued_ack *acks, uint64_t low,
                                            bool *is_full, struct walrus_error *error)
{
    struct queue_records records = {0};
    uint64_t first = min_u64(atomic_load(&cursor->durable_sequence), low), end = low;
    for (const struct queued_ack *ack = acks; ack; ack = ack->next) {
        if (ack->first > end) {
            queue_records_add_range(&records, QUEUE_DONE, first, end, 0);
            first = ack->first;
        }
        end = max_u64(end, end_of(ack));
    }
    queue_records_add_range(&records, QUEUE_DONE, first, end, 0);
    return queue_state_save_shared_locked(cursor, &records, is_full, error);
}

static enum walrus_code save_slot_locked(struct group_cursor *cursor, const struct queued_ack *acks,
                                         struct walrus_error *error)
{
    checkpoint_await_slot_locked(cursor);
    struct cursor_place low = low_after_locked(cursor, acks);
    if (low.sequence == atomic_load(&cursor->durable_sequence))
        return WALRUS_OK;
    return checkpoint_shared_locked(cursor, low, error);
}

/* Makes the acknowledgements durable, as far as there is space. Gives up the lock for the sync. */
static enum walrus_code save_locked(struct group_cursor *cursor, struct queued_ack *acks, struct walrus_error *error)
{
    uint64_t low = low_after_locked(cursor, acks).sequence;
    bool is_full = false;
    /* The list is circular backwards, so acks->prev is the last one. */
    const bool fits_slot = end_of(acks->prev) <= low && atomic_load(&cursor->checkpoint.ahead_state) == AHEAD_IDLE;
    if (fits_slot && !queue_round_saves_sync(cursor->topic, low) && !first_delivery_awaits_sync_locked(cursor))
        return save_slot_locked(cursor, acks, error);
    enum walrus_code code = save_records_locked(cursor, acks, low, &is_full, error);
    if (!is_full)
        return code;
    /* Consuming is how a user frees a full disk, so the round stores what the slot can hold and goes on. */
    code = save_slot_locked(cursor, acks, error);
    for (struct queued_ack *ack = acks; code == WALRUS_OK && ack; ack = ack->next) {
        if (end_of(ack) <= atomic_load(&cursor->durable_sequence))
            continue;
        ack->code = cursor_allow_unsaved(cursor, &ack->error);
        if (ack->code == WALRUS_OK)
            queue_state_note_done_locked(cursor, ack->first, end_of(ack));
    }
    return code;
}

/* The round holds the entries of `acks`. */
static void commit_held_locked(struct group_cursor *cursor, struct queued_ack *acks)
{
    struct walrus_error error;
    /* As for a dead letter, whatever moves or deletes the cursor waits until the entries are settled. */
    cursor->checkpoint.moves++;
    enum walrus_code code = save_locked(cursor, acks, &error);
    for (struct queued_ack *ack = acks; ack; ack = ack->next) {
        if (code != WALRUS_OK) {
            ack->code = code;
            ack->error = error;
        }
        /*
         * An entry counts as finished only after the sync. If that has failed, a crash could bring the entry back, so
         * its handle holds it as before.
         */
        if (ack->code == WALRUS_OK)
            cursor_finish_locked(cursor, EVENT_SETTLE, ack->first, end_of(ack));
        else
            cursor_pass_locked(cursor, EVENT_SETTLE, ack->first, end_of(ack), &ack->before);
    }
    cursor->checkpoint.moves--;
    pthread_cond_broadcast(&cursor->checkpoint.ended);
    cursor_worker_note_leases(cursor);
    if (code == WALRUS_OK)
        checkpoint_soon_locked(cursor);
}

/* Ends those of `*queued` that have results, and the others if they can share that sync. Moves them to `*ended`. */
static void commit_results_locked(struct group_cursor *cursor, struct queued_ack **queued, struct queued_ack **ended)
{
    struct job_results *list = NULL;
    struct queued_ack *ack, *next;
    DL_FOREACH_SAFE(*queued, ack, next)
    {
        if (!ack->results)
            continue;
        DL_APPEND(list, ack->results);
        DL_DELETE(*queued, ack);
        DL_APPEND(*ended, ack);
    }
    if (!list)
        return;
    for (ack = *queued; ack; ack = ack->next) {
        ack->run = (struct walrus_run){ack->first, end_of(ack)};
        ack->passenger = (struct job_results){
            .handle = ack->handle, .runs = &ack->run, .run_count = 1, .is_passenger = can_share_locked(cursor, ack)};
        if (ack->passenger.is_passenger)
            DL_APPEND(list, &ack->passenger);
    }
    results_commit_locked(cursor, list);
    DL_FOREACH_SAFE(*queued, ack, next)
    {
        if (!ack->passenger.is_passenger || ack->passenger.code != WALRUS_OK)
            continue;
        ack->code = WALRUS_OK;
        DL_DELETE(*queued, ack);
        DL_APPEND(*ended, ack);
    }
}

/* Ends all of `queued`, and returns them as a list. */
static struct queued_ack *commit_locked(struct group_cursor *cursor, struct queued_ack *queued)
{
    struct queued_ack *ended = NULL, *held = NULL, *ack, *next;
    /* These come first, because they can wait for the end of a round. */
    commit_results_locked(cursor, &queued, &ended);
    DL_FOREACH_SAFE(queued, ack, next)
    {
        if (can_share_locked(cursor, ack))
            continue;
        ack->code = cursor_acknowledge_locked(ack->handle, ack->first, ack->count, false, &ack->error);
        DL_DELETE(queued, ack);
        DL_APPEND(ended, ack);
    }
    while (queued && !queue_state_ready_locked(cursor))
        ;
    checkpoint_notice_locked(cursor);
    group_cursor_expire_locked(cursor);
    DL_FOREACH_SAFE(queued, ack, next)
    {
        if (hold_locked(cursor, ack))
            DL_APPEND(held, ack);
        else
            DL_APPEND(ended, ack);
    }
    if (held) {
        DL_SORT(held, compare_acks);
        commit_held_locked(cursor, held);
        DL_CONCAT(ended, held);
    }
    return ended;
}

/* Returns the acknowledgements that the round has ended. */
static struct queued_ack *run_round(struct group_cursor *cursor)
{
    struct ack_queue *queue = &cursor->acks;
    gathering_begin(&queue->workers);
    pthread_mutex_lock(&cursor->lock);
    checkpoint_give_way_locked(cursor);
    pthread_mutex_lock(&queue->lock);
    struct queued_ack *queued = queue->first;
    queue->first = NULL;
    queue->count = 0;
    pthread_mutex_unlock(&queue->lock);
    struct queued_ack *ended = commit_locked(cursor, queued);
    group_cursor_unlock(cursor);
    gathering_end(&queue->workers);
    return ended;
}

/* ---- the queue; these need its lock, and not the cursor's ---- */

static void join_locked(struct queued_ack *ack, const struct ack_request *request)
{
    struct walrus_cursor *handle = request->handle;
    ack->state = ACK_WAITING;
    ack->handle = handle;
    ack->first = request->first;
    ack->count = request->count;
    ack->results = request->results;
    ack->code = WALRUS_OK;
    DL_APPEND(handle->shared->acks.first, ack);
    handle->shared->acks.count++;
    if (!handle->shared->topic->log->is_replica) /* it waits for no sync */
        gathering_arrive(&handle->shared->acks.workers);
}

static enum walrus_code await_locked(struct group_cursor *cursor, struct queued_ack *ack, struct walrus_error *error)
{
    struct ack_queue *queue = &cursor->acks;
    while (ack->state == ACK_WAITING) {
        if (queue->is_committing) {
            pthread_cond_wait(&queue->round_ended, &queue->lock);
            continue;
        }
        queue->is_committing = true;
        pthread_mutex_unlock(&queue->lock);
        struct queued_ack *ended = run_round(cursor);
        pthread_mutex_lock(&queue->lock);
        for (; ended; ended = ended->next)
            ended->state = ACK_ENDED;
        queue->is_committing = false;
        pthread_cond_broadcast(&queue->round_ended);
    }
    ack->state = ACK_UNUSED;
    if (ack->code != WALRUS_OK && error)
        *error = ack->error;
    return ack->code;
}

/* ---- the steps ---- */

static enum walrus_code start_plain(struct walrus_cursor *handle, const struct ack_request *request,
                                    struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    enum walrus_code code = WALRUS_OK;
    pthread_mutex_lock(&cursor->acks.lock);
    if (!handle->ack_room)
        handle->ack_room = calloc(1, sizeof(*handle->ack_room));
    if (!handle->ack_room) {
        code = group_cursor_no_memory(cursor->topic, error);
    } else if (handle->ack_room->state != ACK_UNUSED) {
        code = error_set(error, WALRUS_E_BUSY, 0,
                         "an acknowledgement on '%s' was started before; complete it with walrus_cursor_acknowledge()",
                         cursor->topic->name);
    } else {
        join_locked(handle->ack_room, request);
        atomic_store(&handle->has_started_ack, true);
    }
    pthread_mutex_unlock(&cursor->acks.lock);
    return code;
}

static enum walrus_code start_with_results(struct group_cursor *cursor, const struct ack_request *request,
                                           struct walrus_error *error)
{
    request->results->started = malloc(sizeof(*request->results->started));
    if (!request->results->started)
        return group_cursor_no_memory(cursor->topic, error);
    pthread_mutex_lock(&cursor->acks.lock);
    join_locked(request->results->started, request);
    pthread_mutex_unlock(&cursor->acks.lock);
    return WALRUS_OK;
}

/* Returns what ACK_START has queued for the same request, or NULL. Needs the queue's lock. */
static struct queued_ack *claim_started_locked(struct walrus_cursor *handle, const struct ack_request *request)
{
    if (request->results)
        return request->results->started;
    if (!atomic_load(&handle->has_started_ack) || handle->ack_room->first != request->first ||
        handle->ack_room->count != request->count)
        return NULL;
    atomic_store(&handle->has_started_ack, false);
    return handle->ack_room;
}

static enum walrus_code store_in_round(struct group_cursor *cursor, const struct ack_request *request,
                                       struct walrus_error *error)
{
    struct job_results *results = request->results;
    struct queued_ack own;
    pthread_mutex_lock(&cursor->acks.lock);
    struct queued_ack *started = claim_started_locked(request->handle, request);
    if (!started)
        join_locked(&own, request);
    enum walrus_code code = await_locked(cursor, started ? started : &own, error);
    pthread_mutex_unlock(&cursor->acks.lock);
    if (!results)
        return code;
    free(results->started);
    results->started = NULL;
    return error_pass(error, results->code, &results->error);
}

static enum walrus_code store_alone(struct group_cursor *cursor, const struct ack_request *request, bool nonblock,
                                    struct walrus_error *error)
{
    if (!nonblock)
        pthread_mutex_lock(&cursor->lock);
    else if (pthread_mutex_trylock(&cursor->lock) != 0)
        return cursor_ack_would_block(cursor, error);
    enum walrus_code code = cursor_acknowledge_locked(request->handle, request->first, request->count, nonblock, error);
    group_cursor_unlock(cursor);
    return code;
}

enum walrus_code ack_commit(const struct ack_request *request, enum ack_step step, struct walrus_error *error)
{
    struct walrus_cursor *handle = request->handle;
    struct group_cursor *cursor = handle->shared;
    const struct walrus_log *log = cursor->topic->log;
    if (step == ACK_START)
        return request->results ? start_with_results(cursor, request, error) : start_plain(handle, request, error);
    const bool needs_round = request->results || is_synced(handle) || atomic_load(&handle->has_started_ack);
    /* Whether a try succeeds depends on other threads, so replicas would differ. */
    if (step == ACK_TRY && (needs_round || log->is_replica || log->read_only_errno != 0))
        return cursor_ack_would_block(cursor, error);
    return needs_round ? store_in_round(cursor, request, error) : store_alone(cursor, request, step == ACK_TRY, error);
}

void ack_commit_close(struct walrus_cursor *handle)
{
    if (atomic_load(&handle->has_started_ack))
        (void)ack_commit(&(struct ack_request){handle, handle->ack_room->first, handle->ack_room->count}, ACK_COMPLETE,
                         NULL);
    free(handle->ack_room);
    handle->ack_room = NULL;
}
