/* gateway.h - serves the operations of the service to remote clients. docs/internals/network.md explains it. */
#ifndef WALRUS_GATEWAY_GATEWAY_H
#define WALRUS_GATEWAY_GATEWAY_H

#include "network/remote/protocol/generations.h"
#include "network/remote/protocol/protocol.h"
#include "network/remote/protocol/sessions.h"
#include "service/net/credential.h"

/* A named request. Its argument is the credential's name. */
#define GATEWAY_REVOKE_REQUEST "credential.revoke"

struct gateway;

enum node_standing {
    NODE_CUT_OFF, /* this node's changes do not get through */
    NODE_WAITING, /* there is no leader at the moment */
    NODE_FOLLOWING,
    NODE_LEADING
};

/* What the gateway needs of a cluster. Changes go through the service, which applies them with sessions_change(). */
struct gateway_cluster {
    struct client_sessions *sessions; /* NULL without a cluster */
    uint64_t node;
    const char *client_address;
    /* Replicates an encoded session command, and waits until it is applied here. It may append to the bytes. */
    enum walrus_code (*send)(void *context, struct buffer *command, struct walrus_error *error);
    enum node_standing (*standing)(void *context);
    bool (*is_member)(void *context, uint64_t node);
    /* As a cluster without shards would name itself. May be NULL. */
    struct gateway_names (*names)(void *context);
    uint64_t (*history)(void *context);                     /* that of the names, without a lock. May be NULL */
    struct gateway_generation (*generation)(void *context); /* may be NULL */
    /* The disk has stalled, and other nodes can serve the clients. It takes no lock. May be NULL. */
    bool (*gives_way)(void *context);
    void *context;
};

/* What the pointers refer to must outlive the gateway. */
struct gateway_config {
    struct service *service;        /* answers the named requests. Without `locate`, it is also the first shard */
    struct gateway_cluster cluster; /* of that shard */
    /* Adds the client addresses of the nodes that have the shard, each with row_put_text(). It must not wait. */
    void (*locate)(void *context, uint64_t shard, struct buffer *addresses);
    /* Must be true by the time that this node has applied the conversion. Called for each reply. May be NULL. */
    bool (*is_sharded)(void *context);
    /* The id of a sharded cluster, or 0. May be NULL. */
    uint64_t (*cluster_id)(void *context);
    void *context;
    int directory_fd;             /* of the log, for the session file of a server without a cluster */
    const atomic_bool *read_only; /* clients then have only the right to read */
    bool lacks_key;               /* it serves only peers, so there is no credential to revoke */
    uint64_t claim_timeout_ms;
    uint64_t request_timeout_ms; /* for a request or reply that makes no progress */
};

/* Unless `*gateway` stays NULL, the two calls below must follow, also after a failure. */
enum walrus_code gateway_start(const struct gateway_config *config, struct gateway **gateway,
                               struct walrus_error *error);

/* Serves a further shard. WALRUS_E_EXISTS if it is served already. */
enum walrus_code gateway_add_shard(struct gateway *gateway, uint64_t id, struct service *service,
                                   struct gateway_cluster cluster, struct walrus_error *error);

/* Ends the shard's connections, and returns when nothing uses its service. Does nothing for an unknown shard. */
void gateway_remove_shard(struct gateway *gateway, uint64_t id);

/* No call of gateway_serve() may be running. Both accept NULL. Free it after the service is closed. */
void gateway_stop(struct gateway *gateway);
void gateway_free(struct gateway *gateway);

/* WALRUS_E_PERMISSION if the credential has expired or, as far as this node knows, was revoked. Never waits. */
enum walrus_code gateway_check(struct gateway *gateway, const struct credential *credential,
                               struct walrus_error *error);

/*
 * The same before a client's request. For a new client, and on a node without a leader, it first waits until this node
 * has every revocation that was acknowledged. WALRUS_E_TIMED_OUT if it cannot know them. A node with shards that has
 * caught up once does not wait for a directory without a leader.
 */
enum walrus_code gateway_admit(struct gateway *gateway, const struct credential *credential, bool is_new,
                               struct walrus_error *error);

/* Serves a client that has sent GATEWAY_MAGIC, until its connection ends. */
void gateway_serve(struct gateway *gateway, struct link *link, const struct credential *credential);

#endif
