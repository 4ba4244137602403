/*
 * fault_sweeps.h - one row of calls for each kind of work, in which every operation (test_faults.c) or allocation
 * (test_allocations.c) fails in turn.
 */
#ifndef WALRUS_TESTS_FAULT_SWEEPS_H
#define WALRUS_TESTS_FAULT_SWEEPS_H

#include "fault_rig.h"

struct fault_sweep {
    const char *name;
    void (*act)(struct rig *rig);
};

extern const struct fault_sweep fault_sweeps[];
extern const size_t fault_sweep_count;

/* For tests of their own. */
void appends_each(struct rig *rig);
void appends_together(struct rig *rig);
void batches_each(struct rig *rig);
void checkpoints_strict(struct rig *rig);
void packing(struct rig *rig);

#endif
