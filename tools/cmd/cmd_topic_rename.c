/* walrus topic rename - gives a topic another name. */
#include "tools/cmd/commands.h"
#include "tools/report/topics.h"

static const char *hint_for(const struct walrus_error *error)
{
    switch (error->code) {
    case WALRUS_E_EXISTS:
        return "choose another name, or first delete what has this one";
    case WALRUS_E_NOT_TOPIC:
        return "only a plain topic can be renamed, not a namespace or a partitioned topic";
    case WALRUS_E_BUSY:
        return "nothing was changed; try again when the topic is free";
    default:
        return NULL;
    }
}

static int rename_topic(struct service *log, void *args)
{
    const struct cli *cli = args;
    const char *name = cli->arguments[0];
    const char *new_name = cli->arguments[1];
    struct walrus_error error = {0};
    if (service_topic_rename(log, name, new_name, &error) != WALRUS_OK) {
        return cli_fail(cli, &error, hint_for(&error));
    }
    if (cli->json) {
        out_json(&std_out, json_pack("{s:o, s:o}", "topic", json_name(new_name), "renamed_from", json_name(name)));
    }
    return CLI_OK;
}

static int run(struct cli *cli, int argc, char **argv)
{
    cli_parse(cli, argc, argv, NULL);
    int status = cli_check_topic_name(cli, cli->arguments[0]);
    if (status == CLI_OK) {
        status = cli_check_topic_name(cli, cli->arguments[1]);
    }
    return status == CLI_OK ? cli_on_log(cli, false, rename_topic, cli) : status;
}

const struct command cmd_topic_rename = {
    .name = "topic rename",
    .summary = "give a topic another name",
    .arguments = "TOPIC NEW",
    .arguments_min = 2,
    .arguments_max = 2,
    .doc = "Renames a topic, atomically and durably, as mv does on a mount. Its entries, settings, cursors, jobs and "
           "open files go with it, and the old name is free.\v"
           "NEW must not exist, and its namespace must. The command refuses a namespace, a partitioned topic, a "
           "partition, a group's dead-letter topic, a topic that a Kafka group is consuming, and a name that belongs "
           "to another shard. A cluster needs level 5.\n"
           "--json prints one object: topic (the new name), renamed_from.",
    .run = run,
};
