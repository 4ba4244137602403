/* router_state.h - what the files of the router share. */
#ifndef WALRUS_ROUTER_STATE_H
#define WALRUS_ROUTER_STATE_H

#include "service/control/client_connection.h"
#include "service/core/backend.h"
#include "service/router/router.h"

#define ROUTER_HINTS 4096U
#define BACKUP_REQUESTS 4U

/* One way to a shard. A shard has two only while it changes from one to the other. */
struct route {
    struct routed_shard *shard;
    struct service *service; /* NULL until a call needs the client */
    unsigned side;           /* its place in the shard, and in each handle */
    uint16_t generation;     /* marks the hints in positions */
    bool is_local;
    atomic_bool may_lag; /* behind what callers have seen on the previous route */
    unsigned user_count; /* guarded by the shard's mutex, as is the next */
    unsigned change_count;
};

struct routed_shard {
    struct router *router;
    uint64_t id;
    pthread_mutex_t mutex; /* for the rest, and for the inner handles; never held while a service may wait */
    pthread_cond_t changed;
    struct route routes[2];
    unsigned side;       /* of the route for new calls */
    bool is_switching;   /* one thread replaces the route, or renews watches */
    bool holds_changes;  /* that thread keeps changes and cursors from being used */
    bool lacks_watches;  /* some could not be renewed */
    unsigned idle_ticks; /* of the keeper, since the last call */
    struct service_topic *topics;
    struct routed_watch *watches;
    struct routed_cursor *cursors;
};

struct routed_topic {
    struct service_topic face; /* first */
    struct routed_shard *shard;
    struct service_topic *_Atomic inner[2]; /* by side; NULL until a call needs it */
};

struct passed_request {
    struct router *router;
    const char *name;
};

struct router {
    struct connection face; /* first: remote.h reads `fd` and `broken` */
    struct router_config config;
    struct service *service;
    struct passed_request backup_requests[BACKUP_REQUESTS];
    atomic_bool is_sharded;
    atomic_bool pauses_retention;
    _Atomic uint64_t hints[ROUTER_HINTS]; /* where names were last found: a hash, with the shard in its low byte */
    pthread_mutex_t mutex;                /* for the keeper's three fields; taken after a shard's */
    pthread_cond_t closing;
    pthread_t keeper;
    bool has_keeper;
    bool is_closing;
    struct routed_shard shards[SHARDS_MAX + 1];
};

/* ---- routes.c ---- */

enum route_use {
    USE_READ,
    USE_CHANGE /* also any use of a cursor. It waits during a switch, so a thread must not have two */
};

bool router_has_shards(struct router *router);

enum walrus_code route_enter(struct routed_shard *shard, enum route_use use, struct route **route,
                             struct walrus_error *error);
void route_leave(struct route *route, enum route_use use);

/* Passes the barrier, and has the route's service answer. The query has that service's handles. */
enum walrus_code route_ask(struct route *route, struct query *query, enum barrier_reason reason,
                           struct walrus_error *error);

/* The shard whose change this thread is telling listeners of, or NULL. Such a thread must not wait. */
struct routed_shard *route_telling(void);

/* For an operation without handles. They wrap the topic that it opens. */
enum walrus_code shard_ask(struct router *router, uint64_t shard, const struct query *query, enum barrier_reason reason,
                           struct walrus_error *error);
enum walrus_code shard_submit(struct router *router, uint64_t shard, const struct mutation *mutation, uint64_t ticket,
                              struct walrus_error *error);

void routes_pause_retention(struct service *service, bool paused);

void routes_init(struct router *router);
void routes_fini(struct router *router);

/* ---- routed_topics.c ---- */

static inline struct routed_topic *routed(const struct service_topic *topic)
{
    return (struct routed_topic *)topic;
}

/* Makes the router's handle for one of the route's service. Closes that on failure. */
enum walrus_code routed_topic_wrap(struct route *route, struct service_topic *inner, struct service_topic **topic,
                                   struct walrus_error *error);

/* A further handle, which is not open on any route yet. NULL without memory. */
struct service_topic *routed_topic_clone(const struct service_topic *topic);

/* The handle on this route. WALRUS_E_DELETED if it must be opened, and its name stands for none or another. */
enum walrus_code routed_topic_on_route(struct service_topic *topic, struct route *route, struct service_topic **inner,
                                       struct walrus_error *error);

enum walrus_code routed_topic_ask(const struct query *query, enum barrier_reason reason, struct walrus_error *error);

/* For a mutation with a topic, or with a batch that is not empty. */
enum submit_outcome routed_topic_submit(struct mutation *mutation);

void routed_topic_close(struct service_topic *topic);
void routed_topic_note_consumer(struct service_topic *topic, const char *group,
                                const struct service_last_consumer *consumer);

/* Closes the inner handles of a route that has no user. */
void routed_topics_leave_route(struct route *route);

/* ---- routed_watches.c ---- */

enum walrus_code routed_watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                     void **own, struct walrus_error *error);
void routed_watch_destroy(void *own);

/* For the thread that switches: puts each watch that is not on the current route there, and wakes it. */
void routed_watches_renew(struct routed_shard *shard);

/* ---- routed_cursors.c ---- */

enum walrus_code routed_cursor_ask(const struct query *query, enum barrier_reason reason, struct walrus_error *error);
enum walrus_code routed_cursor_submit(const struct mutation *mutation, struct walrus_error *error);

/* For the thread that switches, while it holds the changes. The first notes what each handle holds, and closes it. */
void routed_cursors_leave_route(struct route *route);
void routed_cursors_enter_route(struct route *route);

/* Frees the handles that were left open. The service of the shard closes its own. */
void routed_cursors_free(struct routed_shard *shard);

/* ---- dispatch.c ---- */

/* For the operations without a handle. */
enum walrus_code dispatch_query(struct router *router, const struct query *query, enum barrier_reason reason,
                                struct walrus_error *error);
enum walrus_code dispatch_mutation(struct router *router, const struct mutation *mutation, struct walrus_error *error);

#endif
