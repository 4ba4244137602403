/* walrus topic config - the settings of a topic: shows them, or changes those that are named. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "service/core/retention_change.h"
#include "service/parse/topic_config.h"
#include "tools/cmd/commands.h"
#include "tools/cli/location.h"
#include "tools/cli/output.h"
#include "tools/cli/rule_options.h"
#include "tools/cli/topic_choice.h"
#include "tools/report/topics.h"

enum { KEY_RECURSIVE = CLI_KEY_PRIVATE };

struct config {
    struct cli *cli;
    bool recursive;
    struct topic_rules rules;
    unsigned which;
    const char *shown_name;   /* of the last topic that was shown, or NULL */
    struct topic_rules shown; /* of the first partition */
    struct retention_change freed; /* in the partitions that were changed */
    const char *freed_name;        /* of the last topic that counts in `freed`, or NULL */
};

/* name=value, as in .config of a mount. */
static void take_setting(const char *argument, struct argp_state *state, struct config *config)
{
    char reason[sizeof(((struct walrus_error *)NULL)->message)] = "expected NAME=VALUE";
    unsigned which;

    if (topic_config_parse(argument, strlen(argument), &config->rules, &which, reason, sizeof(reason)) != 0 ||
        which == 0)
        argp_error(state, "invalid setting '%s': %s", argument, reason);
    config->which |= which;
}

static bool is_setting(const char *argument)
{
    char reason[sizeof(((struct walrus_error *)NULL)->message)];
    struct topic_rules rules = {0};
    unsigned which = 0;

    if (location_is_path(argument))
        return false;
    for (unsigned row = 0; row < TOPIC_RULE_COUNT; row++)
        if (strcmp(argument, topic_rule_table.rows[row].name) == 0) /* the '=' was forgotten */
            return true;
    return strchr(argument, '=') != NULL ||
           (topic_config_parse(argument, strlen(argument), &rules, &which, reason, sizeof(reason)) == 0 && which != 0);
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct config *config = state->input;
    struct cli *cli = config->cli;
    unsigned topics = 1; /* the first argument is a topic even if it has a '=' */

    if (key == KEY_RECURSIVE) {
        config->recursive = true;
        return 0;
    }
    if (key != ARGP_KEY_END)
        return rule_options_parse(&topic_rule_table, key, argument, state, &config->rules, &config->which);
    for (unsigned i = 1; i < cli->argument_count; i++) {
        if (is_setting(cli->arguments[i]))
            take_setting(cli->arguments[i], state, config);
        else
            cli->arguments[topics++] = cli->arguments[i];
    }
    cli->argument_count = topics;
    return 0;
}

/* Compares the values in force, whether or not they are inherited. */
static bool has_same_settings(const struct topic_rules *a, const struct topic_rules *b)
{
    char left[RULE_TEXT_MAX];
    char right[RULE_TEXT_MAX];

    for (unsigned row = 0; row < TOPIC_RULE_COUNT; row++) {
        const struct rule *rule = &topic_rule_table.rows[row];

        if (strcmp(rule_text(rule, a, left), rule_text(rule, b, right)) != 0)
            return false;
    }
    return true;
}

static void print_settings(const struct topic_rules *rules)
{
    char room[RULE_TEXT_MAX];

    for (unsigned row = 0; row < TOPIC_RULE_COUNT; row++) {
        const struct rule *rule = &topic_rule_table.rows[row];

        if (rule_is_listed(rule, rules))
            out_printf(&std_out, "%s=%s%s\n", rule->name, rule_text(rule, rules, room),
                       rule_is_inherited(rule, rules) ? RULE_INHERITED_REMARK : "");
    }
}

