/*
 * block_walk.h - the records of a block of an open topic that count, in order, past what is damaged or on record as
 * gone. It goes the way that recovery, inspection and repair go, so that all agree on what can be read.
 */
#ifndef WALRUS_STORE_BLOCK_WALK_H
#define WALRUS_STORE_BLOCK_WALK_H

#include "store/block/block_narrow.h"
#include "store/block/block_scan.h"

struct block_walk {
    struct walrus_topic *topic;
    struct block *block;
    struct block_scan scan;
    struct scan_window window;
    struct expected_record expected; /* what comes behind the record that was met last */
    bool shortened;                  /* it did not begin at the block's beginning */
};

/* 0 or a negated errno; block_walk_end() is to follow if it is 0. The block stays the caller's. */
int block_walk_begin(struct block_walk *walk, struct walrus_topic *topic, struct block *block);

/* Before the first record: goes on at a place where a record stood, unless none does any more. 0 or a negated errno. */
int block_walk_from(struct block_walk *walk, uint64_t place);

/* Likewise: goes on near the last record that is not behind the target. `end`: where the records that count end. */
int block_walk_near(struct block_walk *walk, const struct block_target *target, uint64_t end);

/*
 * 1: the next record that counts, at *place; what it holds besides its header was looked at only if something is
 * broken before it. 0: there is none in the block; below 0: negated errno.
 */
int block_walk_next(struct block_walk *walk, uint64_t *place, struct record_header *header);

void block_walk_end(struct block_walk *walk);

#endif
