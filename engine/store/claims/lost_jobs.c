#include "store/claims/lost_jobs.h"

#include <utlist.h>

#include "base/array.h"
#include "base/bytes.h"

void lost_jobs_join(struct lost_jobs *lost, struct key_keeper *keeper, const struct holder *holder)
{
    if (!keeper->holder)
        DL_APPEND(lost->keepers, keeper);
    keeper->holder = holder;
}

bool lost_jobs_leave(struct lost_jobs *lost, struct key_keeper *keeper)
{
    const struct holder *holder = keeper->holder;
    if (!holder)
        return false;
    DL_DELETE(lost->keepers, keeper);
    keeper->holder = NULL;
    return lost_jobs_give_back(lost, holder, 0, UINT64_MAX);
}

bool lost_jobs_add(struct lost_jobs *lost, const struct lost_job *job)
{
    if (!ARRAY_RESERVE(&lost->items, &lost->capacity, lost->count + 1))
        return false;
    size_t at = lost->count++;
    for (; at > 0 && lost->items[at - 1].sequence > job->sequence; at--)
        lost->items[at] = lost->items[at - 1];
    lost->items[at] = *job;
    return true;
}

void lost_jobs_clear(struct lost_jobs *lost)
{
    free(lost->items);
    *lost = (struct lost_jobs){.keepers = lost->keepers};
}

/* Keeps the first `count` items. Returns whether there were more. */
static bool shorten(struct lost_jobs *lost, size_t count)
{
    if (count == lost->count)
        return false;
    lost->count = count;
    if (count == 0)
        lost_jobs_clear(lost);
    return true;
}

void lost_jobs_drop_held(struct lost_jobs *lost, const struct outstanding *set)
{
    size_t kept = 0;
    for (size_t i = 0; i < lost->count; i++) {
        const struct lost_job *job = &lost->items[i];
        if (!outstanding_holds(set, job->holder, job->sequence, job->sequence + 1))
            lost->items[kept++] = *job;
    }
    (void)shorten(lost, kept);
}

bool lost_jobs_have_key(const struct lost_jobs *lost, uint64_t key)
{
    for (size_t i = 0; i < lost->count; i++) {
        if (lost->items[i].key == key)
            return true;
    }
    return false;
}

uint64_t lost_jobs_next_lease_end(const struct lost_jobs *lost)
{
    uint64_t end_ns = NO_LEASE;
    for (size_t i = 0; i < lost->count; i++)
        end_ns = min_u64(end_ns, lost->items[i].lease_end_ns);
    return end_ns;
}

bool lost_jobs_give_back(struct lost_jobs *lost, const struct holder *holder, uint64_t first, uint64_t count)
{
    size_t kept = 0;
    for (size_t i = 0; i < lost->count; i++) {
        const struct lost_job *job = &lost->items[i];
        if (job->holder != holder || job->sequence < first || job->sequence - first >= count)
            lost->items[kept++] = *job;
    }
    return shorten(lost, kept);
}

bool lost_jobs_expire(struct lost_jobs *lost, uint64_t now_ns)
{
    size_t kept = 0;
    for (size_t i = 0; i < lost->count; i++) {
        if (lost->items[i].lease_end_ns > now_ns)
            lost->items[kept++] = lost->items[i];
    }
    return shorten(lost, kept);
}
