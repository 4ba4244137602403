/* consume_idle.h - lets a follower that waits on many partitions look at all of them with one request. */
#ifndef WALRUS_TOOLS_CONSUME_IDLE_H
#define WALRUS_TOOLS_CONSUME_IDLE_H

#include "tools/queue/consume_turn.h"

/*
 * Sets `is_quiet` of each lane. A lane is quiet only if the report shows that its turn would find nothing. So whatever
 * is unusual, such as a deletion or a failure, is left to that turn.
 */
void consume_find_quiet_lanes(struct consume *consume, struct consume_topic *topic);

#endif
