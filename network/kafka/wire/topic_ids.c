#include "network/kafka/wire/topic_ids.h"

#include "service/base/clock.h"
#include "service/core/backend.h"
#include "service/core/broker.h"
#include "network/remote/router/router.h"

#define FRESH_MS 30000
#define RETRY_MS 2000  /* after a shard has not answered */
#define CONNECT_MS 200 /* the other partitions must not wait long for that shard */

void topic_id_cache_init(struct topic_id_cache *cache)
{
    memset(cache->entries, 0, sizeof cache->entries);
    pthread_mutex_init(&cache->mutex, NULL);
}

void topic_id_cache_fini(struct topic_id_cache *cache)
{
    pthread_mutex_destroy(&cache->mutex);
}

void topic_id_of_node(const struct walrus_node *node, uint8_t uuid[KAFKA_UUID_BYTES])
{
    kafka_store64(uuid, node->created_ns);
    kafka_store64(uuid + 8, node->id);
}

bool topic_id_is_zero(const uint8_t *uuid)
{
    return wire_load64(uuid) == 0 && wire_load64(uuid + 8) == 0;
}

static uint64_t id_in(const uint8_t *uuid)
{
    return __builtin_bswap64(wire_load64(uuid + 8));
}

/* Whether the file is on another shard than its directory. This node knows that without asking either shard. */
static bool is_on_other_shard(struct service *service, const char *file, const uint8_t *directory)
{
    struct service *map = NULL;
    struct assignment assignment;
    if (!service_is_sharded(service) || router_enter(service, DIRECTORY_SHARD, &map, NULL) != WALRUS_OK)
        return false;
    enum walrus_code code = directory_find(map, file, false, &assignment, NULL);
    router_leave(service, DIRECTORY_SHARD, map);
    return code == WALRUS_OK && assignment.shard != (id_in(directory) >> SHARD_ID_BITS) + FIRST_SHARD;
}

/*
 * A stale read is enough. A split leaves partition 0 on the shard of the directory, whose lookup has passed a barrier.
 * So the directory's uuid stands in if partition 0 is missing, or is on another shard that does not answer.
 */
static enum walrus_code read_ids(struct service *service, const char *name, const uint8_t *directory,
                                 struct topic_ids *ids)
{
    char file[WALRUS_NAME_MAX + 1];
    uint8_t of_file[KAFKA_UUID_BYTES];
    struct walrus_node first = {0};
    struct query lookup = {QUERY_LOOKUP, .name = split_topic_name(name, file), .row = &first, .connect_ms = CONNECT_MS};
    enum walrus_code code = service_query(service, &lookup, READ_STALE, NULL);
    *ids = (struct topic_ids){0};
    if (code != WALRUS_OK) {
        bool is_unsplit = code == WALRUS_E_NOT_FOUND || is_on_other_shard(service, file, directory);
        memcpy(is_unsplit ? ids->shown : ids->other, directory, KAFKA_UUID_BYTES);
        return code;
    }
    topic_id_of_node(&first, of_file);
    if (first.changed_ns > first.created_ns) { /* it remembers its split */
        memcpy(ids->shown, of_file, KAFKA_UUID_BYTES);
        memcpy(ids->other, directory, KAFKA_UUID_BYTES); /* a restore shows this until partition 0 is back */
        return WALRUS_OK;
    }
    memcpy(ids->shown, directory, KAFKA_UUID_BYTES);
    if (memcmp(of_file, directory, sizeof first.created_ns) == 0) /* only a split gives both the same time */
        memcpy(ids->other, of_file, KAFKA_UUID_BYTES);
    return WALRUS_OK;
}

/* Ids differ in their low bits within a shard, and in their high bits between shards. */
static struct cached_topic_ids *place_of(struct topic_id_cache *cache, const uint8_t *directory)
{
    return &cache->entries[(id_in(directory) * UINT64_C(0x9e3779b97f4a7c15) >> 32) % TOPIC_ID_CACHE_ENTRIES];
}

struct topic_ids topic_ids_of_directory(struct service *service, struct topic_id_cache *cache, const char *name,
                                        const uint8_t *directory)
{
    struct cached_topic_ids fresh = {0};
    if (cache == NULL || !service_is_sharded(service)) {
        (void)read_ids(service, name, directory, &fresh.ids);
        return fresh.ids;
    }
    struct cached_topic_ids *place = place_of(cache, directory);
    pthread_mutex_lock(&cache->mutex);
    const struct cached_topic_ids cached = *place;
    pthread_mutex_unlock(&cache->mutex);
    bool is_cached = memcmp(cached.directory, directory, KAFKA_UUID_BYTES) == 0;
    if (is_cached && monotonic_ms() < cached.fresh_until_ms)
        return cached.ids;

    enum walrus_code code = read_ids(service, name, directory, &fresh.ids);
    if (code == WALRUS_E_NOT_FOUND)
        return fresh.ids;
    fresh.is_confirmed = code == WALRUS_OK;
    if (code != WALRUS_OK && is_cached)
        fresh = cached;
    memcpy(fresh.directory, directory, KAFKA_UUID_BYTES);
    fresh.fresh_until_ms = monotonic_ms() + (fresh.is_confirmed ? FRESH_MS : RETRY_MS);
    pthread_mutex_lock(&cache->mutex);
    *place = fresh;
    pthread_mutex_unlock(&cache->mutex);
    return fresh.ids;
}
