/*
 * routes.c - the way to each shard, and its replacement while calls go on.
 *
 * A switch first lets the changes in flight complete and holds new ones back, so none is doubled, lost or overtaken. It
 * then moves the cursors. Reads never wait for it: those that have begun end on the old route. If an outage keeps the
 * cursors from moving, the switch fails, unless the old route is about to end anyway.
 *
 * The sweeper, a thread that starts with the first client, ends clients that nobody uses and renews the watches that a
 * switch could not.
 */
#include "network/remote/router/router_state.h"

#include <errno.h>
#include <signal.h>

#include "service/base/clock.h"
#include "service/base/wait_scope.h"
#include "service/core/topic_history.h"

#define IDLE_MS 30000U
#define IDLE_TICKS 15U

static _Thread_local struct routed_shard *telling;

struct routed_shard *route_telling(void)
{
    return telling;
}

static void pass_on(const struct mutation *mutation, void *context)
{
    struct routed_shard *before = telling;
    telling = context;
    service_tell_applied(telling->router->service, mutation);
    telling = before;
}

/* The names in the directory's log are not those of the cluster. */
static enum walrus_code listen_to(struct routed_shard *shard, struct service *service, unsigned classes,
                                  struct walrus_error *error)
{
    return shard->id == DIRECTORY_SHARD || classes == 0 ? WALRUS_OK
                                                        : service_listen(service, classes, pass_on, shard, error);
}

bool router_has_shards(struct router *router)
{
    if (!router->is_sharded && router->config.is_sharded(router->config.context))
        router->is_sharded = true;
    return router->is_sharded;
}

bool shard_is_local(struct routed_shard *shard)
{
    pthread_mutex_lock(&shard->mutex);
    bool is_local = shard->routes[shard->side].is_local;
    pthread_mutex_unlock(&shard->mutex);
    return is_local;
}

/* ---- using a route ---- */

static void *sweep(void *argument);

static enum walrus_code start_sweeper(struct router *router, struct walrus_error *error)
{
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    pthread_mutex_lock(&router->mutex);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int status = router->has_sweeper ? 0 : pthread_create(&router->sweeper, NULL, sweep, router);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    router->has_sweeper = status == 0;
    pthread_mutex_unlock(&router->mutex);
    return status == 0 ? WALRUS_OK : service_fail(error, WALRUS_E_NO_MEMORY, status, "cannot start a thread");
}

static enum walrus_code connect_locked(struct route *route, struct walrus_error *error)
{
    struct router *router = route->shard->router;
    struct service *client = NULL;
    struct walrus_error own;
    /* A client decides at its start whether it asks for pushes. That can be before the router has listeners. */
    bool is_sharded = router_has_shards(router);
    unsigned heard = is_sharded && !router->config.gets_listeners ? router->service->heard_classes : CHANGE_ANY;
    if (!router->config.is_remote)
        heard |= CHANGE_MOVE | CHANGE_RELOAD; /* for service_topic_has_lost_name() */
    enum walrus_code code = is_sharded ? start_sweeper(router, &own) : WALRUS_OK;
    if (code == WALRUS_OK)
        code = router->config.connect(router->config.context, route->shard->id, &client, &own);
    if (code == WALRUS_OK) {
        if (route->shard->id != DIRECTORY_SHARD)
            service_listen_first(client, heard, pass_on, route->shard);
        route->service = client;
        return WALRUS_OK;
    }
    if (error != NULL)
        *error = own;
    return code;
}

static enum walrus_code enter_locked(struct routed_shard *shard, enum route_use use, struct route **route,
                                     struct walrus_error *error)
{
    struct route *current = &shard->routes[shard->side];
    enum walrus_code code = current->service == NULL ? connect_locked(current, error) : WALRUS_OK;
    *route = current;
    if (code != WALRUS_OK)
        return code;
    current->user_count++;
    current->change_count += use == USE_CHANGE;
    shard->idle_ticks = 0;
    return WALRUS_OK;
}

