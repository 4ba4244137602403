/*
 * pipe_ahead.h - overlaps taking, running and storing.
 *
 * While a command runs, the pipe reads the entries after its batch by position, and claims them. A take would wait for
 * the group's only place. When the command has succeeded, the next one starts with the new state, and the results are
 * stored meanwhile. So commands still run one at a time, and no other copy gets a batch in between.
 *
 * A claim ignores the group's rules. It is therefore used only where no rule could hold an entry back, and never on a
 * cluster or through the network, where a claim that has timed out could still be applied.
 */
#ifndef WALRUS_TOOLS_PIPE_AHEAD_H
#define WALRUS_TOOLS_PIPE_AHEAD_H

#include "tools/pipe/pipe_stage.h"

/* Call it before each wait for a command. */
void pipe_ahead_read(struct pipe_stage *stage);

/* Starts the command for the batch after that of `slot`, if there is one. */
void pipe_ahead_start(struct pipe_stage *stage, const struct worker_slot *slot);

/* Call it when `slot` is settled. Unless its results are known to be stored, the next batch is void, and goes back. */
enum walrus_code pipe_ahead_settle(struct pipe_stage *stage, const struct worker_slot *slot,
                                   struct walrus_error *error);

void pipe_ahead_free(struct pipe_ahead *ahead);

#endif
