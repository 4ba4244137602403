/*
 * intake_take.c - one turn of a lane.
 *
 * On a cluster without a majority, a take that times out may still be applied later. So the lane's cursor is then
 * opened anew, and the close gives back whatever a late take has got.
 */
#include <inttypes.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/core/mutation.h"
#include "service/core/request.h"
#include "tools/consume/intake_state.h"
#include "tools/report/replay.h"

constexpr size_t READ_BYTES = 512 << 10;
constexpr uint64_t MISSED_CHECK_NS = 1'000'000'000; /* between two checks for entries that the group has missed */

/* Sets `*lane` unless the feed must choose again. */
static int begin_turn(struct intake *intake, struct lane *place, struct intake_lane **lane)
{
    struct intake_lane *own = place->state;
    const int status = feed_is_broken(place->owner) ? CLI_OK : intake_enter_lane(intake, place);

    if (status != CLI_OK || feed_is_broken(place->owner))
        return status;
    if (place->topic == nullptr) /* the partition is not created yet */
        feed_note_empty(place);
    else if (own->consumer != nullptr)
        *lane = own;
    return CLI_OK;
}

int intake_next(struct intake *intake, struct intake_lane **lane)
{
    struct walrus_error *close_error = &intake->cursors.close_error;
    struct walrus_error error = {0};
    int status = CLI_OK;

    topic_sleep_note_look(contact_sleep(intake->contact), false);
    for (*lane = nullptr; status == CLI_OK && *lane == nullptr;) {
        struct lane *place;

        intake_note_round(intake);
        const enum feed_step step = feed_next(intake->feed, &place, &error);
        intake->waiting.is_behind = step == FEED_WAIT;
        if (close_error->code != WALRUS_OK) {
            status = intake_fail_other(intake, close_error);
            close_error->code = WALRUS_OK;
        } else if (step == FEED_ENDED || step == FEED_FAILED) {
            status = intake_judge_step(intake, step, place, &error);
        } else if ((status = intake_open_new_lanes(intake)) == CLI_OK && step == FEED_LANE) {
            status = begin_turn(intake, place, lane);
        } else {
            break;
        }
    }
    return status;
}

/* ---- reading ---- */

struct peek_read {
    struct intake_lane *lane;
    struct walrus_read_limits limits;
    struct walrus_entries *entries;
    struct consumer_peek before;
};

static enum walrus_code read_peek(void *context, struct walrus_position *end, struct walrus_error *error)
{
    const struct peek_read *read = context;
    struct intake_lane *lane = read->lane;

    lane->peek.next = read->before;
    const enum walrus_code code =
        consumer_peek(lane->consumer, lane->topic, &lane->peek.next, &read->limits, read->entries, error);
    end->sequence = lane->peek.next.position.sequence;
    return code;
}

static enum walrus_code peek_batch(const struct intake *intake, struct intake_lane *lane, uint64_t most,
                                   struct walrus_entries *entries, struct walrus_error *error)
{
    const struct walrus_read_limits limits = {.max_bytes = READ_BYTES,
                                              .max_entries = (size_t)MIN(most, WALRUS_BATCH_ENTRIES_MAX)};
    struct intake_peek *peek = &lane->peek;

    for (;;) {
        struct peek_read read = {lane, limits, entries, peek->next};
        uint64_t sequence = peek->next.position.sequence;
        enum walrus_code code =
            topic_history_read(&peek->history, lane->topic, read.before.position, read_peek, &read, error);

        if (code == WALRUS_OK)
            trail_add(&peek->trail, entries);
        if (code == WALRUS_OK && !topic_history_is_undecided(&peek->history))
            trail_confirm(&peek->trail, topic_history_mark(&peek->history), peek->next.position.sequence);
        if (code == WALRUS_OK || code == WALRUS_E_RANGE || code == WALRUS_E_DAMAGED)
            return code;
        peek->next = read.before;
        code = replay_go_back(intake->options->cli, &peek->history, &peek->trail, lane->topic, &sequence, code, error);
        if (code != WALRUS_OK)
            return code;
        peek->next = (struct consumer_peek){.position = {.sequence = sequence}};
    }
}

/* Each acknowledgement waits for a sync, so short entries must fill a batch too. Its bytes are what a kill repeats. */
static enum walrus_code take_batch(const struct intake *intake, const struct intake_lane *lane, uint64_t most,
                                   struct walrus_entries *entries, struct walrus_error *error)
{
    const struct walrus_consistency consistency = intake_cursor_consistency(intake);

    if (consistency.mode == WALRUS_AT_LEAST_ONCE)
        most = MIN(most, consistency.interval_entries);
    struct mutation take = {.kind = MUTATION_CURSOR_TAKE,
                            .flags = printer_is_plain(&lane->printer) ? WALRUS_LINES : 0,
                            .limits = {.max_bytes = READ_BYTES,
                                       .max_entries = (size_t)MIN(most, REQUEST_SHORT_ENTRIES_MAX),
                                       .count_delimiters = true},
                            .result.entries = entries};
    return consumer_submit(lane->consumer, &take, error);
}

static enum walrus_code read_lane(const struct intake *intake, struct intake_lane *lane, uint64_t most,
                                  struct walrus_entries *entries, struct walrus_error *error)
{
    if (intake->options->peek)
        return peek_batch(intake, lane, most, entries, error);
    if (intake->options->takes)
        return job_source_take(lane->source, (uint32_t)most, entries, error);
    return take_batch(intake, lane, most, entries, error);
}

