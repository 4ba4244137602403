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
 * --ack=manual takes one entry at a time and acknowledges it or gives it back, as verdict.c finds. A kill gives it
 * back.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/control/remote.h"
#include "tools/cli/cli.h"
#include "tools/report/look.h"
#include "tools/report/replay.h"
#include "tools/cli/shared_options.h"
#include "tools/report/verdict.h"
#include "tools/queue/worker.h"

#define READ_BYTES ((size_t)512 << 10)
#define IDLE_POLL_MS 50
#define ALONE_POLL_MS 200    /* between two looks at a log that no daemon serves */
#define GRACE_NS 2000000000u /* for the reader to take what was begun, when a signal ends the program */
#define BACKOFF_DEFAULT_NS 1000000000u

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
    bool has_worker_option;
    bool has_timeout;
    uint64_t timeout_ns;
    bool has_consistency;
    struct walrus_consistency consistency;

    struct service_topic *topic;
    struct service_cursor *cursor;
    struct walrus_position position; /* --peek: where we are; its sequence outlives the handles */
    bool has_position;
    uint64_t topic_id; /* of the topic that it is in */
    uint64_t seen_ns;  /* no entry before the position is newer */
    struct walrus_entries entries;
    struct entry_printer printer;
    struct verdict_input input;
    uint64_t taken;
    uint64_t last_ns;                        /* when the last entry came */
    uint64_t ends[WALRUS_BATCH_ENTRIES_MAX]; /* std_out.queued after each entry of the batch at hand */
};

enum { KEY_TIMEOUT = CLI_KEY_PRIVATE, KEY_SERVED, KEY_ACK, KEY_EXEC, KEY_RETRIES, KEY_BACKOFF, KEY_DEAD_LETTER };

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
        if (!cli_parse_duration_ns(argument, &consume->timeout_ns))
            argp_error(state, "--timeout takes seconds or 500ms, 30s, 2m, not '%s'", argument);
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
        if (strcmp(argument, "auto") != 0 && strcmp(argument, "manual") != 0)
            argp_error(state, "--ack takes auto or manual, not '%s'", argument);
        consume->has_ack = true;
        consume->takes = argument[0] == 'm';
        return 0;
    case KEY_EXEC:
        consume->worker.command = argument;
        return 0;
    case KEY_RETRIES:
        if (!cli_parse_u64(argument, &consume->worker.retries))
            argp_error(state, "--retries takes a number, not '%s'", argument);
        consume->has_worker_option = true;
        return 0;
    case KEY_BACKOFF:
        if (!cli_parse_duration_ns(argument, &consume->worker.backoff_ns) ||
            consume->worker.backoff_ns > (uint64_t)3600 * 1000000000u)
            argp_error(state, "--backoff takes seconds or 500ms, 30s, 2m (1h at most), not '%s'", argument);
        consume->has_worker_option = true;
        return 0;
    case KEY_DEAD_LETTER:
        consume->worker.dead_letter = argument;
        consume->has_worker_option = true;
        return 0;
    case ARGP_KEY_END:
        if (consume->printing.count == 0)
            argp_error(state, "-n takes a number of 1 or more");
        if (consume->worker.command == NULL && consume->has_worker_option)
            argp_error(state, "--retries, --backoff and --dead-letter are for --exec");
        if (consume->worker.dead_letter != NULL && strcmp(consume->worker.dead_letter, consume->cli->arguments[0]) == 0)
            argp_error(state, "--dead-letter must be another topic than '%s'", consume->cli->arguments[0]);
        if (consume->worker.command != NULL && consume->has_ack && !consume->takes)
            argp_error(state, "--exec acknowledges by the command's exit code: it goes with --ack=manual");
        consume->takes = consume->takes || consume->worker.command != NULL;
        if (consume->peek && consume->takes)
            argp_error(state, "--peek takes nothing that could be acknowledged");
        return 0;
    default:
        return printing_parse(key, argument, state, &consume->printing);
    }
}

static enum walrus_code read_batch(struct consume *consume, struct walrus_error *error)
{
    struct walrus_read_limits limits = {.max_bytes = READ_BYTES, .max_entries = WALRUS_BATCH_ENTRIES_MAX};

    if (consume->printing.count < limits.max_entries)
        limits.max_entries = (size_t)consume->printing.count;
    if (consume->peek)
        return service_read_entries(consume->topic, &consume->position, &limits, &consume->entries, error);
    if (consume->takes) {
        limits.max_entries = 1;
        return service_cursor_take(consume->cursor, &limits, 0, 0, &consume->entries, error);
    }
    return service_cursor_read(consume->cursor, &limits, WALRUS_KEEP, &consume->entries, error);
}

