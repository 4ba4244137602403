#include "store/write/id_table.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/bytes.h"

enum { AT_LOW = 0, AT_HIGH = 8, AT_TIME = 16 };

#define PLACE_BITS 8U
#define SLOTS_MIN 64U
#define RING_MIN 4U
#define HUGE_PAGE_BYTES (UINT64_C(2) << 20)

_Static_assert(CHUNK_IDS < 1U << PLACE_BITS, "a place fits its bits");

/* The index is open, with linear probing. */
struct id_slot {
    uint32_t tag;   /* bits of the id, which also choose the first slot to look at */
    uint32_t place; /* the low bits of the chunk's number, and then the id's index in it plus 1; 0: free */
};

void id_table_fini(struct id_table *table)
{
    for (uint64_t number = table->first; number < table->end; number++)
        free(id_table_chunk(table, number));
    free((void *)table->ring);
    free(table->slots);
}

/* ---- chunks ---- */

static uint64_t time_at(const struct id_chunk *chunk, size_t index)
{
    return chunk->base_ms + load_le32(chunk->ids[index] + AT_TIME);
}

static struct bits128 id_at(const struct id_chunk *chunk, size_t index)
{
    return (struct bits128){load_le64(chunk->ids[index] + AT_LOW), load_le64(chunk->ids[index] + AT_HIGH)};
}

uint64_t id_chunk_newest_ms(const struct id_chunk *chunk)
{
    return time_at(chunk, chunk->count - 1);
}

static struct id_chunk *last_chunk(const struct id_table *table)
{
    return table->end > table->first ? id_table_chunk(table, table->end - 1) : NULL;
}

uint64_t id_table_newest_ms(const struct id_table *table)
{
    return table->end > table->first ? id_chunk_newest_ms(last_chunk(table)) : 0;
}

static bool grow_ring(struct id_table *table)
{
    const size_t size = max_u64(RING_MIN, 2 * table->ring_size);
    struct id_chunk **ring = (struct id_chunk **)calloc(size, sizeof(struct id_chunk *));
    if (!ring)
        return false;
    for (uint64_t number = table->first; number < table->end; number++)
        ring[number & (size - 1)] = id_table_chunk(table, number);
    free((void *)table->ring);
    table->ring = ring;
    table->ring_size = size;
    return true;
}

/* The caller gives it an id at once, because no chunk is empty. */
static struct id_chunk *add_chunk(struct id_table *table, uint64_t key, uint64_t base_ms)
{
    if (table->end - table->first == table->ring_size && !grow_ring(table))
        return NULL;
    struct id_chunk *chunk = malloc(sizeof(*chunk));
    if (!chunk)
        return NULL;
    chunk->key = key;
    chunk->base_ms = base_ms;
    chunk->count = 0;
    table->ring[table->end++ & (table->ring_size - 1)] = chunk;
    return chunk;
}

/* ---- the index ---- */

static uint32_t place_of(uint64_t number, size_t index)
{
    return (uint32_t)(number << PLACE_BITS | (index + 1));
}

static size_t index_of(uint32_t place)
{
    return (place & ((1U << PLACE_BITS) - 1)) - 1;
}

static size_t home_of(const struct id_table *table, uint32_t tag)
{
    return (size_t)((uint64_t)tag * table->slot_count >> 32);
}

static size_t slot_after(const struct id_table *table, size_t at)
{
    return at + 1 < table->slot_count ? at + 1 : 0;
}

/* The slot of the id if it has one from `since_ms` on, or else a free slot for it. Earlier arrivals keep theirs. */
static struct id_slot *find_slot(const struct id_table *table, struct bits128 id, uint64_t since_ms)
{
    const uint32_t tag = (uint32_t)id.low;
    for (size_t at = home_of(table, tag);; at = slot_after(table, at)) {
        struct id_slot *slot = &table->slots[at];
        if (slot->place == 0)
            return slot;
        if (slot->tag != tag)
            continue;
        const struct id_chunk *chunk = id_table_chunk(table, slot->place >> PLACE_BITS);
        const struct bits128 other = id_at(chunk, index_of(slot->place));
        if (other.low == id.low && other.high == id.high && time_at(chunk, index_of(slot->place)) >= since_ms)
            return slot;
    }
}

static void insert_slot(struct id_table *table, struct id_slot slot)
{
    size_t at = home_of(table, slot.tag);
    while (table->slots[at].place != 0)
        at = slot_after(table, at);
    table->slots[at] = slot;
}

/* Moves later slots up, so that no search ends early at the gap. */
static void free_slot(struct id_table *table, size_t gap)
{
    for (size_t at = slot_after(table, gap); table->slots[at].place != 0; at = slot_after(table, at)) {
        const size_t home = home_of(table, table->slots[at].tag);
        const bool stays = gap < at ? gap < home && home <= at : gap < home || home <= at;
        if (stays)
            continue;
        table->slots[gap] = table->slots[at];
        gap = at;
    }
    table->slots[gap].place = 0;
}

static void unindex(struct id_table *table, uint64_t number, size_t index)
{
    size_t at = home_of(table, (uint32_t)id_at(id_table_chunk(table, number), index).low);
    while (table->slots[at].place != place_of(number, index))
        at = slot_after(table, at);
    free_slot(table, at);
}

