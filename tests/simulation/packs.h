/* packs.h - compression in a run, and the checks that no block is freed which the stored image names. */
#ifndef WALRUS_SIMULATION_PACKS_H
#define WALRUS_SIMULATION_PACKS_H

#include "network/cluster/replica/cluster_config.h"

void packs_choose_config(struct cluster_config *config);

/* In some runs: a node that packs while the cluster is idle must store an image, which frees the plain blocks. */
void packs_drill(void);

/* Before the service's log is closed, to be rolled back to the stored image. */
void check_log_keeps_blocks(const struct service *service);

/* A fault is about to destroy this page. If a block begins in it, the stored image no longer protects that block. */
void packs_note_zeroed_page(const uint8_t *page, size_t size);

#endif