static enum walrus_code skip_damage(struct consume *consume, struct walrus_error *error)
{
    struct walrus_error damage = *error;
    uint64_t skipped = 0;
    enum walrus_code code;

    if (consume->peek)
        code = service_skip_damage(consume->topic, &consume->position, &skipped, error);
    else
        code = service_cursor_skip_damage(consume->cursor, &skipped, error);
    if (code == WALRUS_OK)
        cli_note(consume->cli, "skipped %" PRIu64 " entries: %s", skipped, damage.message);
    return code;
}

/* What the group was moved away from is nobody's to settle: no failure. */
static enum walrus_code unless_moved(const struct consume *consume, uint64_t sequence, enum walrus_code code)
{
    if (code != WALRUS_E_RANGE)
        return code;
    cli_note(consume->cli, "entry %" PRIu64 " was not ours any more: the group '%s' was moved meanwhile", sequence,
             consume->group);
    return WALRUS_OK;
}

/* Entries from items[from] on. Other workers of the group keep what they have. */
static enum walrus_code give_back(struct consume *consume, size_t from, struct walrus_error *error)
{
    const struct walrus_entries *entries = &consume->entries;
    uint64_t first = entries->items[from].sequence, last = entries->items[entries->count - 1].sequence;

    return unless_moved(consume, first, service_cursor_give_back(consume->cursor, first, last + 1 - first, error));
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
        cli_note(consume->cli, "entry %" PRIu64 " was written in part: nobody took the rest",
                 entries->items[complete].sequence);
    consume->taken += complete;
    consume->seen_ns = entries->items[entries->count - 1].time_ns;
    consume->printing.count -= consume->printing.count == UINT64_MAX ? 0 : complete;
    if (consume->peek || complete == entries->count)
        return WALRUS_OK;
    if (consume->consistency.mode == WALRUS_AT_LEAST_ONCE)
        return give_back(consume, complete, error);
    return begun == entries->count ? WALRUS_OK : give_back(consume, begun, error);
}

/* Hands the entry that was taken on, and settles it. *status is not CLI_OK when that is the end. */
static enum walrus_code settle(struct consume *consume, int *status, struct walrus_error *error)
{
    const struct walrus_entry *entry = &consume->entries.items[0];
    enum verdict verdict = VERDICT_GIVE_BACK_AND_END;

    consume->taken++;
    consume->printing.count -= consume->printing.count == UINT64_MAX ? 0 : 1;
    if (consume->worker.command != NULL) {
        verdict = worker_run(&consume->worker, &consume->printer, entry, status);
    } else {
        print_entry(&std_out, &consume->printer, entry);
        if (out_flush(&std_out))
            verdict = verdict_from_input(consume->cli, &consume->input, status);
    }
    if (verdict == VERDICT_GIVE_BACK_AND_END)
        consume->printing.count = 0;
    enum walrus_code code = verdict == VERDICT_ACKNOWLEDGE
                                ? service_cursor_acknowledge(consume->cursor, entry->sequence, 1, error)
                                : service_cursor_give_back(consume->cursor, entry->sequence, 1, error);
    return unless_moved(consume, entry->sequence, code);
}

/* Nothing is there now. CLI_OK: look again. */
static int wait_for_more(struct consume *consume)
{
    struct walrus_topic_info info;
    struct walrus_error error = {0};

    if (consume->has_timeout && cli_clock_ns() - consume->last_ns >= consume->timeout_ns)
        return CLI_TIMEOUT;
    if (service_topic_info(consume->topic, &info, &error) != WALRUS_OK)
        return cli_fail(consume->cli, &error, NULL);
    if (info.deleted)
        return cli_error(consume->cli, CLI_NO_INPUT, "'%s' was deleted", service_topic_name(consume->topic));
    consume->seen_ns = info.appended_ns;
    if (!look_is_served(&consume->look))
        return ALONE;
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
        code = read_batch(consume, &error);
        if (code == WALRUS_E_DAMAGED && consume->printing.skip_damage)
            code = skip_damage(consume, &error);
        else if (code == WALRUS_E_RANGE && consume->peek)
            code = replay_pass_freed(consume->cli, consume->topic, &consume->position, UINT64_MAX, &error);
        else if (code == WALRUS_OK && consume->entries.count > 0 && consume->takes)
            code = settle(consume, &status, &error);
        else if (code == WALRUS_OK && consume->entries.count > 0)
            code = deliver(consume, &error);
        else if (code == WALRUS_OK && !consume->follow)
            break;
        else if (code == WALRUS_OK) {
            status = wait_for_more(consume);
            if (status != CLI_OK)
                return status;
            continue;
        }
        if (code != WALRUS_OK)
            return cli_fail(consume->cli, &error, NULL);
        consume->last_ns = cli_clock_ns();
    }
    return status != CLI_OK ? status : ended(consume);
}

