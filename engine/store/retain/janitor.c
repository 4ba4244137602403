#include "store/retain/janitor.h"

#include <stdlib.h>

#include <utlist.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "io/freed_space.h"
#include "store/files/idle_space.h"
#include "store/consume/cursor_table.h"
#include "store/consume/overdue.h"
#include "store/consume/unsaved_retry.h"
#include "store/retain/budget.h"
#include "store/retain/head.h"
#include "store/consume/group_cursor.h"
#include "store/state/log_state.h"
#include "store/retain/partition_hold.h"
#include "store/retain/retention.h"
#include "store/retain/undo.h"
#include "store/retain/unlinked.h"
#include "store/topic/linger.h"
#include "store/topic/retention_notes.h"
#include "store/topic/topic_table.h"
#include "store/write/derived.h"

#define SECOND_NS UINT64_C(1000000000)
#define RETRY_NS SECOND_NS
#define LOOK_MIN_NS (SECOND_NS / 10)  /* between two looks at a topic for the sake of time */
#define SLEEP_MAX_NS (10 * SECOND_NS) /* with dates ahead: the clock may be set */
#define MOVES_MAX 1024u               /* heads that move together, and share the syncs that it takes */
#define TURN_NS (SECOND_NS / 10)      /* for topics between two runs of a busy timer */
#define DISK_LOOK_NS SECOND_NS
#define NO_YIELD UINT64_MAX

#define PUNCH_BYTES_MAX ((uint64_t)64 << 20) /* appends to a file wait while a hole is punched in it */
#define TWIN_PUNCH_BYTES_MAX ((uint64_t)4 << 20) /* packing is to go unnoticed */
#define REST_NS (SECOND_NS / 4)
#define REST_AFTER_BYTES ((uint64_t)1 << 20)
#define REST_FREE_BYTES ((uint64_t)4 << 30) /* far more than appends can fill during a rest */

/* ---- blocks and files ---- */

/* How many blocks from `first` on follow each other in their file and are cleared together. *bytes is their size. */
static uint64_t count_adjacent(const struct block *first, uint64_t *bytes)
{
    uint64_t count = 1;
    uint64_t most = first->is_twin ? TWIN_PUNCH_BYTES_MAX : PUNCH_BYTES_MAX;
    *bytes = first->disk_bytes;
    for (const struct block *next = first->next_gone;
         next && next->segment == first->segment && next->segment_offset == first->segment_offset + *bytes &&
         next->is_twin == first->is_twin && *bytes + next->disk_bytes <= most;
         next = next->next_gone) {
        *bytes += next->disk_bytes;
        count++;
    }
    return count;
}

/* Puts the blocks that could not be cleared back. True: all were. */
static bool clear_blocks(struct janitor *janitor)
{
    struct walrus_log *log = janitor->log;
    bool all = true;
    pthread_mutex_lock(&janitor->worker.lock);
    struct block *blocks = janitor->blocks;
    janitor->blocks = NULL;
    janitor->blocks_end = &janitor->blocks;
    pthread_mutex_unlock(&janitor->worker.lock);
    while (blocks) {
        uint64_t bytes, count = count_adjacent(blocks, &bytes);
        bool cleared = segment_set_release_run(&log->segments, blocks->segment, blocks->segment_offset, bytes, count);
        all = all && cleared;
        if (cleared) {
            ballast_fill(&log->room.ballast); /* before whatever has filled the disk takes the space */
            log_note_gain(log);
        }
        if (cleared && !blocks->is_twin) {
            atomic_fetch_add(&log->freed_blocks, count);
            atomic_fetch_add(&log->freed_bytes, bytes);
        }
        pthread_mutex_lock(&janitor->worker.lock);
        for (; count > 0; count--) {
            struct block *block = blocks;
            blocks = block->next_gone;
            if (cleared && block->freed_ns != 0)
                atomic_fetch_sub(&log->lingering_bytes, block->disk_bytes);
            if (cleared) {
                atomic_fetch_sub(&log->undo.leaving_bytes, block->leaving_bytes);
                free(block);
            } else {
                janitor_add_block_locked(janitor, block);
            }
        }
        pthread_mutex_unlock(&janitor->worker.lock);
    }
    return all;
}

