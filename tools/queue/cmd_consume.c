/*
 * walrus consume - takes entries through the checkpointed cursor.
 *
 * strict: the engine moves the cursor (durably) before it hands entries out, so a kill between that and our write loses
 * them: at most once. When a write fails, entries of which no byte was written are given back.
 *
 * at-least-once:N: a read checkpoints only what earlier reads handed out, and a batch is written whole before the next
 * read. So a kill re-delivers at most N, and loses none. When a write fails, what was not written whole is given back.
 *
 * --peek reads by position and leaves the cursor alone.
 *
 * --ack=manual takes one entry at a time and acknowledges it or gives it back, through job_source.c. A kill gives it
 * back.
 *
 * --follow --served outlasts a cluster without a majority. A call that times out there may still be applied later, and
 * a late read would consume entries that nobody gets. So on a cluster the command takes each batch, and acknowledges it
 * once it is written. After a take has timed out, it opens the cursor anew; the close gives back whatever a late take
 * got. An acknowledgement that has timed out is repeated.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/parse/words.h"
#include "service/control/remote.h"
#include "service/core/mutation.h"
#include "tools/cli/cli.h"
#include "tools/cli/location.h"
#include "tools/report/look.h"
#include "tools/report/replay.h"
#include "tools/cli/shared_options.h"
#include "tools/queue/ack_input.h"
#include "tools/queue/worker.h"

#define READ_BYTES ((size_t)512 << 10)
#define IDLE_POLL_MS 50
#define ALONE_POLL_MS 200    /* between two looks at a log that no daemon serves */
#define GRACE_NS 2000000000u /* for the reader to take what was begun, when a signal ends the program */
#define BACKOFF_DEFAULT_NS 1000000000u
#define BACKOFF_LIMIT_NS ((uint64_t)3600 * 1000000000u)
#define KILL_AFTER_DEFAULT_NS ((uint64_t)5 * 1000000000u)
#define MISSED_CHECK_NS 1000000000u /* between two checks for entries that the group has missed */

/* An end that is none: with --follow, nothing is there, and no daemon serves the log. Nobody else could append to it.
 */
#define ALONE (-1)

struct consume {
    struct cli *cli;
    struct look look;
    const char *group;
    struct printing printing; /* its count is that of the entries still wanted */
    bool follow;
    bool served; /* --served: never has the log for itself */
    bool peek;
    bool has_ack;
    bool takes;           /* rather than reads: each entry is acknowledged or given back by itself */
    struct worker worker; /* --exec: its command, or NULL */
    struct job_source source;
    const char *dead_letter_path; /* --dead-letter, if that is a path */
    bool has_worker_option;
    bool has_timeout;
    uint64_t timeout_ns;
    bool has_consistency;
    struct walrus_consistency consistency;

    bool on_cluster; /* with --follow --served, a cluster node serves the log */
    bool acknowledges; /* takes each batch, and acknowledges it once it is written */
    bool in_outage;  /* the user knows that it has no majority */
    struct service_topic *topic;
    struct consumer *consumer;
    struct consumer_peek place; /* --peek: where we are; its sequence outlives the handles */
    bool has_position;
    uint64_t topic_id; /* of the topic that it is in */
    uint64_t seen_ns;  /* no entry before the position is newer */
    struct walrus_entries entries;
    struct entry_printer printer;
    struct ack_input input;
    uint64_t missed_checked_ns;
    uint64_t due_ns; /* on a log without a daemon: when a delayed entry may be due, on the monotonic clock; 0: never */
    uint64_t taken;
    uint64_t last_ns;                        /* when the last entry came */
    uint64_t ends[WALRUS_BATCH_ENTRIES_MAX]; /* std_out.queued after each entry of the batch at hand */
};

enum {
    KEY_TIMEOUT = KEY_AFTER_QUEUE_OPTIONS,
    KEY_SERVED,
    KEY_ACK,
    KEY_EXEC,
    KEY_RETRIES,
    KEY_STOP_TIMEOUT,
    KEY_KILL_AFTER,
    KEY_STDIN,
};

