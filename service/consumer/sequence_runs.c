#include "service/consumer/sequence_runs.h"

#undef NDEBUG
#include <assert.h>
#include <string.h>

bool sequence_runs_reserve(struct sequence_runs *runs, size_t more)
{
    size_t needed = (runs->count + more) * sizeof *runs->items;
    /* Grow by an eighth at least, also where the share is nearly used up, because each growth may copy all runs. */
    size_t least = runs->capacity_bytes + runs->capacity_bytes / 8;
    return needed <= runs->capacity_bytes ||
           budget_grow(runs->share, &runs->memory, &runs->capacity_bytes, needed > least ? needed : least, false);
}

static void insert(struct sequence_runs *runs, size_t index, struct sequence_run run)
{
    assert(runs->items != NULL && (runs->count + 1) * sizeof run <= runs->capacity_bytes);
    memmove(runs->items + index + 1, runs->items + index, (runs->count - index) * sizeof run);
    runs->items[index] = run;
    runs->count++;
}

void sequence_runs_add(struct sequence_runs *runs, struct sequence_run run)
{
    struct sequence_run *last = runs->count > 0 ? &runs->items[runs->count - 1] : NULL;
    if (last != NULL && last->first + last->count == run.first)
        last->count += run.count;
    else
        insert(runs, runs->count, run);
}

void sequence_runs_remove(struct sequence_runs *runs, struct sequence_run gone)
{
    uint64_t gone_end = gone.first + gone.count;
    size_t kept = 0;
    for (size_t i = 0; i < runs->count; i++) {
        struct sequence_run run = runs->items[i];
        uint64_t end = run.first + run.count;
        if (run.first < gone.first && gone_end < end)
            insert(runs, i + 1, (struct sequence_run){gone_end, end - gone_end});
        if (run.first < gone.first && gone.first < end)
            run.count = gone.first - run.first;
        else if (gone.first <= run.first && run.first < gone_end)
            run = (struct sequence_run){gone_end, end > gone_end ? end - gone_end : 0};
        if (run.count > 0)
            runs->items[kept++] = run;
    }
    runs->count = kept;
}

bool sequence_runs_contain(const struct sequence_runs *runs, uint64_t sequence)
{
    for (size_t i = 0; i < runs->count; i++) {
        if (sequence - runs->items[i].first < runs->items[i].count)
            return true;
    }
    return false;
}

void sequence_runs_drop(struct sequence_runs *runs, size_t count)
{
    assert(count <= runs->count);
    runs->count -= count;
    if (count > 0)
        memmove(runs->items, runs->items + count, runs->count * sizeof *runs->items);
}

void sequence_runs_free(struct sequence_runs *runs)
{
    budget_shrink(runs->share, &runs->memory, &runs->capacity_bytes, 0);
    runs->count = 0;
}
