#include "store/backup/entry_walk.h"

#include "base/bytes.h"

void entry_walk_begin(struct entry_walk *walk, uint64_t first_place)
{
    walk->place = first_place;
    walk->sequence = walk->first_sequence;
    walk->offset = walk->first_offset;
    walk->in_batch = walk->has_shared = false;
}

static bool is_expected(const struct record_header *header, uint64_t index)
{
    return header->index == index || record_has_entry(header, index);
}

/* 1 if the expected entry's header or a valid mark is at the current place. */
static int look(struct entry_walk *walk, struct record_header *header)
{
    int rc = block_scan_header(&walk->scan, walk->place, header);
    if (rc <= 0 || !is_expected(header, walk->sequence - walk->first_sequence))
        return rc < 0 ? rc : 0;
    return header->kind == RECORD_ENTRY ? 1 : block_scan_payload(&walk->scan, walk->place, header);
}

/* 1 if the invalid record at the current place does not count, and the walk goes on after it. */
static int pass_excused(struct entry_walk *walk)
{
    struct record_header header;
    uint64_t found = walk->place;
    uint64_t next = max_u64(walk->sequence, walk->from);
    const struct entry_gap *gap = gaps_at(walk->gaps, next);
    if (!gap && next == walk->sequence)
        return 0;
    if (gap) {
        next = gap->next_sequence;
        walk->offset = gap->next_offset;
    }
    walk->in_batch = false;
    walk->sequence = min_u64(next, walk->until);
    if (next >= walk->until || next - walk->first_sequence > UINT32_MAX)
        return 0;
    uint32_t index = (uint32_t)(next - walk->first_sequence);
    /* A run that has the entry may begin before it. */
    uint32_t least_index = index - (uint32_t)min_u64(index, RECORD_RUN_PAYLOAD_MAX);
    int rc;
    do
        rc = block_scan_search(&walk->scan, found + RECORD_ALIGNMENT, least_index, &found, &header);
    while (rc > 0 && header.index < index && !is_expected(&header, index));
    if (rc <= 0 || !is_expected(&header, index))
        return rc < 0 ? rc : 0;
    walk->place = found;
    return 1;
}

/* Passes the entries before `end` that do not count, and then those that do. Returns whether any does. */
static bool pass_entries(struct entry_walk *walk, uint64_t end)
{
    uint64_t first = max_u64(walk->sequence, walk->from);
    uint64_t offset = 0;
    end = min_u64(end, walk->until);
    if (walk->gaps->count > 0) {
        (void)gaps_pass(walk->gaps, &first, &offset);
        const struct entry_gap *next = gaps_behind(walk->gaps, first);
        end = next ? min_u64(end, next->first_sequence) : end;
    }
    walk->passed_from = first;
    walk->sequence = end;
    return first < end;
}

int entry_walk_next(struct entry_walk *walk, struct record_header *header, uint64_t *place)
{
    for (;;) {
        int rc = look(walk, header);
        if (rc < 0 || (walk->sequence >= walk->until && (rc == 0 || header->kind == RECORD_ENTRY)))
            return rc < 0 ? rc : 0;
        if (rc == 0) {
            rc = pass_excused(walk);
            if (rc <= 0)
                return rc;
            continue;
        }
        *place = walk->place;
        const uint64_t end = walk->first_sequence + record_end_index(header);
        const bool counts = header->kind == RECORD_ENTRY && pass_entries(walk, end);
        if (walk->sequence == end)
            walk->place += record_total_bytes(header);
        walk->in_batch = header->kind == RECORD_ENTRY && (header->flags & RECORD_IN_BATCH) != 0;
        if (header->kind != RECORD_ENTRY)
            continue;
        walk->time_ns = header->time_ns;
        walk->has_shared |= (header->flags & RECORD_IN_SHARED_BATCH) != 0;
        walk->offset = walk->first_offset + header->stream_offset + header->payload_bytes + walk->scan.delimiter_bytes;
        if (counts)
            return 1;
    }
}

bool entry_walk_verify(struct entry_walk *walk)
{
    struct record_header header;
    uint8_t next[RECORD_HEADER_BYTES];
    uint64_t place = 0;
    int rc;
    while ((rc = entry_walk_next(walk, &header, &place)) > 0) {
        if (walk->first_sequence + record_end_index(&header) <= walk->until &&
            block_scan_payload(&walk->scan, place, &header) > 0)
            continue;
        walk->place = place;
        walk->sequence = walk->first_sequence + header.index;
        walk->offset = walk->first_offset + header.stream_offset;
        walk->in_batch = true; /* it may have lost its mark with this entry */
        return false;
    }
    if (rc < 0 || walk->sequence < walk->until)
        return false;
    /* A batch goes on in the next block only after zeros, or after entries that were superseded. */
    return !walk->in_batch || gaps_at(walk->gaps, walk->sequence) || look(walk, &header) > 0 ||
           (block_scan_copy(&walk->scan, walk->place, next, sizeof(next)) == 0 && bytes_are_zero(next, sizeof(next)));
}
