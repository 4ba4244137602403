/* walrus cluster up and down - nodes with their mounts on this machine, for trying out and testing. */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "build_features.h"
#include "network/cluster/replica/cluster_config.h"
#include "service/base/shell_word.h"
#include "service/core/operation.h"
#include "service/host/mount_table.h"
#include "service/base/buffer.h"
#include "service/base/clock.h"
#include "network/remote/router/directory_calls.h"
#include "tools/cli/child.h"
#include "tools/cli/output.h"
#include "tools/cli/unmount.h"
#include "tools/server/key_files.h"
#include "tools/server/local_nodes.h"
#include "tools/server/shard_wait.h"

#define LOOK_MS 50
#define TIMEOUT_DEFAULT_NS (UINT64_C(120) * 1000000000u)
#define SHOWN_LOG_BYTES 2048
#define OWN_ARGUMENTS (11 + LOCAL_NODES_MAX)
#define KEY_NAME "cluster.key"
#define CREDENTIAL_NAME "admin.credential"

enum { KEY_TIMEOUT = CLI_KEY_PRIVATE, KEY_NODES, KEY_SHARDS };

struct up {
    struct cli *cli;
    uint64_t timeout_ns;
    uint64_t deadline_ns;
    uint64_t node_count;  /* 0: as before */
    uint64_t shard_count; /* likewise */
    struct local_nodes local;
    pid_t started[LOCAL_NODES_MAX]; /* children of this command that have not exited */
    off_t log_start[LOCAL_NODES_MAX];
    char key_path[PATH_MAX + sizeof KEY_NAME]; /* empty if the cluster has no key, or one of the user's */
};

static uint64_t parse_count(struct argp_state *state, const char *option, const char *text, unsigned most)
{
    uint64_t count = 0;
    if (!cli_parse_u64(text, &count) || count == 0 || count > most) {
        argp_error(state, "invalid value '%s' for %s: expected 1 to %u", text, option, most);
    }
    return count;
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct up *up = state->input;
    const struct cli *cli = up->cli;
    if (key == KEY_TIMEOUT && !cli_parse_duration_ns(argument, &up->timeout_ns)) {
        argp_error(state, "invalid value '%s' for --timeout: expected a duration such as 30s or 5m", argument);
    }
    if (key == KEY_NODES) {
        up->node_count = parse_count(state, "--nodes", argument, LOCAL_NODES_MAX);
    }
    if (key == KEY_SHARDS) {
        up->shard_count = parse_count(state, "--shards", argument, SHARDS_MAX);
    }
    if (key == ARGP_KEY_END && cli->argument_count > 1 && cli->quoted_from > 1) {
        argp_error(state, "unexpected argument '%s'; options for `walrus serve` go after --", cli->arguments[1]);
    }
    return (key >= KEY_TIMEOUT && key <= KEY_SHARDS) || key == ARGP_KEY_END ? 0 : ARGP_ERR_UNKNOWN;
}

/* ---- starting ---- */

/* A cluster that was started without a key stays so, because its running nodes could not talk to one that has it. */
static int prepare_key(struct up *up, bool is_new)
{
    const struct credential admin = {"admin", RIGHT_ANY, CREDENTIAL_NO_ID, CREDENTIAL_NO_ID};
    char path[PATH_MAX + sizeof CREDENTIAL_NAME];
    struct buffer text = {0};
    int status = CLI_OK;
    for (unsigned i = 1; i < up->cli->argument_count; i++) {
        if (strstr(up->cli->arguments[i], "cluster-key") != NULL)
            return CLI_OK;
    }
    (void)snprintf(up->key_path, sizeof up->key_path, "%s/" KEY_NAME, up->local.directory);
    (void)snprintf(path, sizeof path, "%s/" CREDENTIAL_NAME, up->local.directory);
#ifdef WALRUS_CLUSTER /* without it the nodes say why they cannot start */
    if (is_new && access(up->key_path, F_OK) != 0)
        status = key_file_create(up->cli, up->key_path);
#else
    (void)is_new;
#endif
    if (access(up->key_path, F_OK) != 0) {
        up->key_path[0] = '\0';
    } else if (status == CLI_OK && access(path, F_OK) != 0) {
        status = credential_make(up->cli, &admin, up->key_path, &text);
        status = status == CLI_OK ? secret_file_create(up->cli, path, text.chars, text.length) : status;
    }
    buffer_free(&text);
    return status;
}