static bool remove_files(struct janitor *janitor)
{
    pthread_mutex_lock(&janitor->worker.lock);
    bool due = janitor->files_due;
    janitor->files_due = false;
    pthread_mutex_unlock(&janitor->worker.lock);
    if (!due)
        return true;
    bool all = segment_set_remove_empty(&janitor->log->segments);
    if (all) {
        log_note_gain(janitor->log);
        return true;
    }
    pthread_mutex_lock(&janitor->worker.lock);
    janitor->files_due = true;
    pthread_mutex_unlock(&janitor->worker.lock);
    return false;
}

/* False: something is to be tried again. */
static bool clear(struct janitor *janitor)
{
    bool all = clear_blocks(janitor);
    return remove_files(janitor) && all;
}

static bool is_near_free_bytes_min(struct walrus_log *log)
{
    uint64_t free_bytes = 0;
    return log->options.free_bytes_min > 0 && log->io->ops->free_bytes(log->io, &free_bytes) == 0 &&
           free_bytes - min_u64(free_bytes, log->options.free_bytes_min) < UNDO_HEADROOM_BYTES;
}

/* Appends and undo must see what was freed, and a log that has shrunk needs less ballast. */
static bool clear_and_fit(struct janitor *janitor)
{
    struct walrus_log *log = janitor->log;
    uint64_t gains = atomic_load(&log->room.gains);
    bool all = clear(janitor);
    if (log->room.ballast.io->copies_on_write && atomic_load(&log->room.gains) != gains &&
        (undo_depends_on_disk(log) || is_near_free_bytes_min(log)))
        freed_space_await(log->room.ballast.io);
    log_fit_ballast(log);
    return all;
}

void janitor_clear(struct janitor *janitor)
{
    pthread_mutex_lock(&janitor->round_lock);
    if (!janitor->paused)
        (void)clear_and_fit(janitor);
    pthread_mutex_unlock(&janitor->round_lock);
}

/* The date is dropped first, so that a block which is made during the look sets a new one. */
static void give_back_idle_space(struct janitor *janitor)
{
    uint64_t now_ns = clock_monotonic_ns();
    pthread_mutex_lock(&janitor->worker.lock);
    bool due = janitor->idle_at_ns <= now_ns;
    if (due)
        janitor->idle_at_ns = UINT64_MAX;
    pthread_mutex_unlock(&janitor->worker.lock);
    if (!due)
        return;
    uint64_t next_ns = idle_space_give_back(&janitor->log->segments, now_ns);
    pthread_mutex_lock(&janitor->worker.lock);
    janitor->idle_at_ns = min_u64(janitor->idle_at_ns, next_ns);
    pthread_mutex_unlock(&janitor->worker.lock);
}

/* ---- lingering entries ---- */

/* A replica cannot make room when an append needs it, because its cluster admits appends by the free space. */
static bool has_room_to_linger(struct walrus_log *log)
{
    uint64_t free_bytes = 0;
    return log->io->ops->free_bytes(log->io, &free_bytes) == 0 &&
           free_bytes - min_u64(free_bytes, log->options.free_bytes_min) >=
               (log->is_replica ? REST_FREE_BYTES : UNDO_HEADROOM_BYTES);
}

static enum walrus_code end_lingering(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    (void)context;
    (void)error;
    linger_expire(topic, true);
    return WALRUS_OK;
}

static bool lingers(struct walrus_topic *topic)
{
    pthread_mutex_lock(&topic->lock);
    bool found = topic->linger.freed_ns != 0;
    pthread_mutex_unlock(&topic->lock);
    return found;
}

/* ---- topics ---- */

/* Without memory for it the topic is looked at with its next block. */
static void set_date_locked(struct janitor *janitor, struct walrus_topic *topic, uint64_t due_ns)
{
    janitor_drop_date_locked(janitor, topic);
    if (due_ns == UINT64_MAX)
        return;
    if (!ARRAY_RESERVE(&janitor->dates, &janitor->date_capacity, janitor->date_count + 1))
        return;
    janitor->earliest_ns = janitor->date_count == 0 ? due_ns : min_u64(janitor->earliest_ns, due_ns);
    janitor->dates[janitor->date_count++] = (struct janitor_date){due_ns, topic};
    topic->janitor.known = true;
    topic->janitor.date = janitor->date_count;
}

