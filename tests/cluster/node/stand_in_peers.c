/* stand_in_peers.c - the other nodes, which answer as `mock.shards` and `mock.peers` say. */
#include <inttypes.h>

#include "network/cluster/monitor/refound_check.h"
#include "network/cluster/monitor/status.h"
#include "network/cluster/shards/node_calls.h"
#include "service/report/json_value.h"
#include "tests/cluster/node/mock_node.h"
#include "tests/support/stand_in.h"

/* A stand-in needs few of its parameters. */
#pragma GCC diagnostic ignored "-Wunused-parameter"

/* NOLINTBEGIN(misc-unused-parameters,readability-non-const-parameter) */

static json_t *describe_copy(uint64_t node, uint64_t id)
{
    static struct status status;
    const struct mock_shard *shard = &mock.shards[id];
    const bool leads = shard->leader == node;
    status = (struct status){.client_address = "", .view = {node, leads ? ROLE_LEADER : ROLE_FOLLOWER}};
    status.view.membership_settled = !shard->is_unsettled;
    status.report = (struct report){
        .id = node, .answers = true, .level = LEVEL_NEWEST, .is_leader = leads, .is_settled = !shard->is_unsettled};
    status.report.room_bytes = UINT32_MAX;
    status.report.in_doubt = status.view.in_doubt = shard->doubter == node;
    status.view.health = shard->damaged == node ? HEALTH_DAMAGED : HEALTH_OK;
    for (const char *voter = shard->voters; voter != NULL && *voter != '\0'; voter++)
        status.roster.members[status.roster.count++] = (struct roster_member){(uint64_t)(*voter - '0'), true, "node:1"};
    json_t *copy = status_print(&status);
    (void)json_object_set_new(json_object_get(copy, "peer"), "group_level", json_integer((json_int_t)shard->level));
    (void)json_object_update_new(copy, json_pack("{s:i, s:i}", "shard", (int)id, "group", (int)GROUP_OF(id)));
    return copy;
}

static bool has_copy(uint64_t node, uint64_t shard)
{
    return mock.shards[shard].voters != NULL && strchr(mock.shards[shard].voters, (int)('0' + node)) != NULL;
}

static json_t *describe_peer(uint64_t node)
{
    json_t *answer = json_pack("{s:s, s:s, s:[], s:[]}", "zone", "", "client_address", "", "replicas", "stored");
    (void)json_array_append_new(json_object_get(answer, "replicas"), describe_copy(node, DIRECTORY_SHARD));
    for (uint64_t id = FIRST_SHARD; id <= MOCK_SHARDS; id++) {
        if (!has_copy(node, id))
            continue;
        (void)json_array_append_new(json_object_get(answer, "replicas"), describe_copy(node, id));
        (void)json_array_append_new(json_object_get(answer, "stored"), json_integer((json_int_t)id));
    }
    return answer;
}

STAND_IN(json_t *, status_describe, struct replica *replica, uint64_t asker)
{
    return describe_copy(1, replica->id);
}

STAND_IN(void, refound_find_nodes, struct replica *directory, struct roster *nodes)
{
    *nodes = directory->identity.roster;
}

STAND_IN(enum walrus_code, client_create, const struct client_config *config, struct service **client,
         struct walrus_error *error)
{
    mock.client = *config;
    return WALRUS_OK;
}

static enum walrus_code dial(uint64_t id, struct peer *peer, struct walrus_error *error)
{
    const struct walrus_error *refusal = &mock.peers[id].refusal;
    *peer = (struct peer){.link.fd = -1, .group_id = id};
    if (refusal->code != WALRUS_OK)
        return service_fail(error, refusal->code, refusal->system_errno, "the peer refuses");
    return mock_step(error, "dial %" PRIu64, id);
}

STAND_IN(enum walrus_code, peer_dial, struct replica *replica, const char *address, uint64_t id,
         enum peer_purpose purpose, struct peer *peer, struct walrus_error *error)
{
    return dial(id, peer, error);
}

STAND_IN(enum walrus_code, peer_dial_briefly, struct replica *replica, const char *address, uint64_t id,
         uint32_t timeout_ms, struct peer *peer, struct walrus_error *error)
{
    return dial(id, peer, error);
}

STAND_IN(enum walrus_code, peer_call, struct peer *peer, const struct peer_call *call, uint64_t timeout_ms,
         struct walrus_slice *result, struct walrus_error *error)
{
    const uint64_t node = peer->group_id;
    if (call->arguments[0] == NODE_DESCRIBE) {
        json_add(&peer->reply, describe_peer(node));
        *result = (struct walrus_slice){peer->reply.bytes, peer->reply.length};
        return WALRUS_OK;
    }
    if (!has_copy(node, call->arguments[1]))
        return service_fail(error, WALRUS_E_DELETED, ESTALE, "the peer has no such shard");
    return mock_step(error, "ask %" PRIu64 " on %" PRIu64, call->arguments[1], node);
}

/* NOLINTEND(misc-unused-parameters,readability-non-const-parameter) */