static uint64_t parse_time(const char *option, const char *argument, struct argp_state *state)
{
    return cli_duration_option(state, option, argument, 0, UINT64_MAX, "a time such as 500ms, 30s or 2m");
}

static void check_options(struct consume *consume, struct argp_state *state)
{
    const struct queue_options *queue = &consume->source.options;
    bool runs_jobs = consume->worker.command != NULL;

    if (consume->printing.count == 0)
        argp_error(state, "-n must be 1 or more");
    if (!runs_jobs && consume->has_worker_option)
        argp_error(state, "--stdin, --retries, --backoff, --stop-timeout and --kill-after need --exec");
    if (runs_jobs && consume->has_ack && !consume->takes)
        argp_error(state, "--exec cannot be combined with --ack=auto: the command's exit code acknowledges the entry");
    consume->takes = consume->takes || runs_jobs;
    consume->source.runs_jobs = runs_jobs;
    if (!consume->takes && queue_options_any(queue))
        argp_error(state, "--job-timeout, --max-deliveries and --dead-letter need --exec or --ack=manual");
    if (!runs_jobs && queue->has_dead_letter && !queue->has_max_deliveries)
        argp_error(state, "without --exec, --dead-letter needs --max-deliveries");
    if (consume->peek && consume->takes)
        argp_error(state, "--peek cannot be combined with --exec or --ack=manual");
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct consume *consume = state->input;

    switch (key) {
    case 'g':
        consume->group = argument;
        return 0;
    case 'p':
        consume->peek = true;
        return 0;
    case 'e':
        consume->follow = false;
        return 0;
    case CLI_KEY_FOLLOW:
        consume->follow = true;
        return 0;
    case KEY_TIMEOUT:
        consume->timeout_ns = parse_time("--timeout", argument, state);
        consume->has_timeout = true;
        consume->follow = true;
        return 0;
    case KEY_SERVED:
        consume->served = true;
        return 0;
    case CLI_KEY_CONSISTENCY:
        shared_parse_consistency(argument, state, &consume->consistency);
        consume->has_consistency = true;
        return 0;
    case KEY_ACK:
        consume->has_ack = true;
        consume->takes = word_is(argument, strlen(argument), "manual");
        if (!consume->takes && !word_is(argument, strlen(argument), "auto"))
            argp_error(state, "invalid value '%s' for --ack (expected auto or manual)", argument);
        return 0;
    case KEY_EXEC:
        consume->worker.command = argument;
        return 0;
    case KEY_STDIN:
        consume->worker.input_kind = word_is(argument, strlen(argument), "file") ? JOB_INPUT_FILE : JOB_INPUT_PIPE;
        if (consume->worker.input_kind == JOB_INPUT_PIPE && !word_is(argument, strlen(argument), "pipe"))
            argp_error(state, "invalid value '%s' for --stdin (expected pipe or file)", argument);
        consume->has_worker_option = true;
        return 0;
    case KEY_RETRIES:
        if (!cli_parse_u64(argument, &consume->worker.retries))
            argp_error(state, "invalid value '%s' for --retries (expected a number)", argument);
        consume->has_worker_option = true;
        return 0;
    case KEY_BACKOFF:
        consume->worker.backoff_ns = cli_duration_option(state, "--backoff", argument, 0, BACKOFF_LIMIT_NS,
                                                         "a time such as 500ms or 30s; the limit is 1h");
        consume->source.has_backoff = true;
        consume->source.backoff_ms = (uint32_t)((consume->worker.backoff_ns + 999999U) / 1000000U);
        consume->has_worker_option = true;
        return 0;
    case KEY_STOP_TIMEOUT:
        consume->worker.limits.stop_ns = parse_time("--stop-timeout", argument, state);
        consume->has_worker_option = true;
        return 0;
    case KEY_KILL_AFTER:
        consume->worker.limits.kill_after_ns = parse_time("--kill-after", argument, state);
        consume->has_worker_option = true;
        return 0;
    case KEY_DEAD_LETTER:
        consume->dead_letter_path = location_is_path(argument) ? argument : NULL;
        return queue_options_parse(key, location_is_path(argument) ? "" : argument, state, &consume->source.options);
    case KEY_JOB_TIMEOUT:
    case KEY_MAX_DELIVERIES:
        return queue_options_parse(key, argument, state, &consume->source.options);
    case ARGP_KEY_END:
        check_options(consume, state);
        return 0;
    default:
        return printing_parse(key, argument, state, &consume->printing);
    }
}

