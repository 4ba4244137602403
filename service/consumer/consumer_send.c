/*
 * consumer_send.c - consumes entries for a reader with a fixed buffer, whole or in pieces.
 *
 * Normal path: a consumer locks the group, reads entries and stays locked until its front end has replied. At least
 * once, consumer_sent() then notes the reply, and the next call that can make the cursor durable waits until the reply
 * has arrived. So a kill repeats entries and loses none. Strictly at once, nobody waits.
 *
 * An entry that is larger than the buffer leaves in pieces, with the group unlocked in between:
 *
 * - consumer_send_one() and consumer_send_batch() take an at-least-once entry as a *part*. Whoever locks next after its
 *   last piece acknowledges it. If that fails, the one after tries again.
 * - consumer_send_fitting() leaves the entry in the queue and puts a *claim* on it. The group's other readers and
 * takers find nothing until the claim ends. Other nodes cannot see a claim, so on a cluster the entry is taken too.
 * Socket and TCP clients ignore claims; if one gets the entry first, the claim ends without consuming anything.
 *
 * A trim or a move of the cursor can remove the entry at any time. The reader still gets its remaining pieces.
 */
#include "service/consumer/consumer_state.h"
#include "service/consumer/cursor_move.h"
#include "service/core/job_rules.h"

#include <errno.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include <utlist.h>
#include <walrus/walrus_lines.h>

/* Bounds the memory for the descriptions of very short entries. */
#define SEND_ENTRIES_MAX ((size_t)65536)
/* A reply usually arrives within this many yields. After them, sleep. */
#define ARRIVAL_YIELDS 20U
#define ARRIVAL_PAUSE_NS 50000

static const struct walrus_read_limits one = {.max_entries = 1};

/* ---- replies on their way ---------------------------------------------------------------------------------------- */

static bool has_arrived(const struct group_share *shared, struct consumer_answer answer)
{
    return answer.entry == NULL || shared->transport->has_arrived(answer);
}

static void await(const struct group_share *shared, struct consumer_answer answer)
{
    for (unsigned looks = 0; !has_arrived(shared, answer); looks++) {
        if (looks < ARRIVAL_YIELDS)
            sched_yield();
        else
            nanosleep(&(struct timespec){.tv_nsec = ARRIVAL_PAUSE_NS}, NULL);
    }
}

/* True if the part is over. Out of range means that the cursor was moved. */
static bool acknowledge_part_locked(struct group_share *shared, struct consumer_part *part)
{
    if (!atomic_load(&part->ended))
        return false;
    await(shared, part->last_answer);
    part->last_answer = (struct consumer_answer){0};
    enum walrus_code code = service_cursor_acknowledge(shared->cursor, part->sequence, 1, NULL);
    return code == WALRUS_OK || code == WALRUS_E_RANGE || code == WALRUS_E_DELETED;
}

void share_settle_locked(struct group_share *shared)
{
    for (unsigned i = 0; i < shared->answer_count; i++)
        await(shared, shared->answers[i]);
    shared->answer_count = 0;
    for (struct consumer_part **at = &shared->parts; *at != NULL;) {
        struct consumer_part *part = *at;
        if (acknowledge_part_locked(shared, part)) {
            *at = part->next;
            free(part);
        } else {
            at = &part->next;
        }
    }
}

/* False if there is no room for one more reply. */
static bool forget_arrived_locked(struct group_share *shared)
{
    unsigned left = 0;
    for (unsigned i = 0; i < shared->answer_count; i++) {
        if (!has_arrived(shared, shared->answers[i]))
            shared->answers[left++] = shared->answers[i];
    }
    shared->answer_count = left;
    return left < ANSWERS_MAX;
}

bool consumer_is_sending(const struct consumer *consumer)
{
    return consumer->is_sending;
}

void consumer_sent(struct consumer *consumer, bool is_whole)
{
    struct group_share *shared = consumer->shared;
    if (!consumer->is_sending && consumer->part == NULL)
        return;
    struct consumer_answer answer =
        shared->transport != NULL ? shared->transport->last_answer() : (struct consumer_answer){0};
    if (is_whole)
        consumer_end_part(consumer, answer);
    if (!consumer->is_sending)
        return;
    if (shared->repeats && answer.entry != NULL) {
        assert(shared->answer_count < ANSWERS_MAX);
        shared->answers[shared->answer_count++] = answer;
    }
    consumer->is_sending = false;
    share_unlock(shared);
}

