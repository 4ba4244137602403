/* intake_cursors.c - opens and closes the cursor of each lane. */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <walrus/walrus_calls.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/consumer/late_take.h"
#include "service/consumer/topic_users.h"
#include "tools/consume/intake_state.h"

constexpr int BUSY_TRIES = 40;
constexpr int BUSY_POLL_MS = 50;
constexpr uint64_t PREDECESSOR_WAIT_MS = 60'000; /* longer than a server keeps the jobs of a silent client */
constexpr int PREDECESSOR_POLL_MS = 5;
constexpr uint64_t LATE_TAKE_CHECK_MS = 1000;

/* What notes about the lane begin with, or null. */
static const char *subject_of(const struct intake *intake, const struct intake_lane *lane)
{
    const bool is_one_of_many = feed_set(lane->place->owner)->found.is_directory || feed_name_count(intake->feed) > 1;

    return is_one_of_many && lane->topic != NULL ? service_topic_name(lane->topic) : NULL;
}

struct job_origin intake_origin(const struct intake *intake, struct intake_lane *lane)
{
    return (struct job_origin){.source = lane->source,
                               .topic = lane->topic,
                               .consumer = lane->consumer,
                               .printer = &lane->printer,
                               .subject = subject_of(intake, lane),
                               .search = &lane->search};
}

void intake_note_missed(struct intake *intake, struct intake_lane *lane)
{
    const struct consume_options *options = intake->options;
    struct walrus_error error;
    uint64_t missed = 0;

    lane->missed_checked_ns = monotonic_ns();
    if (options->peek || lane->consumer == nullptr ||
        service_cursor_missed(consumer_cursor(lane->consumer), &missed, &error) != WALRUS_OK || missed == 0)
        return;
    intake->cursors.has_missed = true;
    cli_note(options->cli,
             "group '%s' missed %" PRIu64
             " %s of '%s', which retention, a trim or a deletion removed before %s consumed",
             options->group, missed, missed == 1 ? "entry" : "entries", service_topic_name(lane->topic),
             missed == 1 ? "it was" : "they were");
}

/* ---- opening ---- */

struct walrus_consistency intake_cursor_consistency(const struct intake *intake)
{
    struct walrus_consistency consistency = intake->cursors.consistency;

    /* A kill repeats both the batch that is being printed and the entries since the last sync. Each gets half of N. */
    if (!intake->options->takes && consistency.mode == WALRUS_AT_LEAST_ONCE && consistency.interval_entries > 1)
        consistency.interval_entries /= 2;
    return consistency;
}

static enum walrus_code inherit_consistency(struct intake *intake, struct walrus_error *error)
{
    struct walrus_group_info group;
    const enum walrus_code code = service_group_find(intake_log(intake), intake->options->group, &group, error);

    if (code == WALRUS_OK)
        intake->cursors.consistency = group.consistency;
    /* Opening the cursor reports a missing group or an invalid name. */
    return code == WALRUS_E_NOT_FOUND || code == WALRUS_E_INVALID ? WALRUS_OK : code;
}

/* Of another machine's worker, nothing is known. This process itself has no job, so it can only have lost a cursor. */
bool intake_worker_has_ended(const struct service_worker *worker)
{
    const struct service_worker self = service_worker_here((uint32_t)getpid());

    if (worker->pid == 0 || strcmp(worker->machine, self.machine) != 0)
        return false;
    int fd = (int)syscall(SYS_pidfd_open, (pid_t)worker->pid, 0);
    if (fd < 0)
        return errno == ESRCH;
    bool is_zombie = poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0) > 0;
    close(fd);
    return is_zombie || worker->pid == self.pid;
}

/*
 * The guard of a killed worker gives its jobs back only once their processes are gone. A successor whose results keep
 * the order of the input waits for that, so that its results do not overtake theirs.
 */
