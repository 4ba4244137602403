#include "tools/cmd/produce_route.h"

#include <sys/param.h>

#define SPREAD_MAX                                                                                                     \
    16U /* about so many partitions share the entries without a key of one batch, which keeps appends large */

/* Entries without a key go to a partition `run` at a time. `keyless` counts them. */
static uint32_t choose(struct produce_route *route, const struct topic_set *set, struct walrus_slice entry,
                       struct walrus_slice metadata, size_t run, size_t *keyless)
{
    uint32_t index;

    if (partitions_of_entry(entry, metadata, set->is_unique, set->found.count, &index))
        return index;
    if ((*keyless)++ % run == 0)
        route->turn = route->has_turn ? (route->turn + 1) % set->found.count : topic_set_any(set);
    route->has_turn = true;
    return route->turn;
}

void produce_route_sort(struct produce_route *route, const struct topic_set *set, const struct walrus_slice *entries,
                        const struct walrus_slice *metadata, size_t count)
{
    uint32_t chosen[REQUEST_SHORT_ENTRIES_MAX];
    uint32_t starts[PARTITIONS_MAX + 1] = {0};
    size_t run = MAX(count / MIN(set->found.count, SPREAD_MAX), 1);
    size_t keyless = 0;

    for (size_t i = 0; i < count; i++) {
        chosen[i] =
            choose(route, set, entries[i], metadata != NULL ? metadata[i] : (struct walrus_slice){0}, run, &keyless);
        starts[chosen[i] + 1]++;
    }
    for (uint32_t partition = 1; partition < set->found.count; partition++)
        starts[partition] += starts[partition - 1];
    for (size_t i = 0; i < count; i++) {
        uint32_t place = starts[chosen[i]]++;

        route->partitions[place] = chosen[i];
        route->entries[place] = entries[i];
        route->metadata[place] = metadata != NULL ? metadata[i] : (struct walrus_slice){0};
    }
}

void produce_route_count(struct produce_route *route, uint32_t partition, uint64_t first_sequence, size_t entries)
{
    struct produce_tally *tally = &route->tallies[partition];

    tally->is_unsynced = true; /* also for a repeat, whose first entry may not be durable yet */
    if (first_sequence == WALRUS_REPEATED)
        return;
    if (first_sequence != WALRUS_NOWHERE) {
        tally->first_sequence = tally->entries == 0 ? first_sequence : tally->first_sequence;
        tally->next_sequence = first_sequence + entries;
    }
    tally->entries += entries;
}

json_t *produce_route_json(const struct produce_route *route)
{
    json_t *array = json_array();

    for (uint32_t i = 0; i < PARTITIONS_MAX; i++) {
        const struct produce_tally *tally = &route->tallies[i];

        if (tally->entries > 0)
            json_array_append_new(array,
                                  json_pack("{s:o, s:o, s:o, s:o}", "partition", json_u64(i), "entries",
                                            json_u64(tally->entries), "first_sequence", json_u64(tally->first_sequence),
                                            "next_sequence", json_u64(tally->next_sequence)));
    }
    return array;
}
