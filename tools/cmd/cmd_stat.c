/* walrus stat - figures of a log and of each topic, once or again and again with what changes. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/own_topic.h"
#include "service/base/shell_word.h"
#include "service/core/budgets.h"
#include "tools/cmd/commands.h"
#include "tools/cli/shared_options.h"
#include "tools/feed/contact.h"
#include "tools/report/name_lag.h"
#include "tools/report/snapshot.h"

#define WATCH_DEFAULT_NS 2000000000u
#define WATCH_LEAST_NS 50000000u

struct stat_command {
    struct cli *cli;
    uint64_t interval_ns; /* 0: once */
    bool bare_watch;      /* --watch without a time */
    uint64_t rounds;
    bool shows_space;
    bool clears; /* the terminal, before each round */
    bool served; /* by a daemon, at this look */
    struct snapshot before;
    struct snapshot now;
};

enum { KEY_WATCH = CLI_KEY_PRIVATE, KEY_SPACE };

/* What was meant by it. */
static void refuse_argument(const struct stat_command *stat, const char *argument, struct argp_state *state)
{
    uint64_t interval_ns;

    if (stat->bare_watch && cli_parse_duration_ns(argument, &interval_ns))
        argp_error(state, "unexpected argument '%s'; to set the interval, write --watch=%s", argument, argument);
    else
        argp_error(state, "unexpected argument '%s'; for one topic, use `walrus topic info %s`", argument,
                   SHELL_OPERAND(argument));
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct stat_command *stat = state->input;

    switch (key) {
    case KEY_WATCH:
        stat->interval_ns = WATCH_DEFAULT_NS;
        stat->bare_watch = argument == NULL;
        if (argument != NULL)
            stat->interval_ns = cli_duration_option(state, "--watch", argument, WATCH_LEAST_NS, UINT64_MAX,
                                                    "a duration of at least 50ms, such as 500ms, 30s or 2m");
        return 0;
    case KEY_SPACE:
        stat->shows_space = true;
        return 0;
    case 'n':
        if (!cli_parse_u64(argument, &stat->rounds) || stat->rounds == 0)
            argp_error(state, "invalid value '%s' for -n: expected a whole number of at least 1", argument);
        return 0;
    case ARGP_KEY_END:
        if (cli_has_stray_argument(stat->cli))
            refuse_argument(stat, stat->cli->arguments[0], state);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* ---- the log ----------------------------------------------------------------------------------------------------- */

static const char *io_uring_text(const struct walrus_log_info *info)
{
    if (!info->io_uring_active)
        return "no";
    if (!info->io_uring_reads)
        return "writes";
    return info->io_uring_writes ? "writes and reads" : "reads";
}

static void set_rate(json_t *object, const char *name, bool known, double rate)
{
    json_object_set_new(object, name, known ? json_real(rate) : json_null());
}

static void print_log_json(const struct stat_command *stat)
{
    struct figures figures;
    json_t *object;

    figures_from_log(&figures, &stat->now.log, stat->now.has_space ? &stat->now.space : NULL);
    object = json_with_figures(json_pack("{s:s}", "type", "log"), &figures);
    if (object != NULL && stat->interval_ns > 0) {
        struct log_rates rates;
        bool known = snapshot_log_rates(&stat->before, &stat->now, &rates);

        set_rate(object, "in_per_second", known, rates.entries);
        set_rate(object, "in_bytes_per_second", known, rates.bytes);
        set_rate(object, "syncs_per_second", known, rates.syncs);
    }
    out_json(&std_out, object);
}

static void print_compression(const struct service_space *space)
{
    char sizes[3][SIZE_TEXT_MAX];

    out_printf(&std_out, "compress       %s", space->compression == WALRUS_COMPRESSION_ON ? "on" : "off");
    if (space->may_have_packs)
        out_printf(&std_out, "; %s in packs, %s saved, %s wait to be packed",
                   size_phrase(space->blocks.packed_bytes, sizes[0]),
                   size_text(figures_saved_bytes(&space->blocks), sizes[1]),
                   size_text(space->blocks.waiting_bytes, sizes[2]));
    out_text(&std_out, "\n");
}

static void print_space(const struct service_space *space)
{
    const struct walrus_undo_info *undo = &space->undo;
    uint64_t undo_ns = undo->settings.time_ms < UINT64_MAX / 1000000 ? undo->settings.time_ms * 1000000 : UINT64_MAX;
    char text[NUMBER_TEXT_MAX];
    char sizes[2][SIZE_TEXT_MAX];

    out_printf(&std_out, "disk free      %s of %s\n", size_text(space->free_bytes, sizes[0]),
               size_phrase(space->total_bytes, sizes[1]));
    print_compression(space);
    if (undo->configured)
        out_printf(&std_out, "kept for undo  %s of consumed entries, %s of %" PRIu64 " deleted %s\n",
                   size_phrase(undo->consumed_bytes, sizes[0]), size_phrase(undo->deleted_bytes, sizes[1]),
                   undo->deleted_topics, noun_for(undo->deleted_topics, "topic", "topics"));
    if (undo->settings.time_ms > 0 && undo->settings.bytes > 0)
        out_printf(&std_out, "undo           while the disk has room, %sdeleted topics stay for %s\n",
                   undo->default_retention ? "consumed entries stay, and " : "", duration_text(undo_ns, text));
}

static void print_log(const struct snapshot *snapshot)
{
    const struct walrus_log_info *info = &snapshot->log;
    char text[TIME_TEXT_MAX];
    char median[NUMBER_TEXT_MAX];
    char p99[NUMBER_TEXT_MAX];
    char longest[NUMBER_TEXT_MAX];
    char sizes[2][SIZE_TEXT_MAX];

    out_printf(&std_out, "topics         %" PRIu64 " (in %" PRIu64 " %s)\n", info->topic_count, info->namespace_count,
               noun_for(info->namespace_count, "namespace", "namespaces"));
    out_printf(&std_out, "segments       %" PRIu64 "\n", info->segment_count);
    out_printf(&std_out, "blocks         %" PRIu64 "\n", info->block_count);
    out_printf(&std_out, "bytes on disk  %s (and %s reserved while the log is open)\n",
               size_text(info->block_bytes, sizes[0]), size_text(info->reserved_bytes, sizes[1]));
    if (snapshot->has_space)
        print_space(&snapshot->space);
    out_printf(&std_out, "sync           %s\n", walrus_sync_policy_text(&info->sync, text));
    out_printf(&std_out, "consistency    %s\n", walrus_consistency_text(&info->consistency, text));
    const struct walrus_retention_limits retention =
        budgets_log_retention(info, snapshot->has_space ? &snapshot->space : NULL);
    char rule[WALRUS_LIMITS_TEXT_MAX];

    out_printf(&std_out, "retention      %s; freed since open: %" PRIu64 " %s, %s\n",
               walrus_retention_limits_text(&retention, rule), info->freed_blocks,
               noun_for(info->freed_blocks, "block", "blocks"), size_phrase(info->freed_bytes, sizes[0]));
    out_printf(&std_out, "backend        %s%s%s\n", figures_backend(info), info->backend_reason[0] != '\0' ? ": " : "",
               info->backend_reason);
    out_printf(&std_out, "io_uring       %s%s%s\n", io_uring_text(info), info->io_uring_reason[0] != '\0' ? ": " : "",
               info->io_uring_reason);
    out_printf(&std_out,
               "recovery       %" PRIu64 " torn tails dropped, %" PRIu64 " unfinished batches dropped, %" PRIu64
               " damaged places, %" PRIu64 " topics adopted\n",
               info->recovered_torn_tails, info->recovered_batches_dropped, info->recovered_damages,
               info->recovered_adopted);
    out_printf(&std_out, "               took %.3f ms, walked %s; clean marks since: %" PRIu64 "\n",
               (double)info->recovery_ns / 1e6, size_phrase(info->recovery_walked_bytes, sizes[0]), info->clean_marks);
    if (info->recovery_note[0] != '\0')
        out_printf(&std_out, "               %s\n", info->recovery_note);
    if (info->damaged_cursors > 0)
        out_printf(&std_out,
                   "cursors        %" PRIu64
                   " damaged, topic unknown; consumed entries are kept until you run `walrus cursor rm --damaged`\n",
                   info->damaged_cursors);
    if (info->syncs > 0)
        out_printf(&std_out, "syncs          %" PRIu64 " (%" PRIu64 " failed); p50 %s, p99 %s, max %s\n", info->syncs,
                   info->sync_failures, duration_text(info->sync_p50_ns, median), duration_text(info->sync_p99_ns, p99),
                   duration_text(info->sync_max_ns, longest));
}

static void print_log_rates(const struct stat_command *stat)
{
    const struct walrus_log_info *info = &stat->now.log;
    struct log_rates rates;
    char texts[5][NUMBER_TEXT_MAX];
    char time[TIME_TEXT_MAX];

    time_text(realtime_ns(), time);
    snapshot_log_rates(&stat->before, &stat->now, &rates);
    out_printf(&std_out, "%.19sZ  in %s/s, %sB/s; disk %s, %" PRIu64 " %s", time, number_text(rates.entries, texts[0]),
               bytes_text(rates.bytes, texts[1]), bytes_text((double)info->block_bytes, texts[2]), info->topic_count,
               noun_for(info->topic_count, "topic", "topics"));
    if (stat->served) /* else the only syncs that are known are those of this look */
        out_printf(&std_out, "; %s syncs/s, p99 %s", number_text(rates.syncs, texts[3]),
                   duration_text(info->sync_p99_ns, texts[4]));
    out_text(&std_out, "\n");
}

/* ---- its topics -------------------------------------------------------------------------------------------------- */

static const struct group_report *default_group(const struct topic_report *report)
{
    for (size_t i = 0; i < report->group_count; i++) {
        if (strcmp(report->groups[i].name, "default") == 0)
            return &report->groups[i];
    }
    return NULL;
}

static enum snapshot_lag lag_of(const struct stat_command *stat)
{
    return stat->cli->json ? LAG_OF_TOPICS : LAG_OF_NAMES;
}

static void print_topic_json(const struct stat_command *stat, const struct snapshot_topic *topic)
{
    const struct group_report *group = default_group(&topic->report);
    json_t *object = topic_report_json(topic->name, &topic->report);

    if (object != NULL) {
        json_object_set_new(object, "type", json_string("topic"));
        json_object_set_new(object, "cursor", group != NULL ? json_u64(group->cursor.sequence) : json_null());
    }
    if (object != NULL && stat->interval_ns > 0) {
        struct topic_rates rates;
        bool known = snapshot_topic_rates(&stat->before, &stat->now, topic, &rates);

        set_rate(object, "in_per_second", known, rates.entries);
        set_rate(object, "in_bytes_per_second", known, rates.bytes);
        set_rate(object, "out_per_second", known, rates.consumed);
    }
    out_json(&std_out, object);
}

static void print_topic(const struct stat_command *stat, const struct snapshot_topic *topic)
{
    const struct walrus_topic_info *info = &topic->report.info;
    const struct group_report *last = topic_report_last(&topic->report);
    char texts[3][NUMBER_TEXT_MAX];
    char size[SIZE_TEXT_MAX];
    char lag[24] = "-";
    char partitions[32] = "";
    char rotated[NAME_LAG_NOTE_MAX];

    if (is_own_topic(topic->name) && info->damages == 0 && !info->refuses_appends)
        return;
    if (last != NULL)
        snprintf(lag, sizeof(lag), "%" PRIu64, last->cursor.lag_entries);
    if (stat->interval_ns > 0) {
        struct topic_rates rates;

        snapshot_topic_rates(&stat->before, &stat->now, topic, &rates);
        out_printf(&std_out, "%8s %8s %8s ", number_text(rates.entries, texts[0]), bytes_text(rates.bytes, texts[1]),
                   number_text(rates.consumed, texts[2]));
    } else {
        out_printf(&std_out, "%10" PRIu64 " %14s %10" PRIu64 " ", info->next_sequence - info->first_sequence,
                   size_text(info->next_offset - info->first_offset, size), info->first_sequence);
    }
    if (topic->report.partitions > 0)
        snprintf(partitions, sizeof(partitions), " (%" PRIu32 " partitions)", topic->report.partitions);
    out_printf(&std_out, "%10" PRIu64 " %10" PRIu64 " %10s %-12s %s%s%s%s%s\n", info->next_sequence,
               info->durable_sequence, lag, last != NULL ? last->name : "-", topic->name, partitions,
               name_lag_note(last, rotated), info->damages > 0 ? " (damaged)" : "",
               info->refuses_appends ? " (refuses appends)" : "");
}

static void print_head(const struct stat_command *stat)
{
    if (stat->interval_ns > 0)
        out_printf(&std_out, "\n%8s %8s %8s ", "IN/s", "B/s", "OUT/s");
    else
        out_printf(&std_out, "\n%10s %14s %10s ", "ENTRIES", "BYTES", "FIRST");
    out_printf(&std_out, "%10s %10s %10s %-12s %s\n", "NEXT", "DURABLE", "LAG", "GROUP", "TOPIC");
}

static void print_space_table(const struct snapshot *snapshot)
{
    out_printf(&std_out, "\n%14s %14s %14s %14s %14s %s\n", "BYTES", "DISK", "PACKED", "SAVED", "WAITING", "TOPIC");
    for (size_t i = 0; i < snapshot->topic_count && std_out.error == 0; i++) {
        const struct topic_report *report = &snapshot->topics[i].report;
        char sizes[5][SIZE_TEXT_MAX];

        out_printf(&std_out, "%14s %14s %14s %14s %14s %s\n",
                   size_text(report->info.next_offset - report->info.first_offset, sizes[0]),
                   size_text(report->info.block_bytes, sizes[1]), size_text(report->space.packed_bytes, sizes[2]),
                   size_text(figures_saved_bytes(&report->space), sizes[3]),
                   size_text(report->space.waiting_bytes, sizes[4]), snapshot->topics[i].name);
    }
}

/* Scripts read the table of topics to its end, so only a terminal gets this one. */
static void print_queues(const struct snapshot *snapshot)
{
    bool has_head = false;

    for (const struct snapshot_topic *topic = snapshot->topics; topic < snapshot->topics + snapshot->topic_count; topic++) {
        for (size_t i = 0; i < topic->report.group_count && std_out.error == 0; i++) {
            const struct group_report *group = &topic->report.groups[i];
            char workers[QUEUE_WORKERS_TEXT_MAX];
            char age[NUMBER_TEXT_MAX];

            if (!has_head)
                out_printf(&std_out, "\n%-10s %7s %8s %6s %8s %7s %-12s %s\n", "CONDITION", "BUSY", "LAG", "OLDEST", "DONE",
                           "FAILED", "GROUP", "TOPIC");
            has_head = true;
            out_printf(&std_out, "%-10s %7s %8" PRIu64 " %6s %8" PRIu64 " %7" PRIu64 " %-12s %s\n",
                       queue_condition_name(group->condition), queue_workers_text(&group->activity, workers),
                       group->cursor.lag_entries, duration_text(group->backlog.lag_ns, age), group->activity.acknowledged,
                       group->activity.failed, group->name, topic->name);
        }
    }
}

static void print_all(const struct stat_command *stat)
{
    bool json = stat->cli->json;

    if (json)
        print_log_json(stat);
    else if (stat->interval_ns > 0)
        print_log_rates(stat);
    else
        print_log(&stat->now);
    if (!json && stat->shows_space) {
        print_space_table(&stat->now);
        return;
    }
    if (!json)
        print_head(stat);
    for (size_t i = 0; i < stat->now.topic_count && std_out.error == 0; i++) {
        if (json)
            print_topic_json(stat, &stat->now.topics[i]);
        else
            print_topic(stat, &stat->now.topics[i]);
    }
    if (!json && std_out.is_terminal)
        print_queues(&stat->now);
}

/* ---- once, and again and again ------------------------------------------------------------------------------------
 */

static int stat_once(struct service *log, void *args)
{
    struct stat_command *stat = args;
    struct walrus_error error = {0};
    int status = CLI_OK;

    if (snapshot_take(log, lag_of(stat), &stat->now, &error) == WALRUS_OK)
        print_all(stat);
    else
        status = cli_fail(stat->cli, &error, NULL);
    snapshot_free(&stat->now);
    return status;
}

static enum walrus_code take_snapshot(struct stat_command *stat, struct contact *contact, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;

    if (contact_is_unchanged(contact)) {
        stat->now = stat->before;
        memset(&stat->before, 0, sizeof(stat->before));
        snapshot_holds(&stat->now);
        return WALRUS_OK;
    }
    code = contact_try(contact, error);
    if (code != WALRUS_OK)
        return code;
    stat->served = contact_is_served(contact);
    code = snapshot_take(contact_log(contact), lag_of(stat), &stat->now, error);
    if (code != WALRUS_OK)
        snapshot_free(&stat->now);
    return code;
}

static void show_round(struct stat_command *stat)
{
    if (stat->clears)
        out_write(&std_out, "\033[H\033[2J", 7);
    else if (stat->before.taken_ns != 0 || stat->now.still)
        out_text(&std_out, stat->cli->json ? "" : "\n");
    print_all(stat);
    out_flush(&std_out);
    snapshot_free(&stat->before);
    stat->before = stat->now;
    memset(&stat->now, 0, sizeof(stat->now));
}

/* A round in which the log is out of reach shows nothing. What is wrong from the start is a failure. */
static int watch(struct stat_command *stat)
{
    struct contact *contact = contact_create(&(struct contact_config){stat->cli, .outlasts = TROUBLES_OF_WAITING});
    struct walrus_error error = {0};
    bool was_locked = false;
    int status = CLI_OK;

    for (uint64_t round = 0; status == CLI_OK && round < stat->rounds; round++) {
        if (round > 0 && !out_idle(&std_out, (int)(stat->interval_ns / 1000000u)))
            break;
        const enum walrus_code code = take_snapshot(stat, contact, &error);

        if (code == WALRUS_OK) {
            contact_note_success(contact, TROUBLES_OF_WAITING);
            show_round(stat);
        } else if (round == 0 || !contact_outlasts(contact, &error)) {
            status = cli_fail_log(stat->cli, &error, NULL);
        } else if (code == WALRUS_E_BUSY && !was_locked) {
            cli_note(stat->cli, "%s; waiting for it", error.message);
        }
        was_locked = code == WALRUS_E_BUSY;
        status = contact_rest(contact, status);
    }
    snapshot_free(&stat->before);
    return contact_destroy(contact, status);
}

static int run_stat(struct cli *cli, int argc, char **argv)
{
    struct stat_command stat = {.cli = cli, .rounds = UINT64_MAX};
    const char *terminal = getenv("TERM");

    cli_parse(cli, argc, argv, &stat);
    cli->only_reads = true;
    if (stat.interval_ns == 0)
        return cli_on_log(cli, false, stat_once, &stat);
    stat.clears = !cli->json && isatty(STDOUT_FILENO) && terminal != NULL && strcmp(terminal, "dumb") != 0;
    cli_catch_signals();
    return watch(&stat);
}

static const struct argp_option stat_options[] = {
    {"watch", KEY_WATCH, "TIME", OPTION_ARG_OPTIONAL, "repeat every TIME (default: 2s) and print rates", 0},
    COUNT_OPTION("with --watch, exit after N reports"),
    {"space", KEY_SPACE, NULL, 0, "show each topic's space on disk, and what waits to be packed", 0},
    {0},
};

const struct command cmd_stat = {
    .name = "stat",
    .summary = "print the statistics of the log and its topics",
    .parse = parse,
    .arguments = "[LOG]",
    .arguments_max = 1,
    .doc =
        "Prints the statistics of the log, then one line per topic. NEXT is the sequence of the next append. Every "
        "entry before DURABLE survives a power cut. GROUP is the group that is furthest behind, and LAG is its number "
        "of unconsumed entries. A terminal also gets a line for each queue, with its condition and how many of its "
        "workers are busy.\v" CLI_LOG_HELP "\n"
        "With --watch, IN/s and B/s are the entries and bytes appended per second, and OUT/s "
        "is the entries consumed by all groups. Without a mount, the log is opened only briefly when it has changed. "
        "`walrus top` is the interactive form.\n--json prints one object of type log, then one of type topic per "
        "topic. With --watch they include rates, which are null in the first report. walrus-json(7) lists the fields.",
    .options = stat_options,
    .run = run_stat,
};
