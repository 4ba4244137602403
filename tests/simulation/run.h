/* run.h - runs one seed, in a process of its own. */
#ifndef WALRUS_SIMULATION_RUN_H
#define WALRUS_SIMULATION_RUN_H

/* The exit codes of that process. */
enum run_outcome { RUN_PASSED, RUN_FAILED, RUN_SPLIT };

/* Needs the seed, the scenario and the directory in `sim`. Returns only if all checks have passed. */
void run_seed(void);

#endif
