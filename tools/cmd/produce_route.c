#include "tools/cmd/produce_route.h"

#include <string.h>
#include <sys/param.h>

#define SPREAD_MAX                                                                                                     \
    16U /* about so many partitions share the entries without a key of one batch, which keeps appends large */

/* Shorter payloads and metadata are copied side by side. Else each step of an append would miss the cache for each. */
#define COPIED_BYTES_MAX 512U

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

static size_t copied_bytes(struct walrus_slice slice)
{
    return slice.length <= COPIED_BYTES_MAX ? slice.length : 0;
}

/* Returns the copy, and moves `*place` past it. Without memory or for a long slice, returns the slice itself. */
static struct walrus_slice copy_to(uint8_t *copies, uint32_t *place, struct walrus_slice slice)
{
    if (copies == NULL || copied_bytes(slice) == 0)
        return slice;
    slice.data = memcpy(copies + *place, slice.data, slice.length);
    *place += (uint32_t)slice.length;
    return slice;
}

void produce_route_sort(struct produce_route *route, const struct topic_set *set, const struct walrus_slice *entries,
                        const struct walrus_slice *metadata, size_t count)
{
    static uint16_t chosen[PRODUCE_ENTRIES_MAX];
    uint32_t *starts = route->ends; /* each moves to its end as the entries are placed */
    uint32_t places[PARTITIONS_MAX + 1] = {0};
    size_t run = MAX(count / MIN(set->found.count, SPREAD_MAX), 1);
    size_t keyless = 0;

    memset(route->ends, 0, sizeof(route->ends));
    for (size_t i = 0; i < count; i++) {
        const struct walrus_slice own = metadata != NULL ? metadata[i] : (struct walrus_slice){0};

        chosen[i] = (uint16_t)choose(route, set, entries[i], own, run, &keyless);
    }
    /* In the loop above, these stores would make each hash wait for the one before it. */
    for (size_t i = 0; i < count; i++) {
        starts[chosen[i] + 1]++;
        places[chosen[i] + 1] +=
            (uint32_t)(copied_bytes(entries[i]) + (metadata != NULL ? copied_bytes(metadata[i]) : 0));
    }
    for (uint32_t partition = 1; partition <= set->found.count; partition++) {
        starts[partition] += starts[partition - 1];
        places[partition] += places[partition - 1];
    }
    uint8_t *copies = buffer_reserve(&route->copies, places[set->found.count]);

    for (size_t i = 0; i < count; i++) {
        uint32_t place = starts[chosen[i]]++;

        route->entries[place] = copy_to(copies, &places[chosen[i]], entries[i]);
        if (metadata != NULL)
            route->metadata[place] = copy_to(copies, &places[chosen[i]], metadata[i]);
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
