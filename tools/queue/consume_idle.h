/*
 * consume_idle.h - lets a follower that waits look for entries without taking any.
 *
 * One request then covers all partitions. A cluster would also store each take, even one that finds nothing.
 */
#ifndef WALRUS_TOOLS_CONSUME_IDLE_H
#define WALRUS_TOOLS_CONSUME_IDLE_H

#include "tools/queue/consume_turn.h"

/*
 * Sets `is_quiet` of each lane. A lane is quiet only if the report shows that its turn would find nothing. So whatever
 * is unusual, such as a deletion or a failure, is left to that turn. Only a timeout that ends the command fails here.
 */
enum walrus_code consume_find_quiet_lanes(struct consume *consume, struct consume_topic *topic,
                                          struct walrus_error *error);

#endif
