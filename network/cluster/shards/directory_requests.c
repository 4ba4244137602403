#include "network/cluster/shards/directory_requests.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "service/core/rows.h"
#include "network/cluster/shards/directory.h"
#include "network/cluster/shards/registration.h"
#include "network/remote/router/router.h"

struct request {
    struct cluster_node *node;
    struct wire_reader from;
    struct buffer reply;
    struct walrus_error *error;
};

/* A router that asks for no current answer may be running a listener or an event loop. */
static enum read_mode take_mode(struct request *request)
{
    return wire_number(&request->from) != 0 ? READ_FRESH : READ_NO_WAIT;
}

static enum walrus_code check_ready(struct request *request, enum read_mode mode)
{
    struct cluster_node *node = request->node;
    bool is_ready = node->is_ready && node->is_marked;
    enum walrus_code code = WALRUS_OK;
    if (request->from.failed)
        return service_fail(request->error, WALRUS_E_INVALID, EPROTO, "the directory received a malformed request");
    struct layout *layout = is_ready || !node->is_marked ? NULL : malloc(sizeof *layout);
    if (layout != NULL && (code = layout_read(node->directory->service, mode, layout, request->error)) == WALRUS_OK)
        is_ready = layout->is_ready;
    free(layout);
    if (code == WALRUS_OK && !is_ready)
        return service_fail(request->error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                            "the cluster is being converted to shards; see 'walrus cluster status'");
    return code;
}

/* The log has the right words for a bad name. */
static enum walrus_code check_name(const struct request *request, const char *name, enum read_mode mode)
{
    struct walrus_node unused;
    if (walrus_name_is_valid(name))
        return WALRUS_OK;
    enum walrus_code code = service_lookup_with(request->node->directory->service, name, &unused, mode, request->error);
    return code != WALRUS_OK ? code : service_fail(request->error, WALRUS_E_INVALID, EINVAL, "the name is empty");
}

static size_t unit_length(const char *name)
{
    size_t length = strcspn(name, "/");
    return name[length] != '\0' ? length + 1 + strcspn(name + length + 1, "/") : length;
}

/* Finds the unit of a name, or else its first component. One barrier serves both lookups. */
static enum walrus_code find_unit(const struct request *request, const char *name, char unit[UNIT_BYTES],
                                  struct assignment *assignment, enum read_mode mode)
{
    (void)snprintf(unit, UNIT_BYTES, "%.*s", (int)unit_length(name), name);
    enum walrus_code code = directory_get(request->node->directory->service, unit, assignment, mode, request->error);
    if (code == WALRUS_E_NOT_FOUND && strchr(unit, '/') != NULL) {
        *strchr(unit, '/') = '\0';
        code = directory_get(request->node->directory->service, unit, assignment, READ_STALE, request->error);
    }
    return code;
}

/*
 * As find_unit(), with the wait of registration.h. A name that is where the directory says needs no other shard. That
 * lookup must be current, because a lagging copy can still show a name that has gone to another shard.
 */
static enum walrus_code find_current(const struct request *request, const char *name, struct assignment *assignment)
{
    struct cluster_node *node = request->node;
    char unit[UNIT_BYTES];
    struct walrus_node found;
    enum walrus_code code = find_unit(request, name, unit, assignment, READ_FRESH);
    if (node->directory->recovery.generation_id == 0 || (code != WALRUS_OK && code != WALRUS_E_NOT_FOUND))
        return code;
    if (code == WALRUS_OK && !registration_is_complete(node) &&
        directory_look_on(node, assignment->shard, unit, &found, READ_FRESH, request->error) == WALRUS_OK &&
        (found.partitions == 0 || strcmp(unit, name) == 0))
        return WALRUS_OK;
    code = registration_await(node, request->error);
    return code == WALRUS_OK ? find_unit(request, name, unit, assignment, READ_STALE) : code;
}

static enum walrus_code answer_find(struct request *request)
{
    char unit[UNIT_BYTES];
    struct assignment assignment = {0};
    const char *name = row_get_text(&request->from);
    enum read_mode mode = take_mode(request);
    enum walrus_code code = check_ready(request, mode);
    if (code != WALRUS_OK || (code = check_name(request, name, mode)) != WALRUS_OK)
        return code;
    if (mode == READ_FRESH)
        code = find_current(request, name, &assignment);
    else
        code = find_unit(request, name, unit, &assignment, mode);
    directory_put_row(&request->reply, &assignment);
    return code;
}

