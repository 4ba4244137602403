/*
 * consume_idle.h - how long a follower waits, and how it then looks for entries without taking any.
 *
 * One such look covers all partitions. A cluster would also store each take, even one that finds nothing.
 */
#ifndef WALRUS_TOOLS_CONSUME_IDLE_H
#define WALRUS_TOOLS_CONSUME_IDLE_H

#include "tools/consume/consume_turn.h"

/* The time between two looks at topics that are not watched. */
int consume_poll_ms(const struct consume *consume);

/* Watches all lanes if it can. Returns how long to wait for consume->sleep.wake_fd before the next look. */
int consume_prepare_sleep(struct consume *consume);

/*
 * Sets `is_quiet` of each lane. A lane is quiet only if the report shows that its turn would find nothing. So whatever
 * is unusual, such as a deletion or a failure, is left to that turn. Only a timeout that ends the command fails here.
 */
enum walrus_code consume_find_quiet_lanes(struct consume *consume, struct consume_topic *topic,
                                          struct walrus_error *error);

#endif
