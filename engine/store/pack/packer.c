#include "store/pack/packer.h"

#include <errno.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "store/files/must.h"
#include "store/pack/last_block.h"
#include "store/pack/pack_round.h"
#include "store/retain/janitor.h"
#include "store/topic/directory_space.h"
#include "store/topic/sync.h"
#include "store/topic/topic_table.h"

#define MS_NS UINT64_C(1000000)
#define TICK_MIN_NS (10 * MS_NS)
#define TICK_MAX_NS (1000 * MS_NS)
#define RETRY_TICKS 10U
#define SLEEP_MAX_NS (60000 * MS_NS)               /* with dates ahead: the clock may be set */
#define LARGE_TOPIC_BYTES ((uint64_t)1 << 20)      /* in finished blocks that wait */
#define OUT_OF_TURN_BYTES_MAX ((uint64_t)64 << 20) /* so that a writer cannot keep the steps from ending */
#define BACKLOG_BYTES_MAX ((uint64_t)1 << 30)

#define AGAIN_AT_ONCE UINT64_C(0)   /* the round has ended before a block that is due */
#define AGAIN_WITH_BLOCK UINT64_MAX /* nothing waits, so only a new block needs a look */
#define ALL_IS_DUE UINT64_MAX       /* in place of the time of a look */

/* Rounds are at least this far apart unless they are full, so that each has several blocks to share its syncs. */
static uint64_t tick_ns(const struct packer *packer)
{
    return min_u64(max_u64(atomic_load(&packer->delay_ns) / 10, TICK_MIN_NS), TICK_MAX_NS);
}

/* ---- choosing blocks ---- */

/* One look at a topic. */
struct look {
    struct walrus_topic *topic;
    uint64_t now_ns;       /* or ALL_IS_DUE */
    uint64_t end_sequence; /* blocks that begin here or later are left alone */
    uint64_t next_index;   /* the blocks before this one have been dealt with */
    uint64_t again_ns;     /* when the topic needs another look: a time, or one of the AGAIN_ values */
    bool has_later_block;  /* end_sequence has kept the look from a block that waits */
};

static uint64_t due_locked(const struct look *look, size_t i)
{
    struct walrus_topic *topic = look->topic;
    const struct packer *packer = &topic->log->packer;
    uint64_t delay_ns = atomic_load(&packer->delay_ns);
    if (look->now_ns == ALL_IS_DUE)
        return 0;
    if (i + 1 < topic->blocks.count) {
        uint64_t finished_ns = topic->blocks.items[i + 1]->created_ns;
        bool clock_was_set_back = finished_ns > look->now_ns + SLEEP_MAX_NS;
        bool exceeds_budget = directory_space_level_locked(topic) != SPACE_WITHIN;
        return clock_was_set_back || exceeds_budget ? 0 : finished_ns + delay_ns;
    }
    /* The times of entries are old while a replica catches up, so the topic must also have stood still for a tick. */
    bool has_grown = topic->visible.sequence != max_u64(topic->packing.seen_sequence, topic->recovered_sequence);
    topic->packing.seen_sequence = topic->visible.sequence;
    uint64_t due_ns = last_block_due_ns_locked(topic, delay_ns);
    if (due_ns == 0 || !has_grown)
        return due_ns;
    return max_u64(due_ns, look->now_ns + tick_ns(packer));
}

/* The next block that is due, with a reference. NULL: there is none, and look->again_ns says when there will be. */
static struct block *next_due(struct look *look)
{
    struct walrus_topic *topic = look->topic;
    const struct topic_blocks *blocks = &topic->blocks;
    struct block *block = NULL;
    pthread_mutex_lock(&topic->lock);
    size_t i = topic_blocks_from_index(blocks, topic->packing.first_index);
    while (i < blocks->count && !block_waits_for_packing(blocks->items[i]))
        topic->packing.first_index = blocks->items[i++]->index + 1;
    i = max_u64(i, topic_blocks_from_index(blocks, look->next_index));
    while (i < blocks->count && !block_waits_for_packing(blocks->items[i]))
        i++;
    look->again_ns = AGAIN_WITH_BLOCK;
    bool waits = i < blocks->count && !atomic_load(&topic->deleted);
    look->has_later_block = waits && blocks->items[i]->first_sequence >= look->end_sequence;
    if (waits && !look->has_later_block) {
        look->again_ns = due_locked(look, i);
        if (look->again_ns <= look->now_ns) {
            block = blocks->items[i];
            atomic_fetch_add(&block->references, 1);
        }
    }
    pthread_mutex_unlock(&topic->lock);
    return block;
}

