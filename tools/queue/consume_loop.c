#include "tools/queue/consume_loop.h"

#include <inttypes.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/outage.h"
#include "tools/cli/remote_log.h"
#include "tools/queue/consume_idle.h"
#include "tools/report/replay.h"

#define IDLE_POLL_MS 50             /* and a millisecond for each further partition */
#define MISSED_CHECK_NS 1000000000U /* between two checks for entries that the group has missed */

/* In place of an exit code: with --follow, close the log and look again. Others could not append meanwhile. */
#define ALONE (-1)

static int fail(struct consume *consume, const struct walrus_error *error)
{
    return consume_is_outage(consume, error) ? ALONE : cli_fail(consume->cli, error, NULL);
}

static void note_missed(struct consume *consume)
{
    struct walrus_error error;
    uint64_t missed = 0;

    consume->lane->missed_checked_ns = monotonic_ns();
    if (!consume->peek && consume->lane->consumer != NULL &&
        service_cursor_missed(consumer_cursor(consume->lane->consumer), &missed, &error) == WALRUS_OK && missed > 0)
        cli_note(consume->cli,
                 "group '%s' missed %" PRIu64 " %s of '%s', which retention or a trim removed before %s consumed",
                 consume->group, missed, missed == 1 ? "entry" : "entries", service_topic_name(consume->lane->topic),
                 missed == 1 ? "it was" : "they were");
}

/* Nobody writes to the log when a delay ends, so look_again() needs the time. */
static void note_due(struct consume *consume, const struct consume_lane *lane)
{
    struct service_cursor_report report;

    if (consume->peek || service_cursor_find(lane->topic, consume->group, &report, NULL) != WALRUS_OK ||
        report.cursor.lag_entries == 0 || report.is_paused)
        return;
    uint64_t due_ns = monotonic_ns() + report.backlog.next_due_in_ns;
    if (consume->due_ns == 0 || due_ns < consume->due_ns)
        consume->due_ns = due_ns;
}

static bool is_due(const struct consume *consume)
{
    uint64_t now_ns = monotonic_ns();

    return (consume->due_ns != 0 && now_ns >= consume->due_ns) ||
           (!consume->follow && now_ns >= consume->source.delayed_until_ns);
}

#define ASK_FOR_DELAYED_NS 1000000000U /* a report takes time for each job that waits */

/* False if none of the jobs that this worker has delayed can be left, as after a cancel. */
static bool may_have_delayed(const struct consume *consume)
{
    for (const struct consume_lane *lane = consume->lanes; lane < consume->lanes + consume->set.found.count; lane++) {
        struct service_cursor_report report;

        if (lane->consumer != NULL &&
            (service_cursor_find(lane->topic, consume->group, &report, NULL) != WALRUS_OK ||
             report.backlog.delayed_entries > report.schedule.due_later || report.queue.waiting_again > 0))
            return true;
    }
    return false;
}

static int idle_ms(const struct consume *consume)
{
    return IDLE_POLL_MS + (int)consume->set.found.count - 1;
}

/* Nothing is there now. CLI_OK: look again. */
static int wait_for_more(struct consume *consume)
{
    bool is_served = look_is_served(&consume->look);
    struct walrus_topic_info info;
    struct walrus_error error = {0};

    if (consume_has_timed_out(consume))
        return CLI_TIMEOUT;
    /* Without a daemon, this look may be the last one before the delay ends. */
    if (!consume->follow && (!is_served || monotonic_ns() >= consume->asks_for_delayed_ns)) {
        consume->asks_for_delayed_ns = monotonic_ns() + ASK_FOR_DELAYED_NS;
        if (!may_have_delayed(consume))
            consume->source.delayed_until_ns = 0;
    }
    consume->due_ns = 0;
    for (struct consume_lane *lane = consume->lanes; lane < consume->lanes + consume->set.found.count; lane++) {
        if (lane->consumer == NULL || lane->is_quiet)
            continue;
        if (service_topic_info(lane->topic, &info, &error) != WALRUS_OK)
            return fail(consume, &error);
        if (info.deleted)
            return cli_error(consume->cli, CLI_NO_INPUT, "topic '%s' was deleted", consume->set.found.name);
        lane->seen_ns = info.appended_ns;
        if (!is_served)
            note_due(consume, lane);
    }
    if (!is_served)
        return ALONE;
    out_idle(&std_out, idle_ms(consume));
    consume->round++;
    consume_find_quiet_lanes(consume);
    for (struct consume_lane *lane = consume->lanes; lane < consume->lanes + consume->set.found.count; lane++) {
        if (lane->is_quiet)
            lane->empty_round = consume->round;
    }
    return CLI_OK;
}

