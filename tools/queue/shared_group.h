/*
 * shared_group.h - warns a filter that shares the group `default` by accident.
 *
 * The consumers of a group divide its entries. That is right for several workers of one filter, but two filters then
 * each miss lines. The log does not know the output of a worker, so the worker has to guess.
 */
#ifndef WALRUS_TOOLS_SHARED_GROUP_H
#define WALRUS_TOOLS_SHARED_GROUP_H

#include "tools/queue/consume_turn.h"

/* Call it once the lane's cursor is open, so that the later of two filters sees the other. It warns at most once. */
void shared_group_warn(struct consume *consume);

#endif
