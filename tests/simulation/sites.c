#include "tests/simulation/sites.h"

#include <execinfo.h>

#define SLOT_COUNT ((size_t)1 << SITE_BITS)
#define FRAMES_MAX 12
#define EARLY_VISITS 8

uint64_t site_of_call_chain(uint64_t detail)
{
    void *frames[FRAMES_MAX];
    const int count = backtrace(frames, FRAMES_MAX);
    uint64_t key = detail;
    for (int i = 0; i < count; i++)
        key = random_mix(key, (uintptr_t)frames[i]);
    return key;
}

static struct site *find_or_add(struct sites *sites, uint64_t key)
{
    size_t slot = (key * UINT64_C(0x9e3779b97f4a7c15)) >> (64 - SITE_BITS);
    while (sites->slots[slot].key != key && sites->slots[slot].key != 0)
        slot = (slot + 1) % SLOT_COUNT;
    if (sites->slots[slot].key == 0) {
        SIM_CHECK(sites->count < SLOT_COUNT / 4 * 3, "too many sites");
        sites->slots[slot].key = key;
        sites->known[sites->count++] = (uint16_t)slot;
    }
    return &sites->slots[slot];
}

bool sites_visit(struct sites *sites, uint64_t key, unsigned odds)
{
    struct site *site = find_or_add(sites, key);
    const uint64_t number = ++site->visit_count;
    if (odds == 0)
        return false;
    if (site->owed_count > 0) {
        site->owed_count--;
        return true;
    }
    return number <= EARLY_VISITS && sim_below(odds * number * number) == 0;
}

void sites_arm(struct sites *sites, unsigned visit_count)
{
    if (sites->count > 0)
        sites->slots[sites->known[sim_below(sites->count)]].owed_count = visit_count;
}

void sites_arm_one(struct sites *sites, uint64_t key, unsigned visit_count)
{
    find_or_add(sites, key)->owed_count = visit_count;
}
