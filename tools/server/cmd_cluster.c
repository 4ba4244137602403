/* walrus cluster status, remove, transfer, move, upgrade and key. */
#include <stdio.h>
#include <string.h>

#include "tools/cli/output.h"
#include "tools/server/cluster_ask.h"
#include "tools/server/cluster_shard_text.h"
#include "tools/server/commands.h"
#include "tools/server/key_files.h"
#include "tools/server/shard_wait.h"

/* ---- status ---- */

static void print_node(const json_t *node)
{
    long long total = number_of(node, "catch_up_total_bytes");
    const char *health = json_string_value(json_object_get(node, "health"));
    out_printf(&std_out, "%-6lld %-24s ", number_of(node, "id"), text_of(node, "address"));
    if (!node_answers(node)) {
        out_printf(&std_out, "%s\n", text_of(node, "role"));
        return;
    }
    out_printf(&std_out, "%-11s %10lld %8lld", text_of(node, "role"), number_of(node, "applied_index"),
               number_of(node, "lag"));
    if (health != NULL)
        out_printf(&std_out, " %10lld %9lld  %s", number_of(node, "last_index"), number_of(node, "last_term"),
                   text_of(node, "client_address"));
    if (health != NULL && strcmp(health, "ok") != 0)
        out_printf(&std_out, "  %s", health);
    if (json_is_false(json_object_get(node, "votes")))
        out_printf(&std_out, "  no vote");
    if (total > 0)
        out_printf(&std_out, "  catching up: %lld%%", number_of(node, "catch_up_bytes") * 100 / total);
    out_printf(&std_out, "%s\n", json_is_true(json_object_get(node, "stale")) ? "  stale" : "");
}

static void print_advice(const json_t *status)
{
    advise_on_level(status);
    if (number_of(status, "leader") == 0)
        out_printf(&std_out, "\nThe cluster has no leader. Start every node that can still run.\n"
                             "If a majority is lost for good or has lost its files, run 'walrus cluster recover'.\n");
}

static void print_status(const json_t *status)
{
    const json_t *nodes = json_object_get(status, "nodes");
    const json_t *topics = json_object_get(status, "topics");
    out_printf(&std_out, "cluster %s, term %lld, ", text_of(status, "cluster"), number_of(status, "term"));
    if (number_of(status, "leader") != 0)
        out_printf(&std_out, "led by node %lld\n\n", number_of(status, "leader"));
    else
        out_printf(&std_out, "no leader\n\n");
    out_printf(&std_out, "%-6s %-24s %-11s %10s %8s %10s %9s  %s\n", "NODE", "ADDRESS", "ROLE", "APPLIED", "LAG",
               "LAST INDEX", "LAST TERM", "CLIENTS");
    for (size_t i = 0; i < json_array_size(nodes); i++)
        print_node(json_array_get(nodes, i));
    if (json_array_size(topics) > 0)
        out_printf(&std_out, "\n%15s  %12s  %s\n", "SEALED SEGMENTS", "OPEN ENTRIES", "TOPIC");
    for (size_t i = 0; i < json_array_size(topics); i++) {
        const json_t *topic = json_array_get(topics, i);
        out_printf(&std_out, "%15lld  %12lld  %s\n", number_of(topic, "sealed_segments"),
                   number_of(topic, "open_entries"), text_of(topic, "topic"));
    }
    print_advice(status);
}

enum { KEY_WAIT = CLI_KEY_PRIVATE, KEY_TIMEOUT };

struct status_arguments {
    bool waits;
    uint64_t timeout_ms;
};

static error_t parse_status(int key, char *text, struct argp_state *state)
{
    struct status_arguments *arguments = state->input;
    if (key == KEY_WAIT)
        arguments->waits = true;
    else if (key == KEY_TIMEOUT)
        arguments->timeout_ms =
            cli_duration_option(state, "--timeout", text, 1000000, UINT64_MAX, "a duration such as 30s or 5m") /
            1000000;
    else if (key == ARGP_KEY_END && arguments->timeout_ms != 0 && !arguments->waits)
        argp_error(state, "--timeout needs --wait");
    else
        return ARGP_ERR_UNKNOWN;
    return 0;
}

static int run_status(struct cli *cli, int argc, char **argv)
{
    struct status_arguments arguments = {0};
    json_t *status = NULL;
    int code = CLI_OK;
    cli_parse(cli, argc, argv, &arguments);
    if (cli->argument_count > 0)
        cli->data_dir = cli->arguments[0];
    if (arguments.waits)
        code = shard_wait(cli, &(struct shard_wait){GOAL_REDUNDANT, .timeout_ms = arguments.timeout_ms});
    if (code == CLI_OK)
        code = cluster_ask(cli, CLUSTER_STATUS_REQUEST, "", &status);
    if (code != CLI_OK)
        return code;
    if (cli->json)
        out_json(&std_out, json_incref(status));
    else if (json_object_get(status, "shards") != NULL)
        print_sharded_status(status);
    else
        print_status(status);
    json_decref(status);
    return CLI_OK;
}

