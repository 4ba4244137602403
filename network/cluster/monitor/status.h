/*
 * status.h - one node's answer to CALL_STATUS.
 *
 * Decisions read it as a struct report and a struct roster. Between nodes it is JSON, which also has the numbers that
 * `walrus cluster status` shows. The object "peer" in it is only for other nodes.
 */
#ifndef WALRUS_MONITOR_STATUS_H
#define WALRUS_MONITOR_STATUS_H

#include <jansson.h>

#include "network/cluster/replica/peer.h"

struct status {
    struct report report;
    struct roster roster;
    /* The rest is only shown. */
    const char *client_address;
    struct digest newest_digest; /* it is there as soon as the command that asked for it has returned */
    struct replica_view view;
};

/* This node's status as the node `asker` gets it. */
void status_gather(struct replica *replica, uint64_t asker, uint64_t wall_ns, struct status *status);

/* Gathers and prints it. NULL without memory. */
json_t *status_describe(struct replica *replica, uint64_t asker);

/* Asks a connected peer. `answer` is valid until the next call. */
enum walrus_code status_call(struct peer *peer, struct walrus_slice *answer, struct walrus_error *error);

/* Connects, asks and decodes. `id` may be 0 for any node. `roster` and `group_id` may be NULL. */
enum walrus_code status_fetch(struct replica *replica, const char *address, uint64_t id, struct report *report,
                              struct roster *roster, uint64_t *group_id, struct walrus_error *error);

/* ---- status_json.c ---- */

/* NULL without memory. */
json_t *status_print(const struct status *own);

/* Reads what a node of any level has printed. `roster` may be NULL; it is empty unless the status has one. */
void status_read(const json_t *status, struct report *report, struct roster *roster);

/* Appends the answer to CALL_STATUS. */
void status_encode(const struct status *status, struct buffer *to);

/* For a decision. False if the answer is malformed. `roster` may be NULL. */
bool status_decode(struct walrus_slice answer, struct report *report, struct roster *roster);

/* For showing all that the node has sent. NULL if the answer is malformed. The caller frees the result. */
json_t *status_decode_json(struct walrus_slice answer);

#endif