/* ---- outages of a cluster ---- */

static bool has_timed_out(const struct consume *consume)
{
    return consume->has_timeout && monotonic_ns() - consume->last_ns >= consume->timeout_ns;
}

/* The cluster closes the cursors of a node that was out of reach. Opening the cursor again tells that from a deletion. */
static bool is_outage(struct consume *consume, const struct walrus_error *error)
{
    if (!consume->on_cluster || (error->code != WALRUS_E_TIMED_OUT && error->code != WALRUS_E_DELETED))
        return false;
    if (!consume->in_outage && error->code == WALRUS_E_TIMED_OUT)
        cli_note(consume->cli, "%s; waiting for a majority", error->message);
    consume->in_outage |= error->code == WALRUS_E_TIMED_OUT;
    return true;
}

/* After a call that settles entries: whether to make it again. The work is done, so --timeout does not apply. */
static bool repeats(struct consume *consume, enum walrus_code code, const struct walrus_error *error)
{
    return code == WALRUS_E_TIMED_OUT && is_outage(consume, error) && out_idle(&std_out, ALONE_POLL_MS);
}

static int fail(struct consume *consume, const struct walrus_error *error)
{
    return is_outage(consume, error) ? ALONE : cli_fail(consume->cli, error, NULL);
}

static enum walrus_code take_batch(struct consume *consume, struct walrus_read_limits limits,
                                   struct walrus_error *error)
{
    if (consume->consistency.mode == WALRUS_AT_LEAST_ONCE && consume->consistency.interval_entries < limits.max_entries)
        limits.max_entries = consume->consistency.interval_entries;
    struct mutation take = {.kind = MUTATION_CURSOR_TAKE, .limits = limits, .result.entries = &consume->entries};
    return consumer_submit(consume->consumer, &take, error);
}

/* Acknowledges the first `count` entries of the batch. The close gives back the others. */
static enum walrus_code acknowledge_batch(struct consume *consume, size_t count, struct walrus_error *error)
{
    const struct walrus_entry *items = consume->entries.items;
    enum walrus_code code = WALRUS_OK;

    for (size_t first = 0, end = 1; code == WALRUS_OK && first < count; first = end++) {
        while (end < count && items[end].sequence == items[end - 1].sequence + 1)
            end++;
        struct mutation done = {.kind = MUTATION_ACKNOWLEDGE, .sequence = items[first].sequence, .count = end - first};
        do
            code = consumer_submit(consume->consumer, &done, error);
        while (repeats(consume, code, error));
        /* An earlier attempt was applied, or the cursor was moved. */
        code = code == WALRUS_E_RANGE ? WALRUS_OK : code;
    }
    return code;
}

/* ---- consuming ---- */

static enum walrus_code read_batch(struct consume *consume, struct walrus_error *error)
{
    struct walrus_read_limits limits = {.max_bytes = READ_BYTES, .max_entries = WALRUS_BATCH_ENTRIES_MAX};

    if (consume->printing.count < limits.max_entries)
        limits.max_entries = (size_t)consume->printing.count;
    if (consume->peek)
        return consumer_peek(consume->consumer, consume->topic, &consume->place, &limits, &consume->entries, error);
    if (consume->takes)
        return job_source_take(&consume->source, &consume->entries, error);
    if (consume->acknowledges)
        return take_batch(consume, limits, error);
    return consumer_read(consume->consumer, &limits, WALRUS_KEEP, &consume->entries, error);
}

static enum walrus_code skip_damage(struct consume *consume, struct walrus_error *error)
{
    struct walrus_error damage = *error;
    uint64_t skipped = 0;
    struct mutation skip = {.kind = MUTATION_CURSOR_SKIP, .result.number = &skipped};
    enum walrus_code code;