const struct command cmd_cluster_status = {
    .name = "cluster status",
    .summary = "show the nodes of a cluster, their roles and lag, and the topic segments",
    .arguments = "[DIR]",
    .arguments_max = 1,
    .options =
        (const struct argp_option[]){
            {"wait", KEY_WAIT, NULL, 0, "first wait until the cluster can survive the loss of any one node", 0},
            {"timeout", KEY_TIMEOUT, "TIME", 0, "stop waiting after this time, with exit code 124", 0},
            {0}},
    .parse = parse_status,
    .doc = "Asks the node that runs in the data directory about its cluster. LAG counts the committed Raft entries "
           "that a node has not applied yet. LAST INDEX and LAST TERM describe the end of its Raft log. A node is "
           "stale while it cannot reach a majority. A topic is "
           "divided into segments with a fixed number of entries. SEALED SEGMENTS counts the full ones, and OPEN "
           "ENTRIES the entries in the last, consumed or not.\v"
           "A cluster with shards shows each node's zone, shards, bytes, free space and duty, and each shard's health, "
           "sound copies, leader and moves. It ends with advice if something needs attention.\n\n"
           "Without --wait, the exit code is 0 whenever the node answers, also if the cluster has no leader. --wait "
           "needs at least three nodes, and three copies of each shard.\n\n"
           "DIR is a node's data directory, as with -D, or the directory of `walrus cluster up`.\n"
           "--json: one object: cluster, node, leader, term, level, segment_entries, nodes, topics, recover_node. With "
           "shards also: directory, copies, converting, balanced, shards.",
    .run = run_status,
};

/* ---- changes ---- */

static int change(struct cli *cli, int argc, char **argv, const char *request, const char *outcome)
{
    char argument[2 * ADDRESS_MAX];
    cli_parse(cli, argc, argv, NULL);
    int status = cluster_take_directory(cli, cli->command->arguments_min);
    if (status != CLI_OK)
        return status;
    bool has_address = cli->argument_count > 1;
    (void)snprintf(argument, sizeof argument, "%s%s%s", cli->arguments[0], has_address ? " " : "",
                   has_address ? cli->arguments[1] : "");
    status = cluster_ask(cli, request, argument, NULL);
    if (status == CLI_OK && !cli->json)
        out_printf(&std_out, "node %s %s\n", cli->arguments[0], outcome);
    return status;
}

static bool asks_node_with_shards(const struct cli *cli, uint64_t node)
{
    json_t *status = NULL;
    bool is_asked = cluster_try(cli, CLUSTER_STATUS_REQUEST, CLUSTER_NODES_ONLY, &status) &&
                    json_object_get(status, "shards") != NULL && (uint64_t)number_of(status, "node") == node;
    json_decref(status);
    return is_asked;
}

static error_t parse_remove(int key, char *text, struct argp_state *state)
{
    (void)text;
    if (key != CLI_KEY_PRIVATE)
        return ARGP_ERR_UNKNOWN;
    *(bool *)state->input = true;
    return 0;
}

/*
 * The node that is asked cannot report its own removal. So it is drained first, while a failure can still be seen. Once
 * it is empty and the removal is accepted, the cluster completes the removal whatever becomes of the node.
 */
static int run_remove(struct cli *cli, int argc, char **argv)
{
    struct shard_wait removal = {GOAL_REMOVED};
    json_t *answer = NULL;
    bool forces = false;
    char text[64];
    cli_parse(cli, argc, argv, &forces);
    int status = cluster_take_directory(cli, 1);
    if (status != CLI_OK)
        return status;
    const char *id = cli->arguments[0];
    (void)snprintf(text, sizeof text, "%.40s%s", id, forces ? CLUSTER_BY_FORCE : "");
    removal.ends_with_node = cli_parse_u64(id, &removal.node) && asks_node_with_shards(cli, removal.node);
    if (removal.ends_with_node && cluster_try(cli, CLUSTER_DRAIN_REQUEST, id, NULL))
        status = shard_wait(cli, &(struct shard_wait){GOAL_EMPTIED, .node = removal.node});
    if (status == CLI_OK)
        status = cluster_ask(cli, CLUSTER_REMOVE_REQUEST, text, &answer);
    if (status == CLI_OK && flag_of(answer, "draining"))
        status = shard_wait(cli, &removal);
    const json_t *costs = json_object_get(answer, "costs");
    for (size_t i = 0; json_is_string(json_array_get(costs, i)); i++)
        cli_note(cli, "%s", json_string_value(json_array_get(costs, i)));
    json_decref(answer);
    if (status != CLI_OK || cli->json)
        return status;
    if (std_out.is_terminal)
        out_printf(&std_out, "node %s was removed; if it still runs, it exits, and its data is no longer needed\n", id);
    else /* scripts may rely on these words */
        out_printf(&std_out, "node %s was removed; delete its data directory once it has exited\n", id);
    return CLI_OK;
}

