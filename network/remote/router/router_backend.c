/* router_backend.c - the entries of the back end, and the router's life. */
#include "network/remote/router/router_state.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "service/base/gate.h"
#include "service/core/backup.h"
#include "network/remote/client/client.h"

#define ROUTER_HOLDER_SESSION 1 /* holder ids stay in the router */

/* ---- operations ---- */

static enum walrus_code answer(struct service *service, struct query *query, struct walrus_error *error)
{
    enum barrier_reason reason = query->freshness;
    struct walrus_error own;
    if (query->topic != NULL)
        return routed_topic_ask(query, reason, error);
    if (query->cursor != NULL)
        return routed_cursor_ask(query, reason, error);
    enum walrus_code code = dispatch_query(service->own, query, reason, &own);
    if (code != WALRUS_OK && error != NULL)
        *error = own;
    return code;
}

static enum submit_outcome submit(struct service *service, struct mutation *mutation)
{
    enum submit_outcome outcome = SUBMIT_DONE;
    bool is_deferred_ack = mutation->deferred && mutation->cursor != NULL;
    if (mutation_must_not_wait(mutation) ||
        !gate_enter(service->gate, mutation_haste_flags(mutation) == 0 && !is_deferred_ack))
        return SUBMIT_WOULD_WAIT;
    if (is_deferred_ack)
        outcome = routed_cursor_defer(mutation);
    else if (mutation->cursor != NULL)
        mutation->result.code = routed_cursor_submit(mutation, mutation->result.error);
    else if (mutation->topic != NULL || (mutation->batch != NULL && mutation->count > 0))
        outcome = routed_topic_submit(mutation);
    else
        mutation->result.code = dispatch_mutation(service->own, mutation, mutation->result.error);
    gate_leave(service->gate);
    return outcome;
}

/* ---- named requests ---- */

static enum walrus_code ask_a_node(struct service *service, const char *name, const struct walrus_slice *argument,
                                   struct service_reply *reply, struct walrus_error *error)
{
    struct router *router = service->own;
    struct route *route;
    enum walrus_code code = route_enter(&router->shards[router_has_shards(router) ? DIRECTORY_SHARD : FIRST_SHARD],
                                        USE_READ, &route, error);
    if (code != WALRUS_OK)
        return code;
    code = service_request(route->service, name, argument, reply, error);
    route_leave(route, USE_READ);
    return code;
}

/* A backup holds a point of the first shard's log, so it keeps that route. */
struct backup_hold {
    struct route *route;
    struct service_caller caller;
};

static void release_backup(void *held)
{
    struct backup_hold *hold = held;
    service_caller_end(&hold->caller);
    route_leave(hold->route, USE_READ);
    free(hold);
}

static enum walrus_code pass_backup_request(const struct walrus_slice *argument, struct service_reply *reply,
                                            void *context, struct walrus_error *error)
{
    const struct passed_request *request = context;
    struct router *router = request->router;
    struct backup_hold *hold = reply->held;
    if (router_has_shards(router)) {
        if (hold != NULL)
            release_backup(hold);
        reply->held = NULL;
        return service_fail(error, WALRUS_E_VERSION, EOPNOTSUPP,
                            "the backup of a cluster with shards needs a newer walrus");
    }
    if (hold == NULL) {
        hold = calloc(1, sizeof *hold);
        if (hold == NULL)
            return service_fail_memory(error, "begin a backup");
        enum walrus_code code = route_enter(&router->shards[FIRST_SHARD], USE_READ, &hold->route, error);
        if (code != WALRUS_OK) {
            free(hold);
            return code;
        }
        (void)service_offer_backup(hold->route->service, NULL); /* it may have the offers already */
    }
    enum walrus_code code = service_answer(hold->route->service, &hold->caller, request->name, argument, reply, error);
    reply->held = hold;
    return code;
}

static enum walrus_code offer_backup(struct router *router, struct walrus_error *error)
{
    static const char *const names[BACKUP_REQUESTS] = {"backup.begin", "backup.confirm", "backup.read",
                                                       "backup.checksum"};
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < BACKUP_REQUESTS; i++) {
        router->backup_requests[i] = (struct passed_request){router, names[i]};
        const struct service_offer offer = {names[i], .handle = pass_backup_request,
                                            .context = &router->backup_requests[i], .release = release_backup};
        code = service_offer(router->service, &offer, error);
    }
    return code;
}

static enum walrus_code on_keep_together(const struct walrus_slice *argument, struct service_reply *reply,
                                         void *context, struct walrus_error *error)
{
    struct wire_reader from = {.at = argument->data, .left = argument->length};
    struct buffer names = {0};
    (void)reply;
    while (from.left > 0 && !from.failed) {
        const char *name = row_get_text(&from);
        buffer_append(&names, &name, sizeof name);
    }
    enum walrus_code code;
    if (from.failed)
        code = service_fail(error, WALRUS_E_INVALID, EINVAL, "the list of names is malformed");
    else if (names.failed)
        code = service_fail_memory(error, "place topics");
    else
        code = dispatch_keep_together(context, (void *)names.bytes, names.length / sizeof(char *), error);
    buffer_free(&names);
    return code;
}

