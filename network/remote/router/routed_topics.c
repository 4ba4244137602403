/* routed_topics.c - the router's topic handles. Each is opened again on a new route. */
#include "network/remote/router/router_state.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

#define WAIT_STEP_MS 500U /* so that a long wait does not hold a switch up */
#define GENERATION_SHIFT 48
#define STACK_BATCH_ENTRIES 32U

/* ---- handles ---- */

static struct service_topic *add_topic(struct routed_shard *shard, const struct service_topic *model,
                                       struct service_topic *inner, unsigned side)
{
    size_t name_bytes = strlen(model->name) + 1;
    struct routed_topic *made = malloc(sizeof *made + name_bytes);
    if (made == NULL)
        return NULL;
    *made = (struct routed_topic){.face = {.service = shard->router->service,
                                           .id = model->id,
                                           .created_ns = model->created_ns,
                                           .name = memcpy(made + 1, model->name, name_bytes)},
                                  .shard = shard};
    made->inner[side] = inner;
    pthread_mutex_lock(&shard->mutex);
    DL_APPEND(shard->topics, &made->face);
    pthread_mutex_unlock(&shard->mutex);
    return &made->face;
}

enum walrus_code routed_topic_wrap(struct route *route, struct service_topic *inner, struct service_topic **topic,
                                   struct walrus_error *error)
{
    struct service_topic *made = add_topic(route->shard, inner, inner, route->side);
    if (made == NULL) {
        service_topic_close(inner);
        return service_fail_memory(error, "open a topic");
    }
    *topic = made;
    return WALRUS_OK;
}

struct service_topic *routed_topic_clone(const struct service_topic *topic)
{
    return add_topic(routed(topic)->shard, topic, NULL, 0);
}

void routed_topic_close(struct service_topic *topic)
{
    struct routed_topic *own = routed(topic);
    struct routed_shard *shard = own->shard;
    pthread_mutex_lock(&shard->mutex);
    DL_DELETE(shard->topics, topic);
    for (size_t side = 0; side < 2; side++)
        shard->routes[side].user_count += own->inner[side] != NULL;
    pthread_mutex_unlock(&shard->mutex);
    for (size_t side = 0; side < 2; side++) {
        if (own->inner[side] != NULL) {
            service_topic_close(own->inner[side]);
            route_leave(&shard->routes[side], USE_READ);
        }
    }
    free(own);
}

/* Each handle moves to the end of the list, so others may come and go while the mutex is free. */
void routed_topics_leave_route(struct route *route)
{
    struct routed_shard *shard = route->shard;
    struct service_topic *topic;
    size_t left;
    pthread_mutex_lock(&shard->mutex);
    DL_COUNT(shard->topics, topic, left);
    for (; left > 0 && (topic = shard->topics) != NULL; left--) {
        struct service_topic *inner = routed(topic)->inner[route->side];
        routed(topic)->inner[route->side] = NULL;
        DL_DELETE(shard->topics, topic);
        DL_APPEND(shard->topics, topic);
        pthread_mutex_unlock(&shard->mutex);
        service_topic_close(inner);
        pthread_mutex_lock(&shard->mutex);
    }
    pthread_mutex_unlock(&shard->mutex);
}

static enum walrus_code ask_route(void *route, struct query *query, struct walrus_error *error)
{
    return route_ask(route, query, BARRIER_NAMES, error);
}

enum walrus_code routed_topic_on_route(struct service_topic *topic, struct route *route, struct service_topic **inner,
                                       struct walrus_error *error)
{
    struct service_topic *_Atomic *place = &routed(topic)->inner[route->side];
    struct service_topic *opened = NULL;
    *inner = *place;
    if (*inner != NULL)
        return WALRUS_OK;
    /* A recovered shard can give the id of a lost topic to a new one. */
    const struct topic_identity wanted = {topic->id, topic->created_ns, topic->name};
    enum walrus_code code = topic_reopen_through(ask_route, route, &wanted, &opened, error);
    if (code != WALRUS_OK)
        return code;
    if (atomic_compare_exchange_strong(place, inner, opened))
        *inner = opened;
    else
        service_topic_close(opened);
    service_topic_linger(*inner, topic->linger);
    return WALRUS_OK;
}

