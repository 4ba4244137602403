/*
 * group.h - the members of one Kafka group and their rebalances, in the classic protocol.
 *
 * This module does no I/O, reads no clock and takes no lock. docs/internals/kafka-groups.md has the states.
 */
#ifndef WALRUS_KAFKA_GROUP_H
#define WALRUS_KAFKA_GROUP_H

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "network/kafka/groups/member_ids.h"
#include "network/kafka/wire/errors.h"

#define SESSION_TIMEOUT_MS_MIN 100
#define SESSION_TIMEOUT_MS_MAX (30 * 60 * 1000)
#define GROUP_NEVER UINT64_MAX

enum group_state {
    GROUP_EMPTY,
    GROUP_JOINING, /* waits for every member to join again */
    GROUP_SYNCING, /* waits for the leader's assignment */
    GROUP_STABLE
};

/* What all groups of a coordinator share. */
struct group_pool {
    size_t group_members_max;
    size_t members_max;
    size_t bytes_max;
    uint32_t gather_ms; /* an empty group waits so long after each new member, so that one rebalance takes them all */
    struct member_ids ids;
    size_t members;
    size_t bytes;
};

struct group_peer {
    struct walrus_slice member_id;
    struct walrus_slice instance_id;
    struct walrus_slice metadata;
};

/*
 * The answer to a join or a sync, which may come during a later call. Zero it and set the first two fields. It must
 * stay in place until is_done is set or group_abandon() was called. The slices are copies; end them with
 * group_answer_free().
 */
struct group_answer {
    void (*wake)(struct group_answer *answer); /* called after is_done is set; may be NULL */
    bool can_skip_assignment;                  /* the client understands skips_assignment */
    bool is_done;
    bool skips_assignment; /* the member leads, but the group keeps its assignment */
    enum kafka_error error;
    int32_t generation;
    struct walrus_slice member_id;
    struct walrus_slice leader_id;
    struct walrus_slice protocol_type;
    struct walrus_slice protocol;
    struct walrus_slice assignment;
    struct group_peer *peers; /* only for the leader's join; also the block that holds the copies */
    size_t peer_count;
    struct group_member *member; /* while the answer is outstanding */
};

struct group_member {
    char id[MEMBER_ID_SIZE];
    struct member_profile *profile;
    struct walrus_slice assignment; /* from malloc() */
    struct group_answer *waiting;   /* a join while the group is joining, else a sync */
    bool was_answered;              /* a join has been answered */
    uint64_t expires_ms;            /* applies only while nothing is waiting */
    UT_hash_handle hh;
};

/* Zero it and set `pool`. An empty group owns no memory. Callers may read the fields. */
struct group {
    struct group_pool *pool;
    enum group_state state;
    int32_t generation;
    struct group_member *members; /* by id, the oldest first */
    struct group_member *leader;  /* of this generation; may be NULL while joining */
    char protocol[MEMBER_NAME_BYTES_MAX];
    size_t protocol_length;
    bool may_lack_topics; /* this generation's assignment may leave topics out; callers may set it (missed.c) */
    uint64_t gathered_ms; /* the joining does not end earlier */
    uint64_t give_up_ms;  /* the joining or syncing ends without the members that are late */
    uint64_t due_ms;      /* group_tick() has nothing to do before this time */
};

/* Who sends a request. */
struct group_caller {
    struct walrus_slice member_id;
    struct walrus_slice instance_id;
    int32_t generation;
};

struct group_assignment {
    struct walrus_slice member_id;
    struct walrus_slice bytes;
};

struct group_sync {
    struct group_caller caller;
    struct walrus_slice protocol_type; /* these two are not checked if empty */
    struct walrus_slice protocol;
    const struct group_assignment *assignments;
    size_t assignment_count;
};

/* An empty or offered `member_id` adds a member. An empty one replaces the static member with the same instance id. */
void group_join(struct group *group, struct walrus_slice member_id, const struct member_profile *profile,
                struct group_answer *answer, uint64_t now_ms);
void group_sync(struct group *group, const struct group_sync *sync, struct group_answer *answer, uint64_t now_ms);
enum kafka_error group_heartbeat(struct group *group, const struct group_caller *caller, uint64_t now_ms);

/* The instance id alone is enough to remove a static member. The generation is ignored. */
enum kafka_error group_leave(struct group *group, const struct group_caller *caller, uint64_t now_ms);

/* Whether the caller may commit offsets. One without a member id and a generation may do so in an empty group. */
enum kafka_error group_check_commit(struct group *group, const struct group_caller *caller, uint64_t now_ms);

/* The caller no longer waits for `answer`. A member is removed if that was its first join. */
void group_abandon(struct group *group, struct group_answer *answer, uint64_t now_ms);

/*
 * To continue a former coordinator's group, add each member to an empty group, and then resume it. The first call fails
 * for a member that a join would not add. Unless `leader_id` names a member, the group rebalances.
 */
bool group_adopt(struct group *group, struct walrus_slice id, const struct member_profile *profile,
                 struct walrus_slice assignment, uint64_t now_ms);
void group_resume(struct group *group, int32_t generation, struct walrus_slice protocol, struct walrus_slice leader_id,
                  uint64_t now_ms);

/* Makes the members join again. The group must have some. */
void group_rebalance(struct group *group, uint64_t now_ms);

/* Applies the timeouts. Any call may change due_ms. */
void group_tick(struct group *group, uint64_t now_ms);

/* Removes all members, and gives `error` to those that wait. */
void group_clear(struct group *group, enum kafka_error error);

/* The protocol of this generation. */
static inline struct walrus_slice group_protocol(const struct group *group)
{
    return (struct walrus_slice){group->protocol, group->protocol_length};
}

void group_answer_free(struct group_answer *answer);

#endif
