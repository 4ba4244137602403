/*
 * spread.c - each partition goes to the least loaded node that it can reach. It can reach its own holders, and further
 * nodes by pushing earlier partitions on to another of their holders.
 */
#include "network/kafka/server/spread.h"

#include <stdbool.h>

#define NO_NODE UINT8_MAX

struct spread {
    const uint64_t *holders;
    uint8_t *leaders;
    size_t count;
    uint64_t seed;
    uint64_t usable; /* the nodes that hold any partition */
    unsigned loads[SPREAD_NODES_MAX];
};

static uint64_t bit(unsigned node)
{
    return (uint64_t)1 << node;
}

static uint64_t mix(uint64_t value)
{
    value = (value ^ value >> 32) * UINT64_C(0x9e3779b97f4a7c15);
    value = (value ^ value >> 29) * UINT64_C(0xbf58476d1ce4e5b9);
    return value ^ value >> 32;
}

static unsigned least_loaded(const struct spread *spread, uint64_t nodes, size_t partition)
{
    uint64_t seed = mix(spread->seed + partition);
    unsigned best = (unsigned)__builtin_ctzll(nodes);
    for (; nodes != 0; nodes &= nodes - 1) {
        unsigned node = (unsigned)__builtin_ctzll(nodes);
        if (spread->loads[node] < spread->loads[best] ||
            (spread->loads[node] == spread->loads[best] && mix(seed + node) > mix(seed + best)))
            best = node;
    }
    return best;
}

/* For each node that it adds to `reached`, sets `pushed` to the partition that can move there. */
static uint64_t reach_further(const struct spread *spread, uint64_t reached, size_t *pushed)
{
    for (uint64_t before = 0; reached != before && reached != spread->usable;) {
        before = reached;
        for (size_t i = 0; i < spread->count && reached != spread->usable; i++) {
            if (spread->leaders[i] == NO_NODE || (reached & bit(spread->leaders[i])) == 0)
                continue;
            for (uint64_t added = spread->holders[i] & ~reached; added != 0; added &= added - 1)
                pushed[__builtin_ctzll(added)] = i;
            reached |= spread->holders[i];
        }
    }
    return reached;
}

static void place(struct spread *spread, size_t partition)
{
    size_t pushed[SPREAD_NODES_MAX] = {0};
    uint64_t own = spread->holders[partition];
    unsigned node = least_loaded(spread, own, partition);
    if (spread->loads[node] > spread->loads[least_loaded(spread, spread->usable, partition)]) {
        unsigned further = least_loaded(spread, reach_further(spread, own, pushed), partition);
        node = spread->loads[further] < spread->loads[node] ? further : node;
    }
    spread->loads[node]++;
    while ((own & bit(node)) == 0) {
        unsigned freed = spread->leaders[pushed[node]];
        spread->leaders[pushed[node]] = (uint8_t)node;
        node = freed;
    }
    spread->leaders[partition] = (uint8_t)node;
}

void spread_leaders(uint64_t *holders, uint64_t live, uint64_t seed, uint8_t *leaders, size_t count)
{
    struct spread spread = {.holders = holders, .leaders = leaders, .count = count, .seed = seed};
    for (size_t i = 0; i < count; i++) {
        leaders[i] = NO_NODE;
        spread.usable |= holders[i];
    }
    for (size_t i = 0; i < count; i++)
        place(&spread, i);

    /* The partitions of live nodes stay, and the others are placed again. */
    spread.usable = 0;
    for (size_t i = 0; i < count; i++) {
        if ((live & bit(leaders[i])) != 0) {
            holders[i] = bit(leaders[i]);
        } else {
            holders[i] = (holders[i] & live) != 0 ? holders[i] & live : live;
            leaders[i] = NO_NODE;
        }
        spread.usable |= holders[i];
    }
    for (size_t i = 0; i < count; i++) {
        if (leaders[i] == NO_NODE)
            place(&spread, i);
    }
}
