/* walrus cluster shards, balance, drain and abandon. */
#include <inttypes.h>
#include <stdio.h>

#include "tools/cli/output.h"
#include "tools/server/commands.h"
#include "tools/server/shard_wait.h"

enum { KEY_COPIES = CLI_KEY_PRIVATE, KEY_WAIT, KEY_NO_WAIT, KEY_CANCEL, KEY_TIMEOUT };

#define TIMEOUT_OPTION                                                                                                 \
    {                                                                                                                  \
        "timeout", KEY_TIMEOUT, "TIME", 0, "stop waiting after this time, with exit code 124", 0                       \
    }

struct arguments {
    uint64_t copies;
    uint64_t timeout_ms;
    bool waits;
    bool cancels;
};

static error_t parse(int key, char *text, struct argp_state *state)
{
    struct arguments *arguments = state->input;
    if (key == KEY_COPIES && (!cli_parse_u64(text, &arguments->copies) || arguments->copies == 0))
        argp_error(state, "invalid value '%s' for --copies: expected a positive number", text);
    else if (key == KEY_TIMEOUT)
        arguments->timeout_ms =
            cli_duration_option(state, "--timeout", text, 1000000, UINT64_MAX, "a duration such as 30s or 5m") /
            1000000;
    else if (key == KEY_WAIT || key == KEY_NO_WAIT)
        arguments->waits = key == KEY_WAIT;
    else if (key == KEY_CANCEL)
        arguments->cancels = true;
    else if (key != KEY_COPIES)
        return ARGP_ERR_UNKNOWN;
    return 0;
}

/* Takes the arguments of a command that expects an optional directory and a number. */
static int parse_number(struct cli *cli, const char *what, uint64_t *number)
{
    int code = cluster_take_directory(cli, 1);
    if (code != CLI_OK)
        return code;
    if (cli_parse_u64(cli->arguments[0], number) && *number > 0)
        return CLI_OK;
    return cli_error(cli, CLI_USAGE, "invalid %s '%s': expected a positive number", what, cli->arguments[0]);
}

/* ---- shards ---- */

static int run_shards(struct cli *cli, int argc, char **argv)
{
    struct arguments arguments = {0};
    uint64_t count = 0;
    char text[48];
    cli_parse(cli, argc, argv, &arguments);
    int code = parse_number(cli, "number of shards", &count);
    (void)snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64, count, arguments.copies);
    if (code == CLI_OK)
        code = cluster_ask(cli, CLUSTER_SHARDS_REQUEST, text, NULL);
    if (code == CLI_OK)
        code = shard_wait(cli, &(struct shard_wait){GOAL_STARTED, .timeout_ms = arguments.timeout_ms});
    if (code == CLI_OK && !cli->json)
        out_printf(&std_out, "the cluster has %" PRIu64 " shard%s\n", count, count == 1 ? "" : "s");
    return code;
}

const struct command cmd_cluster_shards = {
    .name = "cluster shards",
    .summary = "spread a cluster's topics over shards",
    .arguments = "[DIR] N",
    .arguments_min = 1,
    .arguments_max = 2,
    .options = (const struct argp_option[]){{"copies", KEY_COPIES, "N", 0,
                                             "keep each shard on so many nodes (default: 3, or as before)", 0},
                                            TIMEOUT_OPTION,
                                            {0}},
    .parse = parse,
    .doc = "Gives the running cluster N shards, so that each node stores only some topics. The existing topics stay "
           "together as shard 1, and new ones are spread over all shards. Run it again to add shards or to change the "
           "copies. It returns once every shard is in use.\v"
           "This cannot be undone, and a shard cannot be removed. Every node must be running. Twelve shards suit up "
           "to about twelve nodes.",
    .run = run_shards,
};

/* ---- balance ---- */

static int report_balance(const struct cli *cli, const json_t *status)
{
    bool is_balanced = json_is_true(json_object_get(status, "balanced"));
    size_t unsettled = count_unsettled_shards(status);
    if (cli->json)
        out_json(&std_out, json_pack("{s:b, s:I}", "balanced", is_balanced, "unsettled_shards", (json_int_t)unsettled));
    else if (is_balanced)
        out_printf(&std_out, "the cluster is balanced\n");
    else
        out_printf(&std_out, "the cluster is balancing: %zu of %zu shards are not where they should be\n", unsettled,
                   json_array_size(json_object_get(status, "shards")));
    return is_balanced ? CLI_OK : CLI_NOTHING;
}

