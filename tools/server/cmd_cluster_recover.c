/* walrus cluster recover. */
#include "tools/cli/output.h"
#include "tools/server/cluster_ask.h"
#include "tools/server/commands.h"

static size_t count_of(const json_t *plan, const char *name)
{
    return json_array_size(json_object_get(plan, name));
}

static void print_ids(const json_t *ids)
{
    for (size_t i = 0; i < json_array_size(ids); i++)
        out_printf(&std_out, "%s%lld", i > 0 ? ", " : "", json_integer_value(json_array_get(ids, i)));
}

static void print_groups(const json_t *plan)
{
    const json_t *groups = json_object_get(plan, "groups");
    if (json_array_size(groups) > 0)
        out_printf(&std_out, "\n%-10s %6s %10s %9s  %s\n", "RAFT GROUP", "WINNER", "LAST INDEX", "LAST TERM", "NODES");
    for (size_t i = 0; i < json_array_size(groups); i++) {
        const json_t *group = json_array_get(groups, i);
        if (!flag_of(plan, "sharded"))
            out_printf(&std_out, "%-10s", "cluster");
        else if (number_of(group, "shard") == 0)
            out_printf(&std_out, "%-10s", "directory");
        else
            out_printf(&std_out, "shard %-4lld", number_of(group, "shard"));
        out_printf(&std_out, " %6lld %10lld %9lld  ", number_of(group, "winner"), number_of(group, "last_index"),
                   number_of(group, "last_term"));
        print_ids(json_object_get(group, "nodes"));
        out_printf(&std_out, "\n");
    }
}

static void print_list(const json_t *plan, const char *name, const char *heading)
{
    out_printf(&std_out, "%s: %s", heading, count_of(plan, name) == 0 ? "none" : "");
    print_ids(json_object_get(plan, name));
    out_printf(&std_out, "\n");
}

static void print_plan(const json_t *plan)
{
    print_list(plan, "given_up", "Nodes to give up");
    if (flag_of(plan, "sharded"))
        print_list(plan, "lost_shards", "Shards without a copy");
    print_groups(plan);
    if (flag_of(plan, "may_be_incomplete"))
        out_printf(&std_out, "\nThis plan may lack shards, also ones without a copy. Until the directory works,\n"
                             "this node's layout may be old, and some copies may stay closed.\n"
                             "The recovery includes those shards too.\n");
    out_printf(&std_out, "\nWrites that only the lost nodes have will be gone.\n");
}

static void print_outcome(const json_t *plan, bool was_needed)
{
    if (was_needed)
        out_printf(&std_out, "The cluster is recovered. Add nodes with empty data directories to replace lost ones.\n");
    else
        out_printf(&std_out, "Nothing needs a recovery. 'walrus cluster remove' removes a single lost node.\n");
    if (count_of(plan, "lost_shards") == 0)
        return;
    print_list(plan, "lost_shards", "Shards without a copy");
    out_printf(&std_out, "Restore each with 'walrus cluster restore', or give it up with 'walrus cluster abandon'.\n");
}

/* The node may give up only the nodes that the plan has shown. Afterwards the plan lists the shards that are missing.
 */
static int carry_out(struct cli *cli, json_t *plan)
{
    const json_t *given_up = json_object_get(plan, "given_up");
    struct buffer ids = {0};
    json_t *rest = NULL;
    buffer_printf(&ids, " ");
    for (size_t i = 0; i < json_array_size(given_up); i++)
        buffer_printf(&ids, "%lld ", json_integer_value(json_array_get(given_up, i)));
    int status = ids.failed ? cli_error(cli, CLI_UNAVAILABLE, "out of memory")
                            : cluster_ask(cli, CLUSTER_RECOVER_REQUEST, ids.chars, &rest);
    if (status == CLI_OK)
        (void)json_object_set(plan, "lost_shards", json_object_get(rest, "lost_shards"));
    json_decref(rest);
    buffer_free(&ids);
    return status;
}

static error_t parse_recover(int key, char *text, struct argp_state *state)
{
    (void)text;
    if (key != CLI_KEY_PRIVATE)
        return ARGP_ERR_UNKNOWN;
    *(bool *)state->input = true;
    return 0;
}

static int run_recover(struct cli *cli, int argc, char **argv)
{
    json_t *plan = NULL;
    bool agrees = false;
    cli_parse(cli, argc, argv, &agrees);
    if (cli->argument_count > 0)
        cli->data_dir = cli->arguments[0];
    int status = cluster_ask(cli, CLUSTER_PLAN_REQUEST, "", &plan);
    bool is_needed = flag_of(plan, "needed");
    if (is_needed && !cli->json) {
        print_plan(plan);
        out_flush(&std_out);
    }
    if (is_needed && agrees)
        status = carry_out(cli, plan);
    if (status == CLI_OK && cli->json) {
        (void)json_object_set_new(plan, "recovered", json_boolean(is_needed && agrees));
        out_json(&std_out, json_incref(plan));
    } else if (status == CLI_OK && is_needed && !agrees) {
        out_printf(&std_out, "Start every node that can still run. Make sure that the others are stopped.\n"
                             "Then run this command again with --yes.\n");
    } else if (status == CLI_OK) {
        print_outcome(plan, is_needed);
    }
    json_decref(plan);
    return status;
}

const struct command cmd_cluster_recover = {
    .name = "cluster recover",
    .summary = "go on with the survivors after a majority is lost for good",
    .arguments = "[DIR]",
    .arguments_max = 1,
    .options = (const struct argp_option[]){{"yes", CLI_KEY_PRIVATE, NULL, 0, "carry the plan out", 0}, {0}},
    .parse = parse_recover,
    .doc =
        "Asks all nodes, and shows a plan: the nodes that it gives up, the copy of each Raft group that wins, and "
        "the shards that have no copy. It changes nothing without --yes. Run it on any survivor, while all survivors "
        "are running. They need no restart.\v"
        "Every node that does not answer is given up. Writes that only those nodes have are gone, and the nodes can "
        "join again only with empty data directories. After an interruption, run the command again, on any "
        "survivor.\n\n"
        "DIR is a node's data directory, as with -D.\n"
        "--json: one object: needed, recovered, sharded, given_up, groups, lost_shards, may_be_incomplete.",
    .run = run_recover,
};