/* Otherwise a paused group would look like an empty one. */
static void note_pause(const struct consume *consume)
{
    struct group_rules rules;
    enum walrus_code code =
        service_group_get_rules(consume->look.log, consume->group, RULE_BIT(GROUP_PAUSED), &rules, READ_STALE, NULL);

    if (code == WALRUS_OK && rules.is_paused)
        cli_note(consume->cli, "group '%s' is paused; `walrus group resume %s` ends that", consume->group,
                 consume->group);
}

static int ended(const struct consume *consume)
{
    return consume->taken == 0 && std_out.error == 0 ? CLI_NOTHING : CLI_OK;
}

static enum walrus_code inherit_consistency(struct consume *consume, struct service *log, struct walrus_error *error)
{
    struct walrus_group_info group;
    enum walrus_code code = service_group_find(log, consume->group, &group, error);

    if (code == WALRUS_OK)
        consume->consistency = group.consistency;
    /* Opening the cursor reports a missing group or an invalid name. */
    return code == WALRUS_E_NOT_FOUND || code == WALRUS_E_INVALID ? WALRUS_OK : code;
}

static int open_cursor(struct consume *consume, const struct topic_part *part)
{
    struct service *log = part->log;
    struct walrus_error error = {0};
    struct walrus_topic_info info;
    const struct consumer_config config = {.service = log,
                                           .topic = consume->lane->topic,
                                           .style = CONSUMER_HOLDS,
                                           .group = consume->group,
                                           .consistency = &consume->consistency,
                                           .worker = service_worker_here((uint32_t)getpid())};

    if ((!consume->has_consistency && inherit_consistency(consume, log, &error) != WALRUS_OK) ||
        service_topic_info(consume->lane->topic, &info, &error) != WALRUS_OK)
        return fail(consume, &error);
    consume->lane->printer = topic_part_printer(part, consume->cli, consume->printing.format, info.settings.framing);
    if (consumer_open(&config, &consume->lane->consumer, &error) != WALRUS_OK)
        return error_is_outage(&error) && consume_is_outage(consume, &error) ? ALONE
                                                                             : cli_fail_group(consume->cli, &error);
    if (consume->lane->topic_id != info.id)
        consume->lane->has_position = false;
    consume->lane->topic_id = info.id;
    if (!consume->peek)
        return CLI_OK;
    if (!consume->lane->has_position) {
        /* In this order, so that nothing before the cursor is newer. */
        if (consumer_peek_begin(consume->lane->consumer, &consume->lane->place, &error) != WALRUS_OK ||
            service_topic_info(consume->lane->topic, &info, &error) != WALRUS_OK)
            return fail(consume, &error);
        consume->lane->seen_ns = info.appended_ns;
    } else {
        uint64_t sequence = replay_resume(consume->cli, consume->lane->topic, consume->lane->place.position.sequence,
                                          consume->lane->seen_ns);

        /* Only a follower comes back, and it had reached the end of the topic. */
        consume->lane->place = (struct consumer_peek){.position = {.sequence = sequence}, .run = {0, UINT64_MAX}};
    }
    consume->lane->has_position = true;
    return CLI_OK;
}

/* Makes it the lane's turn, and opens its cursor if that is still to do. */
static int enter_lane(struct consume *consume, uint32_t index)
{
    struct walrus_error error = {0};
    int status = CLI_OK;

    consume->lane = &consume->lanes[index];
    consume->lane->is_quiet = false;
    if (topic_set_read(&consume->set, index, &error) != WALRUS_OK)
        return fail(consume, &error);
    const struct topic_part part = topic_set_part(&consume->set, index);
    consume->lane->topic = part.topic;
    if (part.topic != NULL && consume->lane->consumer == NULL)
        status = open_cursor(consume, &part);
    job_source_use(&consume->source, part.topic, consume->lane->consumer);
    return status;
}

