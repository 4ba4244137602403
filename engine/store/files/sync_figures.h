/*
 * sync_figures.h - what all syncs of a log share: how many there were, how long they took, and whether the disk failed
 * one of them. Kept without a lock: a figure may miss the sync of this moment.
 */
#ifndef WALRUS_STORE_SYNC_FIGURES_H
#define WALRUS_STORE_SYNC_FIGURES_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* Durations fall into eighths of powers of two. */
#define SYNC_FIGURES_BUCKETS (62u * 8u)

/* Zero-initialise. */
struct sync_figures {
    _Atomic uint64_t count;
    _Atomic uint64_t failures; /* of these */
    _Atomic bool any_failed;   /* a file is believed no more (sync_point.failed) */
    _Atomic int broken;        /* negated errno of the first one that was an error of the disk, or 0 */
    _Atomic bool has_lost_files; /* that is why it is `broken` */
    _Atomic uint64_t longest_ns;
    _Atomic uint64_t durations[SYNC_FIGURES_BUCKETS];
};

/* rc: 0 or the negated errno of the sync. No room on the disk is no error of it: the file alone is concerned. */
void sync_figures_note(struct sync_figures *figures, uint64_t duration_ns, int rc);

/*
 * For a sync that nobody waits for (of a file that is being made, of the directory) and that counts in no figure: what
 * fails it concerns the log all the same. Returns rc.
 */
int sync_figures_note_error(struct sync_figures *figures, int rc);

/* Files of the log are gone, so no sync makes anything durable any more. The log stops as after an error of the disk. */
void sync_figures_note_lost_files(struct sync_figures *figures);

/* Says why the log refuses changes, and what to do. */
const char *sync_figures_refusal(const struct sync_figures *figures);

/* A duration that the share `quantile` (0 .. 1) of the syncs has not exceeded, an eighth too high at most; 0: none. */
uint64_t sync_figures_quantile(const struct sync_figures *figures, double quantile);

#endif
