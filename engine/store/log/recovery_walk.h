/*
 * recovery_walk.h - the walk over one topic's blocks: what recovery_begin.c, where it begins, and recovery_topic.c,
 * where it ends, share. Nobody else needs it.
 */
#ifndef WALRUS_STORE_RECOVERY_WALK_H
#define WALRUS_STORE_RECOVERY_WALK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/block/block_scan.h"
#include "store/log/recovery.h"

/* The walk over one topic's blocks. */
struct walk {
    struct recovery *recovery;
    struct found_node *node;
    struct walrus_topic *topic;
    struct block_scan scan; /* of the block `at` is in */
    struct record_place at;
    bool in_batch;     /* entries since batch_begin wait for their mark */
    bool batch_shared; /* of a batch over several topics */
    struct record_place batch_begin;
    uint32_t batch_headers_crc;
    bool batch_damaged;
    bool batch_began_durable; /* its first entries are below newest_durable, and so before batch_begin */
    uint64_t last_ns;
    uint64_t commit_ns;      /* of the last commit mark, which also dates a batch whose entries are all damaged */
    uint64_t newest_durable; /* durable horizon that the newest block noted */
    bool horizon_known;
    uint64_t horizon; /* below it everything was durable, by what later records say */
    uint64_t proven;  /* the same, by the records walked */
    uint64_t sure;    /* the same, by what stands elsewhere: the mark, the head, what is on record as gone */
    uint64_t damages;
};

static inline struct found_block *walk_block(const struct walk *walk, size_t i)
{
    return &walk->node->blocks[i];
}

/* Goes to the beginning of a block. */
void walk_enter_block(struct walk *walk, size_t i);

/* Reading at the current place failed. */
enum walrus_code walk_read_error(const struct walk *walk, int rc, struct walrus_error *error);

/* What the records behind the current place say about the durable horizon. 0 or a negated errno. */
int walk_learn_horizon(struct walk *walk);

/* Where the topic begins, and which of its blocks count, in order. */
enum walrus_code walk_find_begin(struct walk *walk, struct walrus_error *error);

/* Goes to where the walk has to begin. *done: there is nothing to walk; *empty: no block holds anything of the topic.
 */
enum walrus_code walk_begin(struct walk *walk, bool *done, bool *empty, struct walrus_error *error);

#endif
