#include "fs/state/node_ids.h"

#include <stdlib.h>

#include "service/base/array.h"

bool node_ids_reserve(struct node_ids *ids, size_t capacity)
{
    return ARRAY_RESERVE(&ids->items, &ids->capacity, capacity);
}

bool node_ids_add(struct node_ids *ids, uint64_t id)
{
    if (ids->count == ids->capacity && !node_ids_reserve(ids, 2 * ids->capacity + 16)) {
        return false;
    }
    ids->items[ids->count++] = id;
    return true;
}

static int compare_ids(const void *first, const void *second)
{
    uint64_t a = *(const uint64_t *)first;
    uint64_t b = *(const uint64_t *)second;
    return (a > b) - (a < b);
}

void node_ids_remove_repeats(struct node_ids *ids)
{
    size_t kept = 0;
    if (ids->count > 1) {
        qsort(ids->items, ids->count, sizeof *ids->items, compare_ids);
    }
    for (size_t i = 0; i < ids->count; i++) {
        if (kept == 0 || ids->items[i] != ids->items[kept - 1]) {
            ids->items[kept++] = ids->items[i];
        }
    }
    ids->count = kept;
}