/* Call it before a read that may make the cursor durable. */
static void prepare_locked(struct consumer *consumer)
{
    struct walrus_group_info group;
    share_settle_locked(consumer->shared);
    /* This node's copy of the group will do. */
    consumer->shared->repeats =
        service_group_find_with(consumer->service, consumer->group, &group, READ_STALE, NULL) != WALRUS_OK ||
        group.consistency.mode == WALRUS_AT_LEAST_ONCE;
}

static void begin_call(struct consumer *consumer)
{
    assert(consumer->style == CONSUMER_SHARES);
    consumer_sent(consumer, false);
    consumer_end_part(consumer, (struct consumer_answer){0});
}

static enum walrus_code end_call_locked(struct consumer *consumer, enum walrus_code code)
{
    assert(code == WALRUS_OK || !consumer->is_sending);
    if (!consumer->is_sending)
        share_unlock(consumer->shared);
    return code;
}

static enum walrus_code read_locked(struct consumer *consumer, const struct walrus_read_limits *limits, unsigned flags,
                                    struct walrus_entries *entries, struct walrus_error *error)
{
    /* Only a read from memory makes nothing durable. */
    assert(consumer->shared->answer_count == 0 || (flags & WALRUS_AT_HAND) != 0);
    enum walrus_code code = service_cursor_read(consumer->cursor, limits, flags, entries, error);
    consumer->is_sending = code == WALRUS_OK && entries->count > 0;
    if (consumer->is_sending)
        consumer->shared->last_reader = consumer;
    return code;
}

/* A kept entry holds back retention. Any give-back ends that, and this one names no entry. */
static void stop_keeping_locked(struct consumer *consumer)
{
    (void)service_cursor_give_back(consumer->cursor, UINT64_MAX - 1, 1, NULL);
}

static enum walrus_code peek_locked(struct consumer *consumer, struct walrus_entries *entries,
                                    struct walrus_error *error)
{
    return service_cursor_read(consumer->cursor, &one, WALRUS_PEEK, entries, error);
}

static struct walrus_read_limits all_that_fit(size_t bytes)
{
    return (struct walrus_read_limits){.max_bytes = bytes, .max_entries = SEND_ENTRIES_MAX, .count_delimiters = true};
}

static bool is_too_large(struct consumer_room room, const struct walrus_entries *entries)
{
    return entries->count > 0 && entries->items[0].length + room.delimiter_length > room.bytes;
}

/* ---- one entry or a batch ---------------------------------------------------------------------------------------- */

void consumer_begin_part_locked(struct consumer *consumer, struct consumer_part *part, uint64_t sequence)
{
    assert(consumer->part == NULL);
    part->sequence = sequence;
    LL_PREPEND(consumer->shared->parts, part);
    consumer->part = part;
}

void consumer_end_part(struct consumer *consumer, struct consumer_answer last_answer)
{
    if (consumer->part != NULL) {
        consumer->part->last_answer = last_answer;
        atomic_store(&consumer->part->ended, true);
        consumer->part = NULL;
    }
}

/* Only a log that is on this machine alone can reserve entries. */
static unsigned reserve_flag(const struct consumer *consumer)
{
    return service_lookups_wait(consumer->service) ? 0 : WALRUS_RESERVE;
}

/* Whether the next entry must leave in pieces. A failure is left to the read. */
static bool needs_pieces_locked(struct consumer *consumer, struct consumer_room room, size_t batch_bytes,
                                struct walrus_entries *entries)
{
    /* A peek at one entry fills the engine's read-ahead, which the read of a large batch would drop. */
    const struct walrus_read_limits limits = {.max_bytes = batch_bytes, .max_entries = batch_bytes > 0 ? 2 : 1};
    return service_cursor_read(consumer->cursor, &limits, WALRUS_PEEK, entries, nullptr) == WALRUS_OK &&
           is_too_large(room, entries);
}

