/*
 * compaction.h - the few queue records that say the same as many.
 *
 * A finished run takes 16 bytes here, far less than a range of the claims. That matters when a million jobs are passed
 * over between finished ones, because each compaction meets them all.
 *
 * Use: compaction_add_done() for all records, compaction_merge(), compaction_add_deliveries() for all records in their
 * order, and compaction_list(). With `ranges_max`, repeat these steps while compaction_next_pass() returns true.
 */
#ifndef WALRUS_STORE_COMPACTION_H
#define WALRUS_STORE_COMPACTION_H

#include "store/claims/claims.h"

/* Zero-initialize it, and set `floor`. */
struct compaction {
    uint64_t floor;    /* entries before it are finished without a record */
    size_t ranges_max; /* 0: no limit */
    uint64_t ceiling;  /* the entries from here on are left to the next pass; 0: none are */
    struct walrus_run *done;
    size_t done_count;
    size_t done_capacity;
    struct outstanding counted; /* the unfinished entries that have a count or a delay */
};

/* The first two return false when out of memory. */
bool compaction_add_done(struct compaction *compaction, uint64_t first, uint64_t end);
bool compaction_add_deliveries(struct compaction *compaction, const struct queue_record *record);
void compaction_merge(struct compaction *compaction);

/* Calls `write` with a few records at a time. Returns 0, -ENOMEM, or the first result of `write` that is not 0. */
int compaction_list(const struct compaction *compaction, int (*write)(struct queue_records *records, void *context),
                    void *context);

static inline uint64_t compaction_ceiling(const struct compaction *compaction)
{
    return compaction->ceiling != 0 ? compaction->ceiling : UINT64_MAX;
}

/* Frees the memory, and goes on to the entries that this pass has left. False: there are none. */
bool compaction_next_pass(struct compaction *compaction);

void compaction_free(struct compaction *compaction);

#endif