/* Queues the topics whose date has come. */
static void queue_due_locked(struct janitor *janitor, uint64_t now_ns)
{
    if (janitor->date_count == 0 || janitor->earliest_ns > now_ns)
        return;
    uint64_t earliest_ns = UINT64_MAX;
    for (size_t i = janitor->date_count; i-- > 0;) {
        struct janitor_date date = janitor->dates[i];
        if (date.due_ns > now_ns) {
            earliest_ns = min_u64(earliest_ns, date.due_ns);
            continue;
        }
        janitor_drop_date_locked(janitor, date.topic);
        janitor_queue_locked(janitor, date.topic);
    }
    janitor->earliest_ns = earliest_ns;
}

/* The next topic of the queue, with a reference; NULL: none. One that is being freed has none to give. */
static struct walrus_topic *next_topic(struct janitor *janitor)
{
    struct walrus_topic *topic;
    pthread_mutex_lock(&janitor->worker.lock);
    while ((topic = janitor->topics)) {
        DL_DELETE2(janitor->topics, topic, janitor.prev, janitor.next);
        topic->janitor.queued = false;
        if (topic_try_acquire(topic))
            break;
    }
    pthread_mutex_unlock(&janitor->worker.lock);
    return topic;
}

static void finish(struct janitor *janitor, struct walrus_topic *topic, bool failed)
{
    uint64_t look_ns, now_ns = clock_realtime_ns();
    retention_done(topic, failed, &look_ns);
    bool expired = look_ns <= now_ns && atomic_load(&topic->deleted); /* an unlinked topic */
    if (look_ns != UINT64_MAX)
        look_ns = max_u64(look_ns, now_ns + (expired ? RETRY_NS : LOOK_MIN_NS));
    if (failed && !atomic_load(&topic->deleted))
        look_ns = now_ns + RETRY_NS;
    if (lingers(topic)) { /* other programs may fill the disk, so it is looked at often */
        linger_expire(topic, !has_room_to_linger(janitor->log));
        look_ns = min_u64(look_ns, now_ns + REST_NS);
    }
    /* Dates that lie close together are one: each time one is due all are gone through. */
    if (look_ns < UINT64_MAX - LOOK_MIN_NS)
        look_ns += LOOK_MIN_NS - 1 - (look_ns - 1) % LOOK_MIN_NS;
    pthread_mutex_lock(&janitor->worker.lock);
    janitor->undo_due = janitor->undo_due || expired;
    set_date_locked(janitor, topic, look_ns);
    pthread_mutex_unlock(&janitor->worker.lock);
    /* Not before: who looks next has a date of his own. */
    pthread_mutex_unlock(&topic->trim_lock);
    topic_release(topic);
}

static bool must_yield(struct janitor *janitor, uint64_t yield_from_ns)
{
    if (yield_from_ns == NO_YIELD)
        return false;
    pthread_mutex_lock(&janitor->worker.lock);
    uint64_t due_ns = max_u64(janitor->timer_at_ns, yield_from_ns);
    pthread_mutex_unlock(&janitor->worker.lock);
    return due_ns <= clock_monotonic_ns();
}

/* A topic's last block can expire only after an empty one has taken its place, which may need a segment file too. */
static bool decide(struct walrus_topic *topic, uint64_t now_ns, uint64_t horizon_ns, uint64_t hold,
                   struct head_move *move)
{
    struct ballast_draw draw = {&topic->log->room.ballast, BALLAST_FOR_CONSUMER, BLOCK_ALIGNMENT, 0};
    bool moves;
    do
        moves = retention_decide(topic, now_ns, horizon_ns, hold, move);
    while (ballast_retry(&draw, !moves && move->code == WALRUS_E_NO_SPACE));
    return moves;
}

/*
 * Looks at some of the queued topics and moves their heads together. False: none was queued. A search for dead letters
 * can take long, so from the monotonic time `yield_from_ns` on, the other topics stay queued when the timer is due.
 */