const struct command cmd_cluster_remove = {
    .name = "cluster remove",
    .summary = "remove a node from a cluster",
    .arguments = "[DIR] ID",
    .arguments_min = 1,
    .arguments_max = 2,
    .options =
        (const struct argp_option[]){
            {"force", CLI_KEY_PRIVATE, NULL, 0, "remove the node even if shards lose copies that they need", 0}, {0}},
    .parse = parse_remove,
    .doc =
        "Removes the node ID, running or not, from the cluster of the node in the data directory. The entries that "
        "its consumers hold are given back, and a running node exits. In a cluster with shards, a running node is "
        "drained first, and is refused if the other nodes are too few for the copies. One that is down is refused "
        "while a shard has no majority without it. A shard whose last node is removed by force waits for its backup, "
        "or for `walrus cluster abandon`. To add the node again, start it with an empty directory and --join.",
    .run = run_remove,
};

static int run_transfer(struct cli *cli, int argc, char **argv)
{
    return change(cli, argc, argv, CLUSTER_TRANSFER_REQUEST, "is the leader");
}

const struct command cmd_cluster_transfer = {
    .name = "cluster transfer",
    .summary = "make another node the leader",
    .arguments = "[DIR] ID",
    .arguments_min = 1,
    .arguments_max = 2,
    .doc = "Makes the node ID the leader of the cluster of the node in the data directory. Writes pause for a moment. "
           "The leadership moves on when the next topic segment is sealed. In a cluster with shards, the node then "
           "leads the directory and every shard that it has.",
    .run = run_transfer,
};

static int run_move(struct cli *cli, int argc, char **argv)
{
    return change(cli, argc, argv, CLUSTER_MOVE_REQUEST, "has a new address; restart it there");
}

const struct command cmd_cluster_move = {
    .name = "cluster move",
    .summary = "change the address of a node",
    .arguments = "[DIR] ID HOST:PORT",
    .arguments_min = 2,
    .arguments_max = 3,
    .doc = "Stores HOST:PORT as the Raft address of the node ID. Then restart that node, with its data directory, at "
           "the new address. The other nodes must form a majority without it.",
    .run = run_move,
};

static int run_upgrade(struct cli *cli, int argc, char **argv)
{
    json_t *levels = NULL;
    cli_parse(cli, argc, argv, NULL);
    if (cli->argument_count > 0)
        cli->data_dir = cli->arguments[0];
    int status = cluster_ask(cli, CLUSTER_UPGRADE_REQUEST, "", &levels);
    if (status == CLI_OK && cli->json)
        out_json(&std_out, json_incref(levels));
    else if (status == CLI_OK)
        out_printf(&std_out, "the cluster is %s at level %lld\n",
                   number_of(levels, "previous_level") < number_of(levels, "level") ? "now" : "already",
                   number_of(levels, "level"));
    if (status == CLI_OK && !cli->json && number_of(levels, "previous_level") < number_of(levels, "level"))
        cli_note(cli, "versions that lack level %lld can no longer run a node of this cluster",
                 number_of(levels, "level"));
    const json_t *behind = json_object_get(levels, "shards_behind");
    for (size_t i = 0; !cli->json && i < json_array_size(behind); i++)
        out_printf(&std_out, "shard %lld is not there yet, and follows by itself when it has a majority\n",
                   (long long)json_integer_value(json_array_get(behind, i)));
    json_decref(levels);
    return status;
}

const struct command cmd_cluster_upgrade = {
    .name = "cluster upgrade",
    .summary = "turn on the features that all nodes support",
    .arguments = "[DIR]",
    .arguments_max = 1,
    .doc = "Raises the feature level of the cluster to the newest that all nodes support. Run it after every node "
           "was restarted with the new version. It fails while a node supports no higher level or does not answer. "
           "Shards follow by themselves, and the command waits for those that have a leader. The level cannot "
           "be lowered, so older versions cannot run in the cluster afterwards.\v"
           "--json: one object: previous_level, level. With shards also shards_behind.",
    .run = run_upgrade,
};

/* ---- key ---- */

static int run_key(struct cli *cli, int argc, char **argv)
{
    cli_parse(cli, argc, argv, NULL);
    return key_file_create(cli, cli->arguments[0]);
}

const struct command cmd_cluster_key = {
    .name = "cluster key",
    .summary = "create a cluster key",
    .arguments = "FILE",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc =
        "Writes a new random key to FILE, which must not exist, with mode 0600. Copy the file to every node and pass "
        "it as --cluster-key. Anyone who has the key can read and change every topic.",
    .run = run_key,
};
