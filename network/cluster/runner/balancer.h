/* balancer.h - the thread that carries out the actions of balancer_step.h. */
#ifndef WALRUS_RUNNER_BALANCER_H
#define WALRUS_RUNNER_BALANCER_H

/* Takes the node. */
void *balancer_run(void *argument);

#endif
