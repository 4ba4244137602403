/* walrus group ls|create|config|rm|describe - consumer groups: names in the log with a cursor on each topic they use.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/cli.h"
#include "tools/cli/output.h"
#include "tools/cli/shared_options.h"
#include "tools/report/topics.h"

struct groups {
    struct cli *cli;
    /* Does what the command does to one group. */
    enum walrus_code (*run)(struct groups *groups, struct client_log *log, const char *name,
                            struct walrus_error *error);
    bool has_consistency;
    bool inherits; /* --consistency log */
    struct walrus_consistency consistency;
};

#define CONSISTENCY_HELP "strict, at-least-once:N, or log: as the log"

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct groups *groups = state->input;

    if (key != CLI_KEY_CONSISTENCY)
        return ARGP_ERR_UNKNOWN;
    groups->has_consistency = true;
    groups->inherits = strcmp(argument, "log") == 0;
    if (!groups->inherits)
        shared_parse_consistency(argument, state, &groups->consistency);
    return 0;
}

static json_t *group_json(const struct walrus_group_info *group)
{
    char consistency[TIME_TEXT_MAX];

    return json_pack("{s:o, s:o, s:s, s:b, s:o}", "group", json_name(group->name), "id", json_u64(group->id),
                     "consistency", walrus_consistency_text(&group->consistency, consistency), "consistency_inherited",
                     (int)group->consistency_inherited, "created_ns",
                     group->created_ns == 0 ? json_null() : json_u64(group->created_ns));
}

/* Goes on after one that fails. */
static int for_each(struct client_log *log, void *args)
{
    struct groups *groups = args;
    int failed = CLI_OK;

    for (unsigned i = 0; i < groups->cli->argument_count; i++) {
        struct walrus_error error = {0};

        if (groups->run(groups, log, groups->cli->arguments[i], &error) != WALRUS_OK)
            failed = cli_fail_group(groups->cli, &error);
    }
    return failed;
}

/* ---- ls ---------------------------------------------------------------------------------------------------------- */

static int ls_group(const struct walrus_group_info *group, void *context)
{
    const struct cli *cli = context;
    char consistency[TIME_TEXT_MAX];

    if (cli->json)
        out_json(&std_out, group_json(group));
    else
        out_printf(&std_out, "%-24s %s%s\n", group->name, walrus_consistency_text(&group->consistency, consistency),
                   group->consistency_inherited ? " (log)" : "");
    return std_out.error != 0;
}

static int list(struct client_log *log, void *args)
{
    const struct cli *cli = args;
    struct walrus_error error = {0};

    return client_group_list(log, ls_group, args, &error) == WALRUS_OK ? CLI_OK : cli_fail(cli, &error, NULL);
}

static int run_group_ls(struct cli *cli, int argc, char **argv)
{
    cli_parse(cli, argc, argv, NULL);
    return cli_on_log(cli, false, list, cli);
}

const struct command cmd_group_ls = {
    .name = "group ls",
    .summary = "list consumer groups",
    .doc = "Lists the consumer groups of a log with their read consistency.\v"
           "--json: one object per group: group, id, consistency, consistency_inherited, created_ns.",
    .run = run_group_ls,
};

/* ---- create, config, rm ------------------------------------------------------------------------------------------ */

static enum walrus_code create(struct groups *groups, struct client_log *log, const char *name,
                               struct walrus_error *error)
{
    const struct walrus_consistency *own = groups->has_consistency && !groups->inherits ? &groups->consistency : NULL;
    enum walrus_code code = client_group_create(log, name, own, error);

    if (code == WALRUS_OK && groups->cli->json)
        out_json(&std_out, json_pack("{s:o, s:b}", "group", json_name(name), "created", 1));
    return code;
}

static int run_group_create(struct cli *cli, int argc, char **argv)
{
    struct groups groups = {.cli = cli, .run = create};

    cli_parse(cli, argc, argv, &groups);
    return cli_on_log(cli, true, for_each, &groups);
}