static int take_consistency(const struct walrus_group_info *group, void *context)
{
    struct consume *consume = context;

    if (strcmp(group->name, consume->group) == 0)
        consume->consistency = group->consistency;
    return 0;
}

static int open_cursor(struct consume *consume, struct service *log)
{
    struct walrus_error error = {0};
    struct walrus_topic_info info;
    uint64_t sequence;

    if ((!consume->has_consistency && service_group_list(log, take_consistency, consume, &error) != WALRUS_OK) ||
        service_topic_info(consume->topic, &info, &error) != WALRUS_OK)
        return cli_fail(consume->cli, &error, NULL);
    consume->printer = (struct entry_printer){.topic = service_topic_name(consume->topic),
                                              .json = consume->cli->json,
                                              .format = consume->printing.format,
                                              .framing = info.settings.framing};
    if (service_cursor_open(consume->topic, consume->group, &consume->consistency, &consume->cursor, &error) !=
        WALRUS_OK)
        return cli_fail_group(consume->cli, &error);
    if (!consume->peek)
        return CLI_OK;
    sequence = consume->position.sequence;
    if (!consume->has_position || consume->topic_id != info.id) {
        /* In this order, so that nothing before the cursor is newer. */
        if (service_cursor_get(consume->cursor, &sequence, &error) != WALRUS_OK ||
            service_topic_info(consume->topic, &info, &error) != WALRUS_OK)
            return cli_fail(consume->cli, &error, NULL);
        consume->seen_ns = info.appended_ns;
    } else {
        sequence = replay_resume(consume->cli, consume->topic, sequence, consume->seen_ns);
    }
    consume->position = (struct walrus_position){.sequence = sequence};
    consume->has_position = true;
    consume->topic_id = info.id;
    return CLI_OK;
}

/* Without a daemon nobody else tells it. */
static int note_overtaken(const struct walrus_cursor_info *cursor, void *context)
{
    const struct consume *consume = context;

    if (strcmp(cursor->group, consume->group) == 0 && cursor->overtaken_entries > 0)
        cli_note(consume->cli, "%" PRIu64 " entries were freed by retention before they were consumed",
                 cursor->overtaken_entries);
    return 0;
}

static int consume_topic(struct consume *consume)
{
    struct service *log = consume->look.log;
    struct walrus_error error = {0};
    int status = cli_open_topic(consume->cli, log, consume->cli->arguments[0], 0, NULL, &consume->topic);

    if (status != CLI_OK)
        return status;
    consume->worker.cli = consume->cli;
    consume->worker.log = log;
    status = open_cursor(consume, log);
    if (status == CLI_OK && !service_is_remote(log))
        service_cursor_list(consume->topic, note_overtaken, consume, NULL);
    if (status == CLI_OK)
        status = consume_all(consume);
    if (service_cursor_close(consume->cursor, &error) != WALRUS_OK && (status == CLI_OK || !service_is_cut_off(log)))
        status = cli_fail(consume->cli, &error, NULL);
    consume->cursor = NULL;
    worker_end(&consume->worker);
    service_topic_close(consume->topic);
    consume->topic = NULL;
    return status;
}

static enum walrus_code open_served(struct consume *consume, struct walrus_error *error)
{
    struct walrus_options options;
    enum walrus_code code = cli_read_options(consume->cli, &options, error);

    return code == WALRUS_OK ? service_open_served(&options, &consume->look.log, error) : code;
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