/*
 * Makes sure that the block takes no more entries, and finds where its entries end. False if that is not known yet,
 * because an append may still fail and be taken back.
 */
static bool seal(struct walrus_topic *topic, struct block *block, uint64_t *end_sequence)
{
    pthread_mutex_lock(&topic->append_lock);
    pthread_mutex_lock(&topic->lock);
    size_t next = topic_blocks_from_index(&topic->blocks, block->index + 1);
    *end_sequence =
        next < topic->blocks.count ? topic->blocks.items[next]->first_sequence : topic->writer.next_sequence;
    if (topic->writer.tail == block && *end_sequence > block->first_sequence) {
        MUST(next == topic->blocks.count);
        atomic_store(&block->closed, true);
        topic->writer.tail = NULL;
    }
    bool is_known = topic->writer.tail != block && *end_sequence <= topic->visible.sequence;
    pthread_mutex_unlock(&topic->lock);
    pthread_mutex_unlock(&topic->append_lock);
    return is_known;
}

static bool is_last(struct walrus_topic *topic, const struct block *block)
{
    pthread_mutex_lock(&topic->lock);
    bool found = topic_blocks_from_index(&topic->blocks, block->index + 1) == topic->blocks.count;
    pthread_mutex_unlock(&topic->lock);
    return found;
}

static enum walrus_code pack_block(struct pack_round *round, struct walrus_topic *topic, struct block *block,
                                   struct walrus_error *error)
{
    uint64_t end_sequence;
    enum walrus_code code = pack_round_prepare(round, block, error);
    if (code != WALRUS_OK)
        return code;
    /* On a full disk, the room that is left in a last block may be all that appends have. */
    if (is_last(topic, block) && !pack_round_has_room(round->log, block))
        return error_system(error, -ENOSPC, "write a pack");
    if (!seal(topic, block, &end_sequence))
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "an append is under way");
    return pack_round_add(round, topic, block, end_sequence, error);
}

/* Adds the topic's due blocks to the round. If the round has to end first, look->again_ns is AGAIN_AT_ONCE. */
static enum walrus_code pack_topic(struct pack_round *round, struct look *look, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK) {
        struct block *block = next_due(look);
        if (!block)
            break;
        look->again_ns = AGAIN_AT_ONCE;
        look->next_index = block->index + 1;
        bool must_end = pack_round_is_full(round) || !packer_is_on(&round->log->packer);
        if (!must_end)
            code = pack_block(round, look->topic, block, error);
        topic_block_release(look->topic, block);
        if (must_end)
            break;
    }
    return code;
}

/* What waits for packing, without the last block. */
static uint64_t finished_bytes_locked(const struct walrus_topic *topic)
{
    return atomic_load(&topic->deleted) ? 0 : directory_space_waiting_locked(topic);
}

struct largest {
    struct walrus_topic *topic; /* with a reference */
    uint64_t finished_bytes;
    uint64_t end_sequence; /* of its finished blocks */
};

static enum walrus_code keep_largest(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct largest *largest = context;
    struct largest found = {.topic = topic};
    (void)error;
    pthread_mutex_lock(&topic->lock);
    found.finished_bytes = finished_bytes_locked(topic);
    if (found.finished_bytes > 0)
        found.end_sequence = topic->blocks.items[topic->blocks.count - 1]->first_sequence;
    pthread_mutex_unlock(&topic->lock);
    if (found.finished_bytes < largest->finished_bytes)
        return WALRUS_OK;
    if (largest->topic)
        topic_release(largest->topic);
    topic_acquire(topic);
    *largest = found;
    return WALRUS_OK;
}

/*
 * On a full disk, the packs of many small topics could use up the ballast and free little. So the largest topic goes
 * out of turn. True if the round has a pack of it. The round must end then, or it could pack that block twice.
 */