/* ---- where topics are ---- */

static bool is_sharded(struct service *service)
{
    return router_has_shards(service->own);
}

static uint64_t topic_shard(const struct service_topic *topic)
{
    return routed(topic)->shard->id;
}

static bool topic_is_far(struct service *service, uint64_t topic_id)
{
    struct router *router = service->own;
    uint64_t shard = (topic_id >> SHARD_ID_BITS) + FIRST_SHARD;
    return router_has_shards(router) &&
           (topic_id == 0 || shard > SHARDS_MAX || !shard_is_local(&router->shards[shard]));
}

static enum walrus_code keep_together(struct service *service, char *const *names, size_t count,
                                      struct walrus_error *error)
{
    return dispatch_keep_together(service->own, names, count, error);
}

/* 0 if it is not known, or if this is no remote router. */
static uint64_t recall_shard(struct service *service, const char *name)
{
    if (!service->backend->is_remote)
        return 0;
    return router_has_shards(service->own) ? names_recall_shard(service->own, name) : FIRST_SHARD;
}

static bool topic_open_known(struct service *service, const char *name, struct service_topic **topic)
{
    const struct query open = {QUERY_TOPIC_OPEN, .name = name, .at_hand = true, .opened = topic};
    uint64_t shard = recall_shard(service, name);
    return shard != 0 && shard_ask(service->own, shard, &open, BARRIER_NONE, &(struct walrus_error){0}) == WALRUS_OK;
}

static void look_early(struct service *service, const char *name, bool is_namespace)
{
    struct router *router = service->own;
    struct route *route;
    uint64_t shard = recall_shard(service, name);
    if (shard == 0 || route_enter(&router->shards[shard], USE_READ, &route, NULL) != WALRUS_OK)
        return;
    client_ask_early(route->service, &(struct query){is_namespace ? QUERY_LOOKUP : QUERY_TOPIC_OPEN, .name = name});
    route_leave(route, USE_READ);
}

static const struct service_placement router_placement = {.is_sharded = is_sharded,
                                                          .topic_shard = topic_shard,
                                                          .topic_is_far = topic_is_far,
                                                          .keep_together = keep_together,
                                                          .look_early = look_early,
                                                          .topic_open_known = topic_open_known};

/* ---- life ---- */

static enum walrus_code close_router(struct service *service, struct walrus_error *error)
{
    struct router *router = service->own;
    const struct router_config config = router->config;
    enum walrus_code code = config.close != NULL ? config.close(config.context, error) : WALRUS_OK;
    routes_fini(router);
    if (router->face.fd >= 0)
        close(router->face.fd);
    free(router);
    if (config.closed != NULL)
        config.closed(config.context);
    return code;
}

static const struct service_reads router_reads = {
    answer, routed_topic_close, routed_watch_create, routed_watch_destroy, routed_topic_linger, routed_watch_job};
static const struct service_backend node_backend = {.reads = &router_reads,
                                                    .placement = &router_placement,
                                                    .submit = submit,
                                                    .forwards_reads = true,
                                                    .defers_acks = true,
                                                    .close = close_router};
static const struct service_backend remote_backend = {.reads = &router_reads,
                                                      .placement = &router_placement,
                                                      .is_remote = true,
                                                      .submit = submit,
                                                      .forwards_reads = true,
                                                      .request = ask_a_node,
                                                      .close = close_router};

enum walrus_code router_open(const struct router_config *config, struct service **router, struct walrus_error *error)
{
    struct router *made = calloc(1, sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "open the log");
    enum walrus_code code = service_create(config->is_remote ? &remote_backend : &node_backend, made, NULL,
                                           ROUTER_HOLDER_SESSION, &made->service, error);
    if (code != WALRUS_OK) {
        free(made);
        return code;
    }
    made->service->joins_lines = !config->is_remote; /* the route to another node's shard drops the wish again */
    routes_init(made);
    /* A socket without a peer reports a hang-up only after shutdown(), as service_connection_fd() promises. */
    made->face.fd = config->is_remote ? socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
    if (!config->is_remote)
        code = offer_backup(made, error);
    else if (made->face.fd < 0)
        code = service_fail(error, WALRUS_E_IO, errno, "cannot set up the client: %s", strerror(errno));
    if (code == WALRUS_OK && !config->is_remote)
        code = packing_offer(made, error);
    const struct service_offer together = {TOGETHER_REQUEST, true, on_keep_together, made};
    if (code == WALRUS_OK)
        code = service_offer(made->service, &together, error);
    if (code != WALRUS_OK) {
        (void)service_close(made->service, NULL);
        return code;
    }
    made->config = *config;
    *router = made->service;
    return WALRUS_OK;
}

void router_cut_off(struct service *router)
{
    struct connection *face = router->own;
    face->broken = true;
    (void)shutdown(face->fd, SHUT_RDWR);
}
