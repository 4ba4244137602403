/*
 * topic_ids.h - the uuid of a topic, which is the creation time and the id of its file or directory.
 *
 * A file that gains partitions becomes partition 0 of a new directory. Clients keep the uuid that they first saw, so
 * the topic goes on with the file's. A split by version 0.2.3, or below cluster level 4, is not recorded in the file.
 * Such a topic shows the directory's uuid, as that version does, and still answers to the file's.
 */
#ifndef WALRUS_KAFKA_TOPIC_IDS_H
#define WALRUS_KAFKA_TOPIC_IDS_H

#include <pthread.h>

#include "service/core/service.h"
#include "network/kafka/wire/codec.h"

#define TOPIC_ID_CACHE_ENTRIES 4096

struct topic_ids {
    uint8_t shown[KAFKA_UUID_BYTES]; /* zero if the directory's shard does not answer for partition 0 */
    uint8_t other[KAFKA_UUID_BYTES]; /* one that clients may know the topic by, or zero */
};

/* With shards, partition 0 may be on another node. The cache saves that round trip, and outlasts an outage there. */
struct topic_id_cache {
    pthread_mutex_t mutex;
    struct cached_topic_ids {
        uint8_t directory[KAFKA_UUID_BYTES];
        struct topic_ids ids;
        uint64_t fresh_until_ms;
        bool is_confirmed; /* the ids come from a lookup that has succeeded */
    } entries[TOPIC_ID_CACHE_ENTRIES];
};

void topic_id_cache_init(struct topic_id_cache *cache);
void topic_id_cache_fini(struct topic_id_cache *cache);

void topic_id_of_node(const struct walrus_node *node, uint8_t uuid[KAFKA_UUID_BYTES]);
bool topic_id_is_zero(const uint8_t *uuid);

/* `directory` is the result of topic_id_of_node() for `name`. `cache` may be NULL. The call may wait for a node. */
struct topic_ids topic_ids_of_directory(struct service *service, struct topic_id_cache *cache, const char *name,
                                        const uint8_t *directory);

#endif
