/*
 * stored_checks.h - what must be durable before a replica takes its next step.
 *
 * A wrong order does harm only with a crash between the two steps, and mostly with a second fault after it. These
 * checks look at the files at the moment of the second step, so they need neither.
 */
#ifndef WALRUS_SIMULATION_STORED_CHECKS_H
#define WALRUS_SIMULATION_STORED_CHECKS_H

#include "network/cluster/replica/fetch.h"
#include "network/cluster/replica/witness.h"

/* Before a start repairs Raft files that have shown a loss. */
void check_doubt_is_stored(const char *raft_path);

/* After witness_note(). */
void check_witness_change(const struct witness *witness, const struct raft_position *before);

/* Before the log's files are changed to those of the manifest. */
void check_image_fits_log(const struct service *service, struct walrus_slice manifest);

/* After a fetch, and before its image is stored. */
void stored_note_fetch(const struct replica *replica, const struct fetch_order *order, const struct image *image);
void check_fetched_image(const struct replica *replica, const struct image *image);

#endif
