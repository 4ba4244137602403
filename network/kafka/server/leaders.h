/*
 * leaders.h - the broker that clients are told to use for each partition. Any node serves any partition, but one that
 * has its shard saves a hop. All nodes compute the same leaders from replicated state, and wait for no other node.
 */
#ifndef WALRUS_KAFKA_LEADERS_H
#define WALRUS_KAFKA_LEADERS_H

#include "network/kafka/server/spread.h"
#include "network/kafka/wire/topics.h"
#include "network/remote/router/router.h"

/* For one request. A set of nodes has a bit for each element of `ids`. */
struct kafka_leaders {
    const struct kafka_site *site;
    size_t node_count;
    uint64_t ids[SPREAD_NODES_MAX]; /* of the members and brokers, in rising order */
    uint64_t all;
    uint64_t live;
    uint64_t of_shard[SHARDS_MAX + 1]; /* 0: not looked up yet */
};

/* There is at least one broker. */
void kafka_leaders_init(struct kafka_leaders *leaders, const struct kafka_site *site,
                        const struct kafka_broker *brokers, size_t broker_count);

/* Gives each partition the index of its leader in leaders->ids. */
void kafka_leaders_choose(struct kafka_leaders *leaders, const struct kafka_topic *topic,
                          uint8_t chosen[WALRUS_PARTITIONS_MAX]);

#endif
