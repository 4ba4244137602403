/* walrus trim - gives up the oldest entries of a topic. */
#include <inttypes.h>
#include <unistd.h>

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
        return place_parse(key, argument, state, arguments->cli, "say which entry is the first to keep",
                           &arguments->to);
    arguments->dry_run = true;
    return 0;
}

static int trim(struct client_log *log, struct client_topic *topic, void *args)
{
    const struct arguments *arguments = args;
    struct walrus_topic_info before = {0};
    struct walrus_error error = {0};
    uint64_t to;
    uint64_t end;
    int status = offset_range_resolve(arguments->cli, topic, &arguments->to.at, &to, &end);

    (void)log;
    if (status != CLI_OK)
        return status;
    if (client_topic_info(topic, &before, &error) != WALRUS_OK ||
        (!arguments->dry_run && client_topic_trim(topic, to, &error) != WALRUS_OK))
        return cli_fail(arguments->cli, &error, NULL);
    uint64_t entries = to > before.first_sequence ? to - before.first_sequence : 0;
    if (arguments->cli->json)
        out_json(&std_out, json_pack("{s:o, s:o, s:o, s:o, s:b}", "topic", json_name(client_topic_name(topic)), "from",
                                     json_u64(before.first_sequence), "to", json_u64(before.first_sequence + entries),
                                     "entries", json_u64(entries), "trimmed", (int)!arguments->dry_run));
    else
        out_printf(&std_out, "%s: %" PRIu64 " entries %s; the first is %" PRIu64 "\n", client_topic_name(topic),
                   entries, arguments->dry_run ? "would go" : "gone", before.first_sequence + entries);
    return CLI_OK;
}

static int run_trim(struct cli *cli, int argc, char **argv)
{
    struct arguments arguments = {.cli = cli};

    cli_parse(cli, argc, argv, &arguments);
    return cli_on_topic(cli, cli->arguments[0], trim, &arguments);
}

static const struct argp_option trim_options[] = {
    PLACE_OPTIONS,
    DRY_RUN_OPTION("say what would go, and leave it"),
    {0},
};

const struct command cmd_trim = {
    .name = "trim",
    .summary = "give up the oldest entries of a topic",
    .parse = parse,
    .arguments = "TOPIC OFFSET",
    .arguments_min = 1,
    .arguments_max = 2,
    .doc = "Gives up all entries of a topic before OFFSET, whatever its retention and whoever has not consumed them; "
           "durably. OFFSET: " OFFSETS_HELP ".\v"
           "--json: one object: topic, from, to, entries, trimmed.",
    .options = trim_options,
    .run = run_trim,
};