static bool pack_largest_if_full(struct pack_round *round, uint64_t now_ns)
{
    struct packer *packer = &round->log->packer;
    struct largest largest = {.finished_bytes = LARGE_TOPIC_BYTES};
    if (clock_monotonic_ns() >= packer->out_of_turn_ns && pack_round_disk_is_full(round->log) &&
        pack_round_check_log(round->log, NULL) == WALRUS_OK)
        (void)topic_table_each(&round->log->names, keep_largest, &largest, NULL);
    if (!largest.topic)
        return false;
    struct look look = {.topic = largest.topic, .now_ns = now_ns, .end_sequence = largest.end_sequence};
    /* A block is encoded before it turns out not to fit. The topic's own turn reports any failure. */
    if (pack_topic(round, &look, NULL) == WALRUS_E_NO_SPACE)
        packer->out_of_turn_ns = clock_monotonic_ns() + RETRY_TICKS * tick_ns(packer);
    topic_release(largest.topic);
    return round->count > 0;
}

/* ---- rounds for what is due ---- */

static struct walrus_topic *next_topic(struct packer *packer)
{
    pthread_mutex_lock(&packer->worker.lock);
    struct walrus_topic *topic = packer_next_locked(packer, topic_try_acquire);
    pthread_mutex_unlock(&packer->worker.lock);
    return topic;
}

static bool is_cut_short(const struct pack_round *round)
{
    return pack_round_is_in_background(round) && atomic_load(&round->log->packer.stops) != 0;
}

/* Lists the topic again if it has blocks that wait. Returns whether one of them is due. */
static bool look_at_topic(struct pack_round *round, struct walrus_topic *topic, uint64_t now_ns)
{
    struct packer *packer = &round->log->packer;
    struct look look = {.topic = topic, .now_ns = now_ns};
    /* Turning compression on lists every topic again, and the other reasons last until the log is closed. */
    if (!packer_is_on(packer) || pack_round_check_log(round->log, NULL) != WALRUS_OK)
        return false;
    pthread_mutex_lock(&topic->lock);
    look.end_sequence = topic->visible.sequence + 1; /* a writer that is faster must not keep the round to itself */
    pthread_mutex_unlock(&topic->lock);
    enum walrus_code code = pack_topic(round, &look, NULL);
    if (is_cut_short(round) || (code == WALRUS_OK && look.again_ns == AGAIN_AT_ONCE)) {
        packer_note_topic(packer, topic);
        return true;
    }
    /* The round may still fail, and nothing tells the packer when the entries of a later block become visible. */
    uint64_t retry_ns = min_u64(now_ns, INT64_MAX) + RETRY_TICKS * tick_ns(packer);
    if (code != WALRUS_OK)
        look.again_ns = retry_ns;
    else if (look.next_index > 0 || look.has_later_block)
        look.again_ns = min_u64(look.again_ns, retry_ns);
    if (look.again_ns != AGAIN_WITH_BLOCK)
        packer_note_date(packer, topic, look.again_ns);
    return false;
}

static void free_builder(struct packer *packer)
{
    pack_builder_destroy(packer->builder);
    packer->builder = NULL;
}

static enum walrus_code add_finished_bytes(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    uint64_t *sum = context;
    (void)error;
    pthread_mutex_lock(&topic->lock);
    *sum += finished_bytes_locked(topic);
    pthread_mutex_unlock(&topic->lock);
    return WALRUS_OK;
}

/* Last blocks are no backlog, because they wait for their writers. Many quiet topics can have gigabytes of them. */
static bool is_far_behind(struct packer *packer)
{
    uint64_t finished_bytes = 0;
    if (atomic_load(&packer->log->waiting_bytes) <= packer->backlog_bytes_max)
        return false;
    (void)topic_table_each(&packer->log->names, add_finished_bytes, &finished_bytes, NULL);
    return finished_bytes > packer->backlog_bytes_max;
}

/* Needs round_lock. Returns whether the round was full or cut short, so that the next one should follow at once. */
static bool go_round(struct packer *packer, uint64_t now_ns, struct pack_pace *pace)
{
    struct pack_round round = {.log = packer->log, .pace = pace, .is_brief = pace == NULL};
    pthread_mutex_lock(&packer->worker.lock);
    packer_queue_due_locked(packer, now_ns);
    size_t count = packer->due_count;
    pthread_mutex_unlock(&packer->worker.lock);
    packer->is_far_behind = count > 0 && is_far_behind(packer);
    /* Every second round is for the list, so that one busy or failing topic cannot hold up the others. */
    packer->was_out_of_turn = !packer->was_out_of_turn && count > 1 && pack_largest_if_full(&round, now_ns);
    bool has_more = packer->was_out_of_turn;
    /* A topic that is noted again goes to the end of the list, so no round meets it twice. */
    for (; count > 0 && !has_more; count--) {
        struct walrus_topic *topic = next_topic(packer);
        if (!topic)
            break;
        has_more = look_at_topic(&round, topic, now_ns);
        topic_release(topic);
    }
    bool has_failed = pack_round_finish(&round, NULL) != WALRUS_OK;
    if (round.is_short_of_space)
        janitor_clear(&packer->log->janitor);
    if (round.done_bytes == 0)
        free_builder(packer);
    return has_more && !has_failed;
}

