/* cluster_ask.h - requests to the cluster node that runs in the data directory. Failures are reported here. */
#ifndef WALRUS_TOOLS_CLUSTER_ASK_H
#define WALRUS_TOOLS_CLUSTER_ASK_H

#include <jansson.h>
#include <string.h>

#include "network/cluster/replica/cluster_config.h"
#include "tools/cli/cli.h"

/* Returns an exit code. `answer` may be NULL; else the caller releases it after CLI_OK. An empty reply leaves it alone.
 */
int cluster_ask(const struct cli *cli, const char *request, const char *argument, json_t **answer);

/* The same, but a failure is not reported and gives false. */
bool cluster_try(const struct cli *cli, const char *request, const char *argument, json_t **answer);

/*
 * For a command that takes DIR before `own_count` arguments of its own. Moves DIR, if it was given, from the arguments
 * to cli->data_dir. Returns an exit code.
 */
int cluster_take_directory(struct cli *cli, unsigned own_count);

static inline long long number_of(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

static inline const char *text_of(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "-";
}

static inline bool flag_of(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
}

static inline bool has_text(const json_t *object, const char *name, const char *text)
{
    return strcmp(text_of(object, name), text) == 0;
}

/* For a member in the status. */
static inline bool node_answers(const json_t *node)
{
    return json_object_get(node, "lag") != NULL;
}

#endif
