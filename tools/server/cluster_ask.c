#include "tools/server/cluster_ask.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "network/remote/client/client.h"
#include "service/control/socket_backend.h"
#include "tools/server/local_nodes.h"

/* The directory of `walrus cluster up` stands for the first of its nodes that runs. */
static enum walrus_code open_node(const struct walrus_options *options, struct service **node,
                                  struct walrus_error *error)
{
    char path[PATH_MAX];
    struct walrus_options local = *options;
    local.access = WALRUS_READ_ONLY; /* these commands change no topic, so a read-only bind mount may name the node */
    enum walrus_code code = cli_connect(&local, true, node, error);
    local.data_dir = path;
    for (unsigned id = 1; code == WALRUS_E_NOT_FOUND && !client_is_url(options->data_dir) && id <= LOCAL_NODES_MAX;
         id++) {
        (void)snprintf(path, sizeof path, "%s/data%u", options->data_dir, id);
        code = service_open_served(&local, node, error);
    }
    return code;
}

int cluster_take_directory(struct cli *cli, unsigned own_count)
{
    struct stat file;
    if (cli->argument_count <= own_count)
        return CLI_OK;
    const char *directory = cli->arguments[0];
    if (cli->data_dir != NULL)
        return cli_error(cli, CLI_USAGE, "too many arguments: -D already names the directory");
    if (!client_is_url(directory) && (stat(directory, &file) != 0 || !S_ISDIR(file.st_mode)))
        return cli_error(cli, CLI_USAGE, "expected %s, but '%s' is not a directory", cli->command->arguments,
                         directory);
    cli->data_dir = directory;
    cli->arguments++;
    cli->argument_count--;
    return CLI_OK;
}

bool cluster_try(const struct cli *cli, const char *request, const char *argument, json_t **answer)
{
    const struct walrus_slice text = {argument, strlen(argument)};
    struct service_reply reply = {0};
    struct walrus_options options;
    struct walrus_error error;
    struct service *node = NULL;
    bool has_answered = cli_options_or_url(cli, &options) == CLI_OK &&
                        open_node(&options, &node, &error) == WALRUS_OK &&
                        service_request(node, request, &text, &reply, &error) == WALRUS_OK;
    (void)service_close(node, NULL);
    if (has_answered && answer != NULL && reply.length > 0)
        *answer = json_loadb(reply.data, reply.length, 0, NULL);
    free(reply.data);
    return has_answered;
}

int cluster_ask(const struct cli *cli, const char *request, const char *argument, json_t **answer)
{
    const struct walrus_slice text = {argument, strlen(argument)};
    struct service_reply reply = {0};
    struct walrus_options options;
    struct walrus_error error;
    struct service *node = NULL;
    int status = cli_options_or_url(cli, &options);
    if (status != CLI_OK)
        return status;
    enum walrus_code code = open_node(&options, &node, &error);
    if (code != WALRUS_OK && client_is_url(options.data_dir))
        return cli_fail_remote(cli, &error);
    if (code == WALRUS_E_NOT_FOUND)
        return cli_error(cli, CLI_UNAVAILABLE, "no node is running in '%s'; give the data directory of one with -D",
                         options.data_dir);
    if (code == WALRUS_OK)
        code = service_request(node, request, &text, &reply, &error);
    (void)service_close(node, NULL);
    if (code == WALRUS_OK && answer != NULL && reply.length > 0 &&
        (*answer = json_loadb(reply.data, reply.length, 0, NULL)) == NULL)
        status = cli_error(cli, CLI_DATA, "the node's reply is not valid JSON");
    free(reply.data);
    if (code == WALRUS_E_VERSION && error.system_errno != EOPNOTSUPP)
        return cli_error(cli, CLI_UNAVAILABLE,
                         "the daemon in '%s' is not a cluster node, or is too old for this command; see 'walrus serve "
                         "--help'",
                         options.data_dir);
    return code == WALRUS_OK ? status : cli_error(cli, cli_exit_code(code), "%s", error.message);
}
