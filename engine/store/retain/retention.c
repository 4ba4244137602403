#include "store/retain/retention.h"

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "store/consume/group_cursor.h"
#include "store/files/must.h"
#include "store/retain/budget_cut.h"
#include "store/retain/job_hold.h"
#include "store/state/log_state.h"
#include "store/read/seek.h"
#include "store/retain/letter_hold.h"
#include "store/retain/partition_hold.h"
#include "store/retain/undo.h"
#include "store/topic/eras.h"
#include "store/topic/topic_table.h"

#define MS_NS UINT64_C(1000000)

/* ---- age ---- */

static uint64_t end_of_life_ns(uint64_t newest_ns, uint64_t limit_ms)
{
    uint64_t limit_ns = limit_ms < UINT64_MAX / MS_NS ? limit_ms * MS_NS : UINT64_MAX;
    return newest_ns < UINT64_MAX - limit_ns ? newest_ns + limit_ns : UINT64_MAX;
}

/*
 * When the first block goes: its newest entry's time, once somebody has looked, tells. Before that its own time of
 * making is a bound below, and that of the next block one above.
 */
static uint64_t earliest_ns(const struct walrus_topic *topic, size_t block, uint64_t limit_ms)
{
    const struct block *first = topic->blocks.items[block];
    return end_of_life_ns(first->newest_ns ? first->newest_ns : first->created_ns, limit_ms);
}

static uint64_t latest_ns(const struct walrus_topic *topic, size_t block, uint64_t limit_ms)
{
    const struct block *first = topic->blocks.items[block];
    return end_of_life_ns(first->newest_ns ? first->newest_ns : topic->blocks.items[block + 1]->created_ns, limit_ms);
}

/* The first block that stays, from `keep` on; *unsure: whether that one stays is told only by its entries. */
static size_t keep_by_age_locked(const struct walrus_topic *topic, size_t keep, uint64_t limit_ms, uint64_t now_ns,
                                 bool *unsure)
{
    while (keep + 1 < topic->blocks.count && latest_ns(topic, keep, limit_ms) < now_ns)
        keep++;
    *unsure = keep + 1 < topic->blocks.count && topic->blocks.items[keep]->newest_ns == 0 &&
              earliest_ns(topic, keep, limit_ms) < now_ns;
    return keep;
}

/* When there is something to do, for the sake of time, in a topic that has entries. */
static uint64_t due_by_age_locked(const struct walrus_topic *topic, uint64_t limit_ms)
{
    if (topic->blocks.count > 1)
        return earliest_ns(topic, 0, limit_ms);
    return end_of_life_ns(topic_newest_ns_locked(topic), limit_ms);
}

/* When the oldest retained entry of a block may have outlived the limit by more than its grace. */
static uint64_t overdue_ns_locked(const struct walrus_topic *topic, size_t block, uint64_t limit_ms)
{
    uint64_t oldest_ns = max_u64(topic->blocks.items[block]->created_ns, topic->age_cut.time_ns);
    return end_of_life_ns(min_u64(oldest_ns, INT64_MAX) + retention_grace_ns(limit_ms), limit_ms);
}

static bool expires_by_age_locked(const struct walrus_topic *topic, struct walrus_retention retention)
{
    return retention.mode == WALRUS_RETAIN_AGE && !atomic_load(&topic->deleted) && !topic->log->catalog_damaged;
}

/*
 * Puts an empty block behind everything, all of which is too old: so it can go, and the topic's numbers go on. Nothing
 * is done while somebody appends.
 */
