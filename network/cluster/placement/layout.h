/*
 * layout.h - which nodes each shard should be on. It is the last valid entry of a topic in the directory's log.
 *
 * An entry names the sequence that its writer expected it to get, and is valid only there. So of two writers that
 * started from the same layout, one wins and the other reads again.
 */
#ifndef WALRUS_PLACEMENT_LAYOUT_H
#define WALRUS_PLACEMENT_LAYOUT_H

#include "network/cluster/replica/cluster_config.h"
#include "network/cluster/machine/view.h"
#include "network/remote/router/directory_calls.h"

#define COPIES_DEFAULT 3
#define COPIES_MAX 7

/* The numbers are stored. */
enum node_duty { DUTY_SERVING, DUTY_DRAINING, DUTY_LEAVING /* it is removed once it is empty */ };

struct layout_node {
    uint64_t id;
    enum node_duty duty;
    char zone[ZONE_MAX];
    char client_address[ADDRESS_MAX];
};

struct layout_shard {
    uint64_t group_id;  /* of its Raft group; 0: the first wanted node founds one */
    uint64_t former_id; /* of the group that a recovery has replaced, or 0 */
    uint64_t bytes;     /* of one copy, roughly */
    bool takes_names;
    bool awaits_restore; /* only a node with a backup of the shard may found its group, or a wanted one without any */
    uint64_t backup_id;  /* then: the backup that the directory was restored from; 0: any backup of the cluster */
    unsigned wanted_count;
    uint64_t wanted[COPIES_MAX];
};

struct layout {
    uint64_t version;      /* 0: there is none yet */
    uint64_t directory_id; /* of the Raft group for which it was written */
    uint64_t cluster_id;   /* that of the first shard at the conversion */
    bool is_ready;         /* the directory has all names of the first shard */
    unsigned copies;
    unsigned shard_count;
    unsigned node_count;
    struct layout_node nodes[MEMBERS_MAX];
    struct layout_shard shards[SHARDS_MAX + 1]; /* by id; the directory is on every node and has no element */
};

/* Reads this node's copy. */
enum walrus_code layout_read(struct service *directory, enum read_mode mode, struct layout *layout,
                             struct walrus_error *error);

/* Changes a layout. WALRUS_E_EXISTS means that there is nothing to change, and is no failure. */
typedef enum walrus_code layout_editor(struct layout *layout, void *context, struct walrus_error *error);

/* Stores what `edit` makes of the current layout. It may call `edit` several times. */
enum walrus_code layout_update(struct service *directory, layout_editor *edit, void *context,
                               struct walrus_error *error);

/* NULL if the layout has no such node. */
const struct layout_node *layout_find_node(const struct layout *layout, uint64_t id);

bool layout_wants(const struct layout_shard *shard, uint64_t node);

/* For a shard of which no copy is left. It becomes `missing`, and waits for a restore or for an empty log. */
void layout_give_up_copies(struct layout_shard *place);

#endif