/* A handle that is opened on the route later takes the setting from `topic`. */
void routed_topic_linger(struct service_topic *topic, enum walrus_linger linger)
{
    struct route *route;
    topic->linger = linger;
    if (route_enter(routed(topic)->shard, USE_READ, &route, NULL) != WALRUS_OK)
        return;
    struct service_topic *inner = routed(topic)->inner[route->side];
    if (inner != NULL)
        service_topic_linger(inner, linger);
    route_leave(route, USE_READ);
}

/* ---- reads ---- */

/* The hints of a position name places in the blocks of one replica. */
static enum walrus_code ask_at_position(struct route *route, struct query *query, enum barrier_reason reason,
                                        struct walrus_error *error)
{
    struct walrus_position *position = query->position;
    bool seeks =
        query->kind == QUERY_SEEK_SEQUENCE || query->kind == QUERY_SEEK_OFFSET || query->kind == QUERY_SEEK_TIME;
    if (!seeks && position->hint_place >> GENERATION_SHIFT != route->generation)
        *position = (struct walrus_position){
            .sequence = position->sequence, .offset = position->offset, .entry_end = position->entry_end};
    if (!seeks)
        position->hint_place &= ((uint64_t)1 << GENERATION_SHIFT) - 1;
    enum walrus_code code = route_ask(route, query, reason, error);
    if (!seeks || code == WALRUS_OK)
        position->hint_place |= (uint64_t)route->generation << GENERATION_SHIFT;
    return code;
}

static enum walrus_code ask_once(struct query query, enum barrier_reason reason, struct walrus_error *error)
{
    struct service_topic *topic = query.topic;
    struct route *route;
    enum walrus_code code = route_enter(routed(topic)->shard, USE_READ, &route, error);
    if (code != WALRUS_OK)
        return code;
    if (query.at_hand && (route->may_lag || routed(topic)->inner[route->side] == NULL))
        code = service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "the topic's shard has moved");
    else
        code = routed_topic_on_route(topic, route, &query.topic, error);
    if (code == WALRUS_OK)
        code = (query.position != NULL ? ask_at_position : route_ask)(route, &query, reason, error);
    route_leave(route, USE_READ);
    return code;
}

/* A group that a Kafka client has created is at first only on the shards of its commits. */
static enum walrus_code ask_for_jobs(const struct query *query, enum barrier_reason reason, struct walrus_error *error)
{
    struct routed_shard *shard = routed(query->topic)->shard;
    enum walrus_code code = ask_once(*query, reason, error);
    if (code == WALRUS_E_NOT_FOUND && router_has_shards(shard->router) &&
        settings_spread_group(shard->router, query->name, shard->id))
        code = ask_once(*query, reason, error);
    return code;
}

enum walrus_code routed_topic_ask(const struct query *query, enum barrier_reason reason, struct walrus_error *error)
{
    if (query->kind == QUERY_JOBS || query->kind == QUERY_OUTCOMES)
        return ask_for_jobs(query, reason, error);
    if (query->kind != QUERY_TOPIC_WAIT || routed(query->topic)->shard->router->config.is_remote)
        return ask_once(*query, reason, error);
    struct query step = *query;
    for (uint32_t left_ms = query->timeout_ms;;) {
        step.timeout_ms = MIN(left_ms, WAIT_STEP_MS);
        enum walrus_code code = ask_once(step, reason, error);
        left_ms -= left_ms == UINT32_MAX ? 0 : step.timeout_ms;
        if (code != WALRUS_E_TIMED_OUT || left_ms == 0)
            return code;
    }
}

/* ---- changes ---- */

/* A change whose submitter goes on while it is pending. It keeps its route until it completes. */
struct relay {
    struct mutation mutation; /* first, so that complete() finds the rest */
    struct mutation *outer;
    struct route *route;
};

static void complete_relay(struct mutation *mutation)
{
    struct relay *relay = (struct relay *)mutation;
    struct mutation *outer = relay->outer;
    outer->result.code = mutation->result.code;
    route_leave(relay->route, USE_CHANGE);
    free(relay);
    outer->complete(outer);
}

