/* slots.h - the partitions that a connection has produced to or fetched from lately. They stay open between requests.
 */
#ifndef WALRUS_KAFKA_SLOTS_H
#define WALRUS_KAFKA_SLOTS_H

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "network/kafka/server/client.h"
#include "network/kafka/wire/topics.h"

struct kafka_slot {
    struct kafka_client *client;
    struct service_topic *topic;
    struct service_watch *watch; /* from the first fetch on */
    atomic_bool has_changed;     /* since the two sequences were read */
    bool is_gone;                /* the topic was deleted or renamed */
    uint64_t first_sequence;
    uint64_t next_sequence;
    struct walrus_position position; /* after the last read */
    bool has_position;
    uint64_t known_stream; /* the log has lately shown that it knows this stream's producer */
    bool has_first_batch;  /* a batch of another stream has started */
    bool has_timed_out;    /* its last batch did */
    uint64_t gap_end_ms;   /* see kafka_gaps_may_close() */
    struct kafka_stranger stranger;
    uint64_t used_ms;
    size_t batch_bytes_max;  /* max.message.bytes; see kafka_slot_read_limit() */
    uint64_t limit_until_ms; /* it is valid until then, */
    uint64_t config_changes; /* and while the port's count is this */
    UT_hash_handle hh;
    uint8_t key[];
};

/* A topic as a request names it. It is looked up only for a partition that has no slot. */
struct kafka_wanted {
    struct walrus_slice name; /* or the uuid */
    bool is_uuid;
    bool is_looked_up;
    uint64_t now_ms;
    struct buffer *catalog; /* for uuids: empty at first, and shared by the topics of a request */
    struct kafka_topic topic;
};

/* The slot is valid until the next sweep. */
enum kafka_error kafka_slot_get(struct kafka_client *client, const struct kafka_request *request,
                                struct kafka_wanted *wanted, int32_t partition, struct kafka_slot **slot);

/* Makes changes of the topic set has_changed and wake the connection. */
enum kafka_error kafka_slot_watch(struct kafka_slot *slot);

/* Has the next sweep close the slot, because its topic was deleted. */
void kafka_slot_give_up(struct kafka_slot *slot);

/* Closes the slots that are gone or were not used lately; with UINT64_MAX, all. No batch may be in progress. */
void kafka_slots_sweep(struct kafka_client *client, uint64_t now_ms);

#endif
