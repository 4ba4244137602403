/* status.h - one node's answer to CALL_STATUS, which is JSON. The object "peer" in it is only for other nodes. */
#ifndef WALRUS_REPLICA_STATUS_H
#define WALRUS_REPLICA_STATUS_H

#include <jansson.h>

#include "service/cluster/replica/peer.h"

/* This node's status as the node `asker` gets it. NULL without memory. */
json_t *status_describe(struct replica *replica, uint64_t asker);

/* Asks a connected peer. The caller frees the result. */
enum walrus_code status_ask(struct peer *peer, json_t **status, struct walrus_error *error);

/* Reads what a node of any level has sent. `roster` may be NULL; it is empty unless the status has one. */
void status_read(const json_t *status, struct report *report, struct roster *roster);

/* Connects, asks and reads. `id` may be 0 for any node. `group_id` may be NULL. */
enum walrus_code status_fetch(struct replica *replica, const char *address, uint64_t id, struct report *report,
                              struct roster *roster, uint64_t *group_id, struct walrus_error *error);

#endif