static enum walrus_code send_next_locked(struct consumer *consumer, struct consumer_room room,
                                         struct consumer_batch batch, struct walrus_entries *entries,
                                         struct walrus_error *error)
{
    entries->count = 0;
    if (consumer_is_blocked_locked(consumer))
        return WALRUS_OK;
    prepare_locked(consumer);
    const bool repeats = consumer->shared->repeats;
    if (repeats)
        batch.bytes = MIN(batch.bytes, batch.reply_bytes);
    consumer->has_short_batches = repeats;
    consumer->has_probed = room.keeps;
    const struct walrus_read_limits limits = batch.bytes > 0 ? all_that_fit(batch.bytes) : one;
    const unsigned flags = (room.keeps || batch.bytes > batch.reply_bytes ? WALRUS_KEEP : 0) |
                           (room.keeps ? 0 : reserve_flag(consumer)) | (batch.bytes > 0 ? WALRUS_LINES : 0);
    if (!repeats || !needs_pieces_locked(consumer, room, batch.bytes, entries))
        return read_locked(consumer, &limits, flags, entries, error);
    struct consumer_part *part = calloc(1, sizeof *part);
    if (part == NULL)
        return service_fail_memory(error, "take an entry");
    enum walrus_code code = service_cursor_take(consumer->cursor, &one, 0, 0, entries, error);
    if (code == WALRUS_OK && entries->count > 0)
        consumer_begin_part_locked(consumer, part, entries->items[0].sequence);
    else
        free(part);
    return code;
}

static enum walrus_code fail_busy(struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "another reader is using the cursor");
}

/* Entries in memory can serve a read that is answered with one reply. A longer batch has to be kept. */
static enum walrus_code send_at_hand_locked(struct consumer *consumer, struct consumer_room room,
                                            struct consumer_batch batch, struct walrus_entries *entries,
                                            struct walrus_error *error)
{
    const struct walrus_read_limits single = {.max_bytes = room.bytes, .max_entries = 1, .count_delimiters = true};
    const struct walrus_read_limits limits =
        batch.bytes > 0 ? all_that_fit(MIN(batch.bytes, batch.reply_bytes)) : single;
    const bool is_one_reply = batch.bytes <= batch.reply_bytes || consumer->has_short_batches;
    const bool would_cost_a_trip = batch.bytes > 0 && service_lookups_wait(consumer->service);
    if (room.keeps || !is_one_reply || would_cost_a_trip || consumer_is_blocked_locked(consumer) ||
        !forget_arrived_locked(consumer->shared))
        return fail_busy(error);
    consumer->shared->repeats = true; /* the group's consistency is not known here, and true is safe */
    return read_locked(consumer, &limits, WALRUS_AT_HAND | reserve_flag(consumer), entries, error);
}

enum walrus_code consumer_send_batch(struct consumer *consumer, struct consumer_room room, struct consumer_batch batch,
                                     bool may_wait, struct walrus_entries *entries, struct walrus_error *error)
{
    struct group_share *shared = consumer->shared;
    enum walrus_code code;
    assert(batch.bytes == 0 || (batch.reply_bytes > 0 && batch.reply_bytes <= room.bytes));
    begin_call(consumer);
    if (!may_wait && pthread_mutex_trylock(&shared->mutex) != 0)
        return fail_busy(error);
    if (may_wait && (code = share_await(&shared->mutex, error)) != WALRUS_OK)
        return code;
    code = send_at_hand_locked(consumer, room, batch, entries, error);
    if (code == WALRUS_E_WOULD_BLOCK && may_wait)
        code = send_next_locked(consumer, room, batch, entries, error);
    return end_call_locked(consumer, code);
}

enum walrus_code consumer_send_one(struct consumer *consumer, struct consumer_room room, bool may_wait,
                                   struct walrus_entries *entries, struct walrus_error *error)
{
    return consumer_send_batch(consumer, room, (struct consumer_batch){}, may_wait, entries, error);
}

static bool stands_at(struct consumer *consumer, uint64_t sequence)
{
    uint64_t next = 0;
    return service_cursor_get(consumer->cursor, &next, NULL) == WALRUS_OK && next == sequence;
}

static enum walrus_code release_part(struct consumer *consumer, struct walrus_error *error)
{
    consumer_sent(consumer, false);
    enum walrus_code code = share_await(&consumer->shared->mutex, error);
    if (code != WALRUS_OK)
        return code;
    code = service_cursor_release(consumer->cursor, consumer->part->sequence, 1, error);
    /* After a failure the entry stays held until the cursor is closed. An acknowledgement would lose it. */
    LL_DELETE(consumer->shared->parts, consumer->part);
    free(consumer->part);
    consumer->part = NULL;
    return end_call_locked(consumer, code);
}

