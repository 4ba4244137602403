/* walrus cluster verify: every node scrubs its files, and then the nodes compare their digests. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/cli/output.h"
#include "tools/cli/progress.h"
#include "tools/server/cluster_ask.h"
#include "tools/server/commands.h"

#define LOOK_INTERVAL_US 100000
#define PATIENCE_MS 20000 /* for a repair that makes no progress */
#define NO_SHARDS (-1)

struct verification {
    const struct cli *cli;
    long long shard;  /* NO_SHARDS, or else 0 for the directory */
    char subject[32]; /* the argument of the requests */
    json_t *before;   /* the status at the start */
    json_t *goals;    /* the count of scrubs that each node must reach, by its id */
    json_t *status;
};

static const json_t *nodes_of(const json_t *status)
{
    return json_object_get(status, "nodes");
}

static int ask_status(const struct verification *run, json_t **status)
{
    return cluster_ask(run->cli, CLUSTER_STATUS_REQUEST, run->shard == NO_SHARDS ? CLUSTER_NODES_ONLY : run->subject,
                       status);
}

static int look(struct verification *run)
{
    json_decref(run->status);
    run->status = NULL;
    (void)usleep(LOOK_INTERVAL_US);
    return ask_status(run, &run->status);
}

static long long total_of(const struct verification *run, const char *name)
{
    long long total = 0;
    for (size_t i = 0; i < json_array_size(nodes_of(run->status)); i++)
        total += number_of(json_array_get(nodes_of(run->status), i), name);
    return total;
}

/* 0 if the node began no scrub. */
static long long goal_of(const struct verification *run, const json_t *node)
{
    char id[24];
    (void)snprintf(id, sizeof id, "%lld", number_of(node, "id"));
    return number_of(run->goals, id);
}

static bool is_scrubbed(const struct verification *run, const json_t *node)
{
    return goal_of(run, node) != 0 && number_of(node, "scrubs") >= goal_of(run, node);
}

static bool is_well(const json_t *node)
{
    return strcmp(text_of(node, "health"), "ok") == 0 && json_is_true(json_object_get(node, "votes"));
}

/* The digest that more than half of the members report, or NULL. */
static const json_t *agreed_digest(const struct verification *run)
{
    const json_t *nodes = nodes_of(run->status);
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *digest = json_object_get(json_array_get(nodes, i), "digest");
        size_t count = 0;
        for (size_t k = 0; k < json_array_size(nodes); k++)
            count += json_equal(digest, json_object_get(json_array_get(nodes, k), "digest")) ? 1 : 0;
        if (json_is_string(digest) && 2 * count > json_array_size(nodes))
            return digest;
    }
    return NULL;
}

/* NULL if the node is sound. */
static const char *problem_of(const struct verification *run, const json_t *node)
{
    if (!node_answers(node))
        return "unreachable";
    if (goal_of(run, node) == 0)
        return "not checked";
    if (!is_well(node))
        return strcmp(text_of(node, "health"), "ok") != 0 ? text_of(node, "health") : "catching up";
    if (!is_scrubbed(run, node))
        return "unfinished";
    if (!json_equal(agreed_digest(run), json_object_get(node, "digest")))
        return "differs";
    return NULL;
}

static bool is_pending(const struct verification *run, bool only_scrubs)
{
    for (size_t i = 0; i < json_array_size(nodes_of(run->status)); i++) {
        const json_t *node = json_array_get(nodes_of(run->status), i);
        if (node_answers(node) && goal_of(run, node) != 0 &&
            (only_scrubs ? !is_scrubbed(run, node) : problem_of(run, node) != NULL))
            return true;
    }
    return false;
}

/* A node finds a wrong digest and heals by itself. The next digest then shows that it agrees. */
static int await_nodes(struct verification *run)
{
    struct progress progress;
    long long done = -1;
    uint64_t deadline_ms = 0;
    int code = look(run);
    progress_begin(&progress,
                   run->shard == NO_SHARDS ? "verify"
                   : run->shard == 0       ? "directory"
                                           : run->subject,
                   true, 0);
    for (bool is_first = true; code == CLI_OK && (is_first || is_pending(run, false));) {
        long long now = total_of(run, "scrub_bytes") + total_of(run, "catch_up_bytes");
        if (now != done)
            deadline_ms = monotonic_ms() + PATIENCE_MS;
        if (monotonic_ms() > deadline_ms)
            break;
        done = now;
        progress.total = (uint64_t)(total_of(run, "scrub_total_bytes") + total_of(run, "catch_up_total_bytes"));
        progress_update(&progress, (uint64_t)done);
        if (!is_pending(run, true)) {
            is_first = false;
            progress_hide(&progress);
            code = cluster_ask(run->cli, CLUSTER_DIGEST_REQUEST, run->subject, NULL);
        }
        if (code == CLI_OK)
            code = look(run);
    }
    progress_end(&progress);
    return code;
}