static const struct argp_option group_create_options[] = {CONSISTENCY_OPTION(CONSISTENCY_HELP " (default)"), {0}};

const struct command cmd_group_create = {
    .name = "group create",
    .summary = "make consumer groups",
    .parse = parse,
    .arguments = "GROUP...",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Makes consumer groups. One that exists is an error. A group starts at the first entry of each topic that "
           "it uses; `cursor set` moves it.\v"
           "--json: one object per group: group, created (true).",
    .options = group_create_options,
    .run = run_group_create,
};

static enum walrus_code config(struct groups *groups, struct client_log *log, const char *name,
                               struct walrus_error *error)
{
    if (!groups->has_consistency)
        return WALRUS_OK;
    return client_group_configure(log, name, groups->inherits ? NULL : &groups->consistency, error);
}

static int run_group_config(struct cli *cli, int argc, char **argv)
{
    struct groups groups = {.cli = cli, .run = config};

    cli_parse(cli, argc, argv, &groups);
    return cli_on_log(cli, false, for_each, &groups);
}

static const struct argp_option group_config_options[] = {CONSISTENCY_OPTION(CONSISTENCY_HELP), {0}};

const struct command cmd_group_config = {
    .name = "group config",
    .summary = "change the read consistency of groups",
    .parse = parse,
    .arguments = "GROUP...",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Changes the read consistency of groups; `group ls` shows it.\v--json: nothing is printed.",
    .options = group_config_options,
    .run = run_group_config,
};

static enum walrus_code rm(struct groups *groups, struct client_log *log, const char *name, struct walrus_error *error)
{
    enum walrus_code code = client_group_delete(log, name, error);

    if (code == WALRUS_OK && groups->cli->json)
        out_json(&std_out, json_pack("{s:o, s:b}", "group", json_name(name), "removed", 1));
    return code;
}

static int run_group_rm(struct cli *cli, int argc, char **argv)
{
    struct groups groups = {.cli = cli, .run = rm};

    cli_parse(cli, argc, argv, &groups);
    return cli_on_log(cli, false, for_each, &groups);
}

const struct command cmd_group_rm = {
    .name = "group rm",
    .summary = "delete groups with their cursors",
    .arguments = "GROUP...",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Deletes groups with their cursors on all topics. Goes on after one that fails.\v"
           "--json: one object per deleted group: group, removed (true).",
    .run = run_group_rm,
};

/* ---- describe ---------------------------------------------------------------------------------------------------- */

struct describe {
    struct groups groups;
    bool several; /* each has its name above it */
    bool any;     /* was described already */
    const char *group;
};

static void describe_cursor(const struct describe *describe, const char *topic, uint64_t end,
                            const struct walrus_cursor_info *cursor)
{
    char consistency[TIME_TEXT_MAX];

    if (!describe->groups.cli->json) {
        out_printf(&std_out, "%-24s %12" PRIu64 " %12" PRIu64 " %12" PRIu64 " %14" PRIu64 "%s\n", topic,
                   cursor->sequence, end, cursor->lag_entries, cursor->lag_bytes,
                   cursor->damaged
                       ? "  damaged: where it stood is lost, and nothing is freed as consumed until it is set"
                       : "");
        return;
    }
    out_json(&std_out,
             json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:s, s:b}", "group",
                       json_name(describe->group), "topic", json_name(topic), "cursor", json_u64(cursor->sequence),
                       "durable", json_u64(cursor->durable_sequence), "end", json_u64(end), "lag",
                       json_u64(cursor->lag_entries), "lag_bytes", json_u64(cursor->lag_bytes), "taken",
                       json_u64(cursor->taken_entries), "overtaken", json_u64(cursor->overtaken_entries),
                       "checkpointed_ns", json_u64(cursor->checkpointed_ns), "consistency",
                       walrus_consistency_text(&cursor->consistency, consistency), "damaged", (int)cursor->damaged));
}

