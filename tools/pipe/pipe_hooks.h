/* pipe_hooks.h - the steps of a pipe's batch. docs/internals/exactly-once.md follows one through this folder. */
#ifndef WALRUS_TOOLS_PIPE_HOOKS_H
#define WALRUS_TOOLS_PIPE_HOOKS_H

#include "tools/consume/consume_turn.h"

/* Lets each batch reuse the memory of the one before, because new pages cost more than a fast filter. Call it once. */
void pipe_keep_memory();

extern const struct consume_hooks pipe_hooks;

#endif