static enum walrus_code end_with_empty_block(struct walrus_topic *topic, struct walrus_error *error)
{
    if (pthread_mutex_trylock(&topic->append_lock) != 0)
        return WALRUS_OK;
    pthread_mutex_lock(&topic->lock);
    /* Without its size: the next entries may be long in coming, so it is as small as a topic's first. */
    const struct block last = {.index = topic->blocks.items[topic->blocks.count - 1]->index};
    bool quiet = topic->writer.next_sequence == topic->visible.sequence && retention_has_filled_tail_locked(topic);
    /* A replica's next entry may go on from the block's time, so that must not come from a refused append. */
    const uint64_t append_ns = topic->writer.append_ns;
    if (quiet && topic->log->is_replica)
        topic->writer.append_ns = topic_newest_ns_locked(topic);
    pthread_mutex_unlock(&topic->lock);
    enum walrus_code code = WALRUS_OK;
    if (quiet) {
        struct block *block;
        topic->writer.must_not_wait = false;
        code = topic_block_create(topic, 0, 0, &last, topic->writer.next_sequence, topic->writer.next_offset, NULL,
                                  &block, error);
        if (code == WALRUS_OK) {
            sync_point_note_write(&block->segment->sync);
            code = topic_block_attach(topic, block, error);
            if (code == WALRUS_OK) {
                topic->writer.tail = block;
                topic->writer.tail_place = block->first_place;
            } else {
                topic_block_withdraw(topic, block);
            }
        }
    }
    topic->writer.append_ns = append_ns; /* before level 5, the next entry goes on from this time */
    pthread_mutex_unlock(&topic->append_lock);
    return code;
}

/* A tail block whose entries have all expired gets a successor, so that it can go. */
static enum walrus_code age_tail(struct walrus_topic *topic, uint64_t now_ns, struct walrus_error *error)
{
    pthread_mutex_lock(&topic->lock);
    struct walrus_retention retention = retention_in_force_locked(topic);
    bool has_expired = expires_by_age_locked(topic, retention) && retention_has_filled_tail_locked(topic) &&
                       end_of_life_ns(topic_newest_ns_locked(topic), retention.limit) < now_ns;
    pthread_mutex_unlock(&topic->lock);
    if (!has_expired || atomic_load(&topic->refuses))
        return WALRUS_OK;
    return end_with_empty_block(topic, error);
}

/* ---- consumed, bytes ---- */

/* The last block that begins at or before the sequence. */
static size_t keep_by_sequence_locked(const struct walrus_topic *topic, uint64_t sequence)
{
    size_t low = LOWER_BOUND(i, topic->blocks.count, topic->blocks.items[i]->first_sequence <= sequence);
    return low > 0 ? low - 1 : 0;
}

/* The last block that has at least `bytes` of the stream from its beginning to the end. */
static size_t keep_by_bytes_locked(const struct walrus_topic *topic, uint64_t bytes)
{
    struct block *const *blocks = topic->blocks.items;
    uint64_t end = topic->visible.offset;
    size_t low =
        LOWER_BOUND(i, topic->blocks.count, blocks[i]->first_offset <= end && end - blocks[i]->first_offset >= bytes);
    return low > 0 ? low - 1 : 0;
}

/* The size limit in force, alone or beside an age limit. UINT64_MAX if there is none. */
static uint64_t size_limit_locked(const struct walrus_topic *topic, struct walrus_retention retention)
{
    if (retention.mode == WALRUS_RETAIN_BYTES)
        return retention.limit;
    const uint64_t bytes = retention_second_limit_locked(topic);
    return bytes != 0 ? bytes : UINT64_MAX;
}

/* ---- the look ---- */

/* The `now_ns` of this file for a time of the clock: an entry has expired if its stored time plus the limit is less. */
static uint64_t now_at_locked(const struct walrus_topic *topic, uint64_t clock_ns)
{
    struct walrus_retention retention = retention_in_force_locked(topic);
    if (eras_last(topic) == 0 || retention.mode != WALRUS_RETAIN_AGE)
        return clock_ns;
    return end_of_life_ns(eras_expired_before_locked(topic, clock_ns, end_of_life_ns(0, retention.limit)), retention.limit);
}

/* That time is for one limit, which can change whenever the lock is given up. The change brings another look. */
static bool is_outdated_locked(const struct walrus_topic *topic, uint64_t limit)
{
    return eras_last(topic) > 0 && retention_in_force_locked(topic).limit != limit;
}

