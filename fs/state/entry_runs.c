#include "fs/state/entry_runs.h"

#include <string.h>

static struct entry_run *all(const struct entry_runs *runs)
{
    return (struct entry_run *)(void *)runs->memory;
}

bool entry_runs_reserve(struct entry_runs *runs, struct budget_share *share)
{
    size_t needed = (runs->count + 1) * sizeof(struct entry_run);
    if (needed <= runs->capacity) {
        return true;
    }
    /* Not run by run where the share is nearly used up: each time all of them may have to move. */
    size_t more = runs->capacity + runs->capacity / 8;
    return budget_grow(share, &runs->memory, &runs->capacity, needed > more ? needed : more, false);
}

void entry_runs_add(struct entry_runs *runs, uint64_t sequence)
{
    struct entry_run *last = runs->count > 0 ? &all(runs)[runs->count - 1] : NULL;
    if (last != NULL && last->first + last->count == sequence) {
        last->count++;
    } else {
        all(runs)[runs->count++] = (struct entry_run){.first = sequence, .count = 1};
    }
}

struct entry_run *entry_runs_get(const struct entry_runs *runs, size_t index)
{
    return &all(runs)[index];
}

void entry_runs_drop(struct entry_runs *runs, size_t count)
{
    runs->count -= count;
    if (count > 0) {
        memmove(all(runs), all(runs) + count, runs->count * sizeof(struct entry_run));
    }
}

void entry_runs_free(struct entry_runs *runs, struct budget_share *share)
{
    budget_shrink(share, &runs->memory, &runs->capacity, 0);
    runs->count = 0;
}
