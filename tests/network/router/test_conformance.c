/* Runs the conformance tests against a router: without shards, and with all names on the second shard. */
#include <stdio.h>
#include <string.h>

#include <walrus/walrus_replica.h>

#include "fake_cluster.h"
#include "service/core/backend.h"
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

static struct service *open_sharded(const struct walrus_options *options)
{
    static char last_directory[300];
    struct service *router = fake_open(options, strcmp(last_directory, options->data_dir) == 0);
    (void)snprintf(last_directory, sizeof last_directory, "%s", options->data_dir);
    for (size_t id = 0; id <= FAKE_SHARDS; id++)
        walrus_replica_set_level(fake.shards[id].service->log, LEVEL_NEWEST);
    fake_convert();
    fake.next_shard = 2;
    /* A dead-letter topic is created on the shard of its queue. */
    OK(service_keep_together(router, (char *[]){"dead"}, 1, &error));
    return router;
}

int main(void)
{
    return conformance_run(&(struct conformance_backend){"router", open_router, close_router, NULL}) +
               conformance_run(&(struct conformance_backend){"sharded", open_sharded, fake_close, NULL}) !=
           0;
}