        if (consume->has_timeout && cli_clock_ns() - consume->last_ns >= consume->timeout_ns)
            return CLI_TIMEOUT;
        if (!consume->served && look_is_same(&consume->look))
            continue;
        code = consume->served ? open_served(consume, &error) : look_begin(&consume->look, false, &error);
        if (code == WALRUS_OK)
            return CLI_OK;
        if (code == WALRUS_E_NOT_FOUND && consume->served && !consume->follow)
            return cli_error(consume->cli, CLI_UNAVAILABLE, "no daemon serves the log");
        if (code != WALRUS_E_BUSY && !(consume->served && consume->follow && may_come(code)))
            return cli_fail(consume->cli, &error, NULL);
        if (consume->served && !told)
            cli_note(consume->cli, "%s: waiting for a daemon that does", error.message);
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

static int run(struct consume *consume, struct cli *cli, int argc, char **argv)
{
    consume->cli = cli;
    consume->printing.count = UINT64_MAX;
    consume->group = "default";
    consume->worker.backoff_ns = BACKOFF_DEFAULT_NS;
    cli_parse(cli, argc, argv, consume);
    cli_catch_signals();
    std_out.grace_ns = GRACE_NS;
    consume->look.cli = cli;
    consume->last_ns = cli_clock_ns();
    return consume_log(consume);
}

static int run_consume(struct cli *cli, int argc, char **argv)
{
    static struct consume consume;

    return run(&consume, cli, argc, argv);
}

static const struct argp_option consume_options[] = {
    COUNT_OPTION("take N entries at most, and none beyond"),
    FORMAT_OPTION('f'),
    {"end", 'e', NULL, 0, "end where there is nothing more (the default)", 0},
    {"follow", CLI_KEY_FOLLOW, NULL, 0, "wait for more at the end; the log is free meanwhile", 0},
    {"timeout", KEY_TIMEOUT, "S", 0, "wait, but end with code 124 after S seconds without a new entry", 0},
    {"served", KEY_SERVED, NULL, 0,
     "only through the daemon that serves the log; with --follow wait for one, also when it is started anew (workers "
     "would else end, and those that are started while it is down take the log for themselves)",
     0},
    CONSISTENCY_OPTION(
        "strict: none is ever given twice, a kill may lose those on their way (at most once). at-least-once:N: none "
        "is ever lost, a kill gives up to N again (default: as the group)"),
    {"peek", 'p', NULL, 0, "show the next entries, leave the cursor where it is", 0},
    {"ack", KEY_ACK, "auto|manual", 0,
     "auto: what was printed is consumed (the default). manual: after each entry a line `ack` or `nack` is read "
     "from standard input; its end gives back what is not acknowledged",
     0},
    {"exec", KEY_EXEC, "CMD", 0,
     "run `sh -c CMD` for each entry, which is on its standard input as it would be printed, and acknowledge it "
     "when CMD exits with 0; else give it back and end with code 69 (implies --ack=manual)",
     0},
    {"retries", KEY_RETRIES, "N", 0, "run CMD up to N times more for an entry for which it fails", 0},
    {"backoff", KEY_BACKOFF, "TIME", 0,
     "before the first retry; twice as long before each further one, up to 1m (default 1s)", 0},
    {"dead-letter", KEY_DEAD_LETTER, "TOPIC", 0,
     "append the entry to TOPIC when all attempts have failed, durably, acknowledge it, and go on (at least once: a "
     "kill in between leaves it in both)",
     0},
    SKIP_DAMAGE_OPTION,
    GROUP_OPTION,
    {0},
};

const struct command cmd_consume = {
    .name = "consume",
    .summary = "take the next entries of a topic",
    .parse = parse,
    .arguments = "TOPIC",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc = "Takes the next entries of a topic, all there are unless -n says less. Exit code 1 when there are "
           "none.\v"
           "What is taken moves the group's cursor; a failed write of the output gives back what was not written.\n"
           "With --ack=manual an entry that was not acknowledged comes again, after a kill, too: to whoever asks "
           "first, this process included after `nack`.\n"
           "CMD has WALRUS_ENTRY_TOPIC, WALRUS_ENTRY_SEQUENCE and WALRUS_ENTRY_ATTEMPT (1, 2, ...) in its "
           "environment. Several such processes of a group share the work beside a mount.\n"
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
    COUNT_OPTION("N entries at most"), FORMAT_OPTION('f'), SKIP_DAMAGE_OPTION, GROUP_OPTION, {0},
};

const struct command cmd_peek = {
    .name = "peek",
    .summary = "the next entries of a group, which stays where it is",
    .parse = parse,
    .arguments = "TOPIC",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc = "Shows the next entries of a group, all there are unless -n says less, and leaves its cursor where it "
           "is. Exit code 1 when there are none.\v"
           "What others of the group have taken and not acknowledged is not the next entry; behind that one it is "
           "shown.\n"
           "--json: one object per entry: sequence, offset, time_ns, length, and data (text) or base64.",
    .options = peek_options,
    .run = run_peek,
};
