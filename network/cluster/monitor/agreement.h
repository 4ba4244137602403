/*
 * agreement.h - compares this node's digests with those that its peers report.
 *
 * A node that a majority outvotes copies the log again. Without such a majority nobody knows which state is right, so
 * the nodes keep theirs and tell the operator.
 *
 * A node that has taken a peer's state, as every new one has, would repeat that peer's mistake. So it adds nothing to
 * a majority until a later digest has confirmed its copy; see `copied_index` in struct identity.
 */
#ifndef WALRUS_MONITOR_AGREEMENT_H
#define WALRUS_MONITOR_AGREEMENT_H

#include "network/cluster/replica/replica.h"

/* Part of the monitor's step. */
void agreement_check(struct replica *replica);

#endif
