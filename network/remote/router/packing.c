/* packing.c - `walrus compress` on a cluster node: it goes through the shards of which the node has a copy. */
#include "network/remote/router/router_state.h"

#include "service/core/compression.h"

/* WALRUS_E_NOT_FOUND if this node has no copy of the shard, or the shard lacks the topic. */
static enum walrus_code step_in_shard(struct routed_shard *shard, const char *topic, struct service_packing *packing,
                                      struct walrus_error *error)
{
    struct route *route;
    if (!shard_is_local(shard))
        return WALRUS_E_NOT_FOUND;
    enum walrus_code code = route_enter(shard, USE_READ, &route, error);
    if (code != WALRUS_OK)
        return code;
    bool has_moved_away = route->service->backend->is_remote;
    code = has_moved_away ? WALRUS_E_NOT_FOUND : service_compress_step(route->service, topic, packing, error);
    route_leave(route, USE_READ);
    return code;
}

static enum walrus_code step_in_shards(struct service *service, const char *topic, struct service_packing *packing,
                                       struct walrus_error *error)
{
    struct router *router = service->own;
    struct walrus_packing *progress = &packing->progress;
    if (packing->shard < FIRST_SHARD)
        packing->shard = FIRST_SHARD;
    for (; packing->shard <= SHARDS_MAX; packing->shard++) {
        enum walrus_code code = step_in_shard(&router->shards[packing->shard], topic, packing, error);
        if (code == WALRUS_OK && progress->complete && topic == NULL) {
            *progress =
                (struct walrus_packing){.done_bytes = progress->done_bytes, .saved_bytes = progress->saved_bytes};
            packing->shard++;
        }
        if (code != WALRUS_E_NOT_FOUND)
            return code;
    }
    if (topic != NULL)
        return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "this node has no copy of '%s'", topic);
    progress->complete = true;
    return WALRUS_OK;
}

static enum walrus_code on_step(const struct walrus_slice *argument, struct service_reply *reply, void *service,
                                struct walrus_error *error)
{
    return compress_answer(service, step_in_shards, argument, reply, error);
}

enum walrus_code packing_offer(struct router *router, struct walrus_error *error)
{
    const struct service_offer offer = {COMPRESS_STEP_REQUEST, .changes = true, .handle = on_step,
                                        .context = router->service};
    return service_offer(router->service, &offer, error);
}
