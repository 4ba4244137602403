/* api_room.c - the part of api_room.h that needs the packer, which is above retention. */
#include "api/api_room.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "store/pack/packer.h"
#include "store/retain/budget.h"
#include "store/retain/janitor.h"

/* Packs a few finished blocks without their delay. Returns whether that has left less to pack. */
static bool pack_early(struct walrus_log *log, uint64_t *packed_bytes)
{
    const uint64_t before = atomic_load(&log->waiting_bytes);
    if (!directory_space_expects_packs(log))
        return false;
    const bool has_more = packer_look(&log->packer, clock_realtime_ns() + atomic_load(&log->packer.delay_ns));
    const uint64_t bytes = before - min_u64(before, atomic_load(&log->waiting_bytes));
    *packed_bytes += max_u64(bytes, BLOCK_ALIGNMENT);
    return has_more || bytes > 0;
}

/* Twice the append is enough to catch up, and keeps one append from paying for a whole backlog. */
static bool pack_for(struct walrus_log *log, uint64_t append_bytes)
{
    uint64_t packed_bytes = 0;
    const bool has_packed = pack_early(log, &packed_bytes);
    for (bool has_more = has_packed; has_more && packed_bytes < 2 * append_bytes;)
        has_more = pack_early(log, &packed_bytes);
    return has_packed;
}

void api_help_budgets(struct walrus_log *log, const struct room_wanted *wanted)
{
    (void)pack_for(log, wanted->bytes);
    janitor_free_now(&log->janitor, &(struct janitor_errand){});
}

bool api_make_room(struct walrus_log *log, struct room_wanted *wanted, enum walrus_code *code,
                   struct walrus_error *error)
{
    constexpr unsigned PACKINGS_MAX = 64; /* other writers may take all that packing frees */
    /* A budget counts a block by its packed size, so packing comes before the budget gives way. */
    const bool packs_first = api_lacks_disk_space(log, *code, error) && !(wanted->flags & WALRUS_NONBLOCK) &&
                             log->read_only_errno == 0 && budget_may_give_way(log) && wanted->packings < PACKINGS_MAX;
    if (!packs_first || !pack_for(log, wanted->bytes))
        return room_make(log, wanted, code, error);
    wanted->packings++;
    janitor_free_now(&log->janitor, &(struct janitor_errand){});
    return true;
}