enum walrus_code route_enter(struct routed_shard *shard, enum route_use use, struct route **route,
                             struct walrus_error *error)
{
    pthread_mutex_lock(&shard->mutex);
    while (use == USE_CHANGE && shard->holds_changes)
        pthread_cond_wait(&shard->changed, &shard->mutex);
    enum walrus_code code = enter_locked(shard, use, route, error);
    pthread_mutex_unlock(&shard->mutex);
    return code;
}

void route_leave(struct route *route, enum route_use use)
{
    struct routed_shard *shard = route->shard;
    pthread_mutex_lock(&shard->mutex);
    route->user_count--;
    route->change_count -= use == USE_CHANGE;
    if (shard->is_switching)
        pthread_cond_broadcast(&shard->changed);
    pthread_mutex_unlock(&shard->mutex);
}

enum walrus_code route_ask(struct route *route, struct query *query, enum barrier_reason reason,
                           struct walrus_error *error)
{
    /* The listeners of all shards share one mutex, so none may wait for another machine. */
    if (telling != NULL && !route->is_local && route->shard->router->is_sharded)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "a listener cannot ask another node");
    if (route->may_lag && reason != BARRIER_STRICT)
        reason = BARRIER_NAMES;
    if (telling != NULL && route->is_local)
        reason = BARRIER_NONE;
    /* A shard can move after a FUSE thread has chosen to answer by itself. That thread then has to pass a barrier. */
    struct wait_scope *loop = route->may_lag || route->shard->router->is_sharded ? wait_scope_of_loop() : NULL;
    if (loop != NULL)
        loop->is_loop = false;
    enum walrus_code code = service_query_after(route->service, reason, query, error);
    if (loop != NULL)
        loop->is_loop = true;
    return code;
}

enum walrus_code shard_ask(struct router *router, uint64_t shard, const struct query *query, enum barrier_reason reason,
                           struct walrus_error *error)
{
    struct query own = *query;
    struct service_topic *opened = NULL;
    struct route *route;
    enum walrus_code code = route_enter(&router->shards[shard], USE_READ, &route, error);
    if (code != WALRUS_OK)
        return code;
    if (query->kind == QUERY_TOPIC_OPEN)
        own.opened = &opened;
    code = route_ask(route, &own, reason, error);
    if (code == WALRUS_OK && opened != NULL)
        code = routed_topic_wrap(route, opened, query->opened, error);
    route_leave(route, USE_READ);
    return code;
}

void shard_tell_local(struct routed_shard *shard, const struct query *query)
{
    struct query own = *query;
    struct route *route = nullptr;
    /* In one step, or a switch in between would have the call connect to another node. */
    pthread_mutex_lock(&shard->mutex);
    const bool has_entered =
        shard->routes[shard->side].is_local && enter_locked(shard, USE_READ, &route, nullptr) == WALRUS_OK;
    pthread_mutex_unlock(&shard->mutex);
    if (!has_entered)
        return;
    (void)service_query_after(route->service, BARRIER_NONE, &own, nullptr);
    route_leave(route, USE_READ);
}

enum walrus_code shard_submit(struct router *router, uint64_t shard, const struct mutation *mutation, uint64_t ticket,
                              struct walrus_error *error)
{
    struct mutation own = *mutation;
    struct service_topic *opened = NULL;
    struct route *route;
    enum walrus_code code = route_enter(&router->shards[shard], USE_CHANGE, &route, error);
    if (code != WALRUS_OK)
        return code;
    own.ticket = ticket;
    own.result.topic = &opened;
    code = service_submit(route->service, &own, error);
    if (code == WALRUS_OK && opened != NULL && mutation->result.topic != NULL)
        code = routed_topic_wrap(route, opened, mutation->result.topic, error);
    else if (code == WALRUS_OK)
        service_topic_close(opened);
    route_leave(route, USE_CHANGE);
    return code;
}

/* ---- switching ---- */

static void begin_switch_locked(struct routed_shard *shard)
{
    while (shard->is_switching)
        pthread_cond_wait(&shard->changed, &shard->mutex);
    shard->is_switching = true;
}

static void end_switch(struct routed_shard *shard)
{
    pthread_mutex_lock(&shard->mutex);
    shard->is_switching = false;
    pthread_cond_broadcast(&shard->changed);
    pthread_mutex_unlock(&shard->mutex);
}