/* As now_at_locked() for a single log, whose time goes on slowly while the clock is behind the newest entry. */
static uint64_t own_now_locked(struct walrus_topic *topic, uint64_t clock_ns)
{
    return now_at_locked(topic, eras_to_clock_locked(topic, topic_now_locked(topic, clock_ns)));
}

/* When the system's clock will find the topic's to be there. */
static uint64_t by_the_clock_locked(struct walrus_topic *topic, uint64_t topic_ns, uint64_t limit_ms)
{
    uint64_t clock_ns = clock_realtime_ns(), now_ns = own_now_locked(topic, clock_ns);
    uint64_t ahead_ns = topic_ns > now_ns ? topic_ns - now_ns : 0;
    /* Between two eras the time can stand still, and then jump. */
    if (eras_last(topic) > 0 && topic_ns >= now_ns)
        return clock_ns + max_u64(min_u64(ahead_ns, retention_grace_ns(limit_ms)), 1000 * MS_NS);
    return ahead_ns < UINT64_MAX / 4 ? min_u64(topic_ns, clock_ns + 2 * ahead_ns) : topic_ns;
}

/* What may go at all: what readers see; of a topic whose sync failed only what is durable. */
static uint64_t limit_locked(const struct walrus_topic *topic)
{
    uint64_t limit = topic->visible.sequence;
    return atomic_load(&topic->refuses) ? min_u64(limit, atomic_load(&topic->durable_sequence)) : limit;
}

static size_t within_limit_locked(const struct walrus_topic *topic, size_t keep)
{
    uint64_t limit = limit_locked(topic);
    while (keep > 0 && topic->blocks.items[keep]->first_sequence > limit)
        keep--;
    return keep;
}

static bool may_free_locked(const struct walrus_topic *topic)
{
    return topic->blocks.count > 1 && !atomic_load(&topic->deleted) && !topic->log->catalog_damaged;
}

static size_t consumed_blocks_locked(const struct walrus_topic *topic, uint64_t hold)
{
    uint64_t consumed;
    if (!topic_consumed_locked(topic, &consumed))
        return 0;
    consumed = min_u64(consumed, min_u64(hold, letter_hold_locked(topic)));
    return within_limit_locked(topic, keep_by_sequence_locked(topic, consumed));
}

bool retention_frees_next(struct walrus_topic *topic, uint64_t sequence)
{
    pthread_mutex_lock(&topic->lock);
    uint64_t consumed;
    bool frees = retention_in_force_locked(topic).mode == WALRUS_RETAIN_CONSUMED && may_free_locked(topic) &&
                 topic_consumed_locked(topic, &consumed);
    const size_t block = keep_by_sequence_locked(topic, sequence);
    /* Several workers, or two groups that run side by side, can be a block apart. */
    if (frees && block > 1)
        frees = topic->blocks.items[block]->first_offset - topic->blocks.items[0]->first_offset <=
                topic->log->options.block_bytes_max;
    pthread_mutex_unlock(&topic->lock);
    return frees;
}

/* Whether the last block is worth replacing by an empty one, because it has only entries that are consumed. */
static bool has_finished_tail(struct walrus_topic *topic)
{
    uint64_t consumed;
    pthread_mutex_lock(&topic->lock);
    const bool is_finished =
        retention_in_force_locked(topic).mode == WALRUS_RETAIN_CONSUMED && retention_has_filled_tail_locked(topic) &&
        topic->blocks.items[topic->blocks.count - 1]->disk_bytes > 2 * BLOCK_ALIGNMENT &&
        topic_consumed_locked(topic, &consumed) &&
        min_u64(consumed, letter_hold_locked(topic)) >= topic->visible.sequence;
    pthread_mutex_unlock(&topic->lock);
    return is_finished && !atomic_load(&topic->deleted) && !atomic_load(&topic->refuses) &&
           !topic->log->catalog_damaged;
}