static bool look_at_topics(struct janitor *janitor, uint64_t now_ns, uint64_t horizon_ns, uint64_t yield_from_ns)
{
    struct head_move *moves = malloc(MOVES_MAX * sizeof(*moves));
    size_t count = 0;
    struct walrus_topic *topic = NULL;
    while (moves && count < MOVES_MAX && (topic = next_topic(janitor))) {
        /* Whoever trims it now may wait for what this thread does: no waiting with other topics in hand. */
        uint64_t hold;
        if (count == 0) {
            hold = partition_hold(topic);
            pthread_mutex_lock(&topic->trim_lock);
        } else if (!partition_hold_try(topic, &hold) || pthread_mutex_trylock(&topic->trim_lock) != 0) {
            janitor_note_topic(janitor, topic);
            topic_release(topic);
            break;
        }
        if (decide(topic, now_ns, horizon_ns, hold, &moves[count]))
            count++;
        else
            finish(janitor, topic, moves[count].code != WALRUS_OK);
        if (must_yield(janitor, yield_from_ns))
            break;
    }
    head_move_up(janitor->log, moves, count);
    for (size_t i = 0; i < count; i++) {
        if (moves[i].code == WALRUS_OK)
            log_note_gain(janitor->log);
        topic_acquire(moves[i].topic);
        finish(janitor, moves[i].topic, moves[i].code != WALRUS_OK);
    }
    /* Watches run with no lock held, so only when every trim_lock is free. */
    for (size_t i = 0; i < count; i++) {
        topic_wake_passed(moves[i].topic);
        topic_release(moves[i].topic);
    }
    free(moves);
    return count > 0 || topic;
}

static enum walrus_code note_progress(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    (void)context;
    (void)error;
    retention_note_progress(topic);
    return WALRUS_OK;
}

static enum walrus_code note_settings(struct walrus_topic *topic, void * /*context*/, struct walrus_error * /*error*/)
{
    retention_note_settings(topic);
    return WALRUS_OK;
}

/* Takes up all the work that a backup has left undone. */
static void enter_use_if_due(struct janitor *janitor)
{
    struct walrus_log *log = janitor->log;
    if (!atomic_compare_exchange_strong(&log->use, &(enum log_use){LOG_ENTERING_USE}, LOG_IN_USE))
        return;
    (void)topic_table_each(&log->names, note_settings, nullptr, nullptr);
    janitor_note_overdue(janitor, atomic_load(&log->timer.due_ns));
    janitor_note_budgets(janitor);
}

static void queue_all_if_due(struct janitor *janitor)
{
    struct walrus_error error;
    pthread_mutex_lock(&janitor->worker.lock);
    bool due = janitor->all_due;
    janitor->all_due = false;
    pthread_mutex_unlock(&janitor->worker.lock);
    enter_use_if_due(janitor);
    if (due)
        (void)topic_table_each(&janitor->log->names, note_progress, NULL, &error);
}

/* ---- undo ---- */

/*
 * On a full disk, consuming must give space back. Undo then frees all that it has gained since the disk had room. It
 * takes that from consumed entries only, because the gain may include a topic that was deleted while there was room.
 */
static uint64_t wanted_by_disk(struct janitor *janitor)
{
    uint64_t kept = log_undo_bytes(janitor->log);
    if (kept > janitor->undo_allowed_bytes && undo_disk_is_tight(janitor->log))
        return min_u64(kept - janitor->undo_allowed_bytes, atomic_load(&janitor->log->undo.consumed_bytes));
    janitor->undo_allowed_bytes = kept;
    return 0;
}

/* Looks at what is queued now. A busy log queues topics all the time, so the queue may never be empty. */
static void look_at_queued(struct janitor *janitor, uint64_t now_ns, uint64_t horizon_ns)
{
    struct topic_table *names = &janitor->log->names;
    pthread_mutex_lock(&names->lock);
    uint64_t rounds = (names->topic_count + names->unlinked_count) / MOVES_MAX + 2;
    pthread_mutex_unlock(&names->lock);
    while (rounds-- > 0 && look_at_topics(janitor, now_ns, horizon_ns, NO_YIELD))
        ;
}

