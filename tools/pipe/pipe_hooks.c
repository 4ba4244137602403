#include "tools/pipe/pipe_hooks.h"

#include <stdio.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "service/core/request.h"
#include "tools/consume/consume_lanes.h"
#include "tools/pipe/pipe_ahead.h"
#include "tools/pipe/pipe_group.h"
#include "tools/pipe/pipe_topics.h"
#include "tools/pipe/pipe_record.h"
#include "tools/pipe/pipe_state.h"
#include "tools/pipe/pipe_tick.h"
#include "tools/pipe/pipe_trial.h"

#define BATCH_NS UINT64_C(1000000000) /* how long a batch should run */
#define STARTS_PER_BATCH 4U           /* but it may take as long as so many starts of a slow program */
#define LARGE_STATE_BYTES (64U << 10) /* from this size on, a follower rests between small batches */
#define RECORDS_KEPT 64U              /* versions between two trims, each of which costs a sync */
#define FAILED_LINES_MAX 16U          /* a follower whose command has failed for so many waits for no further line */

/* ---- before a take ---- */

static bool lets_batch_fill(struct pipe_stage *stage)
{
    struct consume *consume = &stage->consume;
    const uint64_t full_entries = stage->batch_entries > 0 ? stage->batch_entries : REQUEST_TAKE_ENTRIES_MAX;
    const uint64_t now_ns = monotonic_ns();
    struct consume_lane *lane = consume->lane;
    struct service_cursor_report report = {0};
    /* The first take cannot wait: it creates the cursor, and a group without one holds back all topics. */
    bool fills =
        (stage->batch_wait_ns > 0 || now_ns < stage->rests_until_ns) && consume->follow &&
        !link_is_former(consume->topic->link) &&
        service_cursor_find(lane->topic, consume->group, &report, NULL) == WALRUS_OK &&
        report.cursor.lag_entries < MIN(full_entries, stage->batch_wait_ns > 0 ? UINT64_MAX : stage->most_entries) &&
        report.cursor.lag_bytes < REQUEST_TAKE_BYTES_MAX;

    if (fills && report.cursor.lag_entries > 0) {
        if (lane->fills_until_ns == 0)
            lane->fills_until_ns = MAX(stage->rests_until_ns, now_ns + stage->batch_wait_ns -
                                                                  MIN(report.backlog.lag_ns, stage->batch_wait_ns));
        stage->input_ns = consume->last_ns = now_ns; /* --timeout must not leave these entries behind */
        consume->wakes_ns = lane->fills_until_ns;
        if (now_ns < lane->fills_until_ns)
            return true;
        fills = false;
    }
    lane->fills_until_ns = 0;
    return fills; /* also without entries, because a take would get one that has just arrived */
}

static bool rests(struct consume *consume)
{
    struct pipe_stage *stage = pipe_of(consume);
    struct walrus_topic_info info;

    if (consume->topic->name == stage->tick_name)
        return false;
    if (!stage->is_proven && consume->lane->failed_end > 0 &&
        service_topic_info(consume->lane->topic, &info, NULL) == WALRUS_OK &&
        info.next_sequence == consume->lane->failed_end)
        return true;
    return lets_batch_fill(stage);
}

/* ---- before the command ---- */

static enum walrus_code prepare(struct consume *consume, struct job_origin *origin, bool *is_ready,
                                struct walrus_error *error)
{
    struct pipe_stage *stage = pipe_of(consume);
    struct walrus_error own;
    bool is_alone = true;
    enum walrus_code code = stage->has_state ? pipe_state_begin(stage, &is_alone, error) : WALRUS_OK;

    if (code == WALRUS_OK && is_alone)
        code = pipe_record_read(stage, error);
    origin->is_empty = consume->topic->name == stage->tick_name;
    consume->worker.must_read = !stage->is_proven;
    *is_ready = code == WALRUS_OK && is_alone && stage->refusal == CLI_OK;
    if (*is_ready)
        return WALRUS_OK;
    enum walrus_code released = consume_put_back(consume, code == WALRUS_OK ? error : &own);
    if (stage->refusal != CLI_OK)
        consume->printing.count = 0;
    if (code != WALRUS_OK || released != WALRUS_OK)
        return code != WALRUS_OK ? code : released;
    return is_alone ? WALRUS_OK : pipe_state_await_turn(stage, error);
}

static void read_ahead(struct consume *consume)
{
    pipe_ahead_read(pipe_of(consume));
}

/* ---- after the command ---- */

