/*
 * gaps.h - entries of a topic that are on record as gone (docs/internals/format.md, "Entries that are gone"): what a repair found
 * damaged and gave up. They keep their sequences and stream offsets, and no read has them: readers go on behind.
 *
 * A list is filled when a log is opened or inspected and does not change afterwards, so readers need no lock.
 */
#ifndef WALRUS_STORE_GAPS_H
#define WALRUS_STORE_GAPS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "format/catalog_record.h"

struct gap_list {
    struct entry_gap *items; /* by growing place; they neither overlap nor touch */
    size_t count;
    size_t capacity;
};

/* False when out of memory. */
bool gaps_add(struct gap_list *list, const struct entry_gap *gap);
void gaps_free(struct gap_list *list);

/* The gap that has the entry, or ends before it, so that what is broken before the entry is gone; NULL: none. */
const struct entry_gap *gaps_at(const struct gap_list *list, uint64_t sequence);

/* Moves a position that stands in a gap behind it. */
bool gaps_pass(const struct gap_list *list, uint64_t *sequence, uint64_t *offset);

/* The next gap that begins behind the entry; NULL: none. */
const struct entry_gap *gaps_behind(const struct gap_list *list, uint64_t sequence);

/* The same by stream offsets. No offset is in a gap without bytes. */
const struct entry_gap *gaps_at_offset(const struct gap_list *list, uint64_t offset);
const struct entry_gap *gaps_behind_offset(const struct gap_list *list, uint64_t offset);

/* Whether a gap ends at the offset: entries without bytes may stand on both sides of it. */
bool gaps_end_at_offset(const struct gap_list *list, uint64_t offset);

/* What is gone between two places. */
uint64_t gaps_entries_between(const struct gap_list *list, uint64_t from, uint64_t to);
uint64_t gaps_bytes_between(const struct gap_list *list, uint64_t from, uint64_t to);

/* The offset that has `bytes` bytes that are not gone between `offset` and it, and is itself in no gap. */
uint64_t gaps_advance(const struct gap_list *list, uint64_t offset, uint64_t bytes);

#endif