static enum walrus_code answer_assign(struct request *request)
{
    struct assignment assignment = {0};
    struct assignment_wish wish = {.unit = row_get_text(&request->from)};
    struct layout_shard place;
    wish.shard = wire_number(&request->from);
    wish.old_ticket = wire_number(&request->from);
    request->from.failed |= wish.unit[unit_length(wish.unit)] != '\0';
    enum walrus_code code = check_ready(request, READ_FRESH);
    if (code != WALRUS_OK || (code = check_name(request, wish.unit, READ_FRESH)) != WALRUS_OK)
        return code;
    if (wish.shard > FIRST_SHARD && !node_place(request->node, wish.shard, &place))
        return service_fail(request->error, WALRUS_E_WOULD_BLOCK, EAGAIN, "this node does not know that shard");
    code = find_current(request, wish.unit, &assignment);
    if (code == WALRUS_OK || code == WALRUS_E_NOT_FOUND)
        code = directory_settle(request->node, &wish, &assignment, request->error);
    directory_put_row(&request->reply, &assignment);
    return code;
}

static enum walrus_code answer_list(struct request *request)
{
    const char *topic = row_get_text(&request->from);
    request->from.failed |= strlen(topic) > WALRUS_NAME_COMPONENT_MAX || strchr(topic, '/') != NULL;
    enum read_mode mode = take_mode(request);
    enum walrus_code code = check_ready(request, mode);
    return code == WALRUS_OK
               ? directory_list_rows(request->node->directory->service, topic, &request->reply, mode, request->error)
               : code;
}

/* A shard that takes no names yet may have no node, so it is left out until a later one takes names. */
static enum walrus_code answer_shards(struct request *request)
{
    enum read_mode mode = take_mode(request);
    struct layout *layout = malloc(sizeof *layout);
    if (layout == NULL)
        return service_fail_memory(request->error, "list the shards");
    enum walrus_code code = check_ready(request, mode);
    if (code == WALRUS_OK)
        code = layout_read(request->node->directory->service, mode, layout, request->error);
    if (code == WALRUS_OK) {
        while (layout->shard_count > FIRST_SHARD && !layout->shards[layout->shard_count].takes_names)
            layout->shard_count--;
        wire_put_number(&request->reply, layout->shard_count);
    }
    free(layout);
    return code;
}

static enum walrus_code answer_spread(struct request *request)
{
    struct layout_shard place;
    const char *group = row_get_text(&request->from);
    const uint64_t shard = row_get_bounded(&request->from, SHARDS_MAX);
    request->from.failed |= shard == DIRECTORY_SHARD;
    enum walrus_code code = check_ready(request, READ_FRESH);
    if (code != WALRUS_OK)
        return code;
    if (node_place(request->node, shard, &place) && router_spread_group(request->node->router, group, shard))
        return WALRUS_OK;
    return service_fail(request->error, WALRUS_E_NOT_FOUND, ENOENT, "cannot bring group '%s' to that shard", group);
}

static enum walrus_code answer_with(enum walrus_code (*answer)(struct request *), const struct walrus_slice *argument,
                                    struct service_reply *reply, void *node, struct walrus_error *error)
{
    struct request request = {node, {argument->data, argument->length}, .error = error};
    enum walrus_code code = answer(&request);
    reply->data = request.reply.bytes;
    reply->length = request.reply.length;
    return code == WALRUS_OK && request.reply.failed ? service_fail_memory(error, "answer for the directory") : code;
}

#define HANDLER(name)                                                                                                  \
    static enum walrus_code on_##name(const struct walrus_slice *argument, struct service_reply *reply, void *node,    \
                                      struct walrus_error *error)                                                      \
    {                                                                                                                  \
        return answer_with(answer_##name, argument, reply, node, error);                                               \
    }
HANDLER(find)
HANDLER(assign)
HANDLER(list)
HANDLER(shards)
HANDLER(spread)

enum walrus_code directory_offer(struct cluster_node *node, struct service *directory, struct walrus_error *error)
{
    const struct service_offer offers[] = {
        {.name = DIRECTORY_FIND_REQUEST, .handle = on_find, .context = node},
        {.name = DIRECTORY_ASSIGN_REQUEST, .changes = true, .handle = on_assign, .context = node},
        {.name = DIRECTORY_LIST_REQUEST, .handle = on_list, .context = node},
        {.name = DIRECTORY_SHARDS_REQUEST, .handle = on_shards, .context = node},
        {.name = DIRECTORY_SPREAD_REQUEST, .changes = true, .handle = on_spread, .context = node},
    };
    enum walrus_code code = directory_count_names(node, directory, error);
    for (size_t i = 0; code == WALRUS_OK && i < sizeof offers / sizeof offers[0]; i++)
        code = service_offer(directory, &offers[i], error);
    return code;
}