static long long new_repairs(const struct verification *run, const json_t *node)
{
    long long count = number_of(node, "repairs");
    for (size_t i = 0; i < json_array_size(nodes_of(run->before)); i++) {
        const json_t *earlier = json_array_get(nodes_of(run->before), i);
        if (number_of(earlier, "id") == number_of(node, "id") && number_of(earlier, "repairs") <= count)
            return count - number_of(earlier, "repairs");
    }
    return count;
}

/* Damage weighs more than a node that could not be checked. */
static int worse_of(int code, int other)
{
    return code == CLI_OK || other == CLI_DATA ? other : code;
}

static void print_result(const struct verification *run, const json_t *node, const char *result, bool is_first)
{
    if (run->cli->json) {
        json_t *line = json_pack("{s:I, s:s, s:I}", "node", (json_int_t)number_of(node, "id"), "result", result,
                                 "repairs", (json_int_t)new_repairs(run, node));
        if (run->shard != NO_SHARDS)
            (void)json_object_set_new(line, "shard", json_integer(run->shard));
        out_json(&std_out, line);
    } else if (run->shard == NO_SHARDS) {
        out_printf(&std_out, "node %lld: %s\n", number_of(node, "id"), result);
    } else {
        out_printf(&std_out, "%s node %lld %s", is_first ? "" : ",", number_of(node, "id"), result);
    }
}

static int report(const struct verification *run)
{
    size_t count = json_array_size(nodes_of(run->status));
    bool is_one_line = !run->cli->json && run->shard != NO_SHARDS;
    int code = count > 0 ? CLI_OK : CLI_UNAVAILABLE;
    if (is_one_line)
        out_printf(&std_out, "%s:%s", run->shard == 0 ? "directory" : run->subject, count > 0 ? "" : " no node has it");
    for (size_t i = 0; i < count; i++) {
        const json_t *node = json_array_get(nodes_of(run->status), i);
        const char *problem = problem_of(run, node);
        if (problem != NULL)
            code = worse_of(code, node_answers(node) && goal_of(run, node) != 0 ? CLI_DATA : CLI_UNAVAILABLE);
        print_result(run, node, problem != NULL ? problem : new_repairs(run, node) > 0 ? "repaired" : "sound", i == 0);
    }
    if (is_one_line)
        out_printf(&std_out, "\n");
    (void)out_flush(&std_out);
    return code;
}

static int check(struct verification *run)
{
    int code = ask_status(run, &run->before);
    if (code == CLI_OK)
        code = cluster_ask(run->cli, CLUSTER_SCRUB_REQUEST, run->subject, &run->goals);
    return code == CLI_OK ? await_nodes(run) : code;
}

static void release(struct verification *run)
{
    json_decref(run->status);
    json_decref(run->goals);
    json_decref(run->before);
    run->status = run->goals = run->before = NULL;
}

static int verify_whole(const struct cli *cli)
{
    struct verification run = {.cli = cli, .shard = NO_SHARDS};
    int code = check(&run);
    if (code == CLI_OK)
        code = report(&run);
    release(&run);
    return code;
}

/* A shard that cannot be checked is reported as `known` describes it, and does not stop the others. */
static int verify_shard(const struct cli *cli, long long shard, json_t *known)
{
    struct verification run = {.cli = cli, .shard = shard};
    (void)snprintf(run.subject, sizeof run.subject, CLUSTER_ONE_SHARD "%lld", shard);
    if (number_of(known, "leader") == 0 || check(&run) != CLI_OK) {
        release(&run);
        run.before = json_incref(known);
        run.status = json_incref(known);
    }
    int code = report(&run);
    release(&run);
    return code;
}

/* One shard after the other, so that no disk serves several scrubs at once. */
static int run_verify(struct cli *cli, int argc, char **argv)
{
    json_t *status = NULL;
    cli_parse(cli, argc, argv, NULL);
    if (cli->argument_count > 0)
        cli->data_dir = cli->arguments[0];
    int code = cluster_ask(cli, CLUSTER_STATUS_REQUEST, CLUSTER_NODES_ONLY, &status);
    const json_t *shards = json_object_get(status, "shards");
    if (code == CLI_OK)
        code = shards == NULL ? verify_whole(cli) : verify_shard(cli, 0, status);
    for (size_t i = 0; i < json_array_size(shards); i++) {
        json_t *shard = json_array_get(shards, i);
        code = worse_of(code, verify_shard(cli, number_of(shard, "id"), shard));
    }
    json_decref(status);
    return code;
}

const struct command cmd_cluster_verify = {
    .name = "cluster verify",
    .summary = "check every node's files, compare the nodes and wait for repairs",
    .arguments = "[DIR]",
    .arguments_max = 1,
    .doc = "Makes every node read all its entries and files at full speed, and then compares the digests of their "
           "state. A node that finds damage repairs itself from its peers, and the command waits for that. It prints "
           "one result for each node. In a cluster with shards, it checks the directory and then each shard.\v"
           "Exit code 65: a node is still damaged after 20 seconds without progress. Exit code 69: a node is "
           "unreachable or too old to be checked, or a shard has no leader.\n"
           "--json: one object for each node: node, result, repairs. With shards, one for each copy, also with shard "
           "(0 for "
           "the directory).",
    .run = run_verify,
};