static int describe_topic(const char *name, struct topic_report *report, void *context)
{
    const struct describe *describe = context;

    for (size_t i = 0; i < report->group_count; i++) {
        if (strcmp(report->groups[i].name, describe->group) == 0)
            describe_cursor(describe, name, report->info.next_sequence, &report->groups[i].cursor);
    }
    return std_out.error;
}

static int find_group(const struct walrus_group_info *group, void *context)
{
    struct describe *describe = context;

    if (strcmp(group->name, describe->group) != 0)
        return 0;
    describe->group = NULL; /* found */
    return 1;
}

static enum walrus_code describe_group(struct groups *groups, struct client_log *log, const char *name,
                                       struct walrus_error *error)
{
    struct describe *describe = (struct describe *)groups;
    enum walrus_code code;

    describe->group = name;
    code = client_group_list(log, find_group, describe, error);
    if (code == WALRUS_OK && describe->group != NULL) {
        error->code = WALRUS_E_NOT_FOUND;
        error->system_errno = ENOENT;
        snprintf(error->message, sizeof(error->message), "no group '%s'", name);
        return WALRUS_E_NOT_FOUND;
    }
    if (code != WALRUS_OK)
        return code;
    describe->group = name;
    if (describe->several && !groups->cli->json)
        out_printf(&std_out, "%s%s:\n", describe->any ? "\n" : "", name);
    describe->any = true;
    if (!groups->cli->json)
        out_printf(&std_out, "%-24s %12s %12s %12s %14s\n", "TOPIC", "CURSOR", "END", "LAG", "BYTES");
    /* What fails is said on the spot. */
    (void)topics_for_each(groups->cli, log, NULL, describe_topic, describe);
    return WALRUS_OK;
}

struct group_names {
    char **names;
    unsigned count;
    unsigned capacity;
    bool out_of_memory;
};

static int add_name(const struct walrus_group_info *group, void *context)
{
    struct group_names *names = context;

    if (names->count == names->capacity) {
        unsigned capacity = names->capacity > 0 ? names->capacity * 2 : 16;
        char **grown = realloc(names->names, capacity * sizeof(*grown));

        names->out_of_memory = grown == NULL;
        if (names->out_of_memory)
            return 1;
        names->names = grown;
        names->capacity = capacity;
    }
    names->names[names->count] = strdup(group->name);
    names->out_of_memory = names->names[names->count] == NULL;
    names->count += !names->out_of_memory;
    return names->out_of_memory;
}

/* Of all groups: as if each had been named. */
static int describe_all(struct client_log *log, void *args)
{
    struct describe *describe = args;
    struct cli *cli = describe->groups.cli;
    struct group_names names = {0};
    struct walrus_error error = {0};
    int status;

    if (client_group_list(log, add_name, &names, &error) != WALRUS_OK) {
        status = cli_fail(cli, &error, NULL);
    } else if (names.out_of_memory) {
        status = cli_error(cli, CLI_UNAVAILABLE, "out of memory");
    } else {
        cli->arguments = names.names;
        cli->argument_count = names.count;
        status = for_each(log, &describe->groups);
        cli->arguments = NULL;
        cli->argument_count = 0;
    }
    while (names.count > 0)
        free(names.names[--names.count]);
    free(names.names);
    return status;
}

static int run_group_describe(struct cli *cli, int argc, char **argv)
{
    struct describe describe = {.groups = {.cli = cli, .run = describe_group}};

    cli_parse(cli, argc, argv, NULL);
    describe.several = cli->argument_count != 1;
    return cli_on_log(cli, false, cli->argument_count > 0 ? for_each : describe_all, &describe.groups);
}

const struct command cmd_group_describe = {
    .name = "group describe",
    .summary = "where groups stand on each topic, and how far behind",
    .arguments = "[GROUP...]",
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Where groups stand on each topic they use: the next entry, the topic's end, and how many entries and "
           "bytes lie between. Without GROUP: all groups.\v"
           "--json: one object per cursor: group, topic, cursor, durable, end, lag, lag_bytes, taken, overtaken, "
           "checkpointed_ns, consistency, damaged.",
    .run = run_group_describe,
};
