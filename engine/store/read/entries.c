/* entries.c - collecting what a read hands out. */
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "store/read/read.h"

void entries_reset(struct walrus_entries *entries)
{
    entries->count = 0;
    entries->buffer_used = 0;
}

bool entries_reserve(struct walrus_entries *entries, size_t more_bytes)
{
    size_t needed = entries->buffer_used + more_bytes;
    if (needed <= entries->buffer_capacity)
        return true;
    if (needed < entries->buffer_capacity * 2 && entries->buffer_capacity < (4u << 20))
        needed = entries->buffer_capacity * 2;
    needed = max_u64(needed, entries->buffer_capacity + entries->buffer_capacity / 8); /* runs add a little at a time */
    uint8_t *grown = realloc(entries->buffer, needed);
    if (!grown)
        return false;
    entries->buffer = grown;
    entries->buffer_capacity = needed;
    return true;
}

bool entries_grow_items(struct walrus_entries *entries)
{
    return ARRAY_RESERVE(&entries->items, &entries->items_capacity,
                         entries->items_capacity ? entries->items_capacity + 1 : 16);
}

bool entries_add_copy(struct walrus_entries *entries, const struct walrus_entry *entry)
{
    size_t before = metadata_before(entry->data).length + METADATA_LENGTH_BYTES;
    size_t size = before + entry->length;
    size_t at = entries->buffer_used;
    if ((size > entries->buffer_capacity - at && !entries_reserve(entries, size)) ||
        !entries_add(entries, at + before, entry->length, entry->sequence, entry->offset, entry->time_ns))
        return false;
    entries->buffer_used = at + size;
    memcpy(entries->buffer + at, (const uint8_t *)entry->data - before, size);
    return true;
}

bool entries_have_most_metadata(const struct walrus_entries *entries, const struct walrus_read_limits *limits)
{
    size_t bytes = 0;
    for (size_t i = 0; i < entries->count; i++)
        bytes += metadata_before(entries->items[i].data).length;
    return bytes > read_limits_metadata(limits);
}

void entries_settle(struct walrus_entries *entries)
{
    for (size_t i = 0; i < entries->count; i++)
        entries->items[i].data = entries->buffer + (size_t)entries->items[i].data;
}