static int run_balance(struct cli *cli, int argc, char **argv)
{
    struct arguments arguments = {0};
    json_t *status = NULL;
    cli_parse(cli, argc, argv, &arguments);
    if (cli->argument_count > 0)
        cli->data_dir = cli->arguments[0];
    int code = cluster_ask(cli, CLUSTER_STATUS_REQUEST, CLUSTER_NODES_ONLY, &status);
    bool has_shards = json_object_get(status, "shards") != NULL;
    if (code == CLI_OK && has_shards && arguments.waits)
        code = shard_wait(cli, &(struct shard_wait){GOAL_BALANCED, .timeout_ms = arguments.timeout_ms});
    if (code == CLI_OK && (!has_shards || arguments.waits)) {
        (void)json_object_set_new(status, "balanced", json_true());
        (void)json_object_del(status, "shards");
    }
    if (code == CLI_OK)
        code = report_balance(cli, status);
    json_decref(status);
    return code;
}

const struct command cmd_cluster_balance = {
    .name = "cluster balance",
    .summary = "say whether shards are still moving, or wait for the end",
    .arguments = "[DIR]",
    .arguments_max = 1,
    .options = (const struct argp_option[]){{"wait", KEY_WAIT, NULL, 0, "wait until nothing is left to move", 0},
                                            TIMEOUT_OPTION,
                                            {0}},
    .parse = parse,
    .doc = "A cluster with shards moves them by itself when nodes come and go. This command only watches.\v"
           "Exit code 1: shards are still moving.\n"
           "--json: one object: balanced, unsettled_shards.",
    .run = run_balance,
};

/* ---- drain ---- */

static int run_drain(struct cli *cli, int argc, char **argv)
{
    struct arguments arguments = {.waits = true};
    uint64_t node = 0;
    cli_parse(cli, argc, argv, &arguments);
    int code = parse_number(cli, "node id", &node);
    if (code == CLI_OK)
        code = cluster_ask(cli, arguments.cancels ? CLUSTER_REFILL_REQUEST : CLUSTER_DRAIN_REQUEST, cli->arguments[0],
                           NULL);
    if (code == CLI_OK && arguments.waits && !arguments.cancels)
        code = shard_wait(cli, &(struct shard_wait){GOAL_EMPTIED, node, .timeout_ms = arguments.timeout_ms});
    const char *outcome = arguments.waits ? "is empty" : "is draining";
    if (code == CLI_OK && !cli->json)
        out_printf(&std_out, "node %" PRIu64 " %s\n", node, arguments.cancels ? "takes shards again" : outcome);
    return code;
}

const struct command cmd_cluster_drain = {
    .name = "cluster drain",
    .summary = "move all shards off a node",
    .arguments = "[DIR] ID",
    .arguments_min = 1,
    .arguments_max = 2,
    .options = (const struct argp_option[]){{"no-wait", KEY_NO_WAIT, NULL, 0, "return at once", 0},
                                            {"cancel", KEY_CANCEL, NULL, 0, "let the node take shards again", 0},
                                            TIMEOUT_OPTION,
                                            {0}},
    .parse = parse,
    .doc =
        "Moves every shard of the node ID to other nodes, and waits for the end. Each copy is deleted only after its "
        "successor is complete. The node stays a member and still serves every topic. The drain goes on if the "
        "command is interrupted.",
    .run = run_drain,
};

/* ---- abandon ---- */

static int run_abandon(struct cli *cli, int argc, char **argv)
{
    struct arguments arguments = {0};
    uint64_t shard = 0;
    cli_parse(cli, argc, argv, &arguments);
    int code = parse_number(cli, "shard", &shard);
    if (code == CLI_OK)
        code = cluster_ask(cli, CLUSTER_ABANDON_REQUEST, cli->arguments[0], NULL);
    if (code == CLI_OK)
        code = shard_wait(cli, &(struct shard_wait){GOAL_FOUNDED, .timeout_ms = arguments.timeout_ms, .shard = shard});
    if (code == CLI_OK && !cli->json)
        out_printf(&std_out, "shard %" PRIu64 " has begun again empty; its names can be created again\n", shard);
    return code;
}

const struct command cmd_cluster_abandon = {
    .name = "cluster abandon",
    .summary = "give up the topics of a shard that has no copy left",
    .arguments = "[DIR] SHARD",
    .arguments_min = 1,
    .arguments_max = 2,
    .options = (const struct argp_option[]){TIMEOUT_OPTION, {0}},
    .parse = parse,
    .doc = "Lets a shard whose copies are all lost begin again empty. Its topics are gone, and their names can be "
           "created again. The command refuses while a node has a copy, or may have one.\v"
           "This cannot be undone. If you have a backup, use `walrus cluster restore` instead.",
    .run = run_abandon,
};
