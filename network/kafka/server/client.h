/* client.h - the state of one Kafka connection, and the memory that it holds. Only its own thread uses it. */
#ifndef WALRUS_KAFKA_CLIENT_H
#define WALRUS_KAFKA_CLIENT_H

#include <semaphore.h>

#include "service/host/budget.h"
#include "network/kafka/groups/groups.h"
#include "network/kafka/server/gaps.h"
#include "network/kafka/server/port_config.h"
#include "network/kafka/server/time_index.h"
#include "network/kafka/wire/records.h"
#include "service/net/local_user.h"

#define KAFKA_SMALL_BYTES ((size_t)32 << 10) /* a connection may hold so much beside the budget */

/* What the connections of a port share. */
struct kafka_shared {
    struct kafka_port_config config;
    struct kafka_groups *groups;
    struct time_indexes times;
    struct budget budget;
    sem_t decoders;      /* a batch is counted only once it is decoded, so only a few are decoded at a time */
    atomic_uint waiting; /* connections that wait for the budget; the others then keep no buffers */
    atomic_bool is_stopping;
    _Atomic uint64_t config_changes; /* requests so far that may have changed a topic's configs */
};

enum login_state { LOGIN_NONE, LOGIN_IN_REQUESTS, LOGIN_IN_BARE_TOKENS, LOGIN_DONE };

#define KAFKA_LOGIN_FIRST "the client must log in with SASL first"

struct kafka_client {
    struct kafka_shared *shared;
    struct link link;
    char host[ADDRESS_MAX];
    struct kafka_waiter waiter;
    atomic_bool wants_wake; /* the watches of the slots wake the waiter only then */

    enum login_state login_state;
    struct login *login; /* while a login is in progress */
    struct credential credential;
    struct local_user user;
    const char *login_reason; /* why the client must log in; NULL if it need not */

    /* A handler runs twice. The first run is a trial: it only reads the request, and what it writes is dropped. */
    bool is_trial;
    bool only_validates; /* a flag at the end of the request, which the trial notes for the second run */
    bool is_silent;      /* the request gets no reply */
    bool must_end;       /* after the replies so far */

    struct buffer in; /* the bytes before `in_start` are done with */
    size_t in_start;
    struct buffer out; /* replies that are not sent yet */
    struct kafka_batch batch;
    struct walrus_entries entries;
    size_t entries_bytes; /* about what `entries` holds */

    struct kafka_slot *slots;
    size_t slots_bytes;
    uint64_t swept_ms;
    uint64_t probed_ms;
    size_t probes;
    struct started_batch *started;
    size_t started_count;
    struct kafka_gaps gaps;

    struct budget_share share;
    size_t counted_bytes;
    uint64_t busy_ms; /* when the large buffers were last needed */
};

typedef void kafka_handler(struct kafka_client *client, struct kafka_request *request);

/* Counts what the connection holds. False if its user has more than the budget allows. */
bool kafka_client_count(struct kafka_client *client);

/* Frees the batch, the entries and the unused part of `out`. `in` stays, because a request points into it. */
void kafka_client_shrink(struct kafka_client *client);

/* Cuts a buffer's memory down to its length. */
void kafka_shrink_buffer(struct buffer *buffer);

/* Waits until the user is within the budget. False after the request timeout, or if the server stops. */
bool kafka_client_await_room(struct kafka_client *client);

/* Makes `in` large enough for `size` bytes in all, and waits likewise until the budget has them. */
bool kafka_client_reserve_input(struct kafka_client *client, size_t size);

#endif
