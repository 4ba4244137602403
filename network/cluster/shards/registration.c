#include "network/cluster/shards/registration.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "service/base/clock.h"

#define REGISTERED "registered"
#define PATH_BYTES 64
#define PAUSE_MS 20

static void path_of(uint64_t shard, uint64_t generation_id, char path[PATH_BYTES])
{
    (void)snprintf(path, PATH_BYTES, REGISTERED "/%" PRIu64 "-%016" PRIx64, shard, generation_id);
}

enum walrus_code registration_find(struct service *directory, uint64_t shard, uint64_t generation_id, bool *is_noted,
                                   enum read_mode mode, struct walrus_error *error)
{
    char path[PATH_BYTES];
    struct walrus_node note;
    path_of(shard, generation_id, path);
    enum walrus_code code = generation_id != 0 ? service_lookup_with(directory, path, &note, mode, error) : WALRUS_OK;
    *is_noted = code == WALRUS_OK;
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

/* The uid 0 keeps a note out of the counts of names. */
static enum walrus_code create(struct service *directory, const char *path, struct walrus_error *error)
{
    enum walrus_code code = service_namespace_create(directory, path, &(struct walrus_attributes){.mode = 0700}, error);
    return code == WALRUS_E_EXISTS ? WALRUS_OK : code;
}

enum walrus_code registration_note(struct service *directory, uint64_t shard, uint64_t generation_id,
                                   struct walrus_error *error)
{
    char path[PATH_BYTES];
    path_of(shard, generation_id, path);
    enum walrus_code code = create(directory, REGISTERED, error);
    return code == WALRUS_OK ? create(directory, path, error) : code;
}

/* The first shard that has a Raft group and no note, or 0. */
static uint64_t find_awaited(struct cluster_node *node)
{
    const uint64_t generation_id = node->directory->recovery.generation_id;
    uint64_t awaited = 0;
    for (uint64_t id = FIRST_SHARD; generation_id != 0 && awaited == 0 && id <= SHARDS_MAX; id++) {
        pthread_mutex_lock(&node->mutex);
        bool is_noted = id > node->layout.shard_count || node->layout.shards[id].group_id == 0;
        pthread_mutex_unlock(&node->mutex);
        if (!is_noted)
            (void)registration_find(node->directory->service, id, generation_id, &is_noted, READ_STALE, NULL);
        awaited = is_noted ? 0 : id;
    }
    return awaited;
}

bool registration_is_complete(struct cluster_node *node)
{
    return find_awaited(node) == 0;
}

enum walrus_code registration_await(struct cluster_node *node, struct walrus_error *error)
{
    const uint64_t end_ms = monotonic_ms() + node->config.write_timeout_ms;
    for (uint64_t shard; (shard = find_awaited(node)) != 0; sleep_ms(PAUSE_MS)) {
        if (monotonic_ms() >= end_ms || node->stopping)
            return service_fail(error, WALRUS_E_IO, EIO,
                                "shard %" PRIu64 " has not told the recovered directory its names yet; "
                                "see 'walrus cluster status'",
                                shard);
    }
    return WALRUS_OK;
}