/* Nodes cannot share a port, so each adds its index to that of the option `metrics`. The caller frees the result. */
static char *with_own_metrics_port(const char *argument, unsigned index)
{
    const char *option = strstr(argument, "metrics=");
    const char *end = option != nullptr ? strchrnul(option, ',') : argument;
    const char *digits = end;
    char *own;

    while (digits > argument && isdigit((unsigned char)digits[-1]))
        digits--;
    if (digits == end || (digits[-1] != ':' && digits[-1] != '='))
        return strdup(argument);
    const unsigned long port = strtoul(digits, nullptr, 10) + index;
    return asprintf(&own, "%.*s%lu%s", (int)(digits - argument), argument, port, end) >= 0 ? own : nullptr;
}

/*
 * In a new cluster node 1 is the founder and the others join it. Later each node names all others, so that a node
 * whose data was deleted never founds a second cluster.
 */
static int start_node(struct up *up, unsigned index, bool is_new)
{
    const struct local_node *node = &up->local.nodes[index];
    unsigned extra = up->cli->argument_count - 1;
    char words[3 + LOCAL_NODES_MAX][48];
    char **argv = calloc(OWN_ARGUMENTS + extra + 1, sizeof *argv);
    if (argv == NULL) {
        return cli_error(up->cli, CLI_UNAVAILABLE, "out of memory");
    }
    (void)snprintf(words[0], sizeof words[0], "--node-id=%u", node->id);
    (void)snprintf(words[1], sizeof words[1], "--raft-port=%u", node->raft_port);
    (void)snprintf(words[2], sizeof words[2], "--client-port=%u", node->client_port);
    const char *own[] = {"walrus", "serve", "-D", node->data_dir, "--mount", node->mount, words[0], words[1], words[2]};
    _Static_assert(sizeof own / sizeof own[0] + LOCAL_NODES_MAX + 2 <= OWN_ARGUMENTS, "room for all");
    size_t count = sizeof own / sizeof own[0];
    memcpy(argv, own, sizeof own);
    for (unsigned i = 0, named = 0; i < (is_new ? 1 : up->local.count); i++) {
        if (i != index) {
            argv[count++] = words[3 + i];
            (void)snprintf(words[3 + i], sizeof words[0], "--%s=127.0.0.1:%u", named++ == 0 ? "join" : "initial-peer",
                           up->local.nodes[i].raft_port);
        }
    }
    if (up->key_path[0] != '\0') {
        argv[count++] = "--cluster-key";
        argv[count++] = up->key_path;
    }
    bool has_memory = true;
    for (unsigned i = 0; i < extra; i++) {
        argv[count + i] = with_own_metrics_port(up->cli->arguments[1 + i], index);
        has_memory = has_memory && argv[count + i] != nullptr;
    }

    struct stat log;
    up->log_start[index] = stat(node->log_file, &log) == 0 ? log.st_size : 0;
    pid_t child = has_memory ? local_node_start(node, argv) : -1;
    int status = child > 0 ? CLI_OK
                           : cli_error(up->cli, CLI_IO, "cannot start node %u with its messages in '%s': %s", node->id,
                                       node->log_file, strerror(errno));
    up->started[index] = child > 0 ? child : 0;
    for (unsigned i = 0; i < extra; i++)
        free(argv[count + i]);
    free(argv);
    return status;
}