static enum walrus_code close_if_finished(struct walrus_topic *topic, void *has_closed, struct walrus_error *error)
{
    if (!has_finished_tail(topic) || partition_hold_of_last_block(topic) == 0)
        return WALRUS_OK;
    struct ballast_draw draw = {&topic->log->room.ballast, BALLAST_FOR_CONSUMER, BLOCK_ALIGNMENT, 0};
    enum walrus_code code;
    pthread_mutex_lock(&topic->trim_lock);
    do
        code = end_with_empty_block(topic, error);
    while (ballast_retry(&draw, code == WALRUS_E_NO_SPACE));
    pthread_mutex_unlock(&topic->trim_lock);
    janitor_note_topic(&topic->log->janitor, topic);
    *(bool *)has_closed |= code == WALRUS_OK;
    return code;
}

bool retention_close_finished(struct walrus_log *log)
{
    bool has_closed = false;
    atomic_store(&log->room.tails_are_due, false);
    /* Only progress asks for another walk, or a call that cannot wait would be told to try again for ever. */
    if (topic_table_each(&log->names, close_if_finished, &has_closed, &(struct walrus_error){0}) != WALRUS_OK &&
        has_closed)
        atomic_store(&log->room.tails_are_due, true);
    return has_closed;
}

/* Returns whether undo decides what the topic keeps. */
static bool account_locked(struct walrus_topic *topic, uint64_t since_ns, uint64_t hold)
{
    if (hold == UINT64_MAX) /* it is no partition */
        topic->undo.awaits_group = false;
    bool applies = may_free_locked(topic) && undo_applies_locked(topic);
    undo_mark_locked(topic, applies ? consumed_blocks_locked(topic, hold) : 0, since_ns);
    return applies;
}

uint64_t retention_clock_ns(const struct walrus_log *log)
{
    uint64_t agreed_ns = atomic_load(&log->agreed_ns);
    return agreed_ns != 0 ? agreed_ns : clock_realtime_ns();
}

void retention_account(struct walrus_topic *topic, uint64_t since_ns)
{
    uint64_t hold = partition_hold(topic);
    pthread_mutex_lock(&topic->lock);
    (void)account_locked(topic, since_ns, hold);
    pthread_mutex_unlock(&topic->lock);
}

static size_t keep_locked(struct walrus_topic *topic, uint64_t now_ns, uint64_t horizon_ns, uint64_t hold, bool *unsure)
{
    struct walrus_retention retention = retention_in_force_locked(topic);
    *unsure = false;
    if (account_locked(topic, retention_clock_ns(topic->log), hold)) {
        /* What was trimmed is gone, whatever undo says. */
        size_t trimmed = within_limit_locked(topic, keep_by_sequence_locked(topic, topic->first.sequence));
        return max_u64(undo_expired_locked(topic, horizon_ns), trimmed);
    }
    if (!may_free_locked(topic))
        return 0;
    size_t by_size = keep_by_bytes_locked(topic, size_limit_locked(topic, retention));
    switch (retention.mode) {
    case WALRUS_RETAIN_CONSUMED:
        return consumed_blocks_locked(topic, hold);
    case WALRUS_RETAIN_BYTES:
        return within_limit_locked(topic, by_size);
    case WALRUS_RETAIN_AGE:
        return within_limit_locked(topic, keep_by_age_locked(topic, by_size, retention.limit, now_ns, unsure));
    default:
        return 0;
    }
}

/* Looks into a block for the time of its newest entry. */
static void learn_newest(struct walrus_topic *topic, struct block *block, uint64_t end, uint64_t next_created_ns)
{
    uint64_t newest_ns;
    if (seek_newest_time(topic, block, end, &newest_ns) < 0)
        newest_ns = next_created_ns; /* unreadable: as old as it can be at the least */
    pthread_mutex_lock(&topic->lock);
    block->newest_ns = max_u64(newest_ns, 1);
    pthread_mutex_unlock(&topic->lock);
}

