/*
 * block_runs.c - what goes on behind a broken place of a block.
 *
 * A record proves by its checksums that it is of its block, but not where in it: a piece of the block that was written
 * to another place, or the block's own bytes as somebody's payload, is full of valid records. Records that are where
 * they belong stand right behind one another, in runs; so of the runs behind the broken place those count that can
 * follow it and each other, and are the most bytes together. What is in the wrong place is short, and is left out.
 */
#include "store/block/block_scan.h"

#include "base/bytes.h"
#include "format/file_header.h"

/* What an entry takes of its block beside its part of the stream, which may have a delimiter that the block has not. */
#define BESIDE_PAYLOAD_MIN (RECORD_HEADER_BYTES - 1)
/* Its header, padding, a commit mark, a durable mark, and a small extension. */
#define BESIDE_PAYLOAD_MAX (3 * RECORD_HEADER_BYTES + RECORD_ALIGNMENT + SHARED_COMMIT_BYTES + 32)

/* One looks no further than so many runs, or one of so many bytes: more is not written to a wrong place at once. */
#define RUNS_MAX 64u
#define LONG_RUN_BYTES 8192u

struct run {
    uint64_t place;
    struct record_header first;
    struct expected_record behind;
    uint64_t most_bytes; /* of this run and what can follow it */
};

bool record_fits(const struct block_scan *scan, const struct expected_record *expected, uint64_t place,
                 const struct record_header *header)
{
    if (header->index < expected->index || header->stream_offset < expected->stream_offset || place < expected->place)
        return false;
    uint64_t entries = header->index - expected->index;
    uint64_t bytes = header->stream_offset - expected->stream_offset;
    uint64_t distance = place - expected->place;
    uint64_t most = bytes + (entries + 1) * BESIDE_PAYLOAD_MAX +
                    (scan->features & FORMAT_METADATA ? entries * RECORD_EXTENSION_MAX : 0);
    uint64_t least_records = scan->features & FORMAT_RUNS ? entries > 0 : entries;
    return distance >= bytes + least_records * BESIDE_PAYLOAD_MIN && distance <= most;
}

/* Whether what is expected stands there, whole. Below 0: negated errno. */
static int stands(struct block_scan *scan, const struct expected_record *expected, struct record_header *header)
{
    int rc = block_scan_header(scan, expected->place, header);
    if (rc > 0 && header->index == expected->index)
        return block_scan_payload(scan, expected->place, header);
    return rc < 0 ? rc : 0;
}

/* Where what is expected does not hold, though its header does, the next one stands behind it. 1: the record that is
 * expected now holds, and has at least that index; 0: it does not; below 0: negated errno. */
static int step_over_broken(struct block_scan *scan, uint32_t least_index, struct expected_record *expected,
                            struct record_header *header)
{
    int rc;
    while ((rc = block_scan_header(scan, expected->place, header)) > 0 && header->index == expected->index) {
        rc = header->index >= least_index ? block_scan_payload(scan, expected->place, header) : 0;
        if (rc != 0)
            return rc;
        *expected = block_scan_behind(scan, expected->place, header);
    }
    return rc < 0 ? rc : 0;
}

/* The runs behind the place, in their order. 0 or a negated errno. */
static int gather(struct block_scan *scan, const struct expected_record *expected, uint32_t least_index,
                  struct run runs[RUNS_MAX], size_t *count)
{
    uint64_t place = expected->place;
    bool ends = false;
    for (*count = 0; *count < RUNS_MAX && !ends; (*count)++) {
        struct run *run = &runs[*count];
        int rc = block_scan_search(scan, place, least_index, &run->place, &run->first);
        if (rc <= 0)
            return rc;
        struct record_header header = run->first;
        place = run->place;
        do {
            run->behind = block_scan_behind(scan, place, &header);
            place = run->behind.place;
            ends = place - run->place >= LONG_RUN_BYTES;
        } while (!ends && (rc = stands(scan, &run->behind, &header)) > 0);
        if (rc < 0)
            return rc;
        ends = ends && record_fits(scan, expected, run->place, &run->first);
    }
    return 0;
}

/* The run that is to follow what is expected there, so that the most bytes count; NULL: none can. */
static const struct run *choose(const struct block_scan *scan, const struct expected_record *expected,
                                const struct run *runs, size_t count)
{
    const struct run *best = NULL;
    for (size_t i = 0; i < count; i++) {
        if (record_fits(scan, expected, runs[i].place, &runs[i].first) &&
            (!best || runs[i].most_bytes > best->most_bytes))
            best = &runs[i];
    }
    return best;
}

int block_scan_search_behind(struct block_scan *scan, const struct expected_record *expected, uint32_t least_index,
                             uint64_t *found, struct record_header *header)
{
    struct expected_record from = *expected;
    struct run runs[RUNS_MAX];
    size_t count;
    int rc = step_over_broken(scan, least_index, &from, header);
    *found = from.place;
    if (rc != 0)
        return rc;
    rc = gather(scan, &from, (uint32_t)max_u64(least_index, from.index), runs, &count);
    if (rc < 0)
        return rc;
    for (size_t i = count; i-- > 0;) {
        const struct run *next = choose(scan, &runs[i].behind, runs + i + 1, count - i - 1);
        runs[i].most_bytes = runs[i].behind.place - runs[i].place + (next ? next->most_bytes : 0);
    }
    const struct run *first = choose(scan, &from, runs, count);
    if (!first)
        return 0;
    *found = first->place;
    *header = first->first;
    return 1;
}
