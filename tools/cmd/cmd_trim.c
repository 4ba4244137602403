/* walrus trim - gives up the oldest entries of a topic. */
#include <inttypes.h>

#include "service/base/clock.h"
#include "tools/cmd/commands.h"
#include "tools/cli/output.h"
#include "tools/cli/shared_options.h"

struct arguments {
    struct cli *cli;
    bool dry_run;
    struct place to;
};

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct arguments *arguments = state->input;

    if (key != CLI_KEY_DRY_RUN)
        return place_parse(key, argument, state, arguments->cli, "missing OFFSET: give the first entry to keep",
                           &arguments->to);
    arguments->dry_run = true;
    return 0;
}

/* Jobs that are held or wait lie before the cursor. The position that a crash would leave is never past one. */
static enum walrus_code keep_unfinished(struct service_topic *topic, uint64_t *to, struct walrus_error *error)
{
    struct service_cursor_report report = {0};
    enum walrus_code code = service_cursor_find(topic, NULL, &report, error);

    if (code == WALRUS_OK && report.cursor.durable_sequence < *to)
        *to = report.cursor.durable_sequence;
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

static int trim(const struct topic_part *part, void *args)
{
    struct service_topic *topic = part->topic;
    const struct arguments *arguments = args;
    struct walrus_topic_info before = {0};
    struct walrus_error error = {0};
    uint64_t to;
    uint64_t end;
    int status = offset_range_resolve(arguments->cli, part, &arguments->to.at, &to, &end);

    if (status != CLI_OK)
        return status;
    const struct offset *place = &arguments->to.at.from;
    const bool spares_jobs = offset_needs_cursor(place) && place->kind != OFFSET_PLUS;
    if (spares_jobs && keep_unfinished(topic, &to, &error) != WALRUS_OK)
        return cli_fail(arguments->cli, &error, NULL);
    if (service_topic_info(topic, &before, &error) != WALRUS_OK ||
        (!arguments->dry_run && service_topic_trim(topic, to, &error) != WALRUS_OK))
        return cli_fail(arguments->cli, &error, NULL);
    uint64_t entries = to > before.first_sequence ? to - before.first_sequence : 0;
    if (arguments->cli->json)
        out_json(&std_out,
                 topic_part_json(part, json_pack("{s:o, s:o, s:o, s:o, s:b}", "topic",
                                                 json_name(service_topic_name(topic)), "from",
                                                 json_u64(before.first_sequence), "to",
                                                 json_u64(before.first_sequence + entries), "entries",
                                                 json_u64(entries), "trimmed", (int)!arguments->dry_run)));
    else
        out_printf(&std_out, "%s: %s %" PRIu64 " %s; the first remaining sequence %s %" PRIu64 "\n",
                   service_topic_name(topic), arguments->dry_run ? "would remove" : "removed", entries,
                   noun_for(entries, "entry", "entries"), arguments->dry_run ? "would be" : "is",
                   before.first_sequence + entries);
    return CLI_OK;
}

/* A trim cannot be undone, so it refuses a time that may be a slip. */
static int check_time(const struct cli *cli, const struct offset *time)
{
    char given[TIME_TEXT_MAX];
    char now[TIME_TEXT_MAX];
    const double count = (double)time->value / 60e9;

    if (time->doubt == TIME_MAY_MEAN_MONTHS)
        return cli_error(cli, CLI_USAGE,
                         "'m' could mean minutes or months, so nothing was removed; write -%gmin or -%gmonths", count,
                         count);
    if (time->kind != OFFSET_TIME || time->value <= realtime_ns())
        return CLI_OK;
    return cli_error(cli, CLI_USAGE,
                     "%.19sZ is in the future (it is now %.19sZ), so nothing was removed. Use `end` to remove all "
                     "entries",
                     time_text(time->value, given), time_text(realtime_ns(), now));
}

static int run_trim(struct cli *cli, int argc, char **argv)
{
    struct arguments arguments = {.cli = cli};

    cli_parse(cli, argc, argv, &arguments);
    cli->only_reads = arguments.dry_run;
    arguments.to.at.by_arrival = true; /* no line goes sooner because of a time that it states */
    if (check_time(cli, &arguments.to.at.from) != CLI_OK)
        return CLI_USAGE;
    return cli_on_topic(cli, cli->arguments[0], trim, &arguments);
}

static const struct argp_option trim_options[] = {
    PLACE_OPTIONS,
    DRY_RUN_OPTION("report what would be removed, but remove nothing"),
    {0},
};

const struct command cmd_trim = {
    .name = "trim",
    .summary = "remove the oldest entries of a topic",
    .parse = parse,
    .arguments = "TOPIC OFFSET",
    .arguments_min = 1,
    .arguments_max = 2,
    .doc = "Removes all entries of TOPIC before OFFSET, even if retention would keep them or a group has not consumed "
           "them. This cannot be undone. A time in the future is refused, and so is a duration such as +1h."
           "\vOFFSET is " OFFSETS_HELP
           ".\nHere `stored` keeps every job that the default group has not finished.\n"
           "In a partitioned topic, OFFSET applies to each partition and cannot be a sequence number.\n"
           "--json prints one object, or one for each partition: topic, from, to, entries, trimmed.",
    .options = trim_options,
    .run = run_trim,
};