enum walrus_code consumer_unsend(struct consumer *consumer, uint64_t sequence, uint64_t count,
                                 struct walrus_error *error)
{
    if (consumer->part != NULL && consumer->part->sequence == sequence && count == 1)
        return release_part(consumer, error);
    begin_call(consumer);
    enum walrus_code code = share_await(&consumer->shared->mutex, error);
    if (code != WALRUS_OK)
        return code;
    share_settle_locked(consumer->shared);
    bool is_kept = consumer->shared->last_reader == consumer;
    /* A give-back moves the stored cursor back, so a crash would repeat what others have consumed since. That risk is
     * taken for a probed entry, which may be a job that came again and so lies before the cursor. */
    if (is_kept && count > 0 && (consumer->has_probed || stands_at(consumer, sequence + count)))
        return end_call_locked(consumer, service_cursor_give_back(consumer->cursor, sequence, count, error));
    if (is_kept)
        stop_keeping_locked(consumer);
    return end_call_locked(consumer, service_fail(error, WALRUS_E_RANGE, ERANGE, "cannot give back these entries"));
}

/* ---- all entries that fit ---------------------------------------------------------------------------------------- */

void share_end_claim_locked(struct group_share *shared)
{
    if (shared->claimant == NULL)
        return;
    if (shared->waiter_list != NULL)
        shared->waiters->wake(shared->waiter_list);
    if (shared->holds_claimed)
        (void)service_cursor_release(shared->cursor, shared->claimed_sequence, 1, NULL);
    shared->holds_claimed = false;
    shared->claimant = NULL;
}

enum walrus_code consumer_move_locked(struct consumer *consumer, struct cursor_move *move, struct walrus_error *error)
{
    enum walrus_code code = cursor_move_submit(consumer->cursor, move, error);
    if (code == WALRUS_OK)
        share_end_claim_locked(consumer->shared);
    return code;
}

/* Reads the claimed entry if it is the next one. If another job or none is next, the claim takes its entry. */
static enum walrus_code read_claimed_locked(struct consumer *consumer, struct walrus_error *error)
{
    struct group_share *shared = consumer->shared;
    struct walrus_entries next = {0};
    enum walrus_code code = peek_locked(consumer, &next, error);
    if (code == WALRUS_OK && next.count > 0 && next.items[0].sequence == shared->claimed_sequence)
        code = read_locked(consumer, &one, WALRUS_KEEP, &next, error);
    bool has_next = next.count > 0; /* a paused or limited group has none */
    uint64_t sequence = has_next ? next.items[0].sequence : shared->claimed_sequence;
    walrus_entries_free(&next);
    if (consumer->is_sending && sequence != shared->claimed_sequence) { /* that has happened after the peek */
        consumer->is_sending = false;
        code = service_cursor_give_back(consumer->cursor, sequence, 1, error);
    } else if (consumer->is_sending) {
        stop_keeping_locked(consumer);
    }
    if (code != WALRUS_OK || (has_next && sequence >= shared->claimed_sequence))
        return code;
    code = service_cursor_claim(consumer->cursor, shared->claimed_sequence, 1, 0, error);
    shared->holds_claimed = code == WALRUS_OK;
    return code == WALRUS_E_RANGE ? WALRUS_OK : code;
}

/* At least once, a single server must not finish the entry before its reply has arrived. */
static enum walrus_code acknowledge_claimed_locked(struct consumer *consumer, struct walrus_error *error)
{
    struct group_share *shared = consumer->shared;
    enum walrus_code code = WALRUS_OK;
    if (shared->repeats && !service_lookups_wait(consumer->service)) {
        struct consumer_part *part = calloc(1, sizeof *part);
        if (part == NULL)
            return service_fail_memory(error, "take an entry");
        consumer_begin_part_locked(consumer, part, shared->claimed_sequence);
    } else {
        code = service_cursor_acknowledge(consumer->cursor, shared->claimed_sequence, 1, error);
    }
    consumer->is_sending = code == WALRUS_OK;
    return code == WALRUS_E_RANGE ? WALRUS_OK : code;
}

/* Consumes the claimed entry if the group has not lost it, and ends the claim. After a failure the claim stays. */
static enum walrus_code consume_claimed_locked(struct consumer *consumer, struct walrus_error *error)
{
    struct group_share *shared = consumer->shared;
    assert(shared->claimant == consumer);
    enum walrus_code code = shared->holds_claimed ? WALRUS_OK : read_claimed_locked(consumer, error);
    if (code == WALRUS_OK && shared->holds_claimed)
        code = acknowledge_claimed_locked(consumer, error);
    if (code == WALRUS_OK) {
        shared->holds_claimed = false;
        share_end_claim_locked(shared);
    }
    return code;
}

