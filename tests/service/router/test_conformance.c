/* Runs the conformance tests against a router without shards, over a log that completes its changes later. */
#include "service/router/router.h"
#include "tests/service/conformance/conformance.h"
#include "tests/service/conformance/queued_backend.h"

#include "tests/service/conformance/cases.h"

static struct service *first_shard;

static bool has_no_shards(void *context)
{
    (void)context;
    return false;
}

static struct service *open_router(const struct walrus_options *options)
{
    struct service *router = NULL;
    first_shard = queued_backend_open(options);
    OK(router_open(&(struct router_config){.is_sharded = has_no_shards}, &router, &error));
    OK(router_attach(router, FIRST_SHARD, first_shard, &error));
    return router;
}

static void close_router(struct service *router)
{
    OK(service_close(router, &error));
    OK(service_close(first_shard, &error));
}

int main(void)
{
    return conformance_run(&(struct conformance_backend){"router", open_router, close_router, NULL}) != 0;
}
