/* clients.c - connects the gateway for remote clients to a shard. */
#include "service/cluster/raft/cluster.h"

#include <errno.h>

#include "service/cluster/replica/shard.h"

static enum walrus_code send_command(void *context, const struct buffer *command, struct walrus_error *error)
{
    struct shard *shard = context;
    enum walrus_code code = WALRUS_OK;
    if (shard->machine.level < LEVEL_DIGESTS) /* this node may only be behind */
        code = replica_command(shard->service, COMMAND_BARRIER, NULL, 0, error);
    if (code == WALRUS_OK && shard->machine.level < LEVEL_DIGESTS)
        return service_fail(error, WALRUS_E_INVALID, ENOTSUP,
                            "cannot serve remote clients or revoke credentials before cluster level %d; run 'walrus "
                            "cluster upgrade' on a node",
                            LEVEL_DIGESTS);
    return code == WALRUS_OK ? replica_command(shard->service, COMMAND_CLIENTS, command->bytes, command->length, error)
                             : code;
}

static enum node_standing get_standing(void *context)
{
    struct shard *shard = context;
    struct shard_view view;
    shard_view(shard, &view);
    if (shard->machine.level < LEVEL_DIGESTS)
        return NODE_OLD_LEVEL;
    if (view.stale)
        return NODE_CUT_OFF;
    return view.leader == 0 ? NODE_WAITING : view.role == ROLE_LEADER ? NODE_LEADING : NODE_FOLLOWING;
}

static bool is_member(void *context, uint64_t node)
{
    struct shard_view view;
    shard_view(context, &view);
    return view_member(&view, node) != NULL;
}

struct gateway_cluster cluster_for_gateway(struct shard *shard)
{
    return (struct gateway_cluster){.sessions = &shard->machine.clients,
                                    .node = shard->config.node_id,
                                    .client_address = shard->config.client_address,
                                    .send = send_command,
                                    .standing = get_standing,
                                    .is_member = is_member,
                                    .context = shard};
}
