/*
 * ballast.h - a node's free space, and the file that only holds space for the time when the disk is full.
 *
 * The program that has filled the disk may go on writing. So after a first part, the ballast releases only what a
 * waiting write needs. space.h decides when it is filled again.
 */
#ifndef WALRUS_REPLICA_BALLAST_H
#define WALRUS_REPLICA_BALLAST_H

#include <errno.h>

#include "network/cluster/replica/replica.h"
#include "network/cluster/replica/space_draw.h"

#define BALLAST_MAX_BYTES ((uint64_t)64 << 20)
#define BALLAST_PAUSE_MS 2000 /* after a release, before the node tries to take the space back */

/*
 * Call it when an allocation has failed for lack of space. If statvfs shows plenty, the node has met a quota. The disk
 * then counts as full until a trial shows room.
 */
void space_note_lack(struct replica *replica);

/* The free bytes of the disk. */
uint64_t space_measure(struct replica *replica);

/* At a quota it makes a trial allocation, because statvfs does not show that room. */
bool space_has_room(struct replica *replica, uint64_t bytes);

/* Only an allocation shows whether a quota has room again. A file system that refuses the trial gets the benefit. */
void space_look_beyond_quota(struct replica *replica);

uint64_t space_segment_need_bytes(const struct space *space);

/* Whether the disk lacks the room for the Raft log's next segment, as last measured. */
bool space_lacks_segment(const struct replica *replica);

/*
 * Usage: `do code = write(); while (space_retry(&draw, code == WALRUS_E_NO_SPACE));`. Each failure releases a larger
 * piece, until nothing is left. The ballast takes back what the write has left, because XFS wants to see far more free
 * space than a new file takes. The result false leaves errno as it was. Thread-safe.
 */
bool space_retry(struct space_draw *draw, bool lacks_space);

/* What space_retry() releases first. Another program can take all of it. */
uint64_t space_least_step_bytes(const struct replica *replica);

/* For a write of a known size that has failed for lack of space. Returns false if nothing is left. */
bool space_release_bytes(struct replica *replica, uint64_t bytes);

/* Makes room for a few small writes, as far as the ballast reaches. */
void space_release_little(struct replica *replica);

/* The replica of a shard uses the ballast of the node's directory. */
bool node_ballast_is_borrowed(const struct replica *replica);

/* Other replicas of the node draw on the same file. */
void node_ballast_measure(struct replica *replica);

/* For writes that come later. btrfs shows the space as free only after a sync. */
void node_ballast_release_ahead(struct replica *replica, uint64_t bytes);

/* Brings the free space up to `bytes`, as far as the ballast reaches. */
void node_ballast_release_up_to(struct replica *replica, uint64_t bytes);

/* Gives the ballast its proper size, as far as the disk has space. */
void node_ballast_fill(struct replica *replica);

/* For replicated_config.take_space. On a full disk the ballast grows, for a while even beyond its proper size. */
uint64_t node_ballast_take(void *context, uint64_t bytes);

/* A copy of the ballast may be sparse or share its blocks, so a start makes a new one, unless the disk is full. */
void node_ballast_renew(struct replica *replica);

#endif