static void await_predecessor(struct intake *intake, const struct intake_lane *lane)
{
    const uint64_t until_ms = monotonic_ms() + PREDECESSOR_WAIT_MS;
    uint64_t awaited = WALRUS_NO_JOB;

    do {
        struct service_cursor_report report;
        struct walrus_error error;
        const enum walrus_code code = service_cursor_find(lane->topic, intake->options->group, &report, &error);

        if (intake_repeats(intake, TROUBLE_OUTAGE, code, &error))
            continue;
        /* A live worker in another PID namespace can look ended, but it moves on to its next job. */
        if (code != WALRUS_OK || !intake_worker_has_ended(&report.held_worker) ||
            (awaited != WALRUS_NO_JOB && report.held_sequence != awaited))
            return;
        awaited = report.held_sequence;
    } while (monotonic_ms() < until_ms && out_idle(&std_out, PREDECESSOR_POLL_MS));
}

/* Returns an exit code. */
static int check_use(const struct intake *intake, const struct intake_lane *lane, enum walrus_framing framing)
{
    const struct consume_options *options = intake->options;
    struct walrus_error error = {0};

    if (options->worker->batch_entries > 1 && framing == WALRUS_FRAMING_WRITE && options->printing.format == NULL &&
        !options->cli->json)
        return cli_error(options->cli, CLI_USAGE,
                         "--batch needs --format or --json here, because '%s' has no delimiter between its entries",
                         lane->source->name);
    /* Only at the first opening, so that no worker is refused after it has begun. */
    if (!options->takes || strcmp(options->group, "default") != 0 || lane->topic_id != 0 ||
        topic_users_check_cursor(lane->topic, &error) == WALRUS_OK)
        return CLI_OK;
    return cli_error(options->cli, CLI_USAGE, "cannot work on '%s': %s", lane->source->name, error.message);
}

static int fail_open(struct intake *intake, const struct walrus_error *error)
{
    bool is_explained = false;
    struct walrus_error own;

    if (contact_trouble_of(intake->contact, error) != TROUBLE_NONE)
        return intake_fail_other(intake, error);
    if (error->code == WALRUS_E_DELETED && intake->phase == INTAKE_RETIRED)
        return intake_fail(intake, error);
    if (error->code == WALRUS_E_DELETED && feed_explain_deletion(intake->feed, &is_explained, &own) != WALRUS_OK)
        return intake_fail_other(intake, &own);
    return is_explained ? CLI_OK : cli_fail_group(intake->options->cli, error);
}

static enum walrus_code open_consumer(const struct intake *intake, struct intake_lane *lane, struct walrus_error *error)
{
    const struct walrus_consistency consistency = intake_cursor_consistency(intake);
    struct consumer_config config = {.service = intake_log(intake),
                                     .topic = lane->topic,
                                     .style = CONSUMER_HOLDS,
                                     .group = intake->options->group,
                                     .consistency = &consistency,
                                     .worker = service_worker_here((uint32_t)getpid())};

    config.worker.keeps_keys = lane->source->runs_jobs;
    enum walrus_code code = consumer_open(&config, &lane->consumer, error);
    for (int i = 0; code == WALRUS_E_BUSY && intake->config.awaits_busy_group && i < BUSY_TRIES; i++) {
        if (!out_idle(&std_out, BUSY_POLL_MS))
            break;
        code = consumer_open(&config, &lane->consumer, error);
    }
    return code;
}

static enum walrus_code begin_peek(struct intake_lane *lane, struct walrus_error *error)
{
    struct intake_peek *peek = &lane->peek;
    struct walrus_topic_info info;

    if (peek->has_begun) {
        topic_history_doubt(&peek->history);
        /* Only a follower comes back, and it had reached the end of the topic. */
        peek->next =
            (struct consumer_peek){.position = {.sequence = peek->next.position.sequence}, .run = {0, UINT64_MAX}};
        return WALRUS_OK;
    }
    /* In this order, so that nothing before the cursor is newer. */
    enum walrus_code code = consumer_peek_begin(lane->consumer, &peek->next, error);
    if (code != WALRUS_OK || (code = service_topic_info(lane->topic, &info, error)) != WALRUS_OK)
        return code;
    topic_history_begin(&peek->history, &info);
    trail_free(&peek->trail);
    peek->has_begun = true;
    return WALRUS_OK;
}

