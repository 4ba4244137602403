/* runner_state.h - the state, the events and the actions of runner_step(). */
#ifndef WALRUS_RUNNER_RUNNER_STATE_H
#define WALRUS_RUNNER_RUNNER_STATE_H

#include "network/cluster/placement/layout.h"
#include "network/cluster/replica/peer_message.h"
#include "network/cluster/replica/replica_files.h"
#include "network/cluster/shards/neighbors.h"
#include "network/cluster/runner/own_copies.h"

/* Why a replica's run has ended. */
enum run_end { RUN_GOES_ON, RUN_FAILED, RUN_REMOVED, RUN_REPLACED /* by another Raft group */ };

/* What a replica last heard from another member. */
struct member_health {
    bool answers;
    bool in_doubt;
    bool is_sound;
};

struct replica_facts {
    uint64_t group_id;
    uint64_t generation_id;
    uint64_t former_id;
    bool is_founder;
    unsigned roster_count;
    bool has_begun; /* a command of this run has been applied */
    struct replica_view view;
    struct member_health health[MEMBERS_MAX]; /* in the order of view.members */
};

struct directory_facts {
    bool is_ready; /* the conversion has ended */
    bool is_stalled;
    uint64_t level;
    uint64_t generation_id;
    uint64_t settings_version;
};

struct runner_facts {
    bool is_stopping;
    bool is_marked;
    bool has_directory; /* and has not been removed from it */
    bool has_place;     /* the layout is current and has the shard; otherwise `place` and the next three are zero */
    struct layout_shard place;
    unsigned copies;
    unsigned node_count;
    struct directory_facts directory;
    struct neighbors neighbors;
    bool is_open;
    bool is_attached;             /* to the router */
    bool is_served;               /* by the gateway */
    enum run_end end;             /* as the replica has reported it since it was last opened */
    struct replica_facts replica; /* while it is open */
    struct replica_files files;   /* while it is closed */
    struct own_copy own;          /* likewise */
};

struct runner_event {
    enum walrus_code code; /* of the last action */
    struct walrus_error error;
    struct runner_facts facts;
};

/* The groups are in this order, because ranges of verbs are compared. */
enum runner_verb {
    RUNNER_WAIT, /* until `until_ms`, or until the node has news */
    RUNNER_EXIT,
    /* For a closed replica. */
    RUNNER_RESUME,        /* open the member of `group_id` */
    RUNNER_JOIN,          /* copy the group `group_id`, and become its member */
    RUNNER_FOUND,         /* found a new shard */
    RUNNER_FOUND_ON_PART, /* found a missing shard on its part of a backup, or on an empty log */
    RUNNER_OFFER_PART,    /* mark the shard as missing if no node has a copy */
    RUNNER_REFUSE_LOG,    /* fail, because the folder holds a log that belongs to nothing */
    RUNNER_DELETE,
    RUNNER_SET_ASIDE, /* keep the folder under the name of `group_id` */
    /* For an open replica. */
    RUNNER_CLOSE,
    RUNNER_STOP_NODE,
    RUNNER_ATTACH,
    RUNNER_DETACH,
    RUNNER_HAND_OVER,  /* detach, unless the node's consumers would lose their jobs */
    RUNNER_LEAVE,      /* send `call` to the leader */
    RUNNER_ASK_MEMBER, /* ask the node `node_id` at `call.address` whether this node is still a member */
    /* For a replica whose Raft group the layout does not name. */
    RUNNER_RAISE_FLOOR,
    RUNNER_CLAIM,       /* update the layout with runner_claim_shard() */
    RUNNER_CHECK_EMPTY, /* succeed if the log has no topic, not even a deleted one; either result ends the run */
    RUNNER_WARN_OF_GROUP,
    /* For the shard's leader. */
    RUNNER_CHANGE_MEMBER, /* send `call` to the leader */
    RUNNER_START_HELPERS, /* the courier and the shared retention */
    RUNNER_ALIGN_LEVELS,
    RUNNER_END_CONVERSION,
    RUNNER_COPY_SETTINGS,
    RUNNER_ADMIT_NAMES, /* update the layout with runner_admit_names() */
    RUNNER_CHECK_NAMES
};

struct runner_action {
    enum runner_verb verb;
    uint64_t until_ms;
    uint64_t group_id;
    uint64_t node_id;
    bool awaits_layout; /* RUNNER_WAIT: the folder opens only if a current layout names its group */
    struct peer_call call;
};

enum runner_phase {
    RUNNER_CLOSED,
    RUNNER_PAUSED, /* closed, after a failure */
    RUNNER_RUNNING,
    RUNNER_ENDED,     /* still open, but its run has ended */
    RUNNER_DISCARDING /* closed; the files go next */
};

/* The timers of duties.h. They start zeroed whenever the replica opens. */
struct duties {
    unsigned next; /* the duty of this turn, and its next member */
    unsigned next_member;
    bool searches;             /* in this turn */
    bool checks_names;         /* likewise */
    bool has_failed_to_leave;  /* likewise */
    uint64_t settings_version; /* of the directory at the last copy, plus 1 */
    uint64_t settings_at_ms;   /* when each is due */
    uint64_t names_at_ms;
    uint64_t search_at_ms;
    uint64_t levels_at_ms;
    uint64_t generation_ids[2]; /* of the directory and of the shard, at the last check of the names */
};

struct runner_state {
    const struct cluster_config *config; /* the node's */
    uint64_t shard;
    enum runner_phase phase;
    enum run_end end;
    struct runner_action action; /* the last one */
    bool ends_turn;
    bool has_raised_floor;   /* in this turn */
    uint64_t group_id;       /* of the replica whose run has ended */
    uint64_t tried_group_id; /* that the layout had at the start of this turn */
    uint64_t pause_ms;
    uint64_t until_ms;       /* the end of the pause, or of the wait for the node's mark */
    const char *told_reason; /* why the folder stays closed, as last logged */
    struct duties duties;
};

#endif
