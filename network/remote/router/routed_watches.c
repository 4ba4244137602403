/* routed_watches.c - the router's watches. A watch stays on its old route until it is on the new one. */
#include "network/remote/router/router_state.h"

#include <stdlib.h>

#include <utlist.h>

#include "service/core/outcomes.h"

struct routed_watch {
    struct service_topic *topic; /* a handle of its own */
    struct service_watch *inner; /* NULL if it could not be renewed */
    struct route *route;         /* of `inner` */
    bool is_busy;                /* the thread that switches is using it */
    void (*wake)(void *context);
    void *context;
    const struct walrus_awaited_job *job; /* or nullptr */
    struct routed_watch *prev, *next;
};

/* `topic` is any handle of the watch's topic. */
static enum walrus_code watch_on(struct route *route, const struct routed_watch *watch, struct service_topic *topic,
                                 struct service_watch **inner, struct walrus_error *error)
{
    enum walrus_code code = routed_topic_on_route(topic, route, &topic, error);
    return code == WALRUS_OK ? service_watch_job(topic, watch->job, watch->wake, watch->context, inner, error) : code;
}

enum walrus_code routed_watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                     void **own, struct walrus_error *error)
{
    return routed_watch_job(topic, nullptr, wake, context, own, error);
}

enum walrus_code routed_watch_job(struct service_topic *topic, const struct walrus_awaited_job *job,
                                  void (*wake)(void *context), void *context, void **own, struct walrus_error *error)
{
    struct routed_shard *shard = routed(topic)->shard;
    struct route *route;
    struct routed_watch *watch = malloc(sizeof *watch);
    struct service_topic *clone = watch != NULL ? routed_topic_clone(topic) : NULL;
    if (clone == NULL) {
        free(watch);
        return service_fail_memory(error, "watch a topic");
    }
    enum walrus_code code = route_enter(shard, USE_READ, &route, error);
    if (code == WALRUS_OK) {
        *watch = (struct routed_watch){.topic = clone, .route = route, .wake = wake, .context = context, .job = job};
        code = watch_on(route, watch, topic, &watch->inner, error);
        pthread_mutex_lock(&shard->mutex);
        if (code == WALRUS_OK)
            DL_APPEND(shard->watches, watch);
        pthread_mutex_unlock(&shard->mutex);
        route_leave(route, USE_READ);
    }
    if (code == WALRUS_OK) {
        *own = watch;
        return WALRUS_OK;
    }
    routed_topic_close(clone);
    free(watch);
    return code;
}

void routed_watch_destroy(void *own)
{
    struct routed_watch *watch = own;
    struct routed_shard *shard = routed(watch->topic)->shard;
    pthread_mutex_lock(&shard->mutex);
    while (watch->is_busy)
        pthread_cond_wait(&shard->changed, &shard->mutex);
    DL_DELETE(shard->watches, watch);
    if (watch->inner != NULL)
        watch->route->user_count++;
    pthread_mutex_unlock(&shard->mutex);
    if (watch->inner != NULL) {
        service_watch_destroy(watch->inner);
        route_leave(watch->route, USE_READ);
    }
    routed_topic_close(watch->topic);
    free(watch);
}

/* False if it is worth trying again. */
static bool renew(struct routed_shard *shard, struct routed_watch *watch)
{
    struct service_watch *inner = NULL;
    struct route *route;
    enum walrus_code code = route_enter(shard, USE_READ, &route, NULL);
    if (code == WALRUS_OK) {
        code = watch_on(route, watch, watch->topic, &inner, NULL);
        route_leave(route, USE_READ);
    }
    bool was_watching = watch->inner != NULL;
    service_watch_destroy(watch->inner);
    watch->inner = inner;
    watch->route = route;
    if (was_watching || inner != NULL || code == WALRUS_E_DELETED)
        watch->wake(watch->context);
    return code == WALRUS_OK || code == WALRUS_E_DELETED;
}

void routed_watches_renew(struct routed_shard *shard)
{
    pthread_mutex_lock(&shard->mutex);
    shard->lacks_watches = false;
    for (struct routed_watch *watch = shard->watches; watch != NULL; watch = watch->next) {
        if (watch->inner != NULL && watch->route->side == shard->side)
            continue;
        watch->is_busy = true; /* which also keeps it in the list */
        pthread_mutex_unlock(&shard->mutex);
        bool is_settled = renew(shard, watch);
        pthread_mutex_lock(&shard->mutex);
        shard->lacks_watches |= !is_settled;
        watch->is_busy = false;
        pthread_cond_broadcast(&shard->changed);
    }
    pthread_mutex_unlock(&shard->mutex);
}