static int show(struct config *config, const struct topic_part *part)
{
    struct walrus_topic_info info;
    struct topic_rules rules;
    struct walrus_error error = {0};

    if (service_topic_info(part->topic, &info, &error) != WALRUS_OK)
        return cli_fail(config->cli, &error, NULL);
    topic_config_name_default(&info, topic_config_log_is_default(part->log));
    if (service_topic_get_rules(part->topic, &info, &rules, &error) != WALRUS_OK)
        return cli_fail(config->cli, &error, NULL);
    if (config->shown_name == part->name) {
        if (!has_same_settings(&config->shown, &rules))
            cli_note(config->cli, "this partition has other settings; a change to '%s' reaches all", part->name);
        return CLI_OK;
    }
    if (part->is_one_of_several && !config->cli->json)
        out_printf(&std_out, "%stopic=%s\n", config->shown_name != NULL ? "\n" : "", part->name);
    config->shown_name = part->name;
    config->shown = rules;
    if (config->cli->json)
        out_json(&std_out, json_with_rules(json_pack("{s:o}", "topic", json_name(part->name)), &topic_rule_table,
                                           &rules, TOPIC_RULES_ALL));
    else
        print_settings(&rules);
    return CLI_OK;
}

/* Refuses before any partition has changed what a later one would refuse. */
static int check_framing(const struct config *config, const struct topic_part *part)
{
    struct topic_report report;
    int status = topic_report_by_name(config->cli, part->log, part->name, &report);

    if (status == CLI_OK && report.info.next_sequence > 0 && report.info.settings.framing != config->rules.framing)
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
    if (part->is_partition && part->index == 0 && (config->which & RULE_BIT(TOPIC_RULE_FRAMING)) != 0) {
        int status = check_framing(config, part);

        if (status != CLI_OK)
            return status;
    }
    if (topic_config_resolve(part->log, &config->rules, &error) != WALRUS_OK)
        return cli_fail(config->cli, &error, NULL);
    struct retention_change freed = config->freed;

    if ((config->which & RULE_BIT(TOPIC_RULE_RETENTION)) != 0)
        retention_change_of_topic(&freed, part->log, topic, &config->rules.retention);
    if (service_topic_set_rules(topic, &config->rules, config->which, &error) != WALRUS_OK)
        return cli_fail(config->cli, &error, NULL);
    if (config->freed_name == part->name) /* partitions are one topic */
        freed.topic_count = config->freed.topic_count;
    else if (freed.topic_count > config->freed.topic_count)
        config->freed_name = part->name;
    config->freed = freed;
    return service_topic_sync(topic, &error) == WALRUS_OK ? CLI_OK : cli_fail(config->cli, &error, NULL);
}

static int run_topic_config(struct cli *cli, int argc, char **argv)
{
    struct config config = {.cli = cli};
    char text[RETENTION_CHANGE_TEXT_BYTES];

    cli_parse(cli, argc, argv, &config);
    cli->only_reads = config.which == 0;
    /* A new retention can free entries for good, so a mistyped path must not reach a whole directory. */
    int status = cli_on_topics(cli, config.recursive || cli->only_reads, configure, &config);

    if (retention_change_text(&config.freed, text) ||
        (isatty(STDERR_FILENO) && retention_change_warning(&config.freed, text)))
        cli_note(cli, "%s", text);
    return status;
}

static const struct argp_option options[] = {
    {"recursive", KEY_RECURSIVE, NULL, 0, "allow a change to all topics below a directory", 0},
    {0},
};

const struct command cmd_topic_config = {
    .name = "topic config",
    .summary = "print or change the settings of topics",
    .parse = parse,
    .arguments = "TOPIC... [SETTING=VALUE...]",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Prints the settings of each TOPIC, or changes the given ones. A change reaches all its partitions. "
           "A directory stands for the topics that are below it now. To change those, add --recursive."
           "\vWith several topics or a directory, a line topic=NAME comes before the settings of each.\n"
           "`sync=each` is the same as "
           "`--sync=each`.\n`unfinished=drop` drops a last line that has no newline, such as that of a killed writer. "
           "`unfinished=append`, the default, makes it an entry.\n"
           "If a new retention frees entries at once, a note on standard error says how many.\n"
           "--json prints one object per topic if nothing is changed: topic, sync, sync_inherited, retention, "
           "retention_inherited, framing, unfinished.",
    .options = options,
    .rules = &topic_rule_table,
    .parses_settings = true,
    .missing_topic_hint =
        "`walrus topic create` creates a topic, and takes the same settings",
    .run = run_topic_config,
};
