/* readers.h - a drill in which several current reads wait for a follower's applier. */
#ifndef WALRUS_SIMULATION_READERS_H
#define WALRUS_SIMULATION_READERS_H

/* For a healthy cluster without shards. No read may end before the applier goes on, and all must end with it. */
void readers_drill(void);

/* Around each chunk, on the applier's fiber. The first call holds it during the drill. */
void readers_before_apply(void);
void readers_after_apply(void);

#endif
