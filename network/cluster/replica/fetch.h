/* fetch.h - builds a point in this node's directory with the entries of one peer. walrus_point_merge() does the work.
 */
#ifndef WALRUS_REPLICA_FETCH_H
#define WALRUS_REPLICA_FETCH_H

#include "network/cluster/replica/peer.h"

struct fetch_order {
    const char *address;       /* of the peer; NULL: none, for a repair that needs no entries */
    uint64_t least_index;      /* of the peer's image, which it takes now if it must */
    const struct image *state; /* the image to complete; NULL: the peer's */
    struct suspects suspects;
    bool keeps_nothing;
    /* May be NULL. Gives up the present state, because the disk has no room for both. */
    bool (*gives_up)(void *context);
    void *context;
};

/*
 * Stages the files and returns their image, which machine_load() puts into effect. Memory use does not depend on the
 * size of the entries. If the peer's copy is damaged, the peer is told.
 */
enum walrus_code fetch_image(struct replica *replica, const struct fetch_order *order, struct image **image,
                             struct walrus_error *error);

#endif