static int open_cursor(struct intake *intake, struct intake_lane *lane)
{
    const struct consume_options *options = intake->options;
    const struct topic_part part = feed_part(lane->place);
    struct walrus_error error = {0};
    struct walrus_topic_info info;

    if ((!options->has_consistency && inherit_consistency(intake, &error) != WALRUS_OK) ||
        service_topic_info(lane->topic, &info, &error) != WALRUS_OK)
        return intake_fail(intake, &error);
    lane->printer = topic_part_printer(&part, options->cli, options->printing.format, &info);
    const int refusal = check_use(intake, lane, info.settings.framing);
    if (refusal != CLI_OK)
        return refusal;
    if (open_consumer(intake, lane, &error) != WALRUS_OK)
        return fail_open(intake, &error);
    contact_note_success(intake->contact, TROUBLE_CROWD);
    lane->peek.has_begun &= lane->topic_id == info.id;
    lane->topic_id = info.id;
    if (intake->config.keeps_order)
        await_predecessor(intake, lane);
    return !options->peek || begin_peek(lane, &error) == WALRUS_OK ? CLI_OK : intake_fail(intake, &error);
}

int intake_enter_lane(struct intake *intake, struct lane *place)
{
    struct intake_lane *lane = place->state;
    struct walrus_error error = {0};
    int status = CLI_OK;

    if (feed_open_lane(place, &error) != WALRUS_OK)
        return intake_fail(intake, &error);
    lane->place = place;
    lane->topic = place->topic;
    lane->source = source_of(place->owner);
    lane->is_quiet = false;
    intake->lane = lane;
    cli_set_subject(subject_of(intake, lane));
    if (lane->topic != NULL && lane->consumer == NULL)
        status = open_cursor(intake, lane);
    job_source_use(lane->source, lane->topic, lane->consumer);
    return status;
}

/*
 * A cursor exists from its first take, which a busy earlier topic can put off for good. Until then no report would show
 * the lag. So this takes a job and releases it, which counts no delivery. If the release fails, the lease ends soon.
 */
static void create_cursor(const struct intake *intake, const struct intake_lane *lane)
{
    const uint32_t lease_ms = 10000;
    const struct walrus_read_limits one = {.max_entries = 1};
    struct service_cursor *cursor = consumer_cursor(lane->consumer);
    struct service_cursor_report report;
    struct walrus_entries entries = {};

    if (service_cursor_find(lane->topic, intake->options->group, &report, NULL) == WALRUS_E_NOT_FOUND &&
        service_cursor_take(cursor, &one, 0, lease_ms, &entries, NULL) == WALRUS_OK && entries.count > 0)
        (void)service_cursor_release(cursor, entries.items[0].sequence, 1, NULL);
    walrus_entries_free(&entries);
}

int intake_open_lanes(struct intake *intake, struct feed_topic *topic)
{
    const struct consume_options *options = intake->options;
    const bool may_starve = feed_name_of(topic) != feed_first_name(intake->feed) && options->follow && options->takes;
    struct intake_topic *own = feed_state(topic);
    int status = CLI_OK;

    if (own->source.name == nullptr) {
        own->source = options->source;
        own->source.name = feed_topic_name(topic);
    }
    job_source_begin(&own->source, intake_log(intake));
    for (uint32_t i = 0; status == CLI_OK && i < feed_width(topic) && !feed_is_broken(topic); i++) {
        status = intake_enter_lane(intake, feed_lane(topic, i));
        if (status == CLI_OK && may_starve && lane_at(topic, i)->consumer != NULL)
            create_cursor(intake, lane_at(topic, i));
    }
    own->has_lanes = status == CLI_OK && feed_width(topic) > 0;
    return status;
}

