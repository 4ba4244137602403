/*
 * space.h - keeps the disks from filling.
 *
 * A committed append must be applied, so the node that is asked refuses it first, unless that node and a majority have
 * room beyond a reserve. The reserve is for the Raft log, images and cursors, so that consuming, trimming and deleting
 * go on. Another program can take the reserve too. The node then draws on its ballast (ballast.h).
 */
#ifndef WALRUS_REPLICA_SPACE_H
#define WALRUS_REPLICA_SPACE_H

#include "network/cluster/replica/ballast.h"

/* Sizes the reserve and the Raft log for this disk. Before any thread runs. */
void space_init(struct replica *replica);

/* After the replica's threads have ended. The ballast takes back what libraft has freed at its close. */
void space_end(struct replica *replica);

enum ballast_action { BALLAST_KEEP, BALLAST_CREATE, BALLAST_RELEASE, BALLAST_RELEASE_FIRST_PART };

/*
 * Whether libraft has room to replace the entries from `index` on. The ballast makes that room if it can. The Raft
 * log's files end at `stored_index`. No other truncation may be running.
 */
bool space_allows_truncation(struct replica *replica, uint64_t index, uint64_t stored_index);

/* Whether the shorter copy of a segment must come from spares_write_segment(). Any thread may call this. */
bool space_truncation_draws(struct replica *replica);

/* Updates the room that appends may use, and decides on the ballast. */
enum ballast_action space_step(struct replica *replica, uint64_t free_bytes, uint64_t now_ms);
void space_change_ballast(struct replica *replica, enum ballast_action action);

/* These three in turn, for the start and then for the monitor's disk worker. */
void space_check(struct replica *replica);

/* Makes room for a segment of the Raft log, as far as the ballast reaches. */
void space_release_segment(struct replica *replica);

/* Whether this node's disk is so full, or that of another, that freed blocks should come back without delay. */
bool space_is_low(const struct replica *replica);

/* A replica of this node keeps data for undo or under a budget, which its leader frees if appends need the room. */
void space_note_undo(void);

/* For replicated_config.check_space. WALRUS_E_WOULD_BLOCK while undo is expected to make room. */
enum walrus_code space_admit(void *replica, uint64_t bytes, struct walrus_error *error);

#endif