static void show_messages(const struct up *up, unsigned index)
{
    char text[SHOWN_LOG_BYTES];
    int fd = open(up->local.nodes[index].log_file, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    off_t from = lseek(fd, 0, SEEK_END) - (off_t)sizeof text;
    ssize_t length = pread(fd, text, sizeof text, from > up->log_start[index] ? from : up->log_start[index]);
    (void)fwrite(text, 1, length > 0 ? (size_t)length : 0, stderr);
    close(fd);
}

static int check_children(struct up *up)
{
    for (unsigned i = 0; i < up->local.count; i++) {
        char end[CHILD_END_MAX];
        int wait_status;
        if (up->started[i] == 0 || waitpid(up->started[i], &wait_status, WNOHANG) <= 0) {
            continue;
        }
        up->started[i] = 0;
        cli_note(up->cli, "node %u %s; its last messages in '%s' are:", i + 1, child_end_text(wait_status, end),
                 up->local.nodes[i].log_file);
        show_messages(up, i);
        return WIFEXITED(wait_status) && WEXITSTATUS(wait_status) == CLI_USAGE ? CLI_USAGE : CLI_UNAVAILABLE;
    }
    return CLI_OK;
}

/* ---- waiting ---- */

static bool sees_whole_cluster(const json_t *status, unsigned count)
{
    const json_t *nodes = json_object_get(status, "nodes");
    const json_t *shards = json_object_get(status, "shards");
    unsigned ready = 0;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        ready +=
            number_of(node, "id") <= count && flag_of(node, "voter") && json_is_false(json_object_get(node, "stale"));
    }
    for (size_t i = 0; i < json_array_size(shards); i++) {
        if (has_text(json_array_get(shards, i), "health", "unavailable"))
            return false;
    }
    return json_is_integer(json_object_get(status, "leader")) && ready == count;
}

static bool is_ready(const struct local_node *node, unsigned count)
{
    struct walrus_options options;
    struct walrus_error error;
    struct service *service = NULL;
    struct service_reply reply = {0};
    struct mount_entry mount;
    struct statvfs space;
    const struct walrus_slice only_nodes = {CLUSTER_NODES_ONLY, strlen(CLUSTER_NODES_ONLY)};
    json_t *status = NULL;
    walrus_options_defaults(&options);
    options.data_dir = node->data_dir;
    if (service_open_served(&options, &service, &error) == WALRUS_OK &&
        service_request(service, CLUSTER_STATUS_REQUEST, &only_nodes, &reply, &error) == WALRUS_OK) {
        status = json_loadb(reply.data, reply.length, 0, NULL);
    }
    bool ready = sees_whole_cluster(status, count) && mount_table_find(node->mount, &mount) && mount.is_walrus &&
                 statvfs(node->mount, &space) == 0; /* fails on the dead mount of a killed node */
    json_decref(status);
    free(reply.data);
    (void)service_close(service, NULL);
    return ready;
}

static int wait_until_ready(struct up *up)
{
    up->deadline_ns = monotonic_ns() + up->timeout_ns;
    for (unsigned ready = 0; ready < up->local.count;) {
        int status = check_children(up);
        if (status != CLI_OK) {
            return status;
        }
        if (is_ready(&up->local.nodes[ready], up->local.count)) {
            ready++;
        } else if (up->started[ready] == 0 && local_node_process(&up->local.nodes[ready]) == 0) {
            cli_note(up->cli, "node %u has exited; its last messages are:", ready + 1);
            show_messages(up, ready);
            return CLI_UNAVAILABLE;
        } else if (monotonic_ns() < up->deadline_ns) {
            usleep(LOOK_MS * 1000);
        } else {
            return cli_error(up->cli, CLI_TIMEOUT,
                             "the cluster is not ready yet, and its nodes keep running; see the node*.log files in "
                             "'%s', run this command again, or stop them with `walrus cluster down`",
                             up->local.directory);
        }
    }
    return CLI_OK;
}

static int await_shards(const struct up *up, const struct cli *cli, enum shard_goal goal)
{
    uint64_t now_ns = monotonic_ns();
    uint64_t left_ms = now_ns < up->deadline_ns ? (up->deadline_ns - now_ns) / 1000000 : 0;
    return shard_wait(cli, &(struct shard_wait){goal, .timeout_ms = left_ms + 1});
}