static enum walrus_code note_if_expired(struct walrus_topic *topic, void *horizon_ns, struct walrus_error *error)
{
    (void)error;
    pthread_mutex_lock(&topic->lock);
    if (undo_expired_locked(topic, *(const uint64_t *)horizon_ns) > 0)
        janitor_note_topic(&topic->log->janitor, topic);
    pthread_mutex_unlock(&topic->lock);
    return WALRUS_OK;
}

/* Frees the last blocks of finished queues, or hands them to undo. Returns whether that has made room already. */
static bool release_last_blocks(struct janitor *janitor, uint64_t now_ns)
{
    const uint64_t gains = atomic_load(&janitor->log->room.gains);
    if (retention_close_finished(janitor->log))
        look_at_queued(janitor, now_ns, 0);
    return atomic_load(&janitor->log->room.gains) != gains;
}

/* Frees unlinked topics that have expired, and what must give way to a low disk or an append. */
static void release_undo(struct janitor *janitor, uint64_t now_ns, uint64_t wanted_bytes, bool due)
{
    struct walrus_log *log = janitor->log;
    pthread_mutex_lock(&janitor->worker.lock);
    due = due || janitor->undo_due;
    wanted_bytes = max_u64(wanted_bytes, janitor->room_wanted);
    janitor->undo_due = false;
    janitor->room_wanted = 0;
    const bool is_backup = log_is_backup(log);
    if (is_backup)
        janitor->disk_at_ns = UINT64_MAX;
    pthread_mutex_unlock(&janitor->worker.lock);
    if (is_backup)
        return;
    if (wanted_bytes > atomic_load(&log->undo.consumed_bytes) && release_last_blocks(janitor, now_ns))
        wanted_bytes = 0; /* the append asks again if it needs more */
    if (log->is_replica)
        return;
    uint64_t purged, horizon_ns = undo_horizon_by_time(log, now_ns);
    if (due)
        (void)unlinked_purge(log, &(struct unlinked_match){.horizon_ns = horizon_ns}, &purged, NULL);
    const uint64_t releases = atomic_load(&log->undo.releases);
    const struct undo_plan plan = undo_plan(log, wanted_bytes);
    const struct unlinked_match match = {.horizon_ns = plan.unlinked_ns, .takes_too_large = plan.takes_too_large};
    if (plan.unlinked_ns != 0 || plan.takes_too_large)
        (void)unlinked_purge(log, &match, &purged, NULL);
    horizon_ns = plan.consumed_ns;
    if (horizon_ns != 0) {
        (void)topic_table_each(&log->names, note_if_expired, &horizon_ns, NULL);
        look_at_queued(janitor, now_ns, horizon_ns);
    }
    /* A plan may be one step of several. */
    const uint64_t wait_ns = atomic_load(&log->undo.releases) != releases ? LOOK_MIN_NS : DISK_LOOK_NS;
    pthread_mutex_lock(&janitor->worker.lock);
    janitor->disk_at_ns = undo_depends_on_disk(log) ? clock_monotonic_ns() + wait_ns : UINT64_MAX;
    pthread_mutex_unlock(&janitor->worker.lock);
}

/* ---- budgets ---- */

/* What the topics' other limits free goes first, so that the plan does not count it. A replica leaves plans to its leader. */
static void keep_to_budgets(struct janitor *janitor, uint64_t now_ns, uint64_t room_bytes)
{
    pthread_mutex_lock(&janitor->worker.lock);
    const bool is_due = room_bytes > 0 || janitor->budgets_at_ns <= clock_monotonic_ns();
    if (is_due)
        janitor->budgets_at_ns = UINT64_MAX;
    pthread_mutex_unlock(&janitor->worker.lock);
    if (!is_due || janitor->log->is_replica)
        return;
    look_at_queued(janitor, now_ns, 0);
    const uint64_t retry_ns = budget_plan(janitor->log, &(struct budget_errand){.room_bytes = room_bytes});
    look_at_queued(janitor, now_ns, 0);
    pthread_mutex_lock(&janitor->worker.lock);
    janitor->budgets_at_ns = min_u64(janitor->budgets_at_ns, retry_ns);
    janitor_wake_locked(janitor);
    pthread_mutex_unlock(&janitor->worker.lock);
}

