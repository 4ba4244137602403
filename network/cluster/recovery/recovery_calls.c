#include "network/cluster/recovery/recovery_calls.h"

#include <errno.h>
#include <inttypes.h>

#include "service/base/say.h"
#include "network/cluster/replica/generation.h"
#include "network/cluster/replica/replica_files.h"
#include "service/report/json_value.h"
#include "network/remote/router/directory_calls.h"

struct replica *recovery_borrow_widest(const struct recovery_host *host, struct peer_visit *visit)
{
    return peer_port_borrow(*host->port, *host->is_sharded ? DIRECTORY_SHARD : FIRST_SHARD, visit);
}

enum walrus_code recovery_call(const struct recovery_host *host, const struct roster_member *member,
                               const struct peer_call *call, json_t **reply, struct walrus_error *error)
{
    struct peer peer = {.link.fd = -1};
    struct walrus_slice result = {0};
    struct peer_visit visit;
    struct replica *widest = recovery_borrow_widest(host, &visit);
    enum walrus_code code = widest != NULL ? peer_dial(widest, member->address, member->id, PURPOSE_CALLS, &peer, error)
                                           : service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "this node is starting");
    peer_port_return(*host->port, &visit);
    if (code == WALRUS_OK)
        code = peer_call(&peer, call, host->config->write_timeout_ms + PEER_TIMEOUT_MS, &result, error);
    if (code == WALRUS_OK && reply != NULL && (*reply = json_loadb(result.data, result.length, 0, NULL)) == NULL)
        code = service_fail(error, WALRUS_E_INVALID, EPROTO, "%s sent a malformed reply", member->address);
    peer_close(&peer);
    return code;
}

/* ---- answering ---- */

/* A replica that has failed, or has not started yet, may have the newest copy of its shard. */
static json_t *list_stored(const struct recovery_host *host)
{
    json_t *stored = json_array();
    for (uint64_t id = FIRST_SHARD; *host->is_sharded && id <= SHARDS_MAX; id++) {
        struct replica_files files;
        replica_files_examine(host->config->log.data_dir, id, &files);
        if (files.identity.group_id != 0 && files.identity.given_up_by == 0)
            (void)json_array_append_new(
                stored, json_pack("{s:I, s:I}", "shard", (json_int_t)id, "group", (json_int_t)files.identity.group_id));
    }
    return stored;
}

static enum walrus_code act(struct replica *replica, const struct peer_call *call, struct walrus_error *error)
{
    switch (call->arguments[0]) {
    case RECOVERY_FREEZE:
        return generation_freeze(replica, call->arguments[3], error);
    case RECOVERY_LEAD:
        return generation_lead(replica, &call->generation, call->arguments[3], error);
    case RECOVERY_FOLLOW:
        return generation_follow(replica, &call->generation, error);
    default:
        return service_fail(error, WALRUS_E_VERSION, ENOSYS, "%s does not know that call", replica->config.address);
    }
}

enum walrus_code recovery_answer(const struct recovery_host *host, const struct peer_call *call, struct buffer *reply,
                                 struct walrus_error *error)
{
    if (call->arguments[0] == RECOVERY_SURVEY) {
        json_t *node = host->describe(host->context);
        (void)json_object_set_new(node, "stored", list_stored(host));
        (void)json_object_set_new(node, "sharded", json_boolean(*host->is_sharded));
        json_add(reply, node);
        return WALRUS_OK;
    }
    struct peer_visit visit;
    struct replica *replica = peer_port_borrow(*host->port, call->arguments[1], &visit);
    enum walrus_code code = WALRUS_OK;
    if (replica != NULL && replica_is_running(replica) && !replica_is_stopping(replica) &&
        replica->group_id == call->arguments[2]) {
        int before = say_of_shard(replica->config.order.is_placed ? (int)replica->id : SAY_ONLY_SHARD);
        code = act(replica, call, error);
        (void)say_of_shard(before);
    } else {
        code =
            service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "node %" PRIu64 " has closed its copy of shard %" PRIu64,
                         host->config->node_id, call->arguments[1]);
    }
    peer_port_return(*host->port, &visit);
    return code;
}
