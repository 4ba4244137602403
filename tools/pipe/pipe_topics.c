#include "tools/pipe/pipe_topics.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "service/base/crc.h"
#include "tools/consume/consume_lanes.h"
#include "tools/pipe/pipe_tick.h"

/* Puts the output's directory before `name`. False if there is none, or if the name has one or would be too long. */
static bool put_beside_output(const struct pipe_stage *stage, char *name, size_t size)
{
    const char *output = stage->consume.output.name;
    const char *slash = strrchr(output, '/');
    const size_t directory_bytes = slash != NULL ? (size_t)(slash + 1 - output) : 0;

    if (slash == NULL || strchr(name, '/') != NULL || directory_bytes + strlen(name) >= size)
        return false;
    memmove(name + directory_bytes, name, strlen(name) + 1);
    memcpy(name, output, directory_bytes);
    return true;
}

static void name_topic(const struct pipe_stage *stage, struct service *log, const char *suffix, char *name, size_t size)
{
    struct walrus_node node;

    (void)snprintf(name, size, "%s%s", stage->consume.group, suffix);
    if (put_beside_output(stage, name, size) && service_lookup(log, name, &node, NULL) != WALRUS_OK)
        (void)snprintf(name, size, "%s%s", stage->consume.group, suffix);
}

static bool tries_beside_output(const struct pipe_stage *stage, enum walrus_code code, char *name, size_t size)
{
    struct walrus_node node;

    /* If the topic exists, a second one would begin with an empty state. */
    return code == WALRUS_E_PERMISSION &&
           service_lookup(stage->consume.look.log, name, &node, NULL) == WALRUS_E_NOT_FOUND &&
           put_beside_output(stage, name, size);
}

enum walrus_code pipe_find_home(const struct pipe_stage *stage, struct pipe_value *value, struct service_topic *input,
                                struct walrus_error *error)
{
    enum walrus_code code = pipe_value_find_home(value, input, error);

    return tries_beside_output(stage, code, value->name, sizeof(value->name))
               ? pipe_value_find_home(value, input, error)
               : code;
}

/* Pipes between other topics may have the same -g. They share the state, but nothing else. */
void pipe_name_topics(struct pipe_stage *stage, struct service *log)
{
    char pair[sizeof(".01234567")] = "";
    char suffix[sizeof(pair) + sizeof(".record")];

    if (strcmp(stage->consume.group, stage->group) != 0)
        (void)snprintf(pair, sizeof(pair), ".%08" PRIx32, crc32_sum(0, stage->group, strlen(stage->group)));
    name_topic(stage, log, ".state", stage->state.name, sizeof(stage->state.name));
    (void)snprintf(suffix, sizeof(suffix), "%s.record", pair);
    name_topic(stage, log, suffix, stage->record_value.name, sizeof(stage->record_value.name));
    (void)snprintf(suffix, sizeof(suffix), "%s.tick", pair);
    name_topic(stage, log, suffix, stage->tick_name, sizeof(stage->tick_name));
}

int pipe_begin(struct consume *consume)
{
    struct pipe_stage *stage = pipe_of(consume);
    struct walrus_error error = {0};

    /* Once the topic has been open, its rotation or deletion is for the worker to handle. */
    if (stage->has_started)
        return CLI_OK;
    if (consume->follow && chain_update(consume->names, consume->look.log, &error) == WALRUS_E_NOT_FOUND) {
        if (!stage->awaits_input)
            cli_note(consume->cli, "waiting for the topic '%s', which does not exist yet", consume->names->name);
        stage->awaits_input = true;
        return CONSUME_ALONE;
    }
    pipe_name_topics(stage, consume->look.log);
    enum walrus_code code = stage->tick_ns != 0 ? pipe_tick_create_topic(stage, &error) : WALRUS_OK;
    if (tries_beside_output(stage, code, stage->tick_name, sizeof(stage->tick_name)))
        code = pipe_tick_create_topic(stage, &error);
    return code == WALRUS_OK ? CLI_OK : consume_fail(consume, &error);
}
