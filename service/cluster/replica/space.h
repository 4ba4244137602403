/*
 * space.h - keeps the disks from filling.
 *
 * A committed append must be applied, so the node that is asked refuses it first, unless that node and a majority have
 * room beyond a reserve. The reserve is for the Raft log, images and cursors, so that consuming, trimming and deleting
 * go on. Another program can take the reserve too. The node then draws on its ballast, a file that only holds space.
 * That program may go on writing, so after a first part the ballast releases only what a waiting write needs.
 */
#ifndef WALRUS_REPLICA_SPACE_H
#define WALRUS_REPLICA_SPACE_H

#include <errno.h>

#include "service/cluster/replica/replica.h"

static inline bool space_is_lacking(int error_number)
{
    return error_number == ENOSPC || error_number == EDQUOT;
}

/* Sizes the reserve and the Raft log for this disk. Before any thread runs. */
void space_init(struct replica *replica);

/* After the replica's threads have ended. The ballast takes back what libraft has freed at its close. */
void space_end(struct replica *replica);

enum ballast_action { BALLAST_KEEP, BALLAST_CREATE, BALLAST_RELEASE, BALLAST_RELEASE_FIRST_PART };

/*
 * Call it when an allocation has failed for lack of space. If statvfs shows plenty, the node has met a quota. The disk
 * then counts as full until a trial shows room.
 */
void space_note_lack(struct replica *replica);

/* The free bytes of the disk. */
uint64_t space_measure(struct replica *replica);

/* Whether libraft has room to replace entries now. The ballast makes that room if it can. */
bool space_allows_truncation(struct replica *replica);

/* Updates the room that appends may use, and decides on the ballast. */
enum ballast_action space_step(struct replica *replica, uint64_t free_bytes, uint64_t now_ms);
void space_change_ballast(struct replica *replica, enum ballast_action action);

/* These three in turn, for the start and then for the monitor's file keeper. */
void space_check(struct replica *replica);

/* These make room for a segment of the Raft log, and for a few small writes, as far as the ballast reaches. */
void space_release_segment(struct replica *replica);
void space_release_little(struct replica *replica);

/* Whether the disk lacks the room for the Raft log's next segment, as last measured. */
bool space_lacks_segment(const struct replica *replica);

/*
 * For a write that has failed for lack of space, and is tried again at once. It begins with a small piece, and releases
 * more with further calls in quick succession. Returns false if nothing is left. Thread-safe.
 */
bool space_release_ballast(struct replica *replica);

/* The same for a write whose size is known. */
bool space_release_bytes(struct replica *replica, uint64_t bytes);

/* For replicated_config.check_space. */
enum walrus_code space_admit(void *replica, uint64_t bytes, struct walrus_error *error);

#endif