    if (consume->peek)
        code = service_skip_damage(consume->topic, &consume->place.position, &skipped, error);
    else
        code = consumer_submit(consume->consumer, &skip, error);
    if (code == WALRUS_OK)
        cli_note(consume->cli, "skipped %" PRIu64 " entries: %s", skipped, damage.message);
    return code;
}

/* Entries from items[from] on. Other workers of the group keep what they have. */
static enum walrus_code give_back(struct consume *consume, size_t from, struct walrus_error *error)
{
    const struct walrus_entries *entries = &consume->entries;
    uint64_t first = entries->items[from].sequence, last = entries->items[entries->count - 1].sequence;
    struct mutation back = {.kind = MUTATION_GIVE_BACK, .sequence = first, .count = last + 1 - first};
    enum walrus_code code = consumer_submit(consume->consumer, &back, error);

    if (code != WALRUS_E_RANGE)
        return code;
    cli_note(consume->cli, "entry %" PRIu64 " was not given back: the cursor of group '%s' was moved", first,
             consume->group);
    return WALRUS_OK;
}

/* Writes the batch out; when that fails, gives back what has not left the process. */
static enum walrus_code deliver(struct consume *consume, struct walrus_error *error)
{
    const struct walrus_entries *entries = &consume->entries;
    uint64_t start = std_out.queued;
    size_t complete = 0;
    size_t begun = 0;

    for (size_t i = 0; i < entries->count; i++) {
        print_entry(&std_out, &consume->printer, &entries->items[i]);
        consume->ends[i] = std_out.queued;
    }
    out_flush(&std_out);
    while (complete < entries->count && consume->ends[complete] <= std_out.written)
        complete++;
    while (begun < entries->count && (begun == 0 ? start : consume->ends[begun - 1]) < std_out.written)
        begun++;
    if (std_out.error == 0)
        complete = begun = entries->count;
    if (std_out.error == EINTR && begun > complete)
        cli_note(consume->cli, "entry %" PRIu64 " was written only in part: the reader did not take the rest",
                 entries->items[complete].sequence);
    consume->taken += complete;
    consume->seen_ns = entries->items[entries->count - 1].time_ns;
    consume->printing.count -= consume->printing.count == UINT64_MAX ? 0 : complete;
    if (consume->acknowledges && !consume->peek)
        return acknowledge_batch(consume, consume->consistency.mode == WALRUS_AT_LEAST_ONCE ? complete : begun, error);
    if (consume->peek || complete == entries->count)
        return WALRUS_OK;
    if (consume->consistency.mode == WALRUS_AT_LEAST_ONCE)
        return give_back(consume, complete, error);
    return begun == entries->count ? WALRUS_OK : give_back(consume, begun, error);
}

/* Prints the entry and reads the answer. Without one, this entry is the last. */
static enum consumer_outcome ask(struct consume *consume, const struct walrus_entry *entry, int *status)
{
    struct walrus_error error;
    struct job_answer given = {0};
    enum ack_answer answer;

    print_entry(&std_out, &consume->printer, entry);
    if (!out_flush(&std_out))
        return CONSUMER_RELEASE;
    while ((answer = ack_input_read(consume->cli, &consume->input, &given)) == ANSWER_GIVEN &&
           given.verb == JOB_EXTEND) {
        if (job_source_extend(&consume->source, given.time_ms, &error) != WALRUS_OK)
            cli_note(consume->cli, "entry %" PRIu64 " keeps its deadline: %s", entry->sequence, error.message);
    }
    if (answer == ANSWER_GIVEN) {
        consume->source.has_delay = given.has_time;
        consume->source.delay_ms = given.time_ms;
        return given.verb == JOB_ACK ? CONSUMER_ACKNOWLEDGE : CONSUMER_REJECT;
    }
    if (answer == ANSWER_INVALID)
        *status = CLI_DATA;
    return cli_stop_signal() != 0 ? CONSUMER_RELEASE : CONSUMER_GIVE_BACK;
}

/* Hands the entry that was taken on, and settles it. *status is not CLI_OK when that is the end. */
static enum walrus_code settle(struct consume *consume, int *status, struct walrus_error *error)
{
    const struct walrus_entry *entry = &consume->entries.items[0];
    bool runs_jobs = consume->worker.command != NULL;
    enum consumer_outcome outcome = runs_jobs ? worker_run(&consume->worker, &consume->source, &consume->printer, entry, status)
                                     : ask(consume, entry, status);

