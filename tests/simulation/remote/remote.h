/* remote.h - the parts of the scenario `remote`. Each drill states a promise to the users of remote clients. */
#ifndef WALRUS_SIMULATION_REMOTE_REMOTE_H
#define WALRUS_SIMULATION_REMOTE_REMOTE_H

#include "tests/simulation/drills.h"
#include "tests/simulation/remote/callers.h"

#define REMOTE_CLAIM_MS UINT64_C(1000)

/* `host` is a node of the cluster, or the single server. `admin` has all rights, and its link does not fail. */
void drill_retries(struct sim_node *host, struct caller *admin);
void drill_reads(struct sim_node *host, struct caller *admin);
void drill_rights(struct sim_node *host, struct caller *admin);
void drill_silence(struct sim_node *host, struct caller *admin);

/* These need the cluster. */
void drill_lagging_node(void);
void drill_minority(void);

/* These need the single server. */
void drill_expiry(struct sim_node *host, struct caller *admin);
void drill_restarts(struct sim_node *host, struct caller *admin);

/* ---- server.c: a server without a cluster, on a machine of its own ---- */

/* Where a change stands still, so that the server can be killed there. */
enum server_stop {
    STOP_NOWHERE,
    STOP_BEFORE_CHANGE,
    STOP_AFTER_INTENT, /* of an append; the log does not have it yet */
    STOP_AFTER_CHANGE, /* the session file does not have its result yet */
    STOP_KINDS
};

struct sim_node *server_create(void);
void server_start(void);

/* Opens the log without the gateway, as a local program does. node_crash() ends that too. */
void server_start_local(void);

void server_stop_at(enum server_stop stop);
bool server_has_stopped(void);

/* After a kill: the machine has another boot id, and the session file has lost the records that were not synced. */
void server_reboot(void);

#endif
