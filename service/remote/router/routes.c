/*
 * routes.c - the way to each shard, and its replacement while calls go on.
 *
 * A switch first lets the changes in flight complete and holds new ones back, so none is doubled, lost or overtaken. It
 * then moves the cursors. Reads never wait for it: those that have begun end on the old route. The sweeper, a thread
 * that starts with the first client, ends clients that nobody uses and renews the watches that a switch could not.
 */
#include "service/remote/router/router_state.h"

#include <errno.h>
#include <signal.h>

#include "service/base/clock.h"
#include "service/base/wait_scope.h"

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
static enum walrus_code listen_to(struct routed_shard *shard, struct service *service, uint64_t kinds,
                                  struct walrus_error *error)
{
    return shard->id == DIRECTORY_SHARD || kinds == 0 ? WALRUS_OK
                                                      : service_listen(service, kinds, pass_on, shard, error);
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
    uint64_t heard = is_sharded && !router->config.gets_listeners ? router->service->heard_kinds : UINT64_MAX;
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

/* `local` NULL: a client. */
static void switch_route(struct routed_shard *shard, struct service *local)
{
    struct route *old = &shard->routes[shard->side];
    struct route *fresh = &shard->routes[!shard->side];
    struct route *entered;
    hold_changes(shard, true);
    await_zero(shard, &old->change_count);

    pthread_mutex_lock(&shard->mutex);
    bool was_used = old->service != NULL;
    fresh->service = local;
    fresh->is_local = local != NULL;
    fresh->may_lag = local != NULL && was_used; /* a client's greeting is a barrier */
    fresh->generation = old->generation + 1;
    shard->side = fresh->side;
    bool has_cursors = shard->cursors != NULL;
    pthread_mutex_unlock(&shard->mutex);

    if (has_cursors && route_enter(shard, USE_READ, &entered, NULL) == WALRUS_OK) {
        routed_cursors_move(old, entered);
        route_leave(entered, USE_READ);
    } else if (has_cursors) {
        routed_cursors_move(old, NULL);
    }
    hold_changes(shard, false);

    await_zero(shard, &old->user_count);
    if (fresh->may_lag)
        (void)service_barrier(local, BARRIER_NAMES, NULL);
    fresh->may_lag = false;
    routed_watches_renew(shard);
    routed_topics_leave_route(old);
    await_zero(shard, &old->user_count); /* closing a handle is a use */
    let_go(shard, old->service, old->is_local);
    pthread_mutex_lock(&shard->mutex);
    old->service = NULL;
    pthread_mutex_unlock(&shard->mutex);
    if (was_used)
        pass_on(&(struct mutation){.kind = MUTATION_RELOADED}, shard);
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
    code = begin_switch(found)
               ? service_fail(error, WALRUS_E_EXISTS, EEXIST, "shard %u is attached already", (unsigned)shard)
               : listen_to(found, local, UINT64_MAX, error);
    if (code == WALRUS_OK)
        switch_route(found, local);
    end_switch(found);
    return code;
}

void router_detach(struct service *router, uint64_t shard)
{
    struct routed_shard *found;
    if (find_shard(router, shard, &found, NULL) != WALRUS_OK)
        return;
    if (begin_switch(found))
        switch_route(found, NULL);
    end_switch(found);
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
    bool is_heard = (shard->router->service->heard_kinds & MUTATION_BIT(MUTATION_APPEND)) != 0;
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
    }
    for (size_t i = 0; i <= SHARDS_MAX; i++) {
        pthread_cond_destroy(&router->shards[i].changed);
        pthread_mutex_destroy(&router->shards[i].mutex);
    }
    pthread_cond_destroy(&router->closing);
    pthread_mutex_destroy(&router->mutex);
}