/* Reading and writing a large state takes the same time in each run, as a slow start does. */
static void size_batches(struct pipe_stage *stage, const struct worker_slot *slot)
{
    const uint64_t took_ns = monotonic_ns() - slot->started_ns + 1;

    if (stage->fastest_ns == 0 || took_ns < stage->fastest_ns ||
        stage->state.changed.length > MAX(2 * stage->timed_state_bytes, LARGE_STATE_BYTES)) {
        stage->fastest_ns = took_ns;
        stage->timed_state_bytes = stage->state.changed.length;
    }
    uint64_t wanted_ns = MAX(BATCH_NS, STARTS_PER_BATCH * stage->fastest_ns);
    if (slot->timeout_ns > 0)
        wanted_ns = MIN(wanted_ns, slot->timeout_ns / 2);
    stage->most_entries = slot->entries.count * wanted_ns / took_ns + 1;
    if (stage->batch_entries == 0)
        stage->consume.worker.batch_entries = (uint32_t)MIN(stage->most_entries, REQUEST_TAKE_ENTRIES_MAX);
}

static bool approve(struct consume *consume, struct worker_slot *slot)
{
    struct pipe_stage *stage = pipe_of(consume);
    struct output_topic *output = &consume->output;

    if (stage->has_state && !pipe_state_collect(stage, slot))
        return false;
    if (!slot->origin.is_empty) {
        size_batches(stage, slot);
        if (!pipe_try_batch(stage, slot))
            return false;
        stage->is_proven = stage->record.has_succeeded = stage->record.is_binding = true;
    }
    if (stage->has_state)
        output->extra_count += pipe_value_offer(&stage->state, &output->extras[output->extra_count]);
    pipe_record_offer(stage);
    pipe_ahead_start(stage, slot);
    return true;
}

/* A mistyped command fails for every line, so no line is to blame until the command has succeeded with another. */
static void judge_failure(struct consume *consume, struct worker_slot *slot)
{
    struct pipe_stage *stage = pipe_of(consume);
    uint64_t later_count = 0;
    char why[JOB_WHY_MAX];

    if (slot->origin.is_empty && !slot->cut_off && cli_stop_signal() == 0) {
        (void)snprintf(why, sizeof(why), "with the empty batch of --tick, %.400s", slot->why);
        worker_refuse_output(slot, why, true);
    }
    if (stage->is_proven || (slot->outcome != CONSUMER_DEAD_LETTER && slot->outcome != CONSUMER_REJECT))
        return;
    stage->is_proven = pipe_probe_later_lines(stage, slot, &later_count, &consume->lane->failed_end);
    if (stage->is_proven)
        return;
    (void)snprintf(why, sizeof(why), "%.400s, and it has not succeeded with any line, so none becomes a dead letter",
                   slot->why);
    worker_refuse_output(slot, why, true);
    stage->has_held_back = true;
    /* Otherwise the lane rests until it has more lines, and other partitions may have a good one. */
    if (later_count < FAILED_LINES_MAX && !link_is_former(consume->topic->link) && cli_stop_signal() == 0) {
        slot->stops_worker = false;
        slot->is_split = true;
        pipe_record_failure(stage);
    }
}

static enum walrus_code settled(struct consume *consume, const struct worker_slot *slot, struct walrus_error *error)
{
    struct pipe_stage *stage = pipe_of(consume);
    enum walrus_code code = pipe_ahead_settle(stage, slot, error);

    if (pipe_value_settle(&stage->state, slot->is_stored)) {
        pipe_value_trim(&stage->state);
        const uint64_t took_ns = monotonic_ns() - slot->started_ns;
        if (stage->state.stored.length >= LARGE_STATE_BYTES)
            stage->rests_until_ns = monotonic_ns() + STARTS_PER_BATCH * MIN(took_ns, 2 * stage->fastest_ns);
    }
    if (pipe_value_settle(&stage->record_value, slot->is_stored) && stage->record_value.version % RECORDS_KEPT == 0)
        pipe_value_trim(&stage->record_value);
    if (slot->stops_worker)
        pipe_record_failure(stage);
    stage->ticked_ns = monotonic_ns();
    if (!slot->origin.is_empty)
        stage->input_ns = stage->ticked_ns;
    return code;
}

const struct consume_hooks pipe_hooks = {
    .begin = pipe_begin,
    .open_lanes = pipe_open_lanes,
    .rests = rests,
    .idle = pipe_tick_when_due,
    .prepare = prepare,
    .while_running = read_ahead,
    .approve = approve,
    .judge_failure = judge_failure,
    .settled = settled,
};
