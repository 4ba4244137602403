#include "network/cluster/shards/levels.h"

#include <stdlib.h>

#include "service/base/clock.h"
#include "network/cluster/calls/overview.h"
#include "service/report/json_value.h"
#include "network/cluster/shards/census.h"

#define CENSUS_PAUSE_MS 100

/*
 * The directory's level shows that every node supports it, so a shard asks nobody. A shard is ahead only after an
 * upgrade during the conversion, or after the directory was recovered from an old copy.
 */
enum walrus_code levels_align(struct replica *directory, struct replica *replica, struct walrus_error *error)
{
    uint64_t level = directory->machine.level;
    struct level_change change;
    if (replica->machine.level < level)
        return overview_commit_level(replica, level, error);
    if (replica->machine.level > level && !outbox_is_stalled(directory->outbox))
        return overview_upgrade(directory, replica->machine.level, &change, error);
    return WALRUS_OK;
}

/* Lists the shards below `level`, and returns whether one of them can follow now. */
static bool list_behind(const struct census *census, const struct layout *layout, uint64_t level, json_t *behind)
{
    bool can_follow = false;
    (void)json_array_clear(behind);
    for (uint64_t id = FIRST_SHARD; id <= layout->shard_count; id++) {
        if (layout->shards[id].group_id == 0 || census->levels[id] >= level)
            continue;
        (void)json_array_append_new(behind, json_integer((json_int_t)id));
        can_follow |= census->facts.shards[id].leader != 0;
    }
    return can_follow;
}

static enum walrus_code await_shards(struct cluster_node *node, const struct layout *layout, uint64_t level,
                                     json_t *behind, struct walrus_error *error)
{
    uint64_t end_ms = monotonic_ms() + node->config.write_timeout_ms;
    for (;;) {
        struct census *census = census_take(node, layout);
        if (census == NULL)
            return service_fail_memory(error, "upgrade the cluster");
        bool can_follow = list_behind(census, layout, level, behind);
        census_free(census);
        if (!can_follow || node->stopping || node->gives_up || monotonic_ms() >= end_ms)
            return WALRUS_OK;
        sleep_ms(CENSUS_PAUSE_MS);
    }
}

enum walrus_code levels_upgrade(struct cluster_node *node, struct buffer *reply, struct walrus_error *error)
{
    struct level_change change;
    struct layout *layout = malloc(sizeof *layout);
    if (layout == NULL)
        return service_fail_memory(error, "upgrade the cluster");
    json_t *behind = json_array();
    enum walrus_code code = overview_upgrade(node->directory, LEVEL_NEWEST, &change, error);
    if (code == WALRUS_OK)
        code = layout_read(node->directory->service, READ_FRESH, layout, error);
    if (code == WALRUS_OK)
        code = await_shards(node, layout, change.after, behind, error);
    if (code == WALRUS_OK) {
        json_t *answer = overview_level_change(&change);
        (void)json_object_set(answer, "shards_behind", behind);
        json_add(reply, answer);
    }
    json_decref(behind);
    free(layout);
    return code;
}
