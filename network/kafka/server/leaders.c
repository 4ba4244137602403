#include "network/kafka/server/leaders.h"

#include <stdlib.h>

#define HASH_PRIME UINT64_C(0x100000001b3)

/* The empty set if the node is unknown. */
static uint64_t set_of(const struct kafka_leaders *leaders, uint64_t id)
{
    for (size_t i = 0; i < leaders->node_count; i++) {
        if (leaders->ids[i] == id)
            return (uint64_t)1 << i;
    }
    return 0;
}

static void add_node(struct kafka_leaders *leaders, uint64_t id)
{
    if (leaders->node_count == SPREAD_NODES_MAX || set_of(leaders, id) != 0)
        return;
    size_t at = leaders->node_count++;
    for (; at > 0 && leaders->ids[at - 1] > id; at--)
        leaders->ids[at] = leaders->ids[at - 1];
    leaders->ids[at] = id;
}

void kafka_leaders_init(struct kafka_leaders *leaders, const struct kafka_site *site,
                        const struct kafka_broker *brokers, size_t broker_count)
{
    uint64_t members[KAFKA_BROKERS_MAX];
    size_t member_count = site->is_cluster ? site->find_holders(site->context, DIRECTORY_SHARD, members) : 0;
    *leaders = (struct kafka_leaders){.site = site};
    for (size_t i = 0; i < broker_count; i++)
        add_node(leaders, (uint64_t)brokers[i].id);
    for (size_t i = 0; i < member_count; i++)
        add_node(leaders, members[i]);
    for (size_t i = 0; i < leaders->node_count; i++)
        leaders->all |= (uint64_t)1 << i;
    for (size_t i = 0; i < broker_count; i++)
        leaders->live |= set_of(leaders, (uint64_t)brokers[i].id);
}

/* All nodes, unless the shard is known to be on some. */
static uint64_t holders_of(struct kafka_leaders *leaders, uint64_t shard)
{
    const struct kafka_site *site = leaders->site;
    uint64_t nodes[KAFKA_BROKERS_MAX];
    uint64_t *set = &leaders->of_shard[shard <= SHARDS_MAX ? shard : DIRECTORY_SHARD];
    if (*set != 0)
        return *set;
    size_t count = site->is_cluster ? site->find_holders(site->context, shard, nodes) : 0;
    for (size_t i = 0; i < count; i++)
        *set |= set_of(leaders, nodes[i]);
    if (*set == 0)
        *set = leaders->all;
    return *set;
}

struct placing {
    struct kafka_leaders *leaders;
    uint64_t holders[WALRUS_PARTITIONS_MAX];
};

static int note_partition(const char *unit, const struct assignment *assignment, void *context)
{
    struct placing *placing = context;
    const char *slash = strrchr(unit, '/');
    unsigned long index = strtoul(slash != NULL ? slash + 1 : unit, NULL, 10);
    if (index < WALRUS_PARTITIONS_MAX)
        placing->holders[index] = holders_of(placing->leaders, assignment->shard);
    return 0;
}

/* Only a top-level topic has partitions on other shards than its own. */
static void find_partitions(struct placing *placing, const struct kafka_topic *topic)
{
    struct service *router = placing->leaders->site->service;
    struct service *directory = NULL;
    if (!topic->is_directory || strchr(topic->name, '/') != NULL || !service_is_sharded(router) ||
        router_enter(router, DIRECTORY_SHARD, &directory, NULL) != WALRUS_OK)
        return;
    (void)directory_list(directory, topic->name, false, note_partition, placing, NULL);
    router_leave(router, DIRECTORY_SHARD, directory);
}

void kafka_leaders_choose(struct kafka_leaders *leaders, const struct kafka_topic *topic,
                          uint8_t chosen[WALRUS_PARTITIONS_MAX])
{
    struct placing placing;
    uint64_t own = holders_of(leaders, (topic->id >> SHARD_ID_BITS) + FIRST_SHARD);
    uint64_t seed = 0;
    placing.leaders = leaders;
    for (uint32_t i = 0; i < topic->partition_count; i++)
        placing.holders[i] = own;
    find_partitions(&placing, topic);
    for (const char *at = topic->name; *at != '\0'; at++)
        seed = (seed ^ (uint8_t)*at) * HASH_PRIME;
    spread_leaders(placing.holders, leaders->live, seed, chosen, topic->partition_count);
}