/* Claims the entry that was peeked at. With `takes` it claims what a take finds instead, which may be nothing. */
static enum walrus_code claim_locked(struct consumer *consumer, struct consumer_room room, bool takes,
                                     struct walrus_entries *entries, struct walrus_error *error)
{
    struct group_share *shared = consumer->shared;
    if (takes || shared->holds_claimed)
        share_end_claim_locked(shared);
    if (takes) {
        enum walrus_code code = service_cursor_take(consumer->cursor, &one, 0, 0, entries, error);
        if (code != WALRUS_OK || entries->count == 0)
            return code;
        shared->holds_claimed = true;
    }
    shared->claimant = consumer;
    shared->claimed_sequence = entries->items[0].sequence;
    return is_too_large(room, entries) ? WALRUS_OK : consume_claimed_locked(consumer, error);
}

/*
 * A peek passes over jobs that are not ready, but notes nothing: the next one reads them all again, nobody is woken
 * when they are due, and on a replica it gives up after some thousand. True if an empty peek has left such entries.
 */
static bool has_unnoted_entries(const struct consumer *consumer, struct service_topic *topic)
{
    struct walrus_topic_info info;
    uint64_t sequence = 0;
    return service_topic_info(topic, &info, NULL) == WALRUS_OK &&
           service_cursor_get(consumer->cursor, &sequence, NULL) == WALRUS_OK && sequence < info.next_sequence;
}

static enum walrus_code send_fitting_locked(struct consumer *consumer, struct service_topic *topic,
                                            struct consumer_room room, struct walrus_entries *entries,
                                            struct walrus_error *error)
{
    const struct walrus_read_limits fitting = all_that_fit(room.bytes);
    enum walrus_code code = peek_locked(consumer, entries, error);
    if (code != WALRUS_OK)
        return code;
    if (entries->count == 0)
        return has_unnoted_entries(consumer, topic) ? claim_locked(consumer, room, true, entries, error) : WALRUS_OK;
    if (is_too_large(room, entries))
        return claim_locked(consumer, room, service_lookups_wait(consumer->service), entries, error);
    /* After a trim or a due time right now, the read may still return one that is too large, alone and consumed. */
    return read_locked(consumer, &fitting, 0, entries, error);
}

enum walrus_code consumer_send_fitting(struct consumer *consumer, struct service_topic *topic,
                                       struct consumer_room room, struct walrus_entries *entries,
                                       struct walrus_error *error)
{
    begin_call(consumer);
    entries->count = 0;
    enum walrus_code code = share_await(&consumer->shared->mutex, error);
    if (code != WALRUS_OK)
        return code;
    prepare_locked(consumer);
    if (!consumer_is_blocked_locked(consumer))
        code = send_fitting_locked(consumer, topic, room, entries, error);
    return end_call_locked(consumer, code);
}

enum walrus_code consumer_send_claimed(struct consumer *consumer, struct walrus_error *error)
{
    begin_call(consumer);
    enum walrus_code code = share_await(&consumer->shared->mutex, error);
    if (code != WALRUS_OK)
        return code;
    prepare_locked(consumer);
    bool has_claim = consumer->shared->claimant == consumer;
    return end_call_locked(consumer, has_claim ? consume_claimed_locked(consumer, error) : WALRUS_OK);
}

/* Only a take arranges the wake-up for entries that are due later, so a waiter has to try one. */
static bool must_try_a_take(const struct consumer *consumer)
{
    struct service_topic *topic = consumer->awaited_topic;
    struct service_cursor_report report;
    if (topic == NULL || !has_unnoted_entries(consumer, topic))
        return false;
    if (service_cursor_find(topic, consumer->group, &report, NULL) == WALRUS_OK)
        return !report.schedule.is_at_limit && !report.is_paused && !report.limits.is_blocked;
    /* A group without a cursor has no report. */
    struct group_rules rules;
    (void)job_rules_of_topic(topic, consumer->group, RULE_BIT(GROUP_PAUSED), &rules, READ_STALE, NULL);
    return !rules.is_paused;
}

enum walrus_code consumer_has_next(struct consumer *consumer, bool *found, struct walrus_error *error)
{
    struct walrus_entries next = {0};
    *found = false;
    enum walrus_code code = consumer_await_to_look(consumer, error);
    if (code != WALRUS_OK)
        return code;
    code = peek_locked(consumer, &next, error);
    *found =
        code == WALRUS_OK && !consumer_is_blocked_locked(consumer) && (next.count > 0 || must_try_a_take(consumer));
    consumer_unlock(consumer);
    walrus_entries_free(&next);
    return code;
}
