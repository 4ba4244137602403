#include "store/consume/outage.h"

#include <walrus/walrus_replica.h>

#include "base/bytes.h"
#include "store/consume/cursor_list.h"
#include "store/consume/cursor_worker.h"

struct extension {
    struct outstanding *set;
    uint64_t from_ns;
    uint64_t length_ns;
    uint64_t latest_ns; /* no deadline moves beyond it */
};

static void extend(struct outstanding_range *range, void *context)
{
    const struct extension *extension = context;
    if (!range->revocable || range->lease_end_ns <= extension->from_ns || range->lease_end_ns >= extension->latest_ns)
        return;
    range->lease_end_ns += min_u64(extension->length_ns, extension->latest_ns - range->lease_end_ns);
    range_tree_sum_up_to(extension->set->root, range);
}

bool outage_extend_jobs(struct walrus_log *log, uint64_t from_ns, uint64_t to_ns)
{
    const uint64_t grace_ns = WALRUS_OUTAGE_GRACE_MS * UINT64_C(1000000);
    struct extension extension = {.from_ns = from_ns, .length_ns = to_ns - from_ns, .latest_ns = to_ns + grace_ns};
    struct cursor_list list;
    if (!cursor_list_fill(log, NULL, &list))
        return false;
    for (size_t i = 0; i < list.count; i++) {
        struct group_cursor *cursor = list.items[i];
        pthread_mutex_lock(&cursor->lock);
        extension.set = &cursor->claims.outstanding;
        if (extension.set->held_entries > 0 && outstanding_next_lease_end(extension.set) < extension.latest_ns) {
            outstanding_each(extension.set, extend, &extension);
            cursor_worker_note_leases(cursor);
        }
        group_cursor_unlock(cursor);
    }
    cursor_list_free(&list);
    return true;
}
