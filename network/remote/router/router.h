/*
 * router.h - the back end of the service that spreads a log over shards. docs/internals/shards.md has the design.
 *
 * Each shard is reached through a service in this process, or else through a client. Until the cluster is sharded,
 * every call goes to the first shard. Handles, watches and cursors are the router's own, and outlast a change of the
 * way to their shard. Thread-safe.
 */
#ifndef WALRUS_ROUTER_ROUTER_H
#define WALRUS_ROUTER_ROUTER_H

#include "network/remote/router/directory_calls.h"

struct holder_id;

struct router_config {
    /* Opens a client for a shard, which the router then owns. It must not wait, and must not call the router. */
    enum walrus_code (*connect)(void *context, uint64_t shard, struct service **client, struct walrus_error *error);
    /* Must be true by the time that the first shard refuses a creation without a ticket. Called often. */
    bool (*is_sharded)(void *context);
    /*
     * Has two cursor handles of a local service change places, with all that they hold. After WALRUS_E_TIMED_OUT that
     * may still happen, but before the service's next exchange. May be NULL. Without it, or after another failure, a
     * switch gives held entries back and claims them again.
     */
    enum walrus_code (*exchange_holders)(struct service *local, const struct holder_id *one,
                                         const struct holder_id *other, struct walrus_error *error);
    /* True if every shard would refuse this caller the change, whatever its arguments. May be NULL. */
    bool (*is_forbidden)(void *context, unsigned operation);
    /* Called first by service_close(). It may detach and close the local services. May be NULL. */
    enum walrus_code (*close)(void *context, struct walrus_error *error);
    /* Called last by service_close(), when the router uses no service any more. May be NULL. */
    void (*closed)(void *context);
    void *context;
    uint64_t timeout_ms; /* for a change that waits for the conversion */
    uint64_t idle_ms;    /* a client without a handle ends after this time without a call; 0: 30 seconds */
    bool is_remote;      /* for service_is_remote(); named requests then go to a node */
    bool gets_listeners; /* some will be added later, so every client must ask for pushed changes from its start */
};

/* service_close() ends it. Offer named requests on the router itself; it offers those of a backup already. */
enum walrus_code router_open(const struct router_config *config, struct service **router, struct walrus_error *error);

/*
 * From now on the shard is reached through `local`, which stays the caller's to close. Changes wait while the open
 * cursors move. WALRUS_E_EXISTS if the shard has a local service already. The call fails if an outage keeps the cursors
 * from moving, and the shard is then reached as before.
 */
enum walrus_code router_attach(struct service *router, uint64_t shard, struct service *local,
                               struct walrus_error *error);

/* Returns when the router no longer uses the shard's local service, if it has one. Later calls go through a client. */
void router_detach(struct service *router, uint64_t shard);

/* As router_detach(), for a service that still works. It fails as router_attach() does, so no consumer loses a job. */
enum walrus_code router_hand_over(struct service *router, uint64_t shard, struct walrus_error *error);

/*
 * Lends the service of a shard, local or remote, until router_leave(). Close its handles before that. Attaching and
 * detaching the shard wait meanwhile.
 */
enum walrus_code router_enter(struct service *router, uint64_t shard, struct service **service,
                              struct walrus_error *error);
void router_leave(struct service *router, uint64_t shard, struct service *service);

/* Gives a shard a temporary group that only other shards have. False if there is no such group, or after a failure. */
bool router_spread_group(struct service *router, const char *group, uint64_t shard);

/* Makes service_is_cut_off() true for a router with `is_remote`. */
void router_cut_off(struct service *router);

#endif