/* ---- for a call that has found no room ---- */

static void end_all_lingering(struct walrus_log *log)
{
    if (atomic_load(&log->lingering_bytes) > 0)
        (void)topic_table_each(&log->names, end_lingering, NULL, NULL);
}

void janitor_free_now(struct janitor *janitor, const struct janitor_errand *errand)
{
    struct walrus_log *log = janitor->log;
    pthread_mutex_lock(&janitor->round_lock);
    derived_free_ballast(log);
    if (!janitor->paused || log_undo_is_on(log)) { /* what undo keeps gives way even during a pause */
        queue_all_if_due(janitor);
        pthread_mutex_lock(&janitor->worker.lock);
        queue_due_locked(janitor, clock_realtime_ns());
        pthread_mutex_unlock(&janitor->worker.lock);
        look_at_queued(janitor, clock_realtime_ns(), 0);
        if (errand->undo_bytes > 0 && errand->releases == atomic_load(&log->undo.releases))
            release_undo(janitor, clock_realtime_ns(), errand->undo_bytes, false);
    }
    /* A budget gives way to a full disk only when nothing else has. */
    const bool needs_budgets = errand->releases == atomic_load(&log->undo.releases) && budget_may_give_way(log);
    if (!janitor->paused)
        keep_to_budgets(janitor, clock_realtime_ns(), needs_budgets ? errand->undo_bytes : 0);
    if (errand->ends_lingering)
        end_all_lingering(log);
    (void)clear_and_fit(janitor);
    pthread_mutex_unlock(&janitor->round_lock);
}

static void want_room(struct janitor *janitor, uint64_t kept_bytes, bool stores_cursors)
{
    pthread_mutex_lock(&janitor->worker.lock);
    janitor->cursors_due |= stores_cursors;
    janitor->room_wanted = max_u64(janitor->room_wanted, kept_bytes);
    janitor_wake_locked(janitor);
    pthread_mutex_unlock(&janitor->worker.lock);
}

void janitor_want_room(struct janitor *janitor, uint64_t kept_bytes)
{
    want_room(janitor, kept_bytes, false);
}

void janitor_ask_for_room(struct janitor *janitor, uint64_t kept_bytes)
{
    want_room(janitor, kept_bytes, true);
}

/* The queue is read first, because work leaves it only during a round. */
bool janitor_is_freeing(struct janitor *janitor)
{
    pthread_mutex_lock(&janitor->worker.lock);
    bool has_blocks = janitor->blocks && !atomic_load(&janitor->log->segments.keeps_blocks);
    bool has_topics = janitor->topics || janitor->all_due || janitor->cursors_due;
    bool is_paused = janitor->paused;
    pthread_mutex_unlock(&janitor->worker.lock);
    if (is_paused)
        return false;
    if (has_blocks || has_topics || pthread_mutex_trylock(&janitor->round_lock) != 0)
        return true;
    pthread_mutex_unlock(&janitor->round_lock);
    return false;
}

/* For janitor_ask_for_room(). It takes the locks of cursors, so it comes before the round. */
static void prepare_room_if_asked(struct janitor *janitor)
{
    pthread_mutex_lock(&janitor->worker.lock);
    bool due = janitor->cursors_due;
    pthread_mutex_unlock(&janitor->worker.lock);
    if (!due)
        return;
    cursors_store_progress(janitor->log);
    pthread_mutex_lock(&janitor->round_lock);
    derived_free_ballast(janitor->log);
    pthread_mutex_unlock(&janitor->round_lock);
    pthread_mutex_lock(&janitor->worker.lock);
    janitor->cursors_due = false;
    pthread_mutex_unlock(&janitor->worker.lock);
}

/* Lingering entries go before anything that undo keeps, and the call then asks again if it needs more. */
static void end_lingering_if_wanted(struct janitor *janitor)
{
    pthread_mutex_lock(&janitor->worker.lock);
    bool ends = janitor->room_wanted > 0 && atomic_load(&janitor->log->lingering_bytes) > 0;
    if (ends)
        janitor->room_wanted = 0;
    pthread_mutex_unlock(&janitor->worker.lock);
    if (ends)
        end_all_lingering(janitor->log);
}

