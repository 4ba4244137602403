/*
 * request.h - what a handler of a Kafka call gets.
 *
 * Each connection has a thread, which runs one handler at a time, so a handler may block. Its stack is small: keep
 * buffers above 16 KiB on the heap. A handler reads the body from `in` and writes the body of the reply to `out`, each
 * with its last tagged fields. If `in` or `out` has failed afterwards, the connection ends without a reply. A handler
 * changes nothing until it has read the whole request.
 */
#ifndef WALRUS_KAFKA_REQUEST_H
#define WALRUS_KAFKA_REQUEST_H

#include "service/core/mutation.h"
#include "network/kafka/wire/api.h"
#include "network/kafka/wire/codec.h"
#include "network/kafka/wire/errors.h"
#include "service/net/address.h"
#include "service/net/credential.h"

#define KAFKA_BROKERS_MAX 64

struct kafka_broker {
    int32_t id; /* the node's id; 1 without a cluster */
    int32_t port;
    char host[ADDRESS_MAX];
};

/* Takes "HOST:PORT". False if that is malformed, or if the node's id is too large for Kafka. */
bool kafka_broker_parse(uint64_t node, const char *address, struct kafka_broker *broker);

/* What all connections of a port share. */
struct kafka_site {
    struct service *service;
    struct kafka_broker self;
    bool is_cluster;
    struct topic_id_cache *id_cache; /* the port sets it; may be NULL */
    uint32_t partitions;             /* --kafka-partitions; 0 means 1 */
    /* In a cluster: fills up to KAFKA_BROKERS_MAX ids as cluster_node_holders() does, and returns how many. */
    size_t (*find_holders)(void *context, uint64_t shard, uint64_t *nodes);
    void *context;
};

/* Lets other threads end a handler's wait. A connection has one. */
struct kafka_waiter {
    int socket_fd;
    int wake_fd; /* an eventfd */
};

struct kafka_request {
    const struct kafka_site *site;
    enum kafka_api_key key;
    int16_t version;
    struct walrus_slice client_id; /* never null */
    const char *host;              /* the client's IP address */
    const struct credential *user; /* without a login: all rights and no uid; a read-only log leaves only RIGHT_READ */
    struct kafka_waiter *waiter;
    struct kafka_reader in;
    struct kafka_writer out;
};

enum kafka_wakeup {
    KAFKA_WOKEN, /* possibly by a call that was meant for an earlier wait, so check the condition again */
    KAFKA_TIMED_OUT,
    KAFKA_CANCELLED /* the client has gone, or the server is stopping: return soon */
};

/* Waits until `deadline_ms`, a time of monotonic_ms(). A kafka_wake() since the last wait ends it at once. */
enum kafka_wakeup kafka_wait(struct kafka_waiter *waiter, uint64_t deadline_ms);

/* Any thread may call this, also with a lock held. The waiter is valid only until its handler returns. */
void kafka_wake(struct kafka_waiter *waiter);

/* Many replies have the shape of their request. These calls read a part and write it. A null becomes empty. */
int32_t kafka_echo_array(struct kafka_request *request);
struct walrus_slice kafka_echo_string(struct kafka_request *request);
void kafka_echo_tags(struct kafka_request *request);

/* Reads the last tagged fields. True if the request was well formed. */
bool kafka_end_request(struct kafka_request *request);

/* True if the user may do an operation of operation.h, with the arguments that access_check() needs for it. */
bool kafka_may(const struct kafka_request *request, unsigned operation, struct mutation *arguments);

/* Logs why a request was refused, because most replies have no room for a message. Ten a second at most. */
__attribute__((format(printf, 2, 3))) void kafka_log_refusal(const struct kafka_request *request, const char *format,
                                                             ...);

#endif
