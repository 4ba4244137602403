/* walrus topic config - the settings of a topic: shows them, or changes those that are named. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "service/parse/topic_config.h"
#include "tools/cmd/commands.h"
#include "tools/cli/output.h"
#include "tools/cli/shared_options.h"
#include "tools/report/topics.h"

struct config {
    struct cli *cli;
    struct walrus_topic_settings settings;
    uint64_t size_limit;
    unsigned which;
    bool has_shown;
    struct walrus_topic_info shown; /* of the first partition */
    uint64_t shown_size_limit;
};

/* name=value, as in .config of a mount. */
static void take_setting(const char *argument, struct argp_state *state, struct config *config)
{
    char reason[sizeof(((struct walrus_error *)NULL)->message)] = "expected NAME=VALUE";
    unsigned which;

    if (topic_config_parse(argument, strlen(argument), &config->settings, &config->size_limit, &which, reason,
                           sizeof(reason)) != 0 ||
        which == 0)
        argp_error(state, "invalid setting '%s': %s", argument, reason);
    if ((which & TOPIC_CONFIG_UNFINISHED) != 0)
        config->which &= ~TOPIC_CONFIG_UNFINISHED;
    config->which |= which;
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct config *config = state->input;

    switch (key) {
    case CLI_KEY_SYNC:
        config->which |= WALRUS_SET_SYNC;
        shared_parse_sync(argument, state, &config->settings.sync);
        return 0;
    case CLI_KEY_RETENTION:
        config->which |= WALRUS_SET_RETENTION;
        shared_parse_retention(argument, state, &config->settings.retention, &config->size_limit);
        return 0;
    case CLI_KEY_FRAMING:
        config->which |= WALRUS_SET_FRAMING;
        shared_parse_framing(argument, state, &config->settings.framing);
        return 0;
    case ARGP_KEY_END:
        for (unsigned i = 1; i < config->cli->argument_count; i++)
            take_setting(config->cli->arguments[i], state, config);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static bool has_same_settings(const struct walrus_topic_info *a, const struct walrus_topic_info *b)
{
    char left[TIME_TEXT_MAX];
    char right[TIME_TEXT_MAX];

    return strcmp(walrus_sync_policy_text(&a->settings.sync, left),
                  walrus_sync_policy_text(&b->settings.sync, right)) == 0 &&
           a->settings.retention.mode == b->settings.retention.mode &&
           a->settings.retention.limit == b->settings.retention.limit && a->settings.framing == b->settings.framing &&
           a->drops_unfinished == b->drops_unfinished;
}

static int show(struct config *config, const struct topic_part *part)
{
    struct walrus_topic_info info;
    struct walrus_error error = {0};
    char sync[TIME_TEXT_MAX];
    char retention[TOPIC_RETENTION_TEXT_MAX];
    uint64_t size_limit;

    if (service_topic_info(part->topic, &info, &error) != WALRUS_OK ||
        topic_config_read_size_limit(part->topic, &info, &size_limit, &error) != WALRUS_OK)
        return cli_fail(config->cli, &error, NULL);
    topic_config_name_default(&info, topic_config_log_is_default(part->log));
    if (config->has_shown) {
        if (!has_same_settings(&config->shown, &info) || size_limit != config->shown_size_limit)
            cli_note(config->cli, "this partition has other settings; a change to '%s' reaches all", part->name);
        return CLI_OK;
    }
    config->has_shown = true;
    config->shown = info;
    config->shown_size_limit = size_limit;
    walrus_sync_policy_text(&info.settings.sync, sync);
    topic_config_retention_text(&info.settings.retention, size_limit, retention);
    if (config->cli->json) {
        out_json(&std_out, json_pack("{s:o, s:s, s:b, s:s, s:b, s:s, s:s}", "topic",
                                     json_name(part->name),
                                     "sync", sync, "sync_inherited", (int)info.sync_inherited, "retention", retention,
                                     "retention_inherited", (int)info.retention_inherited, "framing",
                                     walrus_framing_text(info.settings.framing), "unfinished",
                                     info.drops_unfinished ? "drop" : "append"));
        return CLI_OK;
    }
    out_printf(&std_out, "sync=%s%s\n", sync, info.sync_inherited ? " (log)" : "");
    out_printf(&std_out, "retention=%s%s\n", retention, info.retention_inherited ? " (log)" : "");
    out_printf(&std_out, "framing=%s\n", walrus_framing_text(info.settings.framing));
    if (info.drops_unfinished)
        out_text(&std_out, "unfinished=drop\n");
    return CLI_OK;
}

/* Refuses before any partition has changed what a later one would refuse. */
static int check_framing(const struct config *config, const struct topic_part *part)
{
    struct topic_report report;
    int status = topic_report_by_name(config->cli, part->log, part->name, &report);

    if (status == CLI_OK && report.info.next_sequence > 0 && report.info.settings.framing != config->settings.framing)
        status = cli_error(config->cli, CLI_USAGE, "cannot change the framing of '%s': it has had entries", part->name);
    topic_report_free(&report);
    return status;
}

static int configure(const struct topic_part *part, void *args)
{
    struct service_topic *topic = part->topic;
    struct config *config = args;
    struct walrus_error error = {0};

    if (config->which == 0)
        return show(config, part);
    if (part->is_partition && part->index == 0 && (config->which & WALRUS_SET_FRAMING) != 0) {
        int status = check_framing(config, part);

        if (status != CLI_OK)
            return status;
    }
    if (topic_config_resolve(part->log, &config->settings.retention, &error) != WALRUS_OK ||
        topic_config_apply(topic, &config->settings, config->size_limit, config->which, &error) != WALRUS_OK ||
        service_topic_sync(topic, &error) != WALRUS_OK)
        return cli_fail(config->cli, &error, NULL);
    return CLI_OK;
}

static int run_topic_config(struct cli *cli, int argc, char **argv)
{
    struct config config = {.cli = cli};

    cli_parse(cli, argc, argv, &config);
    cli->only_reads = config.which == 0;
    return cli_on_topic(cli, cli->arguments[0], configure, &config);
}

static const struct argp_option topic_config_options[] = {
    SYNC_POLICY_OPTION("; log means the log's setting"),
    RETENTION_OPTION("; age:TIME,bytes:SIZE sets both limits; log means the log's setting"),
    FRAMING_OPTION("; it can be changed only while the topic is empty"),
    {0},
};

const struct command cmd_topic_config = {
    .name = "topic config",
    .summary = "print or change the settings of a topic",
    .parse = parse,
    .arguments = "TOPIC [SETTING=VALUE...]",
    .arguments_min = 1,
    .arguments_max = 5,
    .doc = "Prints the settings of TOPIC, or changes the given ones. A change reaches all its partitions."
           "\v`sync=each` is the same as "
           "`--sync=each`.\n`unfinished=drop` drops a last line that has no newline, such as that of a killed writer. "
           "`unfinished=append`, the default, makes it an entry.\n"
           "--json prints one object if nothing is changed: topic, sync, sync_inherited, retention, "
           "retention_inherited, framing, unfinished.",
    .options = topic_config_options,
    .run = run_topic_config,
};
