#include "network/cluster/machine/fence.h"

#include <errno.h>
#include <stdio.h>

#include "service/base/wire.h"
#include "service/core/local.h"

enum walrus_code fence_command(struct fence *fence, const uint8_t *body, size_t size, struct walrus_error *error)
{
    struct wire_reader from = {.at = body, .left = size};
    uint64_t verb = wire_number(&from);
    uint64_t directory_id = wire_number(&from);
    if (fence->floor != 0)
        return service_fail(error, WALRUS_E_EXISTS, EEXIST, "the cluster has shards already");
    if (verb == FENCE_CHOOSE)
        fence->directory_id = directory_id;
    else if (verb == FENCE_CLOSE && directory_id != 0 && directory_id == fence->directory_id)
        fence->floor = 1;
    else
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "another conversion to shards has begun");
    return WALRUS_OK;
}

struct search {
    const char *unit;
    bool is_found;
};

static int match_deleted(const struct walrus_deleted_topic *topic, void *context)
{
    struct search *search = context;
    size_t length = strlen(search->unit);
    search->is_found =
        strncmp(topic->name, search->unit, length) == 0 && (topic->name[length] == '\0' || topic->name[length] == '/');
    return search->is_found;
}

static int note_holder(const struct walrus_name_holder *holder, void *context)
{
    (void)holder;
    ((struct search *)context)->is_found = true;
    return 1;
}

/*
 * WALRUS_OK if a topic of the unit can be restored or has left its name, and otherwise WALRUS_E_NOT_FOUND or a failure.
 * The next topic of a name must be created on the shard of the one before.
 */
static enum walrus_code find_deleted(struct walrus_log *log, const char *unit, struct walrus_error *error)
{
    struct search search = {.unit = unit};
    enum walrus_code code = walrus_deleted_list(log, match_deleted, &search, error);
    if (code == WALRUS_OK && !search.is_found && walrus_name_is_valid(unit))
        code = walrus_name_holders(log, unit, NULL, 0, note_holder, &search, error);
    return code != WALRUS_OK || search.is_found ? code : WALRUS_E_NOT_FOUND;
}

/* Sets `unit` to the unit of `name`. Returns true if creating `name` would create that unit. */
static bool is_new_unit(struct walrus_log *log, const char *name, char unit[WALRUS_NAME_MAX + 1])
{
    struct walrus_node node;
    size_t length = strcspn(name, "/");
    (void)snprintf(unit, WALRUS_NAME_MAX + 1, "%.*s", (int)length, name);
    enum walrus_code code = walrus_lookup(log, unit, &node, NULL);
    if (code == WALRUS_OK && node.partitions != 0 && name[length] != '\0') {
        length += 1 + strcspn(name + length + 1, "/");
        (void)snprintf(unit, WALRUS_NAME_MAX + 1, "%.*s", (int)length, name);
        code = walrus_lookup(log, unit, &node, NULL);
    }
    return code == WALRUS_E_NOT_FOUND;
}

static enum walrus_code refuse(const struct mutation *mutation)
{
    return service_fail(mutation->result.error, WALRUS_E_DELETED, EREMCHG,
                        "the directory of the shards has changed meanwhile; try again");
}

/* A letter may have arrived since the topic was seen empty. */
static enum walrus_code check_transit_is_empty(struct walrus_log *log, const struct mutation *mutation)
{
    struct walrus_topic *topic = NULL;
    struct walrus_topic_info info = {0};
    enum walrus_code code = walrus_topic_open(log, mutation->name, 0, NULL, &topic, mutation->result.error);
    if (code == WALRUS_OK)
        code = walrus_topic_info(topic, &info, mutation->result.error);
    walrus_topic_close(topic);
    return info.first_sequence == info.next_sequence ? code
                                                     : service_fail(mutation->result.error, WALRUS_E_BUSY, EBUSY,
                                                                    "dead letters are waiting in '%s'", mutation->name);
}

enum walrus_code fence_check(const struct fence *fence, struct walrus_log *log, const struct mutation *mutation)
{
    char unit[WALRUS_NAME_MAX + 1];
    bool creates = mutation->kind == MUTATION_TOPIC_CREATE || mutation->kind == MUTATION_NAMESPACE_CREATE;
    const char *name = NULL;
    if (creates)
        name = mutation->name;
    else if (mutation->kind == MUTATION_TOPIC_RESTORE || mutation_renames(mutation->kind))
        name = mutation->other_name;
    if (fence->floor != 0 && (mutation->kind == MUTATION_TOPIC_DELETE || mutation->kind == MUTATION_TOPIC_UNLINK) &&
        name_is_transit(mutation->name))
        return check_transit_is_empty(log, mutation);
    /* The shard has retired no ticket this high, so the assignment still stands. Without shards the floor is 0. */
    if (mutation->ticket >= fence->floor)
        return WALRUS_OK;
    /* A change of settings without a ticket has not gone through the directory, so the other shards would lack it. */
    if (operation_of(mutation->kind)->route == ROUTE_SETTING ||
        (mutation->kind == MUTATION_SET_ATTRIBUTES && mutation->name[0] == '\0'))
        return mutation->ticket != 0 ? WALRUS_OK : refuse(mutation);
    if (name == NULL || !is_new_unit(log, name, unit))
        return WALRUS_OK;
    /*
     * The ticket may be retired, and the name may be another shard's by now. That cannot be while this shard has a
     * deleted topic of the unit, because it refuses to retire the ticket then.
     */
    enum walrus_code code =
        mutation->ticket != 0 ? find_deleted(log, unit, mutation->result.error) : WALRUS_E_NOT_FOUND;
    return code == WALRUS_E_NOT_FOUND ? refuse(mutation) : code;
}

enum walrus_code fence_retire(struct fence *fence, struct walrus_log *log, const struct mutation *mutation)
{
    struct walrus_error *error = mutation->result.error;
    struct walrus_node node;
    if (fence->floor == 0 || mutation->ticket >= TICKET_MAX)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "this log has no such assignment");
    enum walrus_code code = walrus_lookup(log, mutation->name, &node, error);
    /* A deleted topic counts as held, because a restore finds it only through the assignment. */
    if (code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_NAMESPACE)
        code = find_deleted(log, mutation->name, error);
    if (code == WALRUS_OK)
        return service_fail(error, WALRUS_E_BUSY, EBUSY, "the shard still holds '%s'", mutation->name);
    if (code != WALRUS_E_NOT_FOUND)
        return code;
    /* A creation with this ticket may still be on its way. It must fail, or two shards could have the name. */
    if (fence->floor <= mutation->ticket)
        fence->floor = mutation->ticket + 1;
    if (mutation->result.number != NULL)
        *mutation->result.number = fence->floor;
    return WALRUS_OK;
}