/*
 * Where the search for dead letters must have come before the blocks up to `keep` go as consumed. It reads no further,
 * because each open would read again what undo keeps. The first entry shows at once that undo cannot free the usual
 * dead-letter topic.
 */
static uint64_t end_to_check_locked(const struct walrus_topic *topic, size_t keep)
{
    uint64_t end = topic->undo.block_count > 0 ? topic->first.sequence + 1 : 0;
    if (keep > 0)
        end = max_u64(end, topic->blocks.items[keep]->first_sequence);
    return min_u64(end, min_u64(letter_hold_locked(topic), topic->visible.sequence));
}

/* The first block that the retention `consumed` keeps. Gives the lock up while it searches for dead letters. */
static size_t keep_consumed_locked(struct walrus_topic *topic, uint64_t now_ns, uint64_t horizon_ns, uint64_t hold)
{
    bool unsure;
    size_t keep = keep_locked(topic, now_ns, horizon_ns, hold, &unsure);
    if (letter_hold_checked_end_locked(topic) >= end_to_check_locked(topic, keep))
        return keep;
    bool has_advanced = letter_hold_search_locked(topic, end_to_check_locked(topic, keep));
    keep = keep_locked(topic, now_ns, horizon_ns, hold, &unsure);
    uint64_t checked_end = letter_hold_checked_end_locked(topic);
    if (checked_end >= end_to_check_locked(topic, keep))
        return keep;
    if (has_advanced) /* the next look reads on */
        janitor_note_topic(&topic->log->janitor, topic);
    return (size_t)min_u64(keep, keep_by_sequence_locked(topic, checked_end));
}

/* The first block that stays. Gives the lock up while it reads a block. */
static size_t find_keep_locked(struct walrus_topic *topic, uint64_t now_ns, uint64_t horizon_ns, uint64_t hold)
{
    for (;;) {
        bool unsure;
        if (retention_in_force_locked(topic).mode == WALRUS_RETAIN_CONSUMED)
            return keep_consumed_locked(topic, now_ns, horizon_ns, hold);
        size_t keep = keep_locked(topic, now_ns, horizon_ns, hold, &unsure);
        if (!unsure)
            return keep;
        struct block *unknown = topic->blocks.items[keep];
        uint64_t end = topic->blocks.items[keep + 1]->first_sequence;
        uint64_t next_created_ns = topic->blocks.items[keep + 1]->created_ns;
        atomic_fetch_add(&unknown->references, 1);
        pthread_mutex_unlock(&topic->lock);
        learn_newest(topic, unknown, end, next_created_ns);
        topic_block_release(topic, unknown);
        pthread_mutex_lock(&topic->lock);
    }
}

/* Finds the entries that are older than the limit. Gives the lock up meanwhile. */
static void find_age_cut_locked(struct walrus_topic *topic, uint64_t limit_ms, uint64_t now_ns)
{
    uint64_t time_ns = now_ns - limit_ms * MS_NS;
    struct walrus_position position;
    pthread_mutex_unlock(&topic->lock);
    if (topic_seek_time(topic, time_ns, &position, NULL) != WALRUS_OK)
        position = (struct walrus_position){0}; /* they wait for the next search, or for their whole block */
    pthread_mutex_lock(&topic->lock);
    topic->age_cut = (struct topic_age_cut){time_ns, position.sequence, position.offset};
}

static bool needs_age_cut_locked(const struct walrus_topic *topic, size_t keep, uint64_t now_ns)
{
    struct walrus_retention retention = retention_in_force_locked(topic);
    if (!expires_by_age_locked(topic, retention) || topic->blocks.count == 0)
        return false;
    return topic->blocks.items[keep]->first_sequence < topic->visible.sequence &&
           overdue_ns_locked(topic, keep, retention.limit) < now_ns;
}