    consume->taken++;
    /* A job that was lost with its daemon does not count for -n. */
    if (!consume->worker.cut_off && (outcome == CONSUMER_GIVE_BACK || outcome == CONSUMER_RELEASE))
        consume->printing.count = 0;
    else if (!consume->worker.cut_off && consume->printing.count != UINT64_MAX)
        consume->printing.count--;
    const char *why = runs_jobs ? consume->worker.why : "it has reached the limit of --max-deliveries";
    enum walrus_code code = job_source_settle(&consume->source, entry, outcome, why, error);
    while (repeats(consume, code, error))
        code = job_source_settle(&consume->source, entry, outcome, why, error);
    return code;
}

static void note_missed(struct consume *consume)
{
    struct walrus_error error;
    uint64_t missed = 0;

    consume->missed_checked_ns = monotonic_ns();
    if (!consume->peek && service_cursor_missed(consumer_cursor(consume->consumer), &missed, &error) == WALRUS_OK && missed > 0)
        cli_note(consume->cli,
                 "group '%s' missed %" PRIu64 " %s of '%s', which retention or a trim removed before %s consumed",
                 consume->group, missed, missed == 1 ? "entry" : "entries", service_topic_name(consume->topic),
                 missed == 1 ? "it was" : "they were");
}

/* Nobody writes to the log when a delay ends, so look_again() needs the time. */
static void note_due(struct consume *consume)
{
    struct service_cursor_report report;
    bool waits = !consume->peek && service_cursor_find(consume->topic, consume->group, &report, NULL) == WALRUS_OK &&
                 report.cursor.lag_entries > 0;

    consume->due_ns = waits ? monotonic_ns() + report.backlog.next_due_in_ns : 0;
}

static bool is_due(const struct consume *consume)
{
    uint64_t now_ns = monotonic_ns();

    return (consume->due_ns != 0 && now_ns >= consume->due_ns) ||
           (!consume->follow && now_ns >= consume->source.delayed_until_ns);
}

/* Nothing is there now. CLI_OK: look again. */
static int wait_for_more(struct consume *consume)
{
    struct walrus_topic_info info;
    struct walrus_error error = {0};

    if (has_timed_out(consume))
        return CLI_TIMEOUT;
    if (service_topic_info(consume->topic, &info, &error) != WALRUS_OK)
        return fail(consume, &error);
    if (info.deleted)
        return cli_error(consume->cli, CLI_NO_INPUT, "topic '%s' was deleted", service_topic_name(consume->topic));
    consume->seen_ns = info.appended_ns;
    if (!look_is_served(&consume->look)) {
        note_due(consume);
        return ALONE;
    }
    out_idle(&std_out, IDLE_POLL_MS);
    return CLI_OK;
}

static int ended(const struct consume *consume)
{
    return consume->taken == 0 && std_out.error == 0 ? CLI_NOTHING : CLI_OK;
}