static void await_zero(struct routed_shard *shard, const unsigned *count)
{
    pthread_mutex_lock(&shard->mutex);
    while (*count > 0)
        pthread_cond_wait(&shard->changed, &shard->mutex);
    pthread_mutex_unlock(&shard->mutex);
}

static void hold_changes(struct routed_shard *shard, bool holds)
{
    pthread_mutex_lock(&shard->mutex);
    shard->holds_changes = holds;
    pthread_cond_broadcast(&shard->changed);
    pthread_mutex_unlock(&shard->mutex);
}

static void let_go(struct routed_shard *shard, struct service *service, bool is_local)
{
    if (service == NULL)
        return;
    service_unlisten(service, pass_on, shard);
    if (!is_local)
        (void)service_close(service, NULL);
}

/* For a route that new calls do not take. Its client stays open while it has handles of cursors. */
static void end_route(struct route *route)
{
    struct routed_shard *shard = route->shard;
    struct service *service = route->service;
    routed_topics_leave_route(route);
    await_zero(shard, &route->user_count); /* closing a handle is a use */
    pthread_mutex_lock(&shard->mutex);
    const bool is_spare = !route->is_local && shard->spare_count > 0 && service != NULL;
    if (is_spare)
        shard->spare_client = service;
    route->service = NULL;
    pthread_mutex_unlock(&shard->mutex);
    if (is_spare)
        service_unlisten(service, pass_on, shard);
    else
        let_go(shard, service, route->is_local);
}

static void close_spare_client(struct routed_shard *shard)
{
    struct service *client = NULL;
    pthread_mutex_lock(&shard->mutex);
    if (shard->spare_count == 0) {
        client = shard->spare_client;
        shard->spare_client = NULL;
    }
    pthread_mutex_unlock(&shard->mutex);
    if (client != NULL)
        (void)service_close(client, NULL);
}

/* With `is_forced` it always succeeds, and a cursor that cannot move gives its jobs back. */
static enum walrus_code move_cursors(struct route *old, struct route *fresh, bool is_forced, struct walrus_error *error)
{
    struct routed_shard *shard = old->shard;
    enum walrus_code code = routed_cursors_settle(old, error);
    if (code != WALRUS_OK && !is_forced)
        return code;
    routed_cursors_drop_spares(shard);
    close_spare_client(shard);

    pthread_mutex_lock(&shard->mutex);
    code = fresh->service == NULL && shard->cursors != NULL ? connect_locked(fresh, error) : WALRUS_OK;
    pthread_mutex_unlock(&shard->mutex);
    if (code == WALRUS_OK)
        code = routed_cursors_prepare(fresh, error);
    if (code != WALRUS_OK && !is_forced) {
        routed_cursors_drop_spares(shard);
        return code;
    }

    /* Only the local route can find out later whether an exchange has happened, so that one must be the current. */
    code = routed_cursors_exchange(old, fresh, error);
    if (code != WALRUS_OK && old->is_local && !is_forced)
        return code;
    routed_cursors_commit(shard, code != WALRUS_OK && fresh->is_local);
    return WALRUS_OK;
}

/* Changes wait during a switch, so none begins that is sure to fail. */
static enum walrus_code check_majority(struct routed_shard *shard, struct service *local, struct walrus_error *error)
{
    pthread_mutex_lock(&shard->mutex);
    const bool has_cursors = shard->cursors != NULL;
    pthread_mutex_unlock(&shard->mutex);
    return has_cursors ? service_barrier(local, BARRIER_STRICT, error) : WALRUS_OK;
}

/* The new route may lead to a copy of the shard that was restored from a backup. */
static void use_route_locked(struct route *route)
{
    topic_history_announce_change();
    route->shard->side = route->side;
}

/* `local` NULL: a client. */
static enum walrus_code switch_route(struct routed_shard *shard, struct service *local, bool is_forced,
                                     struct walrus_error *error)
{
    struct route *old = &shard->routes[shard->side];
    struct route *fresh = &shard->routes[!shard->side];
    hold_changes(shard, true);
    await_zero(shard, &old->change_count);