/* Each search goes to a random slot, and with small pages it first waits for the page tables. */
static void advise_huge_pages(void *memory, size_t bytes)
{
    const size_t skipped = round_up((uintptr_t)memory, HUGE_PAGE_BYTES) - (uintptr_t)memory;
    if (bytes >= skipped + HUGE_PAGE_BYTES)
        (void)madvise((uint8_t *)memory + skipped, (bytes - skipped) / HUGE_PAGE_BYTES * HUGE_PAGE_BYTES,
                      MADV_HUGEPAGE);
}

static bool resize_index(struct id_table *table, size_t slot_count)
{
    struct id_slot *old = table->slots;
    const size_t old_count = table->slot_count;
    struct id_slot *slots = calloc(slot_count, sizeof(*slots));
    if (!slots)
        return false;
    advise_huge_pages(slots, slot_count * sizeof(*slots));
    table->slots = slots;
    table->slot_count = slot_count;
    for (size_t i = 0; i < old_count; i++) {
        if (old[i].place != 0)
            insert_slot(table, old[i]);
    }
    free(old);
    return true;
}

/* An id has between 4/3 and 5/2 slots, so the index takes at most 20 bytes for it. */
bool id_table_reserve(struct id_table *table, size_t more)
{
    const uint64_t needed = table->count + more;
    const bool is_too_small = 4 * needed >= 3 * table->slot_count;
    const bool is_too_large = table->slot_count > SLOTS_MIN && 5 * needed < 2 * table->slot_count;
    if (!is_too_small && !is_too_large)
        return true;
    return resize_index(table, max_u64(SLOTS_MIN, 9 * needed / 4)) || !is_too_small;
}

void id_table_prefetch(const struct id_table *table, struct bits128 id)
{
    __builtin_prefetch(&table->slots[home_of(table, (uint32_t)id.low)], 1);
}

/* ---- changes ---- */

enum id_outcome id_table_add(struct id_table *table, struct bits128 id, const struct id_arrival *arrival)
{
    struct id_slot *slot = find_slot(table, id, arrival->since_ms);
    if (slot->place != 0)
        return ID_KNOWN;

    struct id_chunk *chunk = last_chunk(table);
    if (!chunk || chunk->count == CHUNK_IDS || arrival->time_ms - chunk->base_ms > UINT32_MAX)
        chunk = add_chunk(table, max_u64(arrival->sequence, chunk ? chunk->key + 1 : 0), arrival->time_ms);
    if (!chunk)
        return ID_NO_MEMORY;
    uint8_t *bytes = chunk->ids[chunk->count];
    store_le64(bytes + AT_LOW, id.low);
    store_le64(bytes + AT_HIGH, id.high);
    store_le32(bytes + AT_TIME, (uint32_t)(arrival->time_ms - chunk->base_ms));
    *slot = (struct id_slot){(uint32_t)id.low, place_of(table->end - 1, chunk->count++)};
    table->count++;
    table->changed_from = min_u64(table->changed_from, table->end - 1);
    return ID_ADDED;
}

void id_table_take_back(struct id_table *table, size_t count)
{
    for (; count > 0; count--) {
        struct id_chunk *chunk = id_table_chunk(table, table->end - 1);
        unindex(table, table->end - 1, chunk->count - 1);
        table->count--;
        if (--chunk->count == 0) {
            free(chunk);
            table->end--;
        }
    }
}

void id_table_drop_first(struct id_table *table)
{
    struct id_chunk *chunk = id_table_chunk(table, table->first);
    for (size_t i = 0; i < chunk->count; i++)
        id_table_prefetch(table, id_at(chunk, i));
    for (size_t i = 0; i < chunk->count; i++)
        unindex(table, table->first, i);
    table->count -= chunk->count;
    table->first++;
    free(chunk);
}

void id_table_set_back(struct id_table *table, uint64_t time_ms)
{
    for (uint64_t number = table->first; number < table->end; number++) {
        struct id_chunk *chunk = id_table_chunk(table, number);
        if (id_chunk_newest_ms(chunk) <= time_ms)
            continue;
        const uint64_t base_ms = min_u64(chunk->base_ms, time_ms);
        for (size_t i = 0; i < chunk->count; i++)
            store_le32(chunk->ids[i] + AT_TIME, (uint32_t)(min_u64(time_at(chunk, i), time_ms) - base_ms));
        chunk->base_ms = base_ms;
        table->changed_from = min_u64(table->changed_from, number);
    }
}

bool id_table_load(struct id_table *table, const struct id_chunk *chunk)
{
    struct id_chunk *copy = id_table_reserve(table, chunk->count) ? add_chunk(table, chunk->key, chunk->base_ms) : NULL;
    if (!copy)
        return false;
    *copy = *chunk;
    for (size_t i = 0; i < chunk->count; i++)
        id_table_prefetch(table, id_at(chunk, i));
    for (size_t i = 0; i < chunk->count; i++)
        insert_slot(table, (struct id_slot){(uint32_t)id_at(chunk, i).low, place_of(table->end - 1, i)});
    table->count += chunk->count;
    return true;
}