/* The rule or the clock may have changed since the search. */
static bool may_use_age_cut_locked(const struct walrus_topic *topic, uint64_t now_ns)
{
    struct walrus_retention retention = retention_in_force_locked(topic);
    if (!expires_by_age_locked(topic, retention) || end_of_life_ns(topic->age_cut.time_ns, retention.limit) > now_ns)
        return false;
    return topic->age_cut.sequence > topic->first.sequence && topic->age_cut.sequence <= limit_locked(topic);
}

/* Where the topic is to begin. `moves` is false if nothing goes. */
struct new_head {
    bool moves;
    uint64_t sequence;
    uint64_t offset;
};

static struct new_head head_at_block_locked(const struct walrus_topic *topic, size_t keep)
{
    if (keep == 0)
        return (struct new_head){0};
    return (struct new_head){true, topic->blocks.items[keep]->first_sequence, topic->blocks.items[keep]->first_offset};
}

/* What the rule alone frees. Gives the lock up while it reads a block. */
static struct new_head find_head_by_rule_locked(struct walrus_topic *topic, uint64_t now_ns, uint64_t horizon_ns,
                                                uint64_t hold)
{
    size_t keep = find_keep_locked(topic, now_ns, horizon_ns, hold);
    if (needs_age_cut_locked(topic, keep, now_ns)) {
        find_age_cut_locked(topic, retention_in_force_locked(topic).limit, now_ns);
        keep = find_keep_locked(topic, now_ns, horizon_ns, hold);
    }
    struct new_head head = head_at_block_locked(topic, keep);
    if (topic->age_cut.sequence > head.sequence && may_use_age_cut_locked(topic, now_ns))
        return (struct new_head){true, topic->age_cut.sequence, topic->age_cut.offset};
    return head;
}

/* Likewise. */
static struct new_head find_head_locked(struct walrus_topic *topic, uint64_t now_ns, uint64_t horizon_ns, uint64_t hold)
{
    struct new_head head = find_head_by_rule_locked(topic, now_ns, horizon_ns, hold);
    if (head.sequence <= job_hold_locked(topic))
        return head;
    job_hold_examine_locked(topic, head.sequence);
    head = find_head_by_rule_locked(topic, now_ns, horizon_ns, hold);
    /* What was trimmed is gone, also if it was a job. */
    const uint64_t first_job = max_u64(job_hold_locked(topic), topic->first.sequence);
    return head.sequence <= first_job ? head : head_at_block_locked(topic, keep_by_sequence_locked(topic, first_job));
}

/* The later of that head and the topic's cut. Likewise. */
static struct new_head find_head_with_cut_locked(struct walrus_topic *topic, uint64_t now_ns, uint64_t horizon_ns,
                                                 uint64_t hold)
{
    budget_cut_examine_locked(topic);
    const struct new_head by_rule = find_head_locked(topic, now_ns, horizon_ns, hold);
    const struct new_head by_cut = head_at_block_locked(topic, budget_cut_take_locked(topic));
    return by_cut.sequence > by_rule.sequence ? by_cut : by_rule;
}

/* A replica frees only blocks whose entries a trim has already removed. */
static size_t replica_keep_locked(struct walrus_topic *topic, uint64_t hold)
{
    (void)account_locked(topic, retention_clock_ns(topic->log), hold);
    /* The point that the log was restored from may name trimmed blocks, and only the first point holds them again. */
    if (!atomic_load(&topic->log->has_had_point) && topic->visible.sequence == topic->recovered_sequence)
        return 0;
    return may_free_locked(topic) ? keep_by_sequence_locked(topic, topic->first.sequence) : 0;
}