    pthread_mutex_lock(&shard->mutex);
    fresh->service = local;
    fresh->is_local = local != NULL;
    fresh->generation = old->generation + 1;
    /* The old route may have failed, and moving the cursors can take long. So reads leave it first. */
    if (is_forced) {
        fresh->may_lag = true;
        use_route_locked(fresh);
    }
    pthread_mutex_unlock(&shard->mutex);
    enum walrus_code code = move_cursors(old, fresh, is_forced, error);
    if (code != WALRUS_OK) {
        hold_changes(shard, false);
        end_route(fresh);
        return code;
    }

    pthread_mutex_lock(&shard->mutex);
    bool was_used = old->service != NULL;
    struct service *lagging = was_used ? fresh->service : NULL; /* a later client's greeting is a barrier */
    fresh->may_lag = lagging != NULL;
    use_route_locked(fresh);
    pthread_mutex_unlock(&shard->mutex);
    hold_changes(shard, false);

    await_zero(shard, &old->user_count);
    if (lagging != NULL)
        (void)service_barrier(lagging, BARRIER_NAMES, NULL);
    fresh->may_lag = false;
    routed_watches_renew(shard);
    end_route(old);
    if (was_used)
        pass_on(&(struct mutation){.kind = MUTATION_RELOADED}, shard);
    return WALRUS_OK;
}

static enum walrus_code find_shard(struct service *service, uint64_t id, struct routed_shard **shard,
                                   struct walrus_error *error)
{
    struct router *router = service->own;
    *shard = &router->shards[id <= SHARDS_MAX ? id : 0];
    return id <= SHARDS_MAX
               ? WALRUS_OK
               : service_fail(error, WALRUS_E_INVALID, EINVAL, "a cluster has at most %d shards", SHARDS_MAX);
}

/* Returns whether the shard has a local service. */
static bool begin_switch(struct routed_shard *shard)
{
    pthread_mutex_lock(&shard->mutex);
    begin_switch_locked(shard);
    bool is_local = shard->routes[shard->side].is_local;
    pthread_mutex_unlock(&shard->mutex);
    return is_local;
}

enum walrus_code router_attach(struct service *router, uint64_t shard, struct service *local,
                               struct walrus_error *error)
{
    struct routed_shard *found;
    enum walrus_code code = find_shard(router, shard, &found, error);
    if (code != WALRUS_OK)
        return code;
    struct walrus_error own;
    if (begin_switch(found))
        code = service_fail(&own, WALRUS_E_EXISTS, EEXIST, "shard %u is attached already", (unsigned)shard);
    if (code == WALRUS_OK)
        code = check_majority(found, local, &own);
    if (code == WALRUS_OK)
        code = listen_to(found, local, CHANGE_ANY, &own);
    if (code == WALRUS_OK)
        code = switch_route(found, local, false, &own);
    end_switch(found);
    return code == WALRUS_OK ? code : service_fail(error, code, own.system_errno, "%s", own.message);
}

void router_detach(struct service *router, uint64_t shard)
{
    struct routed_shard *found;
    struct walrus_error ignored;
    if (find_shard(router, shard, &found, NULL) != WALRUS_OK)
        return;
    if (begin_switch(found))
        (void)switch_route(found, NULL, true, &ignored);
    end_switch(found);
}

enum walrus_code router_hand_over(struct service *router, uint64_t shard, struct walrus_error *error)
{
    struct routed_shard *found;
    struct walrus_error own;
    enum walrus_code code = find_shard(router, shard, &found, error);
    if (code != WALRUS_OK)
        return code;
    if (begin_switch(found)) {
        code = check_majority(found, found->routes[found->side].service, &own);
        if (code == WALRUS_OK)
            code = switch_route(found, NULL, false, &own);
    }
    end_switch(found);
    return code == WALRUS_OK ? code : service_fail(error, code, own.system_errno, "%s", own.message);
}

