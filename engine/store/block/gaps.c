#include "store/block/gaps.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"

/* The first gap that ends at or behind the sequence. */
static size_t find(const struct gap_list *list, uint64_t sequence)
{
    return LOWER_BOUND(i, list->count, list->items[i].next_sequence < sequence);
}

static size_t find_offset(const struct gap_list *list, uint64_t offset)
{
    return LOWER_BOUND(i, list->count, list->items[i].next_offset <= offset);
}

bool gaps_add(struct gap_list *list, const struct entry_gap *gap)
{
    if (!ARRAY_RESERVE(&list->items, &list->capacity, list->count + 1))
        return false;
    struct entry_gap merged = *gap;
    size_t at = find(list, gap->first_sequence), behind = at;
    for (; behind < list->count && list->items[behind].first_sequence <= gap->next_sequence; behind++) {
        const struct entry_gap *other = &list->items[behind];
        if (other->first_sequence < merged.first_sequence) {
            merged.first_sequence = other->first_sequence;
            merged.first_offset = other->first_offset;
        }
        if (other->next_sequence > merged.next_sequence) {
            merged.next_sequence = other->next_sequence;
            merged.next_offset = other->next_offset;
        }
    }
    memmove(list->items + at + 1, list->items + behind, (list->count - behind) * sizeof(*list->items));
    list->items[at] = merged;
    list->count = list->count - (behind - at) + 1;
    return true;
}

void gaps_free(struct gap_list *list)
{
    free(list->items);
    *list = (struct gap_list){0};
}

const struct entry_gap *gaps_at(const struct gap_list *list, uint64_t sequence)
{
    size_t i = find(list, sequence);
    return i < list->count && list->items[i].first_sequence <= sequence ? &list->items[i] : NULL;
}

bool gaps_pass(const struct gap_list *list, uint64_t *sequence, uint64_t *offset)
{
    const struct entry_gap *gap = list->count > 0 ? gaps_at(list, *sequence) : NULL;
    if (!gap || gap->next_sequence == *sequence)
        return false;
    *sequence = gap->next_sequence;
    *offset = gap->next_offset;
    return true;
}

const struct entry_gap *gaps_behind(const struct gap_list *list, uint64_t sequence)
{
    for (size_t i = find(list, sequence); i < list->count; i++) {
        if (list->items[i].first_sequence > sequence)
            return &list->items[i];
    }
    return NULL;
}

const struct entry_gap *gaps_at_offset(const struct gap_list *list, uint64_t offset)
{
    size_t i = find_offset(list, offset);
    return i < list->count && list->items[i].first_offset <= offset ? &list->items[i] : NULL;
}

const struct entry_gap *gaps_behind_offset(const struct gap_list *list, uint64_t offset)
{
    for (size_t i = find_offset(list, offset); i < list->count; i++) {
        if (list->items[i].first_offset > offset)
            return &list->items[i];
    }
    return NULL;
}

bool gaps_end_at_offset(const struct gap_list *list, uint64_t offset)
{
    size_t i = find_offset(list, offset);
    return i > 0 && list->items[i - 1].next_offset == offset;
}

uint64_t gaps_entries_between(const struct gap_list *list, uint64_t from, uint64_t to)
{
    uint64_t entries = 0;
    for (size_t i = find(list, from); i < list->count && list->items[i].first_sequence < to; i++) {
        uint64_t first = max_u64(list->items[i].first_sequence, from);
        uint64_t next = min_u64(list->items[i].next_sequence, to);
        entries += next > first ? next - first : 0;
    }
    return entries;
}

uint64_t gaps_bytes_between(const struct gap_list *list, uint64_t from, uint64_t to)
{
    uint64_t bytes = 0;
    for (size_t i = find_offset(list, from); i < list->count && list->items[i].first_offset < to; i++) {
        uint64_t first = max_u64(list->items[i].first_offset, from);
        uint64_t next = min_u64(list->items[i].next_offset, to);
        bytes += next > first ? next - first : 0;
    }
    return bytes;
}

uint64_t gaps_advance(const struct gap_list *list, uint64_t offset, uint64_t bytes)
{
    for (size_t i = list->count > 0 ? find_offset(list, offset) : 0; i < list->count; i++) {
        const struct entry_gap *gap = &list->items[i];
        if (gap->first_offset > offset && gap->first_offset - offset > bytes)
            break;
        bytes -= gap->first_offset > offset ? gap->first_offset - offset : 0;
        offset = max_u64(offset, gap->next_offset);
    }
    return offset + bytes;
}