static enum walrus_code skip_damage(const struct intake *intake, struct intake_lane *lane, struct walrus_error *error)
{
    const struct walrus_error damage = *error;
    uint64_t skipped = 0;
    struct mutation skip = {.kind = MUTATION_CURSOR_SKIP, .result.number = &skipped};
    const enum walrus_code code = intake->options->peek
                                      ? service_skip_damage(lane->topic, &lane->peek.next.position, &skipped, error)
                                      : consumer_submit(lane->consumer, &skip, error);

    if (code == WALRUS_OK)
        cli_note(intake->options->cli, "skipped %" PRIu64 " %s: %s", skipped, noun_for(skipped, "entry", "entries"),
                 damage.message);
    return code;
}

/* WALRUS_OK if the lane can go on after a read that has failed with `code`. */
static enum walrus_code pass_failure(struct intake *intake, struct intake_lane *lane, enum walrus_code code,
                                     struct walrus_error *error)
{
    const struct consume_options *options = intake->options;

    feed_begin_round(intake->feed);
    if (code == WALRUS_E_DAMAGED && options->printing.skip_damage)
        return skip_damage(intake, lane, error);
    if (code == WALRUS_E_RANGE && options->peek)
        return replay_pass_freed(options->cli, lane->topic, &lane->peek.next.position, UINT64_MAX, error);
    /* Also if the worker now stops, because its jobs may run for long. */
    if (options->worker->busy_count > 0 && contact_trouble_of(intake->contact, error) == TROUBLE_OUTAGE)
        intake_retire_cursor(intake);
    return code;
}

/* ---- the turn ---- */

enum walrus_code intake_put_back(struct intake *intake, struct intake_lane *lane, struct walrus_run run,
                                 struct walrus_error *error)
{
    const struct consume_options *options = intake->options;
    struct mutation back = {.kind = MUTATION_RELEASE, .sequence = run.first, .count = run.end - run.first};

    if (options->takes)
        return consumer_settle_run(lane->consumer, run, CONSUMER_RELEASE, NULL, &(struct consumer_tally){0}, error);
    const enum walrus_code code = back.count > 0 ? consumer_submit(lane->consumer, &back, error) : WALRUS_OK;
    if (code != WALRUS_E_RANGE)
        return code;
    cli_note(options->cli,
             "entry %" PRIu64 " was not given back: the cursor of group '%s' was moved, or the job was cancelled",
             run.first, options->group);
    return WALRUS_OK;
}

/* Gives the entries back unless the feed is sure that no earlier topic of the name comes first. */
static enum walrus_code keep_order(struct intake *intake, struct intake_lane *lane, struct walrus_entries *entries,
                                   struct walrus_error *error)
{
    const struct walrus_run run = run_of_entries(entries);
    bool is_in_order = false;
    enum walrus_code code;

    do
        code = feed_admit(lane->place, run.end, &is_in_order, error);
    while (intake_repeats(intake, TROUBLE_OUTAGE, code, error));
    if (is_in_order)
        return WALRUS_OK;
    entries->count = 0;
    if (code == WALRUS_OK)
        return intake_put_back(intake, lane, run, error);
    /* The close of the cursor would give them back too, but that counts a delivery. */
    if (!intake_is_out_of_reach(intake, error))
        (void)intake_put_back(intake, lane, run, &(struct walrus_error){});
    return code;
}

static void check_missed(struct intake *intake, struct intake_lane *lane)
{
    if (monotonic_ns() - lane->missed_checked_ns >= MISSED_CHECK_NS)
        intake_note_missed(intake, lane);
}

void intake_pass(struct intake *intake, struct intake_lane *lane)
{
    check_missed(intake, lane);
    feed_note_empty(lane->place);
}

/* A topic gets logged times with its first such line, which may come after the lane was opened. */
static void notice_logged_times(struct intake_lane *lane, const struct walrus_entries *entries)
{
    struct entry_printer *printer = &lane->printer;
    struct walrus_topic_info info;
    bool would_differ = false;

    if (printer->has_logged_times || (!printer->json && printer->format == nullptr))
        return;
    for (size_t i = 0; i < entries->count && !would_differ; i++)
        would_differ = walrus_entry_logged_ns(&entries->items[i]) != entries->items[i].time_ns;
    if (would_differ && service_topic_info(lane->topic, &info, nullptr) == WALRUS_OK)
        printer->has_logged_times = info.has_logged_times;
}

enum walrus_code intake_take(struct intake *intake, struct intake_lane *lane, uint64_t most,
                             struct walrus_entries *entries, struct walrus_error *error)
{
    INVARIANT(intake->phase == INTAKE_TAKING || intake->phase == INTAKE_RETIRED);
    INVARIANT(lane == intake->lane && lane->consumer != nullptr);
    const enum walrus_code code = read_lane(intake, lane, most, entries, error);
    if (code != WALRUS_OK) {
        entries->count = 0;
        return pass_failure(intake, lane, code, error);
    }
    contact_note_success(intake->contact, TROUBLE_OUTAGE);
    if (entries->count == 0) {
        intake_pass(intake, lane);
        return WALRUS_OK;
    }
    check_missed(intake, lane);
    notice_logged_times(lane, entries);
    topic_sleep_note_look(contact_sleep(intake->contact), true);
    if (!intake->options->peek)
        return keep_order(intake, lane, entries, error);
    feed_begin_round(intake->feed);
    return WALRUS_OK;
}

void intake_note_work(struct intake *intake)
{
    intake->has_worked = true;
    intake->waiting.idle_since_ns = monotonic_ns();
    feed_begin_round(intake->feed);
}