static int consume_all(struct consume *consume)
{
    struct walrus_error error = {0};
    enum walrus_code code = WALRUS_OK;
    int status = CLI_OK;

    while (consume->printing.count > 0 && std_out.error == 0 && cli_stop_signal() == 0) {
        uint64_t delayed_until_ns = consume->source.delayed_until_ns;
        bool awaits_delayed = delayed_until_ns != 0 && monotonic_ns() < delayed_until_ns;

        code = read_batch(consume, &error);
        if (code == WALRUS_OK)
            consume->in_outage = false;
        if (code == WALRUS_OK && monotonic_ns() - consume->missed_checked_ns >= MISSED_CHECK_NS)
            note_missed(consume);
        if (code == WALRUS_E_DAMAGED && consume->printing.skip_damage)
            code = skip_damage(consume, &error);
        else if (code == WALRUS_E_RANGE && consume->peek)
            code = replay_pass_freed(consume->cli, consume->topic, &consume->place.position, UINT64_MAX, &error);
        else if (code == WALRUS_OK && consume->entries.count > 0 && consume->takes)
            code = settle(consume, &status, &error);
        else if (code == WALRUS_OK && consume->entries.count > 0)
            code = deliver(consume, &error);
        else if (code == WALRUS_OK && !consume->follow && !awaits_delayed)
            break;
        else if (code == WALRUS_OK) {
            status = wait_for_more(consume);
            if (status != CLI_OK)
                return status;
            continue;
        }
        if (code != WALRUS_OK && is_outage(consume, &error))
            return consume->printing.count > 0 ? ALONE : status;
        if (code != WALRUS_OK)
            return cli_fail(consume->cli, &error, NULL);
        consume->last_ns = monotonic_ns();
    }
    return status != CLI_OK ? status : ended(consume);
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

static int open_cursor(struct consume *consume, struct service *log)
{
    struct walrus_error error = {0};
    struct walrus_topic_info info;
    const struct consumer_config config = {.service = log,
                                           .topic = consume->topic,
                                           .style = CONSUMER_HOLDS,
                                           .group = consume->group,
                                           .consistency = &consume->consistency};

    if ((!consume->has_consistency && inherit_consistency(consume, log, &error) != WALRUS_OK) ||
        service_topic_info(consume->topic, &info, &error) != WALRUS_OK)
        return fail(consume, &error);
    consume->printer = (struct entry_printer){.topic = service_topic_name(consume->topic),
                                              .json = consume->cli->json,
                                              .format = consume->printing.format,
                                              .framing = info.settings.framing};
    if (consumer_open(&config, &consume->consumer, &error) != WALRUS_OK)
        return error.code == WALRUS_E_TIMED_OUT && is_outage(consume, &error) ? ALONE
                                                                              : cli_fail_group(consume->cli, &error);
    if (!consume->peek)
        return CLI_OK;
    if (!consume->has_position || consume->topic_id != info.id) {
        /* In this order, so that nothing before the cursor is newer. */
        if (consumer_peek_begin(consume->consumer, &consume->place, &error) != WALRUS_OK ||
            service_topic_info(consume->topic, &info, &error) != WALRUS_OK)
            return cli_fail(consume->cli, &error, NULL);
        consume->seen_ns = info.appended_ns;
    } else {
        uint64_t sequence = replay_resume(consume->cli, consume->topic, consume->place.position.sequence, consume->seen_ns);

        /* Only a follower comes back, and it had reached the end of the topic. */
        consume->place = (struct consumer_peek){.position = {.sequence = sequence}, .run = {0, UINT64_MAX}};
    }
    consume->has_position = true;
    consume->topic_id = info.id;
    return CLI_OK;
}

static int consume_topic(struct consume *consume)
{
    struct service *log = consume->look.log;
    struct walrus_error error = {0};
    int status = cli_open_topic(consume->cli, log, consume->cli->arguments[0], 0, NULL, &consume->topic);

    if (status != CLI_OK)
        return status;
    consume->on_cluster = consume->served && consume->follow && cli_log_is_replica(consume->cli, log);
    consume->acknowledges = consume->on_cluster || cli_log_is_on_network(consume->cli);
    status = open_cursor(consume, log);
    if (status == CLI_OK) {
        job_source_begin(&consume->source, log, consume->topic, consume->consumer);
        status = consume_all(consume);
        note_missed(consume);
    }
    if (consumer_close(consume->consumer, &error) != WALRUS_OK && !is_outage(consume, &error) &&
        (status == CLI_OK || !service_is_cut_off(log)))
        status = cli_fail(consume->cli, &error, NULL);
    consume->consumer = NULL;
    worker_end(&consume->worker);
    service_topic_close(consume->topic);
    consume->topic = NULL;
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

        if (has_timed_out(consume))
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
    } while (out_idle(&std_out, ALONE_POLL_MS));
    return ended(consume);
}