enum submit_outcome route_submit_deferred(struct route *route, const struct mutation *own, struct mutation *outer)
{
    struct relay *relay = malloc(sizeof *relay);
    if (relay == NULL) {
        outer->result.code = service_fail_memory(outer->result.error, mutation_name(own->kind));
        return SUBMIT_DONE;
    }
    *relay = (struct relay){*own, outer, route};
    relay->mutation.complete = complete_relay;
    enum submit_outcome outcome = route->service->backend->submit(route->service, &relay->mutation);
    if (outcome != SUBMIT_PENDING) {
        outer->result.code = relay->mutation.result.code;
        free(relay);
    }
    return outcome;
}

static enum walrus_code refuse_batch(const struct service_topic *one, const struct service_topic *other,
                                     struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_INVALID, EXDEV, ACROSS_SHARDS_FORMAT, one->name,
                        (unsigned)routed(one)->shard->id, other->name, (unsigned)routed(other)->shard->id);
}

static enum walrus_code submit_batch(struct route *route, struct mutation own, struct walrus_error *error)
{
    const struct service_batch_entry *batch = own.batch;
    struct service_batch_entry few[STACK_BATCH_ENTRIES];
    struct service_batch_entry *entries =
        own.count <= STACK_BATCH_ENTRIES ? few : reallocarray(NULL, own.count, sizeof *entries);
    if (entries == NULL)
        return service_fail_memory(error, mutation_name(own.kind));
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < own.count; i++) {
        entries[i] = batch[i];
        code = routed(batch[i].topic)->shard == route->shard
                   ? routed_topic_on_route(batch[i].topic, route, &entries[i].topic, error)
                   : refuse_batch(batch[0].topic, batch[i].topic, error);
    }
    own.batch = entries;
    if (code == WALRUS_OK)
        code = service_submit(route->service, &own, error);
    if (entries != few)
        free(entries);
    return code;
}

/* The shard calls a group missing that a Kafka client has created on other shards. It lacks only the cursor. */
static void explain_missing_cursor(const struct mutation *deletion)
{
    struct router *router = routed(deletion->topic)->shard->router;
    struct walrus_group_info group;
    const struct query find = {QUERY_GROUP_FIND, .name = deletion->name, .row = &group};
    if (deletion->name != NULL && router_has_shards(router) &&
        settings_ask_group(router, &find, BARRIER_NAMES, &(struct walrus_error){0}) == WALRUS_OK)
        (void)service_fail(deletion->result.error, WALRUS_E_NOT_FOUND, ENOENT, "group '%s' has no cursor on '%s'",
                           deletion->name, deletion->topic->name);
}

enum submit_outcome routed_topic_submit(struct mutation *mutation)
{
    struct service_topic *topic = mutation->topic != NULL ? mutation->topic : mutation->batch[0].topic;
    struct walrus_error *error = mutation->result.error;
    enum walrus_code *code = &mutation->result.code;
    enum submit_outcome outcome = SUBMIT_DONE;
    struct mutation own = *mutation;
    struct route *route;
    own.flags &= ~mutation_haste_flags(mutation); /* only a deferred one has them here */
    *code = route_enter(routed(topic)->shard, USE_CHANGE, &route, error);
    if (*code != WALRUS_OK)
        return SUBMIT_DONE;
    if (mutation->topic == NULL) {
        *code = submit_batch(route, own, error);
    } else if ((*code = routed_topic_on_route(topic, route, &own.topic, error)) == WALRUS_OK) {
        if (own.deferred && !route->service->backend->applies_inline)
            outcome = route_submit_deferred(route, &own, mutation);
        else
            *code = service_submit(route->service, &own, error);
    }
    if (outcome == SUBMIT_PENDING)
        return outcome;
    route_leave(route, USE_CHANGE);
    if (mutation->kind == MUTATION_CURSOR_DELETE && outcome == SUBMIT_DONE && *code == WALRUS_E_NOT_FOUND)
        explain_missing_cursor(mutation);
    return outcome;
}
