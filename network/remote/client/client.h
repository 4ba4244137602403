/*
 * client.h - the back end of the service that reaches a log over the network, on one server or on a cluster.
 *
 * It is thread-safe, and all threads and watches share one connection. When a node fails, calls wait while the client
 * moves to another one, and each change is applied once. See docs/internals/remote-client.md.
 */
#ifndef WALRUS_CLIENT_CLIENT_H
#define WALRUS_CLIENT_CLIENT_H

#include <pthread.h>

#include "network/remote/client/client_nodes.h"
#include "service/core/service.h"
#include "service/net/address.h"

struct link;
struct link_key;
struct query;

/* The newest generation of a Raft group that a process has met; see network/remote/protocol/generations.h. */
struct client_generation {
    _Atomic uint64_t group;
    _Atomic uint64_t number;
    _Atomic uint64_t id;
    _Atomic uint64_t former_group;
};

/* The log and the cluster that a process stays with. Zero: it has met none. */
struct client_home {
    _Atomic uint64_t log;
    _Atomic uint64_t cluster;
    struct client_generation generations[2]; /* of the directory, and of the first shard */
    _Atomic uint64_t joined_ns[2];           /* of those */
};

/* What the clients for the shards of one cluster share. Only `mutex` needs a first value other than zero. */
struct client_family {
    _Atomic uint64_t requests;
    _Atomic uint64_t round_trips;
    _Atomic uint64_t connections;
    _Atomic uint64_t ahead_bytes;   /* the memory for reading ahead */
    struct client_home home;        /* unless they have an identity */
    _Atomic unsigned lacked_rights; /* of the credential, as a node has told them */
    _Atomic bool is_limited;        /* the credential has a uid other than 0 */
    pthread_mutex_t mutex;
    struct client_nodes nodes; /* that any of them has learned of, since those of the URL may be down */
};

struct client_config {
    const char *url;            /* walrus://HOST:PORT[,HOST:PORT...] */
    const struct link_key *key; /* of a credential; must outlive the service */
    /*
     * A call without an answer fails with ETIMEDOUT after this time; 0: never. While the node is silent, the time
     * counts from the start of the thread's scope (service/base/wait_scope.h).
     */
    uint64_t timeout_ms;
    /*
     * A thread that waits for an answer calls this ten times a second. An errno other than 0 ends the wait with
     * WALRUS_E_TIMED_OUT. A change that a node may have received gets ETIMEDOUT instead. `waited_ms` includes the
     * node's silence before the call. May be NULL.
     */
    int (*gives_up)(void *context, uint64_t waited_ms, bool is_connected);
    /* Hears that a node was lost or found, on the client's own thread. May be NULL. */
    void (*tell)(void *context, const char *text);
    /*
     * Hears that all addresses have failed since `since_ns` of the real-time clock, or with 0 that one answers again.
     * The shard 0 also stands for a log without shards. May be NULL.
     */
    void (*tell_outage)(void *context, uint64_t shard, uint64_t since_ns, const char *reason);
    /*
     * If set, it replaces `url` and `key`: it makes a link on which the peer calls gateway_serve(). `attempt` counts
     * the calls, so that it can try the shard's nodes in turn. It runs on the client's own thread.
     */
    enum walrus_code (*dial)(void *context, uint64_t shard, uint64_t attempt, struct link *link,
                             struct walrus_error *error);
    /* Hears that the cluster is sharded, before any caller gets the reply that said so. May be NULL. */
    void (*found_shards)(void *context);
    /* Hears that no call can succeed any more. May be NULL. */
    void (*ended)(void *context);
    void *context;
    struct client_family *family; /* may be NULL */
    uint64_t shard;               /* for client_create() */
    bool hears_changes;           /* listeners hear of changes by anybody, a moment later; otherwise of none */
    /* A new session replaces one that has expired. Otherwise service_is_cut_off() becomes true. */
    bool renews_session;
    /*
     * May be NULL; must outlive the service. Before the client opens its session, it ends the one that this names for
     * its shard: the jobs go back, and no change of that session is applied afterwards. Then it stores its own.
     */
    struct client_identity *identity;
};

/*
 * Names the sessions of a process, so that another one can end them after it has died. All zero: none. Only the client
 * looks inside, and a kill at any instruction leaves it valid. Other versions read it, too.
 */
struct client_identity {
    _Atomic uint64_t sessions[129]; /* by shard */
    _Atomic uint32_t current;       /* of the two lists */
    struct client_node_list {
        uint32_t length;
        uint8_t bytes[1400];
    } nodes[2]; /* that the first shard's client has learned of, since those of the URL may be down by then */
    struct client_home home;
};

/*
 * A client for the first shard. It connects to the first node that answers, unless that says that the cluster is
 * sharded; the client is then as from client_create(). WALRUS_E_PERMISSION if the nodes refuse the credential, and
 * WALRUS_E_IO if none answers. `error` must not be NULL here. Programs use network/remote/router/remote_router.h.
 */
enum walrus_code client_connect(const struct client_config *config, struct service **service,
                                struct walrus_error *error);

/*
 * A client for one shard of a sharded cluster. It connects at its first call, and asks only for the changes that it has
 * listeners for by then. Once the shard has been unavailable for a while, calls fail at once with EIO. That is
 * `timeout_ms` with `dial`; otherwise it is 15 seconds, which count only while some node of the cluster answers.
 */
enum walrus_code client_create(const struct client_config *config, struct service **service,
                               struct walrus_error *error);

/*
 * Sends a query without a handle, and does not wait. The reply answers an equal query of a thread whose wait scope
 * accepts an answer from this moment. It does nothing if `service` is no client.
 */
void client_ask_early(struct service *service, const struct query *query);

/* The id under which the shard knows a cursor handle of a client. */
struct holder_id client_cursor_holder(const struct service_cursor *cursor);

struct client_status {
    char node[ADDRESS_MAX];     /* empty while no node is connected */
    uint64_t requests;          /* that callers have waited for */
    uint64_t round_trips;       /* likewise, but requests that were on their way together count once; of the family */
    uint64_t connections;       /* made so far */
    uint64_t silent_ms;         /* for how long an answer has been due */
    uint64_t ahead_bytes;       /* of the family */
    uint64_t longest_silent_ms; /* of a router: the same for the worst of its shards */
};

/* `service` must come from client_connect() or client_create(). */
void client_status(struct service *service, struct client_status *status);

#endif
