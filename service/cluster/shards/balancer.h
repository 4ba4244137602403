/* balancer.h - the thread that applies placement.h to the layout while this node leads the directory. */
#ifndef WALRUS_SHARDS_BALANCER_H
#define WALRUS_SHARDS_BALANCER_H

/* Takes the node. */
void *balancer_run(void *argument);

#endif
