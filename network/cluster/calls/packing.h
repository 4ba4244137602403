/* packing.h - `walrus compress` on one replica. */
#ifndef WALRUS_CALLS_PACKING_H
#define WALRUS_CALLS_PACKING_H

#include "network/cluster/replica/replica.h"

/* Lets the replica answer COMPRESS_STEP_REQUEST. A step ends with an image, so that its plain blocks are freed. */
enum walrus_code replica_offer_packing(struct replica *replica, struct walrus_error *error);

#endif
