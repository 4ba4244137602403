/*
 * heal.h - gets what this node's copy lacks from its peers. It runs on the applier's thread, so nothing is applied
 * meanwhile. Both ways keep the node's sound blocks and verify what they copy (fetch.h), and try each peer in turn.
 *
 * - A repair keeps the node's own state and replaces damaged entries. It works in the middle of a chunk, so that a
 *   mutation that met the damage gives its usual result. If no peer can help, the node goes on and tries again later.
 * - A replacement takes a peer's state. It serves a new node, a node that is too far behind for the Raft log, and a
 *   node whose state is lost or has diverged. The node then skips the Raft entries that this state includes, and
 *   compares the entries that it has kept with its peers' (cross_check.h). A node that has diverged keeps none, and
 *   first sets its log aside (replaced_logs.h).
 *
 * Writing the new image decides: a start after that finds the staged files. Where no image fits the files for a
 * moment, the node removes its image first, and a start then asks a peer.
 */
#ifndef WALRUS_REPLICA_HEAL_H
#define WALRUS_REPLICA_HEAL_H

#include "network/cluster/replica/ballast.h"
#include "network/cluster/replica/cross_check.h"
#include "network/cluster/replica/saver.h"

struct healer {
    struct replica *replica;
    struct saver saver;
    struct cross_check cross_check;
    struct space_draw draw; /* of the mutation that has last lacked space */
    struct image *own;      /* the stored image, if its entries were found damaged at the start */
    struct image *staged;   /* a replacement that was fetched within a chunk */
    bool has_given_up_log;  /* the files hold nothing of the node's own, until the next load */
    uint64_t applying_index;
    uint64_t stuck_since_ms;
    uint64_t fetch_at_ms;
    uint64_t pause_ms;
    unsigned first_peer;
};

/* Loads the stored image. Damage is no failure: heal_work() then gets the state. */
enum walrus_code heal_begin(struct healer *healer, struct replica *replica, struct walrus_error *error);

/*
 * With replica->keeps_files, the start has rolled the log back only in memory. This does it in the files as soon as a
 * majority is present, unless the replica stops first. Call it before anything changes the copy, and heal_work()
 * afterwards.
 */
void heal_roll_back(struct healer *healer);

/* Between two Raft entries. Returns when the state machine is usable, or the replica is stopping. */
void heal_work(struct healer *healer);

/* After machine_apply() has returned. */
void heal_after_apply(struct healer *healer, enum walrus_code code, const struct walrus_error *error);

void heal_end(struct healer *healer);

#endif
