/* produce_route.h - which partition each entry of produce goes to, and what each partition has received. */
#ifndef WALRUS_TOOLS_PRODUCE_ROUTE_H
#define WALRUS_TOOLS_PRODUCE_ROUTE_H

#include "tools/cli/produce_metadata.h"
#include "tools/cli/topic_set.h"

/* Zero-initialize it. It outlives the handles of the topic. */
struct produce_route {
    bool has_turn;
    uint32_t turn; /* the partition of the last entry without a key */
    struct produce_tally {
        uint64_t entries;
        uint64_t first_sequence;
        uint64_t next_sequence;
        bool is_unsynced;
    } tallies[PARTITIONS_MAX];

    /* The batch at hand, after produce_route_sort(). */
    uint32_t ends[PARTITIONS_MAX + 1]; /* of each partition's entries */
    struct walrus_slice entries[PRODUCE_ENTRIES_MAX];
    struct walrus_slice metadata[PRODUCE_ENTRIES_MAX];
    struct buffer copies; /* that those two point into; end it with buffer_free() */
};

/*
 * Copies a batch into the route, ordered by partition. Within a partition the entries keep their order. An entry with a
 * key or an id goes by its hash, and the others take turns. `metadata` may be NULL.
 */
void produce_route_sort(struct produce_route *route, const struct topic_set *set, const struct walrus_slice *entries,
                        const struct walrus_slice *metadata, size_t count);

/* `first_sequence` is that of a receipt. */
void produce_route_count(struct produce_route *route, uint32_t partition, uint64_t first_sequence, size_t entries);

/* An array with an object for each partition that has received entries. */
json_t *produce_route_json(const struct produce_route *route);

#endif
