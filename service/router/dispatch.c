/* dispatch.c - chooses the shards for an operation without a handle. */
#include "service/router/router_state.h"

enum walrus_code dispatch_query(struct router *router, const struct query *query, enum barrier_reason reason,
                                struct walrus_error *error)
{
    return shard_ask(router, FIRST_SHARD, query, reason, error);
}

enum walrus_code dispatch_mutation(struct router *router, const struct mutation *mutation, struct walrus_error *error)
{
    return shard_submit(router, FIRST_SHARD, mutation, 0, error);
}
