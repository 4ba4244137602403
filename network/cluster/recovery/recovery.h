/*
 * recovery.h - `walrus cluster recover`, on the node that is asked. docs/internals/recovery.md explains the design.
 *
 * That node stores nothing of its own. Each round asks all nodes, makes a plan, and takes the plan's next step. So any
 * node can continue after an interruption.
 */
#ifndef WALRUS_RECOVERY_RECOVERY_H
#define WALRUS_RECOVERY_RECOVERY_H

#include "network/cluster/recovery/recovery_calls.h"

/* Offers CLUSTER_PLAN_REQUEST and CLUSTER_RECOVER_REQUEST. `host` must outlive the service. */
enum walrus_code recovery_offer(struct recovery_host *host, struct service *service, struct walrus_error *error);

#endif
