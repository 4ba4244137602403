/* clients.c - connects the gateway for remote clients to a shard. */
#include "network/cluster/calls/replica_life.h"

#include <errno.h>
#include <sys/param.h>

#include "network/cluster/replica/health.h"

static uint64_t get_history(void *context)
{
    const struct replica *replica = context;
    return replica->group_id ^ replica->recovery.generation_id;
}

static enum walrus_code send_command(void *context, struct buffer *command, struct walrus_error *error)
{
    struct replica *replica = context;
    wire_put_number(command, get_history(replica));
    return command->failed
               ? service_fail_memory(error, "send a command")
               : replicated_command(replica->service, COMMAND_CLIENTS, command->bytes, command->length, error);
}

static enum node_standing get_standing(void *context)
{
    struct replica *replica = context;
    struct replica_view view;
    replica_view(replica, &view);
    if (view.stale || health_gives_way(replica))
        return NODE_CUT_OFF;
    if (view.leader == 0)
        return NODE_WAITING;
    return view.role == ROLE_LEADER ? NODE_LEADING : NODE_FOLLOWING;
}

static bool is_member(void *context, uint64_t node)
{
    struct replica_view view;
    replica_view(context, &view);
    return view_member(&view, node) != NULL;
}

static struct gateway_names get_names(void *context)
{
    struct replica *replica = context;
    return (struct gateway_names){
        .log = replica_log_id(replica), .cluster = replica->group_id, .history = get_history(replica)};
}

/* A node that has joined before version 0.2.5 has no time, and counts as the earliest. */
static struct gateway_generation get_generation(void *context)
{
    struct identity stored;
    replica_stored_identity(context, &stored);
    return (struct gateway_generation){.group = stored.group_id,
                                       .number = stored.generation.number,
                                       .id = stored.generation.id,
                                       .former_group = stored.former_id != 0 ? stored.former_id : stored.replaced_id,
                                       .joined_ns = MAX(stored.joined_ns, 1)};
}

static bool gives_way(void *context)
{
    return health_gives_way(context);
}

struct gateway_cluster replica_for_gateway(struct replica *replica)
{
    return (struct gateway_cluster){.sessions = &replica->machine.clients,
                                    .node = replica->config.node_id,
                                    .client_address = replica->config.client_address,
                                    .send = send_command,
                                    .standing = get_standing,
                                    .is_member = is_member,
                                    .names = get_names,
                                    .history = get_history,
                                    .generation = get_generation,
                                    .gives_way = gives_way,
                                    .context = replica};
}