enum walrus_code router_enter(struct service *router, uint64_t shard, struct service **service,
                              struct walrus_error *error)
{
    struct routed_shard *found;
    struct route *route = NULL;
    enum walrus_code code = find_shard(router, shard, &found, error);
    if (code == WALRUS_OK)
        code = route_enter(found, USE_READ, &route, error);
    if (code == WALRUS_OK)
        *service = route->service;
    return code;
}

void router_leave(struct service *router, uint64_t shard, struct service *service)
{
    struct routed_shard *found = &((struct router *)router->own)->shards[shard];
    pthread_mutex_lock(&found->mutex);
    struct route *route = &found->routes[found->routes[1].service == service];
    pthread_mutex_unlock(&found->mutex);
    route_leave(route, USE_READ);
}

/* ---- the sweeper ---- */

/* A client that tells listeners of appends is in use without a handle. The directory is needed for every name. */
static bool is_unused_locked(struct routed_shard *shard)
{
    const struct route *route = &shard->routes[shard->side];
    bool is_heard = (shard->router->service->heard_classes & CHANGE_APPEND) != 0;
    return route->service != NULL && !route->is_local && route->user_count == 0 && shard->topics == NULL && !is_heard &&
           shard->id != DIRECTORY_SHARD && ++shard->idle_ticks > IDLE_TICKS;
}

static void tend(struct routed_shard *shard)
{
    struct service *unused = NULL;
    pthread_mutex_lock(&shard->mutex);
    bool renews = !shard->is_switching && shard->lacks_watches;
    if (renews) {
        shard->is_switching = true;
    } else if (!shard->is_switching && is_unused_locked(shard)) {
        unused = shard->routes[shard->side].service;
        shard->routes[shard->side].service = NULL;
    }
    pthread_mutex_unlock(&shard->mutex);
    let_go(shard, unused, false);
    close_spare_client(shard);
    if (renews) {
        routed_watches_renew(shard);
        end_switch(shard);
    }
}

static void *sweep(void *argument)
{
    struct router *router = argument;
    uint64_t tick_ms = (router->config.idle_ms != 0 ? router->config.idle_ms : IDLE_MS) / IDLE_TICKS + 1;
    (void)pthread_setname_np(pthread_self(), "walrus-router");
    pthread_mutex_lock(&router->mutex);
    while (!router->is_closing) {
        wait_ms(&router->closing, &router->mutex, tick_ms);
        pthread_mutex_unlock(&router->mutex);
        for (size_t i = 0; i <= SHARDS_MAX; i++)
            tend(&router->shards[i]);
        pthread_mutex_lock(&router->mutex);
    }
    pthread_mutex_unlock(&router->mutex);
    return NULL;
}

void routes_init(struct router *router)
{
    pthread_mutex_init(&router->mutex, NULL);
    pthread_cond_init(&router->closing, NULL);
    for (uint64_t id = 0; id <= SHARDS_MAX; id++) {
        struct routed_shard *shard = &router->shards[id];
        *shard = (struct routed_shard){.router = router,
                                       .id = id,
                                       .mutex = PTHREAD_MUTEX_INITIALIZER,
                                       .changed = PTHREAD_COND_INITIALIZER,
                                       .routes = {{.shard = shard, .side = 0}, {.shard = shard, .side = 1}}};
    }
}

void routes_fini(struct router *router)
{
    pthread_mutex_lock(&router->mutex);
    router->is_closing = true;
    bool has_sweeper = router->has_sweeper;
    pthread_cond_signal(&router->closing);
    pthread_mutex_unlock(&router->mutex);
    if (has_sweeper)
        pthread_join(router->sweeper, NULL);
    for (size_t i = 0; i <= SHARDS_MAX; i++) {
        struct routed_shard *shard = &router->shards[i];
        struct route *route = &shard->routes[shard->side];
        routed_cursors_free(shard);
        let_go(shard, route->service, route->is_local);
        shard->spare_count = 0;
        close_spare_client(shard);
    }
    for (size_t i = 0; i <= SHARDS_MAX; i++) {
        pthread_cond_destroy(&router->shards[i].changed);
        pthread_mutex_destroy(&router->shards[i].mutex);
    }
    pthread_cond_destroy(&router->closing);
    pthread_mutex_destroy(&router->mutex);
}