void janitor_look(struct janitor *janitor, uint64_t now_ns)
{
    prepare_room_if_asked(janitor);
    pthread_mutex_lock(&janitor->round_lock);
    end_lingering_if_wanted(janitor);
    queue_all_if_due(janitor);
    pthread_mutex_lock(&janitor->worker.lock);
    queue_due_locked(janitor, now_ns);
    pthread_mutex_unlock(&janitor->worker.lock);
    while (look_at_topics(janitor, now_ns, 0, NO_YIELD))
        ;
    keep_to_budgets(janitor, now_ns, 0);
    release_undo(janitor, now_ns, wanted_by_disk(janitor), true);
    pthread_mutex_unlock(&janitor->round_lock);
}

/* ---- the thread ---- */

static uint64_t wake_time_locked(const struct janitor *janitor)
{
    return min_u64(min_u64(janitor->idle_at_ns, janitor->timer_at_ns),
                   min_u64(min_u64(janitor->unsaved_at_ns, janitor->disk_at_ns), janitor->budgets_at_ns));
}

static bool is_due_locked(const struct janitor *janitor)
{
    return janitor->blocks || janitor->files_due || janitor->all_due || janitor->topics || janitor->undo_due ||
           janitor->cursors_due || janitor->room_wanted > 0 || wake_time_locked(janitor) <= clock_monotonic_ns();
}

static bool has_dates_locked(const struct janitor *janitor)
{
    return janitor->date_count > 0 || wake_time_locked(janitor) != UINT64_MAX;
}

static void sleep_locked(struct janitor *janitor, uint64_t sleep_ns)
{
    worker_thread_sleep_locked(&janitor->worker, clock_monotonic_ns() + sleep_ns);
}

static void wait_for_work_locked(struct janitor *janitor)
{
    while (!janitor->worker.ending && (janitor->paused || !is_due_locked(janitor))) {
        if (janitor->paused || janitor->date_count == 0) {
            worker_thread_sleep_locked(&janitor->worker, janitor->paused ? UINT64_MAX : wake_time_locked(janitor));
            continue;
        }
        /* Where the clock was set back, the dates are another one's: all topics get new ones. */
        uint64_t now_ns = clock_realtime_ns();
        queue_due_locked(janitor, now_ns < janitor->slept_ns ? UINT64_MAX : now_ns);
        janitor->slept_ns = now_ns;
        if (!janitor->topics && janitor->date_count > 0) {
            uint64_t until_ns = clock_monotonic_ns() + min_u64(janitor->earliest_ns - now_ns, SLEEP_MAX_NS);
            worker_thread_sleep_locked(&janitor->worker, min_u64(until_ns, wake_time_locked(janitor)));
        }
    }
}

/* False: something is to be tried again. */
static bool work(struct janitor *janitor, uint64_t yield_from_ns)
{
    end_lingering_if_wanted(janitor);
    queue_all_if_due(janitor);
    (void)look_at_topics(janitor, clock_realtime_ns(), 0, yield_from_ns);
    keep_to_budgets(janitor, clock_realtime_ns(), 0);
    release_undo(janitor, clock_realtime_ns(), wanted_by_disk(janitor), false);
    give_back_idle_space(janitor);
    return clear_and_fit(janitor);
}

/*
 * A round delays the syncs of consumers: it syncs the cursor file, and the file system may discard the freed space on
 * the device. So the thread rests after it has freed much, and the next round frees more in one piece. It does not rest
 * where space could run out meanwhile.
 */
static bool may_rest(struct walrus_log *log)
{
    uint64_t free_bytes = 0;
    return log->options.topic_bytes_max == 0 && log->io->ops->free_bytes(log->io, &free_bytes) == 0 &&
           free_bytes - min_u64(free_bytes, log->options.free_bytes_min) >= REST_FREE_BYTES;
}