/* Takes round_lock without waiting for the rest of a round that takes its time. */
static void lock_ahead_of_thread(struct packer *packer)
{
    atomic_fetch_add(&packer->stops, 1);
    pthread_mutex_lock(&packer->round_lock);
    atomic_fetch_sub(&packer->stops, 1);
}

bool packer_look(struct packer *packer, uint64_t now_ns)
{
    lock_ahead_of_thread(packer);
    bool has_more = go_round(packer, now_ns, NULL);
    pthread_mutex_unlock(&packer->round_lock);
    return has_more;
}

/* ---- packing at once ---- */

struct waiting_topics {
    uint64_t least_id;
    struct walrus_topic **items; /* each with a reference */
    size_t count;
    size_t capacity;
};

static enum walrus_code collect(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct waiting_topics *topics = context;
    pthread_mutex_lock(&topic->lock);
    bool waits = topic->packing.waiting_bytes > 0;
    pthread_mutex_unlock(&topic->lock);
    if (!waits || topic->id < topics->least_id)
        return WALRUS_OK;
    if (!array_reserve(&topics->items, &topics->capacity, topics->count + 1, sizeof(struct walrus_topic *)))
        return error_system(error, -ENOMEM, "compress the log");
    topic_acquire(topic);
    topics->items[topics->count++] = topic;
    return WALRUS_OK;
}

static int by_id(const void *a, const void *b)
{
    uint64_t x = (*(struct walrus_topic *const *)a)->id;
    uint64_t y = (*(struct walrus_topic *const *)b)->id;
    return (x > y) - (x < y);
}

/* Packs what the topic had when the caller first came to it. *is_done: nothing of that is left. */
static enum walrus_code step_in_topic(struct pack_round *round, struct walrus_topic *topic,
                                      struct walrus_packing *packing, bool *is_done, struct walrus_error *error)
{
    struct walrus_error own;
    if (packing->topic_id != topic->id) {
        struct topic_view view;
        topic_view(topic, &view);
        packing->topic_id = topic->id;
        packing->end_sequence = view.end_sequence;
    }
    struct look look = {.topic = topic, .now_ns = ALL_IS_DUE, .end_sequence = packing->end_sequence};
    enum walrus_code code = pack_topic(round, &look, &own);
    *is_done = code == WALRUS_OK && look.again_ns == AGAIN_WITH_BLOCK;
    /* The sync lets the append that was under way end. The packs of this round may make room for the next one. */
    if (code == WALRUS_E_WOULD_BLOCK)
        return topic_sync_all(topic, error);
    if (code == WALRUS_OK || (code == WALRUS_E_NO_SPACE && round->done_bytes > 0))
        return WALRUS_OK;
    return error_prefix(error, error_pass(error, code, &own), "compress '%s'", topic->name);
}

static enum walrus_code step_in_topics(struct packer *packer, const struct waiting_topics *topics,
                                       struct walrus_packing *packing, struct walrus_error *error)
{
    struct pack_round round = {.log = packer->log};
    lock_ahead_of_thread(packer);
    enum walrus_code code = pack_round_check_log(packer->log, error);
    bool is_done =
        topics->count < 2 || packing->done_bytes >= OUT_OF_TURN_BYTES_MAX || !pack_largest_if_full(&round, ALL_IS_DUE);
    for (size_t i = 0; code == WALRUS_OK && is_done && i < topics->count; i++)
        code = step_in_topic(&round, topics->items[i], packing, &is_done, error);
    enum walrus_code finished = pack_round_finish(&round, code == WALRUS_OK ? error : NULL);
    if (code == WALRUS_OK)
        code = finished;
    if (finished == WALRUS_OK)
        packing->done_bytes += round.done_bytes;
    packing->saved_bytes += round.saved_bytes;
    packing->complete = code == WALRUS_OK && is_done;
    if (packing->complete || code != WALRUS_OK)
        free_builder(packer);
    pthread_mutex_unlock(&packer->round_lock);
    return code;
}