/* Fewer nodes than the default number of copies get one copy each. */
static int make_shards(const struct up *up)
{
    struct cli first = *up->cli;
    json_t *status = NULL;
    char text[32];
    first.data_dir = up->local.nodes[0].data_dir;
    first.instance_key = "";
    int code = cluster_ask(&first, CLUSTER_STATUS_REQUEST, CLUSTER_NODES_ONLY, &status);
    bool sets_copies = number_of(status, "copies") == 0 && up->local.count < LOCAL_NODES_DEFAULT;
    json_decref(status);
    (void)snprintf(text, sizeof text, "%u %u", (unsigned)up->shard_count, sets_copies ? up->local.count : 0);
    if (code == CLI_OK)
        code = cluster_ask(&first, CLUSTER_SHARDS_REQUEST, text, NULL);
    if (code == CLI_OK || code == CLI_TIMEOUT) /* a slow conversion goes on */
        code = await_shards(up, &first, GOAL_STARTED);
    return code == CLI_OK ? await_shards(up, &first, GOAL_BALANCED) : code;
}

/* ---- reporting ---- */

static void print_json(const struct local_node *node)
{
    out_json(&std_out,
             json_pack("{s:i, s:i, s:o, s:o, s:i, s:i}", "node", (int)node->id, "pid", (int)local_node_process(node),
                       "data_dir", json_name(node->data_dir), "mount", json_name(node->mount), "client_port",
                       (int)node->client_port, "raft_port", (int)node->raft_port));
}

static void print_for_people(const struct up *up)
{
    const char *typed = up->cli->arguments[0];
    size_t length = strlen(typed);
    char path[PATH_MAX];
    while (length > 1 && typed[length - 1] == '/') {
        length--;
    }
    (void)snprintf(path, sizeof(path), "%s%.*s", typed[0] == '-' ? "./" : "", (int)length, typed);
    const char *directory = SHELL_WORD(path);
    out_printf(&std_out, "The cluster is running.\n\n%-5s %-8s %-16s %s\n", "NODE", "PID", "CLIENTS", "MOUNT");
    for (const struct local_node *node = up->local.nodes; node < up->local.nodes + up->local.count; node++) {
        out_printf(&std_out, "%-5u %-8d 127.0.0.1:%-6u %s/mnt%u\n", node->id, (int)local_node_process(node),
                   node->client_port, directory, node->id);
    }
    out_printf(&std_out,
               "\nTry:\n  echo hello >>%s/mnt1/orders\n  cat %s/mnt%d/orders\n  walrus cluster status %s\n  "
               "walrus cluster down %s\n",
               directory, directory, up->local.count > 1 ? 2 : 1, directory, directory);
    if (up->key_path[0] != '\0' && up->local.count >= LOCAL_NODES_DEFAULT) {
        const struct local_node *nodes = up->local.nodes;
        out_printf(&std_out,
                   "\nFor a mount that stores nothing and outlives any one node:\n  mkdir -p %s/remote\n  walrusfs "
                   "walrus://127.0.0.1:%u,127.0.0.1:%u,127.0.0.1:%u %s/remote -o credential=%s/" CREDENTIAL_NAME "\n",
                   directory, nodes[0].client_port, nodes[1].client_port, nodes[2].client_port, directory, directory);
    }
}

static int run_up(struct cli *cli, int argc, char **argv)
{
    static struct up up = {.timeout_ns = TIMEOUT_DEFAULT_NS};
    const struct local_node *nodes = up.local.nodes;
    up.cli = cli;
    cli_parse(cli, argc, argv, &up);
    int status = local_nodes_open(&up.local, cli, cli->arguments[0], true, (unsigned)up.node_count);
    bool is_open = status == CLI_OK;
    bool is_new = is_open;
    for (unsigned i = 1; is_new && i < up.local.count; i++) {
        is_new = !local_node_has_data(&nodes[i]);
    }
    if (is_open) {
        status = prepare_key(&up, is_new && !local_node_has_data(&nodes[0]));
    }
    for (unsigned i = 0; status == CLI_OK && i < up.local.count; i++) {
        status = local_node_process(&nodes[i]) == 0 ? start_node(&up, i, is_new) : CLI_OK;
    }
    if (status == CLI_OK) {
        status = wait_until_ready(&up);
    }
    if (status != CLI_OK && status != CLI_TIMEOUT && is_new) {
        (void)local_nodes_stop(&up.local, up.started);
    } else if (status != CLI_OK && status != CLI_TIMEOUT && is_open) {
        cli_note(
            cli,
            "the other nodes were not stopped; fix the cause and run this command again, or run `walrus cluster down`");
    }
    if (status == CLI_OK && up.shard_count != 0 && (status = make_shards(&up)) != CLI_OK) {
        cli_note(cli, "the nodes keep running; stop them with `walrus cluster down`");
    }
    for (unsigned i = 0; status == CLI_OK && cli->json && i < up.local.count; i++) {
        print_json(&nodes[i]);
    }
    if (status == CLI_OK && !cli->json) {
        print_for_people(&up);
    }
    local_nodes_close(&up.local);
    return status;
}

