/*
 * output_group.h - the group of `consume --output` without -g.
 *
 * The consumers of a group divide its entries, so two filters in one group would each miss some. A filter therefore
 * uses the group of its pair of topics, as a pipe does.
 */
#ifndef WALRUS_TOOLS_OUTPUT_GROUP_H
#define WALRUS_TOOLS_OUTPUT_GROUP_H

#include "tools/consume/consume_turn.h"

/*
 * Creates the group if it is missing. If the output already has entries, the filter may have run in the group
 * `default`, so a group without cursors starts where that one is. Call it once the input and the output are open.
 * Returns an exit code, having printed the reason.
 */
int output_group_prepare(struct consume *consume);

#endif