enum walrus_code packer_step(struct packer *packer, struct walrus_topic *only, struct walrus_packing *packing,
                             struct walrus_error *error)
{
    struct walrus_log *log = packer->log;
    struct waiting_topics topics = {.least_id = only ? 0 : packing->topic_id};
    enum walrus_code code =
        only ? collect(only, &topics, error) : topic_table_each(&log->names, collect, &topics, error);
    if (topics.count > 1)
        qsort((void *)topics.items, topics.count, sizeof(struct walrus_topic *), by_id);
    if (code == WALRUS_OK)
        code = step_in_topics(packer, &topics, packing, error);
    for (size_t i = 0; i < topics.count; i++)
        topic_release(topics.items[i]);
    free((void *)topics.items);
    janitor_clear(&log->janitor);
    if (packing->complete)
        segment_set_unreserve(&log->segments);
    return code;
}

/* ---- the thread ---- */

static void wait_for_work_locked(struct packer *packer)
{
    struct worker_thread *worker = &packer->worker;
    uint64_t slept_ns = 0;
    while (!worker->ending && !packer->due) {
        uint64_t now_ns = clock_realtime_ns();
        packer_queue_due_locked(packer, now_ns < slept_ns ? UINT64_MAX : now_ns);
        slept_ns = now_ns;
        if (packer->due)
            return;
        uint64_t sleep_ns = min_u64(packer->earliest_ns - now_ns, SLEEP_MAX_NS);
        worker_thread_sleep_locked(worker, packer->dated ? clock_monotonic_ns() + sleep_ns : UINT64_MAX);
    }
}

static void rest_locked(struct packer *packer)
{
    uint64_t since_ns = clock_monotonic_ns();
    while (!packer->worker.ending && clock_monotonic_ns() < since_ns + tick_ns(packer))
        worker_thread_sleep_locked(&packer->worker, since_ns + tick_ns(packer));
}

static void *run(void *argument)
{
    struct packer *packer = argument;
    struct pack_pace pace;
    bool has_more = false;
    pthread_mutex_lock(&packer->worker.lock);
    while (!packer->worker.ending) {
        wait_for_work_locked(packer);
        if (!has_more || atomic_load(&packer->stops) != 0)
            rest_locked(packer);
        if (packer->worker.ending)
            break;
        pthread_mutex_unlock(&packer->worker.lock);
        pthread_mutex_lock(&packer->round_lock);
        if (!has_more)
            pack_pace_begin(&pace, packer->log);
        has_more = go_round(packer, clock_realtime_ns(), &pace);
        pthread_mutex_unlock(&packer->round_lock);
        pthread_mutex_lock(&packer->worker.lock);
    }
    pthread_mutex_unlock(&packer->worker.lock);
    return NULL;
}

void packer_init(struct packer *packer, struct walrus_log *log)
{
    *packer = (struct packer){.log = log,
                              .run = log->io->no_threads ? NULL : run,
                              .delay_ns = WALRUS_COMPRESSION_DELAY_MS_DEFAULT * MS_NS,
                              .backlog_bytes_max = BACKLOG_BYTES_MAX};
    pthread_mutex_init(&packer->round_lock, NULL);
    worker_thread_init(&packer->worker, "walrus-packer");
}

void packer_start(struct packer *packer)
{
    pthread_mutex_lock(&packer->worker.lock);
    packer->started = true;
    if (packer->due)
        packer_wake_locked(packer);
    pthread_mutex_unlock(&packer->worker.lock);
}

void packer_set_delay(struct packer *packer, uint64_t delay_ns)
{
    pthread_mutex_lock(&packer->worker.lock);
    atomic_store(&packer->delay_ns, delay_ns);
    packer_queue_due_locked(packer, UINT64_MAX);
    if (packer->due)
        packer_wake_locked(packer);
    pthread_mutex_unlock(&packer->worker.lock);
}

void packer_stop(struct packer *packer)
{
    atomic_fetch_add(&packer->stops, 1);
    worker_thread_end(&packer->worker);
}

void packer_fini(struct packer *packer)
{
    pack_builder_destroy(packer->builder);
    pthread_mutex_destroy(&packer->round_lock);
    worker_thread_fini(&packer->worker);
}