static const struct argp_option up_options[] = {
    {"nodes", KEY_NODES, "N", 0, "run N nodes, 1 to 15 (default: 3, or as before); a larger N adds nodes", 0},
    {"shards", KEY_SHARDS, "N", 0, "spread the topics over N shards, and wait until they are in place", 0},
    {"timeout", KEY_TIMEOUT, "TIME", 0, "exit with code 124 if the cluster is not ready after TIME (default: 2m)", 0},
    {0},
};

const struct command cmd_cluster_up = {
    .name = "cluster up",
    .summary = "start a cluster on this machine",
    .parse = parse,
    .arguments = "DIR [-- SERVE_OPTION...]",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Starts three nodes, or --nodes, in the background and waits until they form a cluster. Node N keeps its "
           "data in "
           "DIR/dataN, is mounted on DIR/mntN, and writes its messages to DIR/nodeN.log. Run the command again to "
           "resume the cluster, or to start only the nodes that are down. A new cluster gets the key DIR/" KEY_NAME
           " and a credential with all rights, DIR/" CREDENTIAL_NAME ".\v"
           "The nodes use free ports on 127.0.0.1, which are saved in DIR/ports. They admit the users that the mounts "
           "admit, and clients with a credential. "
           "Options after -- go to `walrus serve` for each node that is started; they are not saved. With "
           "-o metrics=HOST:PORT, node N serves its status page on PORT + N - 1. One machine gives "
           "no protection against losing that machine, so use this for trying out and testing.\n"
           "--json prints one object per node: node, pid, data_dir, mount, client_port, raft_port.",
    .options = up_options,
    .run = run_up,
};

/* ---- stopping ---- */

/* A node that was killed leaves a dead mount. */
static int detach_mount(const struct cli *cli, const struct local_node *node)
{
    struct mount_entry mount;
    if (!mount_table_find(node->mount, &mount) || !mount.is_walrus || strcmp(mount.source, node->data_dir) != 0) {
        return CLI_OK;
    }
    return unmount_path(cli, node->mount, true, false) == UNMOUNT_DONE ? CLI_OK : CLI_UNAVAILABLE;
}

static int run_down(struct cli *cli, int argc, char **argv)
{
    static struct local_nodes local;
    pid_t processes[LOCAL_NODES_MAX] = {0};
    unsigned running = 0;
    cli_parse(cli, argc, argv, NULL);
    int status = local_nodes_open(&local, cli, cli->arguments[0], false, 0);
    for (unsigned i = 0; status == CLI_OK && i < local.count; i++) {
        processes[i] = local_node_process(&local.nodes[i]);
        running += processes[i] > 0;
    }
    if (status == CLI_OK) {
        status = local_nodes_stop(&local, processes);
    }
    for (unsigned i = 0; status == CLI_OK && i < local.count; i++) {
        status = detach_mount(cli, &local.nodes[i]);
        (void)rmdir(local.nodes[i].mount); /* so that a write to the stopped cluster fails */
    }
    if (status == CLI_OK && !cli->json) {
        out_printf(&std_out, "stopped %u of %u nodes%s; the data stays in %s\n", running, local.count,
                   running < local.count ? " (the rest were not running)" : "", cli->arguments[0]);
    }
    local_nodes_close(&local);
    return status;
}

const struct command cmd_cluster_down = {
    .name = "cluster down",
    .summary = "stop the nodes that `cluster up` started",
    .arguments = "DIR",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc = "Stops and unmounts the nodes in DIR, and waits until they have exited. It removes the mount points, so "
           "that later writes fail. The data stays, and `walrus cluster up DIR` resumes the cluster.",
    .run = run_down,
};