static void rest_locked(struct janitor *janitor)
{
    uint64_t end_ns = clock_monotonic_ns() + REST_NS;
    while (!janitor->worker.ending && !janitor->cursors_due && clock_monotonic_ns() < end_ns)
        worker_thread_sleep_locked(&janitor->worker, end_ns);
}

/* False: something is to be tried again. *freed_much: see may_rest(). */
static bool go_round(struct janitor *janitor, uint64_t yield_from_ns, bool *freed_much)
{
    uint64_t before = atomic_load(&janitor->log->freed_bytes);
    pthread_mutex_lock(&janitor->round_lock);
    bool all = janitor->paused || work(janitor, yield_from_ns);
    pthread_mutex_unlock(&janitor->round_lock);
    *freed_much = atomic_load(&janitor->log->freed_bytes) - before >= REST_AFTER_BYTES;
    return all;
}

static void *run(void *argument)
{
    struct janitor *janitor = argument;
    bool freed_much = false, was_busy = false;
    pthread_mutex_lock(&janitor->worker.lock);
    for (;;) {
        wait_for_work_locked(janitor);
        if (janitor->worker.ending)
            break;
        pthread_mutex_unlock(&janitor->worker.lock);
        prepare_room_if_asked(janitor);
        unsaved_store_if_due(janitor->log, clock_monotonic_ns());
        bool all = overdue_run_timer(janitor->log);
        /* A timer that has failed is due again at once, and may need the space that the round frees. */
        all = go_round(janitor, all ? clock_monotonic_ns() + TURN_NS : NO_YIELD, &freed_much) && all;
        bool rests = freed_much && may_rest(janitor->log);
        was_busy = was_busy || freed_much;
        pthread_mutex_lock(&janitor->worker.lock);
        if (!all && !janitor->worker.ending)
            sleep_locked(janitor, RETRY_NS);
        else if (rests)
            rest_locked(janitor);
    }
    pthread_mutex_unlock(&janitor->worker.lock);
    /* What was consumed during a rest must not stay on the disk until the next open. */
    if (was_busy)
        (void)go_round(janitor, NO_YIELD, &freed_much);
    return NULL;
}

void janitor_init(struct janitor *janitor, struct walrus_log *log)
{
    *janitor = (struct janitor){
        .log = log, .run = log->io->no_threads ? NULL : run, .clear_now = clear, .blocks_end = &janitor->blocks};
    janitor->idle_at_ns = janitor->timer_at_ns = janitor->unsaved_at_ns = janitor->disk_at_ns = UINT64_MAX;
    janitor->budgets_at_ns = UINT64_MAX;
    pthread_mutex_init(&janitor->round_lock, NULL);
    worker_thread_init(&janitor->worker, "walrus-janitor");
}

void janitor_start(struct janitor *janitor)
{
    pthread_mutex_lock(&janitor->worker.lock);
    janitor->started = true;
    janitor->undo_allowed_bytes = log_undo_bytes(janitor->log);
    if (!janitor->log->is_replica && undo_depends_on_disk(janitor->log))
        janitor->disk_at_ns = 0;
    if (is_due_locked(janitor) || has_dates_locked(janitor))
        janitor_wake_locked(janitor);
    pthread_mutex_unlock(&janitor->worker.lock);
}

void janitor_pause(struct janitor *janitor, bool paused)
{
    pthread_mutex_lock(&janitor->round_lock);
    pthread_mutex_lock(&janitor->worker.lock);
    janitor->paused = paused;
    if (!paused && (is_due_locked(janitor) || has_dates_locked(janitor)))
        janitor_wake_locked(janitor);
    pthread_mutex_unlock(&janitor->worker.lock);
    pthread_mutex_unlock(&janitor->round_lock);
}

void janitor_stop(struct janitor *janitor)
{
    worker_thread_end(&janitor->worker);
    /* Space that was given up returns before the log is closed; what cannot be cleared is the next open's. */
    (void)clear(janitor);
}

void janitor_fini(struct janitor *janitor)
{
    while (janitor->blocks) {
        struct block *block = janitor->blocks;
        janitor->blocks = block->next_gone;
        free(block);
    }
    free(janitor->dates);
    pthread_mutex_destroy(&janitor->round_lock);
    worker_thread_fini(&janitor->worker);
}
