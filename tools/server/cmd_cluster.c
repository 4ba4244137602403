/* walrus cluster status, remove, transfer and key. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "service/cluster/cluster_config.h"
#include "service/control/remote.h"
#include "tools/cli/output.h"
#include "tools/server/commands.h"

#define KEY_BYTES 32

/* Sends a request to the node that runs in the data directory. */
static int ask_node(const struct cli *cli, const char *request, const char *argument, struct service_reply *reply)
{
    const struct walrus_slice text = {argument, strlen(argument)};
    struct walrus_options options;
    struct walrus_error error;
    struct service *node = NULL;
    int status = cli_options(cli, &options);
    if (status != CLI_OK)
        return status;
    enum walrus_code code = service_open_served(&options, &node, &error);
    if (code == WALRUS_E_NOT_FOUND)
        return cli_error(cli, CLI_UNAVAILABLE, "no node is running in '%s'; give the data directory of one with -D",
                         options.data_dir);
    if (code == WALRUS_OK)
        code = service_request(node, request, &text, reply, &error);
    (void)service_close(node, NULL);
    if (code == WALRUS_E_VERSION)
        return cli_error(cli, CLI_UNAVAILABLE, "the daemon in '%s' is not a cluster node; see 'walrus serve --help'",
                         options.data_dir);
    return code == WALRUS_OK ? CLI_OK : cli_error(cli, cli_exit_code(code), "%s", error.message);
}

/* ---- status ---- */

static long long number_of(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

static const char *text_of(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "-";
}

static void print_node(const json_t *node)
{
    long long total = number_of(node, "catch_up_total_bytes");
    out_printf(&std_out, "%-6lld %-24s ", number_of(node, "id"), text_of(node, "address"));
    if (json_object_get(node, "lag") == NULL) {
        out_printf(&std_out, "%s\n", text_of(node, "role"));
        return;
    }
    out_printf(&std_out, "%-11s %10lld %8lld", text_of(node, "role"), number_of(node, "applied_index"),
               number_of(node, "lag"));
    if (total > 0)
        out_printf(&std_out, "  catching up: %lld%%", number_of(node, "catch_up_bytes") * 100 / total);
    out_printf(&std_out, "%s\n", json_is_true(json_object_get(node, "stale")) ? "  stale" : "");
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
    out_printf(&std_out, "%-6s %-24s %-11s %10s %8s\n", "NODE", "ADDRESS", "ROLE", "APPLIED", "LAG");
    for (size_t i = 0; i < json_array_size(nodes); i++)
        print_node(json_array_get(nodes, i));
    if (json_array_size(topics) > 0)
        out_printf(&std_out, "\n%15s  %12s  %s\n", "SEALED SEGMENTS", "OPEN ENTRIES", "TOPIC");
    for (size_t i = 0; i < json_array_size(topics); i++) {
        const json_t *topic = json_array_get(topics, i);
        out_printf(&std_out, "%15lld  %12lld  %s\n", number_of(topic, "sealed_segments"),
                   number_of(topic, "open_entries"), text_of(topic, "topic"));
    }
}

static int run_status(struct cli *cli, int argc, char **argv)
{
    struct service_reply reply = {0};
    cli_parse(cli, argc, argv, NULL);
    int code = ask_node(cli, CLUSTER_STATUS_REQUEST, "", &reply);
    json_t *status = code == CLI_OK ? json_loadb(reply.data, reply.length, 0, NULL) : NULL;
    free(reply.data);
    if (status == NULL)
        return code != CLI_OK ? code : cli_error(cli, CLI_DATA, "the node's reply is not valid JSON");
    if (cli->json)
        out_json(&std_out, json_incref(status));
    else
        print_status(status);
    json_decref(status);
    return CLI_OK;
}

const struct command cmd_cluster_status = {
    .name = "cluster status",
    .summary = "show the nodes of a cluster, their roles and lag, and the topic segments",
    .doc = "Asks the node that runs in the data directory about its cluster. LAG counts the committed Raft entries "
           "that a node has not applied yet. A node is stale while it cannot reach a majority. A topic is "
           "divided into segments with a fixed number of entries. SEALED SEGMENTS counts the full ones, and OPEN "
           "ENTRIES the entries in the last, consumed or not.\v"
           "For a cluster from `walrus cluster up DIR`, use -D DIR/data1.\n"
           "--json: one object: cluster, node, leader, term, segment_entries, nodes, topics.",
    .run = run_status,
};

/* ---- changes ---- */

static int change(struct cli *cli, int argc, char **argv, const char *request, const char *outcome)
{
    struct service_reply reply = {0};
    cli_parse(cli, argc, argv, NULL);
    int status = ask_node(cli, request, cli->arguments[0], &reply);
    free(reply.data);
    if (status == CLI_OK && !cli->json)
        out_printf(&std_out, "node %s %s\n", cli->arguments[0], outcome);
    return status;
}

static int run_remove(struct cli *cli, int argc, char **argv)
{
    return change(cli, argc, argv, CLUSTER_REMOVE_REQUEST, "was removed; stop it and delete its data directory");
}

const struct command cmd_cluster_remove = {
    .name = "cluster remove",
    .summary = "remove a node from a cluster",
    .arguments = "ID",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc = "Removes the node ID, running or not, from the cluster of the node in the data directory. The entries that "
           "its consumers hold are given back. To add the node again, start it with an empty directory and --join.",
    .run = run_remove,
};

static int run_transfer(struct cli *cli, int argc, char **argv)
{
    return change(cli, argc, argv, CLUSTER_TRANSFER_REQUEST, "is the leader");
}

const struct command cmd_cluster_transfer = {
    .name = "cluster transfer",
    .summary = "make another node the leader",
    .arguments = "ID",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc = "Makes the node ID the leader of the cluster of the node in the data directory. Writes pause for a moment. "
           "The leadership moves on when the next topic segment is sealed.",
    .run = run_transfer,
};

/* ---- key ---- */

static int run_key(struct cli *cli, int argc, char **argv)
{
    unsigned char secret[KEY_BYTES];
    char text[2 * KEY_BYTES + 2];
    cli_parse(cli, argc, argv, NULL);
    const char *path = cli->arguments[0];
    if (getrandom(secret, sizeof secret, 0) != sizeof secret)
        return cli_error(cli, CLI_UNAVAILABLE, "cannot get random bytes: %s", strerror(errno));
    for (size_t i = 0; i < KEY_BYTES; i++)
        (void)snprintf(text + 2 * i, 4, "%02x\n", secret[i]);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool written = fd >= 0 && write(fd, text, strlen(text)) == (ssize_t)strlen(text) && fsync(fd) == 0;
    int status = written ? CLI_OK : cli_error(cli, CLI_IO, "cannot create '%s': %s", path, strerror(errno));
    if (fd >= 0)
        close(fd);
    if (fd >= 0 && !written)
        unlink(path);
    return status;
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