/*
 * The lanes take turns. One that was empty a moment ago is passed over while others have entries, so that a single busy
 * partition does not pay for all the others. False if all were found empty since the last batch or wait.
 */
static bool choose_lane(const struct consume *consume, uint32_t *index)
{
    uint32_t count = consume->set.found.count;
    uint32_t last = (uint32_t)(consume->lane - consume->lanes);
    uint64_t now_ns = monotonic_ns();
    bool found = false;

    for (uint32_t step = 1; step <= count; step++) {
        const struct consume_lane *lane = &consume->lanes[(last + step) % count];
        bool rests = now_ns - lane->empty_ns < (uint64_t)idle_ms(consume) * 1000000U;

        if (lane->empty_round == consume->round || (found && rests))
            continue;
        *index = (last + step) % count;
        found = true;
        if (!rests)
            break;
    }
    return found;
}

/* *status is not CLI_OK if the command must exit. */
static enum walrus_code take_turn(struct consume *consume, int *status, struct walrus_error *error)
{
    struct consume_lane *lane = consume->lane;
    enum walrus_code code = lane->consumer != NULL ? consume_read(consume, error) : WALRUS_OK;

    if (code == WALRUS_OK)
        consume->in_outage = false;
    if (code == WALRUS_OK && monotonic_ns() - lane->missed_checked_ns >= MISSED_CHECK_NS)
        note_missed(consume);
    if (code == WALRUS_OK && (lane->consumer == NULL || consume->entries.count == 0)) {
        lane->empty_round = consume->round;
        lane->empty_ns = monotonic_ns();
        return WALRUS_OK;
    }
    if (code == WALRUS_E_DAMAGED && consume->printing.skip_damage)
        code = consume_skip_damage(consume, error);
    else if (code == WALRUS_E_RANGE && consume->peek)
        code = replay_pass_freed(consume->cli, lane->topic, &lane->place.position, UINT64_MAX, error);
    else if (code == WALRUS_OK)
        code = consume->takes ? consume_settle(consume, status, error) : consume_deliver(consume, error);
    if (code == WALRUS_OK)
        consume->last_ns = monotonic_ns();
    lane->empty_ns = 0;
    consume->round++;
    return code;
}

static int consume_all(struct consume *consume)
{
    struct walrus_error error = {0};
    uint64_t round = 0;
    bool awaits_delayed = false; /* an entry may have been due only after its lane was found empty */
    int status = CLI_OK;

    while (consume->printing.count > 0 && std_out.error == 0 && cli_stop_signal() == 0) {
        uint32_t index = 0;

        if (round != consume->round)
            awaits_delayed = monotonic_ns() < consume->source.delayed_until_ns;
        round = consume->round;
        if (topic_set_refresh(&consume->set, &error) != WALRUS_OK)
            return fail(consume, &error);
        bool has_lane = choose_lane(consume, &index);
        if (!has_lane && !consume->follow && !awaits_delayed)
            break;
        int result = has_lane ? enter_lane(consume, index) : wait_for_more(consume);
        if (result != CLI_OK)
            return result;
        if (!has_lane || take_turn(consume, &status, &error) == WALRUS_OK)
            continue;
        if (consume_is_outage(consume, &error))
            return consume->printing.count > 0 ? ALONE : status;
        return cli_fail(consume->cli, &error, NULL);
    }
    return status != CLI_OK ? status : ended(consume);
}

static int close_lanes(struct consume *consume, bool has_run, int status)
{
    struct walrus_error error = {0};

    for (uint32_t i = 0; i < consume->set.found.count; i++) {
        consume->lane = &consume->lanes[i];
        (void)topic_set_part(&consume->set, i);
        if (has_run)
            note_missed(consume);
        if (consumer_close(consume->lane->consumer, &error) != WALRUS_OK && !consume_is_outage(consume, &error) &&
            (status == CLI_OK || !service_is_cut_off(consume->look.log)))
            status = cli_fail(consume->cli, &error, NULL);
        consume->lane->consumer = NULL;
    }
    return status;
}

