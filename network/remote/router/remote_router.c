/* remote_router.c - the router of a program that is no node. Any reply may tell it that the cluster is sharded. */
#include "network/remote/router/remote_router.h"

#include <stdlib.h>
#include <sys/param.h>

#include "network/remote/router/router_state.h"

#define CONVERSION_WAIT_MS 60000U

struct remote_router {
    struct client_config given;
    struct client_config own;
    struct client_family family;
    struct service *_Atomic router;
    struct service *first; /* the first shard's client, until the router takes it */
    atomic_bool is_sharded;
    char url[]; /* clients are opened later, too */
};

static int gives_up(void *context, uint64_t waited_ms, bool is_connected)
{
    const struct client_config *given = &((struct remote_router *)context)->given;
    return given->gives_up != NULL ? given->gives_up(given->context, waited_ms, is_connected) : 0;
}

static void tell(void *context, const char *text)
{
    const struct client_config *given = &((struct remote_router *)context)->given;
    if (given->tell != NULL)
        given->tell(given->context, text);
}

static void tell_outage(void *context, uint64_t shard, uint64_t since_ns, const char *reason)
{
    const struct client_config *given = &((struct remote_router *)context)->given;
    if (given->tell_outage != NULL)
        given->tell_outage(given->context, shard, since_ns, reason);
}

static void found_shards(void *context)
{
    ((struct remote_router *)context)->is_sharded = true;
}

static bool is_sharded(void *context)
{
    return ((struct remote_router *)context)->is_sharded;
}

static bool is_forbidden(void *context, unsigned number)
{
    const struct client_family *family = &((struct remote_router *)context)->family;
    const struct operation_type *operation = operation_of(number);
    return (operation->rights & ~family->lacked_rights) == 0 ||
           (family->is_limited && operation->permission == PERMIT_ROOT);
}

static void ended(void *context)
{
    router_cut_off(((struct remote_router *)context)->router);
}

static enum walrus_code connect_shard(void *context, uint64_t shard, struct service **client,
                                      struct walrus_error *error)
{
    struct remote_router *remote = context;
    struct client_config config = remote->own;
    config.shard = shard;
    if (shard != FIRST_SHARD || remote->first == NULL)
        return client_create(&config, client, error);
    *client = remote->first;
    remote->first = NULL;
    return WALRUS_OK;
}

/* A client ends the session of a dead process when it connects. The jobs of that session must not wait for a call. */
static void end_predecessors(struct router *router, const struct client_identity *identity)
{
    struct gathering shards = {router, &(struct query){QUERY_LOOKUP, .name = ""}, .is_hasty = true};
    struct walrus_error ignored;
    for (size_t shard = FIRST_SHARD; shard <= SHARDS_MAX; shard++)
        shards.wanted[shard] = identity->sessions[shard] != 0;
    (void)gather(&shards, &ignored);
    gather_free(&shards);
}

/* Has the router take the first client, or checks that the directory admits the credential. */
static enum walrus_code greet(struct remote_router *remote, struct walrus_error *error)
{
    struct router *router = remote->router->own;
    struct route *route;
    unsigned count;
    enum walrus_code code = client_connect(&remote->own, &remote->first, error);
    if (code == WALRUS_OK)
        code = route_enter(&router->shards[FIRST_SHARD], USE_READ, &route, error);
    if (code != WALRUS_OK)
        return code;
    route_leave(route, USE_READ);
    code = remote->is_sharded ? units_count_shards(router, false, &count, error) : WALRUS_OK;
    if (code == WALRUS_OK && remote->is_sharded && remote->own.identity != NULL)
        end_predecessors(router, remote->own.identity);
    return code == WALRUS_E_WOULD_BLOCK ? WALRUS_OK : code;
}

enum walrus_code service_open_client(const struct client_config *config, struct service **service,
                                     struct walrus_error *error)
{
    size_t url_bytes = strlen(config->url) + 1;
    struct service *router = NULL;
    struct remote_router *remote = calloc(1, sizeof *remote + url_bytes);
    if (remote == NULL)
        return service_fail_memory(error, "connect");
    remote->given = remote->own = *config;
    remote->own.url = memcpy(remote->url, config->url, url_bytes);
    remote->own.gives_up = gives_up;
    remote->own.tell = tell;
    remote->own.tell_outage = tell_outage;
    remote->own.found_shards = found_shards;
    remote->own.ended = ended;
    remote->own.context = remote;
    remote->family.mutex = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    remote->own.family = &remote->family;
    const struct router_config routing = {.connect = connect_shard,
                                          .is_sharded = is_sharded,
                                          .is_forbidden = is_forbidden,
                                          .closed = free,
                                          .context = remote,
                                          .timeout_ms =
                                              config->timeout_ms != 0 ? config->timeout_ms : CONVERSION_WAIT_MS,
                                          .is_remote = true,
                                          .gets_listeners = config->hears_changes};
    enum walrus_code code = router_open(&routing, &router, error);
    if (code != WALRUS_OK) {
        free(remote);
        return code;
    }
    remote->router = router;
    code = greet(remote, error);
    if (code == WALRUS_OK) {
        *service = router;
        return WALRUS_OK;
    }
    (void)service_close(remote->first, NULL);
    (void)service_close(router, NULL);
    return code;
}

/* 0 if the shard has no client. */
static uint64_t silence_of(struct routed_shard *shard)
{
    struct client_status status = {0};
    pthread_mutex_lock(&shard->mutex);
    if (shard->routes[shard->side].service != NULL)
        client_status(shard->routes[shard->side].service, &status);
    pthread_mutex_unlock(&shard->mutex);
    return status.silent_ms;
}

void remote_router_status(struct service *service, struct client_status *status)
{
    struct router *router = service->own;
    struct route *route;
    *status = (struct client_status){0};
    if (route_enter(&router->shards[router_has_shards(router) ? DIRECTORY_SHARD : FIRST_SHARD], USE_READ, &route,
                    NULL) == WALRUS_OK) {
        client_status(route->service, status);
        route_leave(route, USE_READ);
    }
    for (size_t shard = 0; shard <= SHARDS_MAX; shard++) {
        uint64_t silent_ms = silence_of(&router->shards[shard]);
        status->longest_silent_ms = MAX(status->longest_silent_ms, silent_ms);
    }
    const struct remote_router *remote = router->config.context;
    status->requests = remote->family.requests;
    status->round_trips = remote->family.round_trips;
    status->connections = remote->family.connections;
    status->ahead_bytes = remote->family.ahead_bytes;
}
