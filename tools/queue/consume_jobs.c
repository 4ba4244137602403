#include "tools/queue/consume_jobs.h"

#include <stdio.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"

bool consume_jobs_have_room(const struct consume *consume)
{
    return worker_has_room(&consume->worker) && consume->worker.busy_count < consume->printing.count;
}

static void count_job(struct consume *consume, struct worker_slot *slot)
{
    /* A job does not count for -n if it was lost with its daemon, or while no command ran. */
    if (slot->was_taken_away)
        consume_count_entry(consume);
    else if (!slot->cut_off)
        consume_count_outcome(consume, slot->outcome);
    if (slot->stops_worker)
        consume->status = CLI_UNAVAILABLE;
    consume->taken++;
    consume->round++;
    consume->last_ns = monotonic_ns();
    worker_free_slot(&consume->worker, slot);
}

static struct worker_slot *find_success(const struct worker *worker, const struct consumer *consumer, uint64_t sequence)
{
    for (struct worker_slot *slot = worker->slots; slot < worker->slots + worker->slot_count; slot++) {
        if (slot->state == SLOT_DONE && slot->outcome == CONSUMER_ACKNOWLEDGE && slot->origin.consumer == consumer &&
            slot->entries.items[0].sequence == sequence)
            return slot;
    }
    return NULL;
}

/* Neighbors that have succeeded share one sync. Returns false if there are none, or each must be settled by itself. */
static bool acknowledge_with_neighbors(struct consume *consume, const struct worker_slot *slot)
{
    const struct consumer *consumer = slot->origin.consumer;
    uint64_t first = slot->entries.items[0].sequence;
    uint64_t end = first + 1;

    while (first > 0 && find_success(&consume->worker, consumer, first - 1) != NULL)
        first--;
    while (find_success(&consume->worker, consumer, end) != NULL)
        end++;
    if (end - first == 1 || !job_source_acknowledge_run(slot->origin.source, first, end - first))
        return false;
    for (uint64_t sequence = first; sequence < end; sequence++)
        count_job(consume, find_success(&consume->worker, consumer, sequence));
    return true;
}

static enum walrus_code settle(struct consume *consume, struct worker_slot *slot, struct walrus_error *error)
{
    struct job_source *source = slot->origin.source;

    worker_select(slot);
    if (slot->outcome == CONSUMER_ACKNOWLEDGE && acknowledge_with_neighbors(consume, slot))
        return WALRUS_OK;
    source->has_delay = false;
    (void)snprintf(source->detail, sizeof source->detail, "%s", slot->why);
    enum walrus_code code = consume_settle(consume, source, &slot->entries.items[0], slot->outcome, slot->why, error);
    count_job(consume, slot);
    return code;
}

/* ---- cursors after an outage ---- */

static bool has_jobs_of(const struct worker *worker, const struct consumer *consumer)
{
    for (const struct worker_slot *slot = worker->slots; slot < worker->slots + worker->slot_count; slot++) {
        if (slot->state != SLOT_FREE && slot->origin.consumer == consumer)
            return true;
    }
    return false;
}

/* A close that fails has no job to lose, and the cluster gives back what the cursor still holds. */
static void close_retired(struct consume *consume)
{
    for (unsigned i = consume->retired_count; i-- > 0;) {
        if (has_jobs_of(&consume->worker, consume->retired[i]))
            continue;
        (void)consumer_close(consume->retired[i], &(struct walrus_error){0});
        consume->retired[i] = consume->retired[--consume->retired_count];
    }
}

void consume_jobs_retire_cursor(struct consume *consume)
{
    if (consume->lane->consumer == NULL)
        return;
    INVARIANT(consume->retired_count <= consume->worker.busy_count);
    consume->retired[consume->retired_count++] = consume->lane->consumer;
    consume->lane->consumer = NULL;
    close_retired(consume);
}

/* ---- starting and waiting ---- */

static enum walrus_code settle_done(struct consume *consume, bool with_successes, struct walrus_error *error)
{
    const struct worker *worker = &consume->worker;
    enum walrus_code first_failure = WALRUS_OK;
    struct walrus_error own;

    for (struct worker_slot *slot = worker->slots; slot < worker->slots + worker->slot_count; slot++) {
        if (slot->state != SLOT_DONE || (slot->outcome == CONSUMER_ACKNOWLEDGE && !with_successes))
            continue;
        enum walrus_code code = settle(consume, slot, &own);

        if (code != WALRUS_OK && first_failure == WALRUS_OK) {
            first_failure = code;
            *error = own;
        }
    }
    close_retired(consume);
    return first_failure;
}

enum walrus_code consume_jobs_start(struct consume *consume, struct walrus_error *error)
{
    const struct job_origin origin = {.source = &consume->topic->source,
                                      .topic = consume->lane->topic,
                                      .consumer = consume->lane->consumer,
                                      .printer = &consume->lane->printer,
                                      .subject = consume_subject(consume)};

    if (worker_start(&consume->worker, &origin, &consume->entries))
        consume_count_entry(consume);
    return settle_done(consume, false, error);
}

enum walrus_code consume_jobs_wait(struct consume *consume, int ms, struct walrus_error *error)
{
    if (worker_count_successes(&consume->worker) > 0)
        return settle_done(consume, true, error);
    /*
     * An acknowledgement waits for a sync. So if more jobs may be waiting, they start first and run meanwhile. That is
     * not done with several topics: a success holds back the next job of its key, and a later topic would get the slot.
     */
    bool takes_first = consume->topic_count == 1 && !worker_has_room(&consume->worker);

    worker_wait(&consume->worker, ms);
    return settle_done(consume, !takes_first, error);
}