static int consume_log(struct consume *consume)
{
    struct walrus_error error = {0};
    int status = consume->served ? look_again(consume) : cli_open_log(consume->cli, false, &consume->look.log);

    while (status == CLI_OK && consume->look.log != NULL) {
        status = consume_topic(consume);
        if (service_is_cut_off(consume->look.log) && consume->served && consume->follow && consume->printing.count > 0)
            status = ALONE;
        if (look_end(&consume->look, &error) != WALRUS_OK && (status == CLI_OK || status == ALONE))
            status = cli_fail(consume->cli, &error, NULL);
        if (status == ALONE)
            status = out_idle(&std_out, ALONE_POLL_MS) ? look_again(consume) : ended(consume);
    }
    walrus_entries_free(&consume->entries);
    return status;
}

/* With --follow --served, a path may lead into a mount that is not there yet. */
static int resolve_paths(struct consume *consume)
{
    struct walrus_queue_settings *queue = &consume->source.options.settings;
    struct walrus_error error;
    char name[PATH_MAX];

    for (bool told = false; cli_resolve_paths(consume->cli, &error) != WALRUS_OK; told = true) {
        if (error.code != WALRUS_E_NOT_FOUND || !consume->served || !consume->follow)
            return cli_fail_path(consume->cli, &error);
        if (!told)
            cli_note(consume->cli, "%s; waiting for a daemon", error.message);
        if (has_timed_out(consume))
            return CLI_TIMEOUT;
        if (!out_idle(&std_out, ALONE_POLL_MS))
            return CLI_NOTHING;
    }
    if (consume->dead_letter_path != NULL) {
        if (cli_resolve_name(consume->dead_letter_path, name, &error) != WALRUS_OK)
            return cli_fail_path(consume->cli, &error);
        if (cli_check_topic_name(consume->cli, name) != CLI_OK)
            return CLI_USAGE;
        memcpy(queue->dead_letter, name, strlen(name) + 1);
    }
    if (consume->source.options.has_dead_letter && strcmp(queue->dead_letter, consume->cli->arguments[0]) == 0)
        return cli_error(consume->cli, CLI_USAGE, "--dead-letter cannot be '%s', the topic that is consumed",
                         queue->dead_letter);
    return CLI_OK;
}

static int run(struct consume *consume, struct cli *cli, int argc, char **argv)
{
    consume->cli = cli;
    consume->printing.count = UINT64_MAX;
    consume->group = "default";
    consume->worker.backoff_ns = BACKOFF_DEFAULT_NS;
    consume->worker.limits.kill_after_ns = KILL_AFTER_DEFAULT_NS;
    cli_parse(cli, argc, argv, consume);
    cli->only_reads = consume->peek;
    consume->source.cli = cli;
    consume->source.group = consume->group;
    cli_catch_signals();
    std_out.grace_ns = GRACE_NS;
    consume->look.cli = cli;
    consume->last_ns = monotonic_ns();
    int status = resolve_paths(consume);
    return status == CLI_OK ? consume_log(consume) : status;
}

static int run_consume(struct cli *cli, int argc, char **argv)
{
    static struct consume consume;

    return run(&consume, cli, argc, argv);
}

