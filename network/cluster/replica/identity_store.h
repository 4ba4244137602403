/* identity_store.h - writes a replica's identity, and draws on the ballast if the disk is full. */
#ifndef WALRUS_REPLICA_IDENTITY_STORE_H
#define WALRUS_REPLICA_IDENTITY_STORE_H

#include "network/cluster/replica/replica.h"

[[nodiscard]] enum walrus_code replica_store_identity(struct replica *replica, struct walrus_error *error);

#endif
