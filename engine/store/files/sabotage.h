/*
 * sabotage.h - switches that break one guarantee each, so that the crash tests can be seen to find the loss.
 *
 * Only the tests' copy of the store, built with WALRUS_SABOTAGE, has them. Elsewhere each is a constant false that the
 * compiler removes.
 */
#ifndef WALRUS_STORE_SABOTAGE_H
#define WALRUS_STORE_SABOTAGE_H

#include <stdbool.h>

#ifdef WALRUS_SABOTAGE
struct store_sabotage {
    bool no_commit_mark_check; /* recovery keeps entries of a batch without its commit mark */
    bool cursor_before_data;   /* a cursor is persisted without making the entries before it durable */
    bool blocks_before_head;   /* blocks are cleared before the first retained entry is on disk */
    bool shared_parts_alone;   /* a topic depends on its own part of a batch over several topics only */
    bool no_ring_check;        /* recovery keeps parts of such a batch though others are missing */
    bool newer_segment_only;   /* a sync leaves out the segments that a topic wrote before its newest one */
    bool clean_state_kept;     /* an open leaves the clean mark as it is, and believes such a one */
    bool gaps_unsynced;        /* out-of-order acknowledgements are not synced */
    bool move_unannounced;     /* a dead letter is appended without its intent */
    bool counts_unwritten;     /* delivery counts are not written */
    bool keys_forgotten;       /* an ordered group does not read the keys of its unfinished jobs again */
    bool group_unsynced;       /* a group is made and deleted without making that durable */
    bool taken_is_done;        /* a cursor is persisted behind what was taken and not acknowledged */
    bool mark_before_sync;     /* a clean mark names what was not synced */
    bool payloads_unchecked;   /* reads hand out what is there, whatever its checksum */
    bool repair_greedy;        /* a repair gives up one entry too many */
    bool journal_unsynced;     /* frames of the journal are not synced */
    bool journal_reused_early; /* the journal begins anew before the segment files hold what it holds */
    bool round_unsynced;       /* the frame of a round is not synced */
    bool errors_are_nothing;   /* what the disk fails to read of a block counts as not there */
    bool journal_kept;         /* an open puts the journal's bytes into their places, and leaves it there */
    bool positions_ignored;       /* an open after a kill does not read the position file */
    bool positions_outlive_cache; /* an open after a power cut trusts the position file */
    bool reserves_too_much;       /* a reservation is twice as large as the reader's pace allows */
    bool reserves_jobs;           /* a job is taken while the slot is ahead of it */
    bool deliveries_unreserved;   /* first deliveries go unsynced although no record reserves them */
    bool pack_before_data;        /* a block is packed without making its entries durable */
    bool pack_header_early;       /* a pack's header is written before the rest is durable */
    bool pack_unsynced;           /* a plain block is freed before its pack's header is durable */
    bool twins_kept;              /* an open frees no twins and no remains of packs */
};
extern struct store_sabotage store_sabotage;
#define SABOTAGED(what) (store_sabotage.what)
#else
#define SABOTAGED(what) false
#endif

#endif
