/* walrus group ls|create|config|rm|describe - consumer groups: names in the log with a cursor on each topic they use.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/text/words.h"
#include "tools/cli/cli.h"
#include "tools/cli/output.h"
#include "tools/cli/shared_options.h"

struct groups {
    struct cli *cli;
    /* Does what the command does to one group. */
    enum walrus_code (*run)(struct groups *groups, struct service *log, const char *name, struct walrus_error *error);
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
static int for_each(struct service *log, void *args)
{
    struct groups *groups = args;
    int failed = CLI_OK;

    for (unsigned i = 0; i < groups->cli->argument_count; i++) {
        struct walrus_error error = {0};

        if (groups->run(groups, log, word_group(groups->cli->arguments[i]), &error) != WALRUS_OK)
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

static int list(struct service *log, void *args)
{
    const struct cli *cli = args;
    struct walrus_error error = {0};

    return service_group_list(log, ls_group, args, &error) == WALRUS_OK ? CLI_OK : cli_fail(cli, &error, NULL);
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

static enum walrus_code create(struct groups *groups, struct service *log, const char *name, struct walrus_error *error)
{
    const struct walrus_consistency *own = groups->has_consistency && !groups->inherits ? &groups->consistency : NULL;
    enum walrus_code code = service_group_create(log, name, own, error);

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

static enum walrus_code config(struct groups *groups, struct service *log, const char *name, struct walrus_error *error)
{
    if (!groups->has_consistency)
        return WALRUS_OK;
    return service_group_configure(log, name, groups->inherits ? NULL : &groups->consistency, error);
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

static enum walrus_code rm(struct groups *groups, struct service *log, const char *name, struct walrus_error *error)
{
    enum walrus_code code = service_group_delete(log, name, error);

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
