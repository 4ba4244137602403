/*
 * shared_group.h - warns a filter that shares the group `default` by accident.
 *
 * The consumers of a group divide its entries. That is right for several workers of one filter, but two filters then
 * each miss lines. The log does not know the output of a worker, so the worker has to guess.
 */
#ifndef WALRUS_TOOLS_SHARED_GROUP_H
#define WALRUS_TOOLS_SHARED_GROUP_H

#include "tools/consume/consume_turn.h"

/*
 * Call it once the lane's cursor is open, and again before a job starts, because the log lists no workers until the
 * group's first take. It warns at most once, and asks nothing after the first job has ended.
 */
void shared_group_warn(struct consume *consume);

#endif