bool retention_decide(struct walrus_topic *topic, uint64_t now_ns, uint64_t horizon_ns, uint64_t hold,
                      struct head_move *move)
{
    *move = (struct head_move){.topic = topic};
    if (log_is_backup(topic->log))
        return false;
    pthread_mutex_lock(&topic->lock);
    now_ns = own_now_locked(topic, now_ns);
    const uint64_t limit = retention_in_force_locked(topic).limit;
    pthread_mutex_unlock(&topic->lock);
    move->code = age_tail(topic, now_ns, &move->error);
    pthread_mutex_lock(&topic->lock);
    struct new_head head = topic->log->is_replica ? head_at_block_locked(topic, replica_keep_locked(topic, hold))
                                                  : find_head_with_cut_locked(topic, now_ns, horizon_ns, hold);
    head.moves &= !is_outdated_locked(topic, limit);
    if (head.moves) {
        MUST(head.sequence <= topic->visible.sequence && !topic->log->catalog_damaged);
        *move = (struct head_move){.topic = topic, .sequence = head.sequence, .offset = head.offset};
        topic->first.planned = head.sequence;
    }
    pthread_mutex_unlock(&topic->lock);
    return head.moves;
}

/* The first entry that stays at `now_ns`, of a topic that ends at `end` with an entry of `newest_ns`. */
static uint64_t first_kept_locked(const struct walrus_topic *topic, struct new_head head, uint64_t now_ns, uint64_t end,
                                  uint64_t newest_ns)
{
    struct walrus_retention retention = retention_in_force_locked(topic);
    if (expires_by_age_locked(topic, retention) && end_of_life_ns(newest_ns, retention.limit) < now_ns)
        return min_u64(end, limit_locked(topic));
    return min_u64(end, head.sequence);
}

/*
 * After the clocks are set back, a replica gives each new entry the time of the one before, so these times do not tell
 * an age. But the entries that were here at some moment have grown older since, by what the monotonic clock says.
 */
static uint64_t first_kept_by_sighting_locked(struct walrus_topic *topic, uint64_t now_ns, uint64_t horizon_ns,
                                              uint64_t hold)
{
    uint64_t monotonic_ns = clock_monotonic_ns();
    if (topic->sighting.sequence <= topic->first.sequence && eras_to_clock_locked(topic, topic->visible.time_ns) > now_ns)
        topic->sighting = (struct topic_sighting){topic->visible.sequence, topic->visible.time_ns, monotonic_ns};
    const struct topic_sighting seen = topic->sighting;
    if (seen.sequence <= topic->first.sequence)
        return 0;
    uint64_t topic_ns = now_at_locked(topic, eras_to_clock_locked(topic, seen.newest_ns) + (monotonic_ns - seen.monotonic_ns));
    struct new_head head = head_at_block_locked(topic, find_keep_locked(topic, topic_ns, horizon_ns, hold));
    return first_kept_locked(topic, head, topic_ns, seen.sequence, seen.newest_ns);
}

uint64_t retention_first_kept(struct walrus_topic *topic, uint64_t now_ns, uint64_t horizon_ns)
{
    uint64_t hold = partition_hold(topic);
    pthread_mutex_lock(&topic->lock);
    uint64_t end = topic->visible.sequence, newest_ns = topic->visible.time_ns;
    const uint64_t topic_ns = now_at_locked(topic, now_ns), limit = retention_in_force_locked(topic).limit;
    uint64_t sequence = first_kept_locked(topic, find_head_locked(topic, topic_ns, horizon_ns, hold), topic_ns, end, newest_ns);
    if (retention_in_force_locked(topic).mode == WALRUS_RETAIN_AGE)
        sequence = max_u64(sequence, first_kept_by_sighting_locked(topic, now_ns, horizon_ns, hold));
    job_hold_examine_locked(topic, sequence);
    sequence = min_u64(sequence, job_hold_locked(topic));
    if (is_outdated_locked(topic, limit))
        sequence = 0;
    pthread_mutex_unlock(&topic->lock);
    return sequence;
}