static const struct argp_option consume_options[] = {
    COUNT_OPTION("consume at most N entries"),
    FORMAT_OPTION('f'),
    {"end", 'e', NULL, 0, "exit at the end of the topic (the default)", 0},
    {"follow", CLI_KEY_FOLLOW, NULL, 0, "wait for new entries; other processes can use the log meanwhile", 0},
    {"timeout", KEY_TIMEOUT, "TIME", 0, "like --follow, but exit with code 124 after TIME without a new entry", 0},
    {"served", KEY_SERVED, NULL, 0,
     "use the log only through its daemon; with --follow, wait whenever the daemon is down or its cluster has no "
     "majority",
     0},
    CONSISTENCY_OPTION("strict: never deliver an entry twice, but a kill can lose entries. at-least-once:N: never lose "
                       "an entry, but a kill can repeat up to N (default: the group's setting)"),
    {"peek", 'p', NULL, 0, "print the next entries without moving the cursor", 0},
    {"ack", KEY_ACK, "auto|manual", 0,
     "auto (the default): printing an entry consumes it. manual: after each entry, read a line `ack`, `nack`, "
     "`nack TIME` or `extend TIME` from standard input; at the end of the input, give the entry back",
     0},
    SKIP_DAMAGE_OPTION,
    GROUP_OPTION,
    {"exec", KEY_EXEC, "CMD", 0,
     "run `sh -c CMD` for each entry, with the entry on its standard input. Exit code 0 acknowledges the entry. If the "
     "job fails and there is no dead-letter topic, give the entry back and exit with code 69",
     1},
    {"stdin", KEY_STDIN, "pipe|file", 0,
     "give the job its entry through a pipe (the default), or as a file in memory, in which it can seek", 1},
    {"retries", KEY_RETRIES, "N", 0, "run a failed job up to N more times", 1},
    {"backoff", KEY_BACKOFF, "TIME", 0,
     "pause before the first retry (default 1s); it then doubles, up to 1m. If given, it also replaces the group's "
     "backoff between the deliveries of --max-deliveries; other jobs go on meanwhile",
     1},
    {"job-timeout", KEY_JOB_TIMEOUT, "TIME", 0, "end a job that runs longer than TIME, and count it as failed", 1},
    {"dead-letter", KEY_DEAD_LETTER, "TOPIC", 0, "move the entry of a failed job to TOPIC, and go on", 1},
    {"max-deliveries", KEY_MAX_DELIVERIES, "N", 0,
     "deliver an entry up to N times before it moves to the dead-letter topic; deliveries to workers that died count "
     "too",
     1},
    {"stop-timeout", KEY_STOP_TIMEOUT, "TIME", 0,
     "on SIGTERM, SIGINT or SIGHUP, let the running job go on for up to TIME (default: end it at once)", 1},
    {"kill-after", KEY_KILL_AFTER, "TIME", 0, "send SIGKILL this long after asking a job to exit (default 5s)", 1},
    {0},
};

const struct command cmd_consume = {
    .name = "consume",
    .summary = "print the next entries of a topic, or run a job for each",
    .waits_for_mount = true,
    .parse = parse,
    .arguments = "TOPIC",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc =
        "Prints the next entries of a topic and moves the group's cursor past them. Without -n, it consumes all "
        "entries. The exit code is 1 if there are none.\v"
        "If writing the output fails, the entries that were not written are given back.\n"
        "With --exec or --ack=manual, an entry that is not acknowledged is delivered again, also after a kill. "
        "While the log is mounted, several workers of one group share the entries.\n"
        "Without --follow, the command still waits for the entries that it has delayed.\n"
        "A job finds WALRUS_ENTRY_TOPIC, WALRUS_ENTRY_SEQUENCE, WALRUS_ENTRY_DELIVERY (1, 2, ... across workers) and "
        "WALRUS_ENTRY_ATTEMPT (1, 2, ... within one delivery) in its environment, and the entry's metadata in "
        "WALRUS_ENTRY_KEY, WALRUS_ENTRY_HEADER_NAME, WALRUS_ENTRY_PRODUCER_TIME and WALRUS_ENTRY_NULL. The worker ends all processes of "
        "a job before it gives the entry back, and kills them if it loses its daemon.\n"
        "--job-timeout, --max-deliveries and --dead-letter default to the settings of `walrus group config`.\n"
        "--json: one object per entry: sequence, offset, time_ns, length, and data (text) or base64.",
    .options = consume_options,
    .run = run_consume,
};

static int run_peek(struct cli *cli, int argc, char **argv)
{
    static struct consume consume = {.peek = true};

    return run(&consume, cli, argc, argv);
}

static const struct argp_option peek_options[] = {
    COUNT_OPTION("print at most N entries"), FORMAT_OPTION('f'), SKIP_DAMAGE_OPTION, GROUP_OPTION, {0},
};

const struct command cmd_peek = {
    .name = "peek",
    .summary = "print a group's next entries without consuming them",
    .parse = parse,
    .arguments = "TOPIC",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc = "Prints the entries that a group would get next, without moving its cursor. The exit code is 1 if there are "
           "none.\v"
           "Entries that a consumer holds or has acknowledged are left out.\n"
           "--json: one object per entry: sequence, offset, time_ns, length, and data (text) or base64.",
    .options = peek_options,
    .run = run_peek,
};
