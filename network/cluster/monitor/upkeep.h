/*
 * upkeep.h - the changes that nobody asks for. The leader turns retention, leases and silent nodes into commands. Every
 * node finds out when it has a majority again.
 *
 * upkeep_step() decides, and asks for one action at a time. Its driver is in upkeep_thread.c.
 */
#ifndef WALRUS_MONITOR_UPKEEP_H
#define WALRUS_MONITOR_UPKEEP_H

#include "network/cluster/replica/replica.h"

enum upkeep_action_kind {
    UPKEEP_WAIT,         /* for `wait_ms`, or until the replica changes */
    UPKEEP_SEND,         /* `command`, and wait until it is applied here */
    UPKEEP_READ_LEASES,  /* find when the next lease or job timeout ends */
    UPKEEP_END_LEASES,   /* submit MUTATION_EXPIRE */
    UPKEEP_SEND_EXPIRIES /* put the trims and purges that are due at `time_ns` into the outbox */
};

struct upkeep_action {
    enum upkeep_action_kind kind;
    uint64_t wait_ms;
    enum command_type command;
    uint64_t session; /* the body of the command; 0: it has none */
    uint64_t time_ns;
};

/* The end of an action. */
struct upkeep_event {
    enum upkeep_action_kind done;
    enum walrus_code code;
    uint64_t lease_end_ns; /* after UPKEEP_READ_LEASES; UINT64_MAX: there is none */
    bool has_sent;         /* after UPKEEP_SEND_EXPIRIES */
};

/* What the last action was for. A leader's round goes through the stages after UPKEEP_STAGE_RESTING in order. */
enum upkeep_stage {
    UPKEEP_STAGE_ALONE,      /* no barrier has got through yet, or the last one has failed */
    UPKEEP_STAGE_SEEKING,    /* a majority */
    UPKEEP_STAGE_CONFIRMING, /* a copy of a peer's state */
    UPKEEP_STAGE_RESTING,
    UPKEEP_STAGE_READING,
    UPKEEP_STAGE_LEASES,
    UPKEEP_STAGE_SESSION,
    UPKEEP_STAGE_DIGEST,
    UPKEEP_STAGE_EXPIRIES,
    UPKEEP_STAGE_TRIMMING
};

/* What the leader remembers of a member's session between rounds. */
struct upkeep_member {
    uint64_t id;
    bool was_released;        /* at the last look, or by a command since then */
    uint64_t spared_until_ms; /* the session does not end before */
};

struct upkeep {
    struct replica *replica;
    enum upkeep_stage stage;
    enum upkeep_action_kind awaited;
    bool has_warned; /* of the missing majority */
    bool lease_ends_soon;
    uint64_t digest_ms; /* when each was last due */
    uint64_t retention_ms;
    uint64_t copied_index; /* of the last copy of a peer's state for which this node has asked for a digest */
    struct upkeep_member members[MEMBERS_MAX]; /* in any order */
};

void upkeep_init(struct upkeep *upkeep, struct replica *replica, uint64_t now_ms);

/* The first event is the end of an UPKEEP_WAIT. */
struct upkeep_action upkeep_step(struct upkeep *upkeep, const struct upkeep_event *event, struct clock_pair now);

/* A leader that is behind would decide by an old state. */
bool upkeep_may_decide(const struct replica *replica);

/* Whether retention should run again, if it last did at `last_ms`. */
bool upkeep_is_retention_due(const struct replica *replica, uint64_t last_ms, uint64_t now_ms);

/* ---- upkeep_thread.c ---- */

/* The body of a thread, whose argument is the replica. It returns when the replica and its outbox stop. */
void *upkeep_run(void *replica);

/* Whether cursors decide what the topic keeps, and its info. True, with zeros, if the topic cannot be read. */
bool upkeep_keeps_until_consumed(struct walrus_log *log, const char *name, struct walrus_topic_info *info);

/* Returns how far the partition may be trimmed, at most to `sequence`. 0: not at all. It must not wait. */
typedef uint64_t upkeep_trim_filter(const char *partition, uint64_t sequence, void *context);

/* Sends the trims that the thread leaves out: those of consumed entries in partitions that spread over shards. */
void upkeep_trim_partitions(struct replica *replica, upkeep_trim_filter *filter, void *context);

#endif
