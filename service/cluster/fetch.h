/* fetch.h - copies a peer's stored image and the entries that it names, with the mechanism of a backup. */
#ifndef WALRUS_CLUSTER_FETCH_H
#define WALRUS_CLUSTER_FETCH_H

#include "service/cluster/peer.h"

/*
 * Stages the files in the data directory and returns the image, which machine_load() puts into effect. Ranges of
 * `present`, this node's held image, are not fetched again; it may be NULL. Memory use does not depend on their size.
 */
enum walrus_code fetch_image(struct shard *shard, struct peer *peer, const struct image *present, struct image **image,
                             struct walrus_error *error);

#endif
