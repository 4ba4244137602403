/*
 * discover.h - decides whether a node without a cluster joins one or founds one.
 *
 * The node asks all its seeds, and joins as soon as one belongs to a cluster. So it does if a member calls it by its
 * id. It founds a cluster only if all seeds say that they are empty too, and it is the first among them: a node with a
 * log comes first, and then the lowest id. A node calls itself empty only once it knows that it will not be the
 * founder. After a while, a majority is enough for node 1, if nothing has ever listened at the other addresses.
 */
#ifndef WALRUS_MONITOR_DISCOVER_H
#define WALRUS_MONITOR_DISCOVER_H

#include "network/cluster/replica/replica.h"

#define JOIN_PATIENCE_MS 60000
#define JOIN_RETRY_MS 100

struct discovery {
    uint64_t group_id; /* 0: this node founds one */
    struct roster roster;
    struct generation generation;
    uint64_t replaced_id;
    char address[ADDRESS_MAX]; /* of the member that answered */
};

/* Fails with the errno EXDEV if the cluster has shards, and the node does not know that yet. */
enum walrus_code discover_cluster(struct replica *replica, bool may_found, struct discovery *found,
                                  struct walrus_error *error);

/* As status_fetch(), for a caller that judges a failure with peer_is_silent() or peer_may_hide_group(). */
enum walrus_code discover_ask(struct replica *replica, const char *address, struct report *report,
                              struct roster *roster, uint64_t *group_id, struct walrus_error *error);

/*
 * For a node that must found a cluster on a backup. Fails if a seed belongs to one or refuses this node, and waits for
 * a slow seed.
 */
enum walrus_code discover_none(struct replica *replica, struct walrus_error *error);

/*
 * For a node whose files may be old. It asks each seed once, and takes the latest roster of its own Raft group. Fails
 * if a recovery has given these files up.
 */
enum walrus_code discover_later_roster(struct replica *replica, struct walrus_error *error);

struct standing_probe;

/*
 * For a start, before the replica changes its copy. Asks all members at once, and the seeds of a node that has not
 * joined. It waits only briefly, because the monitor repeats the question. Fails if a recovery has given the replica
 * up. Otherwise `*has_leader` says whether a leader of its generation lists it, and has a majority without it.
 *
 * It returns at the first answer that decides this. The other questions run on in `*probe`, so discover_end_probe()
 * must follow before the replica is freed.
 */
enum walrus_code discover_standing(struct replica *replica, struct standing_probe **probe, bool *has_leader,
                                   struct walrus_error *error);

/* NULL is allowed. */
void discover_end_probe(struct standing_probe *probe);

#endif