/* Only --served overrides a time limit. A plain read needs it too: one that times out may still consume entries. */
static bool outlasts_outages(const struct consume *consume)
{
    bool has_time_limit = cli_log_is_on_network(consume->cli) && remote_log_timeout() != NULL;

    return consume->follow && (consume->served || ((consume->takes || consume->peek) && !has_time_limit));
}

static int consume_topic(struct consume *consume)
{
    struct service *log = consume->look.log;
    struct topic_set *set = &consume->set;
    struct walrus_error error = {0};
    int status = cli_check_topic_name(consume->cli, consume->cli->arguments[0]);

    if (status != CLI_OK)
        return status;
    consume->on_cluster = outlasts_outages(consume) && cli_log_is_replica(consume->cli, log);
    consume->acknowledges = consume->on_cluster || cli_log_is_on_network(consume->cli);
    if (topic_set_open(set, log, consume->cli->arguments[0], 0, NULL, &error) != WALRUS_OK)
        return error_is_outage(&error) ? fail(consume, &error) : cli_fail(consume->cli, &error, NULL);
    job_source_begin(&consume->source, log);
    /* With a cursor in each partition, retention keeps for the group what it has not reached yet. */
    for (uint32_t i = 0; status == CLI_OK && i < set->found.count; i++)
        status = enter_lane(consume, i);
    bool runs = status == CLI_OK;
    if (runs && !consume->peek)
        consume->lane = &consume->lanes[topic_set_any(set)];
    consume->round++;
    status = close_lanes(consume, runs, runs ? consume_all(consume) : status);
    worker_end(&consume->worker);
    topic_set_close(set);
    return status;
}

static enum walrus_code open_served(struct consume *consume, struct walrus_error *error)
{
    struct walrus_options options;
    enum walrus_code code = cli_read_options(consume->cli, &options, error);

    return code == WALRUS_OK ? cli_connect(&options, true, &consume->look.log, error) : code;
}

/* A daemon that is away, about to end, or has more clients than it takes. */
static bool may_come(enum walrus_code code)
{
    return code == WALRUS_E_NOT_FOUND || code == WALRUS_E_IO || code == WALRUS_E_NO_MEMORY;
}

/* Waits until a daemon serves the log or, unless that is asked for, until anybody has written to it. Open when it is
 * CLI_OK and consume->look has a log. */
static int look_again(struct consume *consume)
{
    struct walrus_error error = {0};
    bool told = false;

    do {
        enum walrus_code code;

        if (consume_has_timed_out(consume))
            return CLI_TIMEOUT;
        if (!consume->served && !is_due(consume) && look_is_same(&consume->look))
            continue;
        code = consume->served ? open_served(consume, &error) : look_begin(&consume->look, false, &error);
        if (code == WALRUS_OK)
            return CLI_OK;
        if (code == WALRUS_E_NOT_FOUND && consume->served && !consume->follow)
            return cli_error(consume->cli, CLI_UNAVAILABLE,
                             "--served needs a daemon, but none serves the log; mount it, or add --follow to wait");
        if (code != WALRUS_E_BUSY && !(consume->served && consume->follow && may_come(code)))
            return cli_fail(consume->cli, &error, NULL);
        if (consume->served && !told)
            cli_note(consume->cli, "%s; waiting for a daemon", error.message);
        told = true;
    } while (out_idle(&std_out, CONSUME_ALONE_POLL_MS));
    return ended(consume);
}

int consume_log(struct consume *consume)
{
    struct walrus_error error = {0};
    int status = consume->served ? look_again(consume) : cli_open_log(consume->cli, false, &consume->look.log);

    while (status == CLI_OK && consume->look.log != NULL) {
        status = consume_topic(consume);
        if (status == CLI_NOTHING && !consume->follow)
            note_pause(consume);
        if (service_is_cut_off(consume->look.log) && consume->served && consume->follow && consume->printing.count > 0)
            status = ALONE;
        if (look_end(&consume->look, &error) != WALRUS_OK && (status == CLI_OK || status == ALONE))
            status = cli_fail(consume->cli, &error, NULL);
        if (status == ALONE)
            status = out_idle(&std_out, CONSUME_ALONE_POLL_MS) ? look_again(consume) : ended(consume);
    }
    walrus_entries_free(&consume->entries);
    return status;
}
