/* old_chunks.h - chunks that are lost on their way to the leader, or reach it again much later. */
#ifndef WALRUS_SIMULATION_OLD_CHUNKS_H
#define WALRUS_SIMULATION_OLD_CHUNKS_H

#include "tests/simulation/simulation.h"

/* For a chunk that a replica has accepted. */
void old_chunks_note(const struct replica *replica, const struct chunk *chunk, const uint8_t *bytes, size_t size);

/* A fault. */
void old_chunks_send_again(void);

#endif
