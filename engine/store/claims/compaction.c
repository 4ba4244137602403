#include "store/claims/compaction.h"

#include <errno.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"

#define RECORDS_AT_ONCE 1024U

/* A finished run takes much less memory than a range. */
#define RUNS_PER_RANGE 4U

static void limit_done(struct compaction *compaction)
{
    size_t most = compaction->ranges_max * RUNS_PER_RANGE;
    if (most == 0 || compaction->done_count < most)
        return;
    compaction_merge(compaction);
    if (compaction->done_count > most / 2) {
        compaction->done_count = most / 2;
        compaction->ceiling = compaction->done[compaction->done_count].first;
    }
}

static void limit_counted(struct compaction *compaction)
{
    struct outstanding *set = &compaction->counted;
    while (compaction->ranges_max != 0 && set->range_count > compaction->ranges_max) {
        const struct outstanding_range *last = set->root;
        while (last->right)
            last = last->right;
        compaction->ceiling = last->first;
        outstanding_remove(set, last->first, UINT64_MAX);
    }
}

bool compaction_add_done(struct compaction *compaction, uint64_t first, uint64_t end)
{
    limit_done(compaction);
    first = max_u64(first, compaction->floor);
    end = min_u64(end, compaction_ceiling(compaction));
    if (first >= end)
        return true;
    if (!ARRAY_RESERVE(&compaction->done, &compaction->done_capacity, compaction->done_count + 1))
        return false;
    compaction->done[compaction->done_count++] = (struct walrus_run){first, end};
    return true;
}

static int compare_runs(const void *a, const void *b)
{
    const struct walrus_run *one = a;
    const struct walrus_run *other = b;
    return (one->first > other->first) - (one->first < other->first);
}

void compaction_merge(struct compaction *compaction)
{
    struct walrus_run *done = compaction->done;
    size_t last = 0;
    if (compaction->done_count == 0)
        return;
    qsort(done, compaction->done_count, sizeof(*done), compare_runs);
    for (size_t i = 1; i < compaction->done_count; i++) {
        if (done[i].first <= done[last].end)
            done[last].end = max_u64(done[last].end, done[i].end);
        else
            done[++last] = done[i];
    }
    compaction->done_count = last + 1;
}

/* The index of the first finished run that ends after `sequence`. */
static size_t done_from(const struct compaction *compaction, uint64_t sequence)
{
    return LOWER_BOUND(i, compaction->done_count, compaction->done[i].end <= sequence);
}

static bool replace(struct outstanding *set, uint64_t first, uint64_t end, const struct queue_record *record)
{
    bool is_delayed = record->range.due_ns != 0;
    const struct outstanding_range range = {.first = first,
                                            .end = end,
                                            .deliveries = record->range.deliveries,
                                            .lease_end_ns = is_delayed ? record->range.due_ns : NO_LEASE,
                                            .available = !is_delayed,
                                            .is_rescheduled = record->range.is_rescheduled,
                                            .is_last = record->range.is_last};
    if (!outstanding_cut(set, first, end))
        return false;
    outstanding_remove(set, first, end);
    if (!outstanding_restore(set, &range))
        return false;
    outstanding_set_deliveries(set, first, end, range.deliveries); /* joins it with its neighbors */
    return true;
}

bool compaction_add_deliveries(struct compaction *compaction, const struct queue_record *record)
{
    uint64_t first = max_u64(record->range.first, compaction->floor);
    uint64_t end = min_u64(record->range.end, compaction_ceiling(compaction));
    for (size_t i = done_from(compaction, first); first < end; i++) {
        const struct walrus_run done =
            i < compaction->done_count ? compaction->done[i] : (struct walrus_run){UINT64_MAX, UINT64_MAX};
        if (first < done.first && !replace(&compaction->counted, first, min_u64(done.first, end), record))
            return false;
        first = done.end;
    }
    limit_counted(compaction);
    return true;
}

int compaction_list(const struct compaction *compaction, int (*write)(struct queue_records *records, void *context),
                    void *context)
{
    const struct claims counted = {.outstanding.root = compaction->counted.root, .stores_last = true};
    const struct outstanding_range *range = outstanding_first(&compaction->counted);
    struct queue_records records = {0};
    int rc = 0;
    for (size_t next = 0; rc == 0 && (next < compaction->done_count || range); records.count = 0) {
        for (; next < compaction->done_count && records.count < RECORDS_AT_ONCE; next++)
            queue_records_add_range(&records, QUEUE_DONE, compaction->done[next].first,
                                    min_u64(compaction->done[next].end, compaction_ceiling(compaction)), 0);
        for (; range && records.count < RECORDS_AT_ONCE; range = outstanding_from(&compaction->counted, range->end))
            claims_list_deliveries(&counted, range->first, range->end, 0, (struct claims_clock){0}, &records);
        rc = records.failed ? -ENOMEM : write(&records, context);
    }
    queue_records_free(&records);
    return rc;
}

bool compaction_next_pass(struct compaction *compaction)
{
    compaction_free(compaction);
    compaction->floor = compaction_ceiling(compaction);
    compaction->ceiling = 0;
    return compaction->floor != UINT64_MAX;
}

void compaction_free(struct compaction *compaction)
{
    free(compaction->done);
    outstanding_clear(&compaction->counted);
    compaction->done = NULL;
    compaction->done_count = 0;
    compaction->done_capacity = 0;
}