/* In the order of the topics, because a group begins at its oldest cursor. */
int intake_open_new_lanes(struct intake *intake)
{
    int status = CLI_OK;

    for (struct feed_topic *topic = feed_first(intake->feed); status == CLI_OK && topic != nullptr;
         topic = feed_after(topic)) {
        if (feed_width(topic) > 0 && !((struct intake_topic *)feed_state(topic))->has_lanes)
            status = intake_open_lanes(intake, topic);
    }
    return status;
}

/* ---- closing ---- */

bool intake_has_jobs(void *context, struct feed_topic *topic)
{
    const struct worker *worker = ((struct intake *)context)->options->worker;

    for (unsigned i = 0; i < worker->slot_count; i++) {
        if (worker->slots[i].state != SLOT_FREE && worker->slots[i].origin.source == source_of(topic))
            return true;
    }
    return false;
}

static bool is_harmless(const struct intake *intake, const struct feed_topic *topic, const struct walrus_error *error)
{
    if (feed_is_broken(topic) || (error->code == WALRUS_E_DELETED && (feed_is_former(topic) || intake->is_replicated)))
        return true;
    /* The cluster gives back what the cursor still holds. */
    return contact_trouble_of(intake->contact, error) == TROUBLE_OUTAGE && contact_outlasts(intake->contact, error);
}

void intake_close_lanes(void *context, struct feed_topic *topic)
{
    struct intake *intake = context;
    struct walrus_error error = {0};

    INVARIANT(!intake_has_jobs(intake, topic));
    for (uint32_t i = 0; i < feed_width(topic); i++) {
        struct intake_lane *lane = lane_at(topic, i);

        if (lane->consumer != nullptr) {
            cli_set_subject(subject_of(intake, lane));
            if (intake->phase != INTAKE_OPENING && !feed_is_broken(topic))
                intake_note_missed(intake, lane);
            if (consumer_close(lane->consumer, &error) != WALRUS_OK && !is_harmless(intake, topic, &error))
                intake->cursors.close_error = error;
        }
        lane->consumer = nullptr;
        lane->topic = nullptr;
    }
    ((struct intake_topic *)feed_state(topic))->has_lanes = false;
}

void intake_forget_lanes(void *context, struct feed_topic *topic)
{
    struct intake *intake = context;

    for (uint32_t i = 0; i < feed_width_so_far(topic); i++) {
        trail_free(&lane_at(topic, i)->peek.trail);
        if (intake->lane == lane_at(topic, i))
            intake->lane = nullptr;
    }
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
static void close_retired(struct intake *intake)
{
    struct intake_cursors *cursors = &intake->cursors;

    for (unsigned i = cursors->retired_count; i-- > 0;) {
        if (has_jobs_of(intake->options->worker, cursors->retired[i]))
            continue;
        (void)consumer_close(cursors->retired[i], &(struct walrus_error){0});
        cursors->retired[i] = cursors->retired[--cursors->retired_count];
    }
}

void intake_retire_cursor(struct intake *intake)
{
    struct intake_cursors *cursors = &intake->cursors;

    if (intake->lane == nullptr || intake->lane->consumer == NULL)
        return;
    INVARIANT(cursors->retired_count <= intake->options->worker->busy_count);
    cursors->retired[cursors->retired_count++] = intake->lane->consumer;
    intake->lane->consumer = NULL;
    close_retired(intake);
}

/* Nothing tells when the cluster applies a take that has timed out, so the check repeats until the cursor is closed. */
void intake_tend_cursors(struct intake *intake)
{
    struct intake_cursors *cursors = &intake->cursors;

    close_retired(intake);
    if (cursors->retired_count == 0 || monotonic_ms() < cursors->checks_retired_ms)
        return;
    for (unsigned i = 0; i < cursors->retired_count; i++)
        (void)consumer_release_late_takes(cursors->retired[i], &(struct walrus_error){0});
    cursors->checks_retired_ms = monotonic_ms() + LATE_TAKE_CHECK_MS;
}
