/*
 * fence.h - keeps a shard from creating a name that the directory has not assigned to it.
 *
 * A ticket is the number of an assignment, and later assignments have higher numbers. A shard creates a unit
 * (directory_calls.h) only with a ticket at or above its floor, or with any ticket if it still holds a deleted topic of
 * that unit. Retiring an assignment checks that the shard holds nothing of the unit, and raises the floor above the
 * ticket. After that, no delayed request can create the unit there, and the directory may assign it again.
 */
#ifndef WALRUS_MACHINE_FENCE_H
#define WALRUS_MACHINE_FENCE_H

#include <stdatomic.h>

#include "service/core/mutation.h"

#define TICKET_MAX (UINT64_C(1) << 48)

/* Part of the replicated state. Any thread may read it. */
struct fence {
    _Atomic uint64_t floor;        /* 0: the cluster has no shards, or this is the directory */
    _Atomic uint64_t directory_id; /* of the Raft group that a conversion has chosen, or 0 */
};

/* The body of COMMAND_FENCE is one of these and a directory's id, as u64. The numbers are stored. */
enum fence_verb {
    FENCE_CHOOSE = 1, /* chooses that directory, or none; WALRUS_E_EXISTS once the fence is closed */
    FENCE_CLOSE = 2   /* sets the floor to 1, if that directory is still the chosen one */
};

enum walrus_code fence_command(struct fence *fence, const uint8_t *body, size_t size, struct walrus_error *error);

/* Refuses a mutation whose ticket is missing or outdated, and the deletion of dead letters in transit. */
enum walrus_code fence_check(const struct fence *fence, struct walrus_log *log, const struct mutation *mutation);

/* Applies MUTATION_RETIRE. WALRUS_E_BUSY while the shard holds the unit. */
enum walrus_code fence_retire(struct fence *fence, struct walrus_log *log, const struct mutation *mutation);

#endif
