#include "network/kafka/groups/groups.h"

#include "network/kafka/groups/calls.h"

static group_handler *const handlers[KAFKA_API_KEY_END] = {
    [KAFKA_FIND_COORDINATOR] = handle_find_coordinator,
    [KAFKA_JOIN_GROUP] = handle_join_group,
    [KAFKA_SYNC_GROUP] = handle_sync_group,
    [KAFKA_HEARTBEAT] = handle_heartbeat,
    [KAFKA_LEAVE_GROUP] = handle_leave_group,
    [KAFKA_OFFSET_COMMIT] = handle_offset_commit,
    [KAFKA_OFFSET_FETCH] = handle_offset_fetch,
    [KAFKA_OFFSET_DELETE] = handle_offset_delete,
    [KAFKA_LIST_GROUPS] = handle_list_groups,
    [KAFKA_DESCRIBE_GROUPS] = handle_describe_groups,
    [KAFKA_DELETE_GROUPS] = handle_delete_groups,
};

enum walrus_code kafka_groups_start(const struct kafka_site *site, struct kafka_groups **groups,
                                    struct walrus_error *error)
{
    return coordinator_start(site, groups, error);
}

void kafka_groups_stop(struct kafka_groups *groups)
{
    if (groups != NULL)
        coordinator_stop(groups);
}

bool kafka_groups_serves(enum kafka_api_key key)
{
    return (unsigned)key < KAFKA_API_KEY_END && handlers[key] != NULL;
}

void kafka_groups_handle(struct kafka_groups *groups, struct kafka_request *request)
{
    handlers[request->key](groups, request);
}
