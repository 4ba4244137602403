/* node_report.h - a node's answer to a census or to a recovery's survey. This is the only reader of that JSON. */
#ifndef WALRUS_PLACEMENT_NODE_REPORT_H
#define WALRUS_PLACEMENT_NODE_REPORT_H

#include <jansson.h>

#include "network/cluster/replica/cluster_config.h"
#include "network/cluster/replica/roster.h"

struct open_copy {
    uint64_t shard;
    uint64_t group_id; /* 0: the replica is still looking for its group */
    uint64_t bytes;
    uint64_t topic_count;
    uint64_t level; /* that the replica has applied */
    struct report report;
    struct roster roster;
    json_t *status; /* the source of all that, to show to an operator */
};

/* A shard of which the node has files, whether or not its replica is open. */
struct stored_copy {
    uint64_t shard;
    uint64_t group_id; /* only in a survey */
};

/* All zero for a node that has not answered. */
struct node_report {
    json_t *answer;
    bool is_complete; /* it has the zone and the address */
    bool is_sharded;  /* only in a survey */
    char zone[ZONE_MAX];
    char client_address[ADDRESS_MAX];
    uint64_t free_bytes;
    uint64_t total_bytes;
    size_t open_count;
    struct open_copy *open;
    size_t stored_count;
    struct stored_copy *stored;
};

/* Takes `answer` over, which may be NULL or malformed. False without memory. node_report_free() must follow. */
bool node_report_read(json_t *answer, struct node_report *report);
void node_report_free(struct node_report *report);

/* Whether the node has a copy of the shard, and its first attempt to open it has not ended. */
bool node_report_is_opening(const struct node_report *report, uint64_t shard);

/* Whether the node keeps the shard's folder closed until the directory has a leader. */
bool node_report_awaits_layout(const struct node_report *report, uint64_t shard);

/* The node's open replica in that Raft group, or NULL. */
const struct open_copy *node_report_find(const struct node_report *report, uint64_t shard, uint64_t group_id);

#endif