static enum walrus_code measure_topic(struct walrus_topic *topic, void *now_ns, struct walrus_error *error)
{
    (void)error;
    if (!retention_follows_log_locked(topic) || atomic_load(&topic->deleted))
        return WALRUS_OK;
    uint64_t sequence = retention_first_kept(topic, *(const uint64_t *)now_ns, 0);
    if (sequence <= topic->first.sequence)
        return WALRUS_OK;
    struct walrus_position position;
    topic->expired_by_open.entry_count = sequence - topic->first.sequence;
    if (topic_seek_sequence(topic, sequence, &position, NULL) == WALRUS_OK)
        topic->expired_by_open.stream_bytes = position.offset - topic->first.offset;
    return WALRUS_OK;
}

void retention_measure_open(struct walrus_log *log)
{
    uint64_t now_ns = clock_realtime_ns();
    (void)topic_table_each(&log->names, measure_topic, &now_ns, NULL);
}

/* The time between two looks at a topic whose jobs hold its limit back. */
static uint64_t held_look_ns(struct walrus_retention retention)
{
    constexpr uint64_t LEAST_NS = 1000 * MS_NS;
    constexpr uint64_t MOST_NS = 60'000 * MS_NS;
    return retention.mode == WALRUS_RETAIN_AGE ? min_u64(max_u64(retention_grace_ns(retention.limit), LEAST_NS), MOST_NS)
                                               : LEAST_NS;
}

void retention_done(struct walrus_topic *topic, bool failed, uint64_t *look_ns)
{
    *look_ns = UINT64_MAX;
    if (log_is_backup(topic->log))
        return;
    pthread_mutex_lock(&topic->lock);
    struct walrus_retention retention = retention_in_force_locked(topic);
    bool filled = retention_has_filled_tail_locked(topic);
    bool frees = !atomic_load(&topic->deleted) && !topic->log->catalog_damaged;
    bool may_go = frees && topic->blocks.count > 1;
    uint64_t full_offset = UINT64_MAX;
    topic->first.planned = 0;
    /* What is due and cannot go would have somebody look again at once, and for ever: after a failure time does. */
    bool stuck = failed || (atomic_load(&topic->refuses) &&
                            (!may_go || topic->blocks.items[1]->first_sequence > limit_locked(topic)));
    uint64_t size_limit = size_limit_locked(topic, retention);
    if (may_go && !stuck && !topic->log->is_replica && size_limit < UINT64_MAX - topic->blocks.items[1]->first_offset)
        full_offset = topic->blocks.items[1]->first_offset + size_limit;
    if (!stuck && expires_by_age_locked(topic, retention) && (may_go || filled)) {
        uint64_t due_ns = due_by_age_locked(topic, retention.limit);
        if (!topic->log->is_replica)
            due_ns = min_u64(due_ns, overdue_ns_locked(topic, 0, retention.limit));
        *look_ns = by_the_clock_locked(topic, due_ns, retention.limit);
    }
    if (!topic->log->is_replica)
        *look_ns = min_u64(*look_ns, undo_next_look_ns_locked(topic));
    else if (may_go && *look_ns != UINT64_MAX) /* nothing can go before a trim, so there is no hurry */
        *look_ns = max_u64(*look_ns, end_of_life_ns(clock_realtime_ns(), retention.limit));
    /* Jobs may keep what is due. Nothing tells when they end, and a look at once would repeat for ever. */
    const bool is_overdue = *look_ns <= clock_realtime_ns() || topic->visible.offset >= full_offset;
    if (is_overdue && job_hold_locked(topic) < topic->visible.sequence) {
        *look_ns = clock_realtime_ns() + held_look_ns(retention);
        full_offset = UINT64_MAX;
    }
    /* Time begins to count with the next entry. */
    topic->due_offset = filled ? full_offset : min_u64(full_offset, topic->visible.offset);
    /* It grew meanwhile. What readers do not see yet cannot go either: it is looked at when they do. */
    if (topic->visible.offset >= full_offset && topic->blocks.items[1]->first_sequence <= limit_locked(topic))
        janitor_note_topic(&topic->log->janitor, topic);
    pthread_mutex_unlock(&topic->lock);
}
