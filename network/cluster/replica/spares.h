/*
 * spares.h - keeps the space of the Raft log's open segments on a full disk.
 *
 * libraft frees its open segments at a stop, a start and a snapshot, and allocates new ones. The program that has
 * filled the disk would take that space in between. So while the disk lacks the room for a segment, such a file only
 * gets another name in the folder of the Raft log. It is then a spare, and libraft gets it back as its next segment.
 */
#ifndef WALRUS_REPLICA_SPARES_H
#define WALRUS_REPLICA_SPARES_H

#include "network/cluster/replica/replica.h"

/* Whether this program passes libraft's calls to the functions below (raft/raft_allocation.c). */
bool spares_reach_libraft(void);

/* After a crash, the check of the Raft log would free the open segments. This comes first, and changes no entry. */
void spares_prepare_start(struct replica *replica);

/* Call these before libraft runs, and after it has closed. */
void spares_begin(struct replica *replica);
void spares_end(struct replica *replica);

/* The replica with this folder of a Raft log, or NULL. Any thread may call this and the functions below. */
struct replica *spares_find_replica(const char *raft_path);

/* Makes a spare from the ballast, unless libraft has its next segment or a spare. Returns false if it has neither. */
bool spares_provide(struct replica *replica);

/* Turns a spare into the file `name` with `bytes` of zeros. Returns a descriptor for writing, or -1. */
int spares_take(struct replica *replica, const char *name, uint64_t bytes);

/* For an open segment that libraft wants to remove. Returns whether it has become a spare instead. */
bool spares_keep(struct replica *replica, const char *name);

/* For an open segment that libraft is about to cut to `used_bytes`. A sparse copy may take its place. */
void spares_keep_rest(struct replica *replica, const char *name, uint64_t used_bytes);

struct truncation_cost {
    uint64_t copy_bytes;     /* at most, for the shorter copy of a segment */
    uint64_t reserved_bytes; /* for that copy, by an earlier spares_reserve_copy() */
    uint64_t next_bytes;     /* to get a segment for the new entries */
};

/* For a truncation at a stored entry. False if its segment cannot be found, as while libraft renames it. */
bool spares_find_truncation_cost(struct replica *replica, uint64_t index, struct truncation_cost *cost);

/* Moves space from the ballast into a file for spares_write_segment(). Call these two only between truncations. */
bool spares_reserve_copy(struct replica *replica, uint64_t bytes);
void spares_drop_copy(struct replica *replica);

/* Durably creates the closed segment `name`, in reserved space or from the ballast. A failure leaves no file. */
bool spares_write_segment(struct replica *replica, const char *name, const void *bytes, size_t size);

#endif
