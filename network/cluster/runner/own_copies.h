/*
 * own_copies.h - the Raft groups whose copies this node has made itself.
 *
 * Opening a copy changes its files, and a member must open before its node has a current layout. So the node lists its
 * copies outside their folders, in the file `.sharded`. A folder that an operator has brought from elsewhere is not in
 * that list. The list has a little-endian u64 for each shard, which is 0 without a copy.
 */
#ifndef WALRUS_RUNNER_OWN_COPIES_H
#define WALRUS_RUNNER_OWN_COPIES_H

#include <stdbool.h>
#include <stdint.h>

#include "service/base/failure.h"

/* Stands for the group that the node is about to found, whose id it does not know yet. */
#define OWN_COPY_FOUNDING UINT64_MAX

struct own_copy {
    bool has_list; /* otherwise any folder counts as the node's own, as in versions before 0.2.4 */
    uint64_t group_id;
    bool is_unknown; /* the list cannot be read */
};

/* Makes the list from the folders that exist, unless there is one. Call it before any runner uses the layout. */
enum walrus_code own_copies_begin(const char *dir, struct walrus_error *error);

enum walrus_code own_copies_read(const char *dir, uint64_t shard, struct own_copy *copy, struct walrus_error *error);

/* Durable on return. It does nothing without a list. Only the shard's runner may call it. */
enum walrus_code own_copies_note(const char *dir, uint64_t shard, uint64_t group_id, struct walrus_error *error);

#endif
