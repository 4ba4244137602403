/*
 * entry_walk.h - the entries of one block of a replica, in order.
 *
 * A replica knows which entries a block must hold, so nothing is ever taken for a torn tail: the walk stops at the
 * first record that is invalid. It passes only over what lies before `from` or is on record as gone.
 */
#ifndef WALRUS_STORE_ENTRY_WALK_H
#define WALRUS_STORE_ENTRY_WALK_H

#include "store/block/block_scan.h"
#include "store/block/gaps.h"

struct entry_walk {
    /* Set by the caller. */
    struct block_scan scan; /* with its delimiter_bytes */
    const struct gap_list *gaps;
    uint64_t first_sequence; /* of the block */
    uint64_t first_offset;
    uint64_t from; /* the entries from here */
    uint64_t until;
    /* Begins at the block's first record. */
    uint64_t place;
    uint64_t sequence;    /* of the next entry, which may be in the middle of the run at `place` */
    uint64_t passed_from; /* the sequence of the first entry that the last step passed */
    uint64_t offset;
    uint64_t time_ns; /* of the last entry */
    bool in_batch;    /* the last entry waits for its commit mark */
    bool has_shared;  /* an entry belongs to a batch over several topics */
};

/* Goes to the first record, which is at `first_place`. */
void entry_walk_begin(struct entry_walk *walk, uint64_t first_place);

/*
 * Steps over the next entry, or over the next lines of a run that count. Returns 1 with the record's header and place;
 * the caller checks its payload. Returns 0 at `until` or at an invalid record, which `sequence` tells apart.
 * Otherwise returns a negated errno.
 */
int entry_walk_next(struct entry_walk *walk, struct record_header *header, uint64_t *place);

/* Walks on while the payloads are valid too. True if a record ends at `until`, and no mark there is damaged. */
bool entry_walk_verify(struct entry_walk *walk);

#endif
