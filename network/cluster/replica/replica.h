/*
 * replica.h - the state that the threads of one replica share.
 *
 * Only the loop's thread calls libraft. Other threads read the view that it publishes, and leave it requests and
 * chunks.
 */
#ifndef WALRUS_REPLICA_REPLICA_H
#define WALRUS_REPLICA_REPLICA_H

#include "service/base/invariant.h"
#include "network/cluster/replica/cluster_config.h"
#include "network/cluster/replica/node_files.h"
#include "network/cluster/replica/replica_state.h"
#include "network/cluster/machine/image.h"
#include "network/cluster/machine/view.h"

#define COMPLAINTS_KEPT 16
#define SUSPECTS_MAX 16
#define HEARTBEATS_PER_ELECTION 5
#define ANY_VOTER UINT64_MAX

/* A chunk that a follower has forwarded. */
struct forwarded {
    struct forwarded *prev, *next;
    struct buffer bytes;
};

/* What the leader should do. It clears a request when it takes it up or stops leading, so callers repeat theirs. */
struct leader_requests {
    uint64_t add_id;
    bool moves; /* that node is a member, and gets the address */
    char add_address[ADDRESS_MAX];
    uint64_t remove_id;
    uint64_t remove_keeps; /* so many other voters must remain */
    uint64_t transfer_id;  /* or ANY_VOTER */
    bool rotate;           /* a topic segment was sealed */
};

/* The segment files whose entries a repair must verify. */
struct suspects {
    bool all;
    unsigned count;
    uint64_t segments[SUSPECTS_MAX];
};

struct repair_state {
    struct suspects suspects;
    bool has_diverged;
    bool sees_difference;      /* see struct replica_view */
    bool is_disputed;          /* besides, no majority has this node's digest */
    bool has_disputed_entries; /* see cross_check.h */
    uint64_t diverged_index;   /* digests up to here have been acted on */
    uint64_t required_index;   /* no older image may be loaded */
    uint64_t offered_index;    /* of a leader's snapshot, until the applier has tried to reach it */
    uint64_t retry_at_ms;      /* of a repair that has failed */
    uint64_t damages;
    uint64_t repairs;
};

struct space {
    uint64_t segment_bytes; /* of the Raft log; these four are constant */
    uint64_t disk_bytes;    /* 0: unknown */
    uint64_t reserve_bytes;
    uint64_t ballast_bytes;
    _Atomic uint64_t held_bytes;  /* of the ballast, which may be the directory's */
    atomic_bool is_at_quota;      /* a write has lacked space that statvfs shows as free */
    _Atomic uint64_t released_ms; /* when the ballast was last needed */
    _Atomic uint64_t free_bytes;
    _Atomic uint64_t own_room_bytes;   /* free beyond the reserve */
    _Atomic uint64_t room_bytes;       /* that a majority has too */
    _Atomic uint64_t least_room_bytes; /* of this node and the voters that answer */
    atomic_bool exceeds_budget;        /* of the log or a directory, so retention should run soon */
    _Atomic uint64_t refusing_ms;      /* since when appends find no room; 0: the last one did */
    atomic_bool is_starved;            /* the Raft log has no space, and the leader's log goes on */
    atomic_bool delays_truncation;     /* for lack of space, and nothing was committed since */
    bool has_reserved_copy;            /* see spares_reserve_copy(); the Raft loop's */
    uint64_t seen_index;               /* the commit index at `seen_ms`; these four are the monitor's */
    uint64_t seen_ms;
    uint64_t unstored_mark; /* PROGRESS_RAFT_LOG since `unstored_ms` */
    uint64_t unstored_ms;
};

struct scrub {
    uint64_t begun_count; /* these three are guarded by the replica's mutex */
    uint64_t ended_count;
    uint64_t wanted_count;
    _Atomic uint64_t done_bytes;
    _Atomic uint64_t total_bytes;
    /* Requests for the loop, which sets each to 0 when it is done. */
    _Atomic uint64_t renews_raft_files; /* take a snapshot, and check the vote and the witness */
    _Atomic uint64_t drops_raft_until;  /* remove the closed segments up to this index */
};

/* See generation.h. The first three fields follow the stored identity. */
struct recovery_state {
    _Atomic uint64_t generation_id;
    _Atomic uint64_t generation_term;
    _Atomic uint64_t frozen_for; /* the number of the recovery that the replica waits for, or 0 */
    _Atomic uint64_t still_for;  /* the same, once the loop has stopped and has published its log's end */
    _Atomic uint64_t leads_in;   /* the id of a generation that the loop must begin with this replica's log, or 0 */
    atomic_bool sees_successor;  /* see generation_must_give_way() */
};

/* What a new node remembers of a cluster that it began to join, and that a recovery had given up. */
struct false_start {
    uint64_t group_id; /* 0: there was none */
    uint64_t generation_number;
    struct roster roster;
};

struct addresses {
    unsigned count;
    char items[MEMBERS_MAX + CLUSTER_SEEDS_MAX + 1][ADDRESS_MAX];
};

/* The last node that has sent this replica entries, a heartbeat or a snapshot. Only the loop writes it. */
struct calling_leader {
    uint64_t id; /* it and the address change under the mutex */
    char address[ADDRESS_MAX];
    _Atomic uint64_t heard_ms;
};

struct applier;
struct current;

struct replica {
    /* Constant while threads run. */
    uint64_t id;
    struct cluster_config config;
    struct node_files files;
    uint64_t previous_epoch; /* of the last run that the identity remembers */
    uint64_t first_epoch;    /* with which this run began */
    bool has_lost_identity;
    bool has_single_log; /* the directory holds a log, but no cluster node */
    struct false_start false_start;
    struct current *current;
    struct outbox *outbox;
    struct service *service;
    int wake_fd; /* an eventfd that the loop watches */

    /* Set during the start, in PHASE_OPENING. */
    struct applier *applier;
    uint64_t start_index; /* where the Raft log ended */
    /* May be NULL. False while the applier must wait before it ends `keeps_files`. */
    bool (*may_roll_back)(struct replica *replica);

    struct replica_state state;
    struct machine machine;
    struct space space;
    struct scrub scrub;
    struct recovery_state recovery;
    _Atomic uint64_t group_id; /* of the stored identity */
    atomic_bool keeps_files;   /* the log is rolled back to the image only in memory; see heal_roll_back() */
    atomic_bool is_full;
    atomic_bool has_backed_leader;  /* in this run, a leader has reported that a majority answers it */
    atomic_bool is_confirmed_alone; /* the layout shows that no other node has joined; see majority.h */
    atomic_bool repair_pending;     /* the applier should look at `repair` */
    atomic_bool awaits_founder;     /* see discover.h */
    atomic_bool has_wrong_clock;
    _Atomic int64_t clock_offset_ns;
    _Atomic uint64_t stamp_ns; /* the newest, and the monotonic time at which it arrived */
    _Atomic uint64_t stamp_noted_ns;
    /* For current reads. The loop sets the first two before any other node can learn of them. */
    _Atomic uint64_t term;
    _Atomic uint64_t last_change_index; /* no entry after it, in the Raft log, is for the state machine */
    _Atomic uint64_t leading_term;      /* 0 unless this replica leads */
    _Atomic uint64_t members_index;
    atomic_uint reader_count;    /* that wait for `applied` */
    _Atomic uint64_t applied_ms; /* when the last entry was, or the leader or the members changed */
    atomic_bool is_quiet;        /* see replica_pace_ms() */
    atomic_bool wake_pending;
    _Atomic uint64_t stored_index; /* of the stored image */
    _Atomic uint64_t fetch_done_bytes;
    _Atomic uint64_t fetch_total_bytes;

    pthread_mutex_t identity_mutex;  /* held to store the identity; taken before `mutex` */
    struct identity stored_identity; /* changed under both mutexes */

    pthread_mutex_t mutex;  /* guards the rest */
    pthread_cond_t changed; /* leader, term, members or health have changed, or the replica is stopping */
    pthread_cond_t to_forward;
    pthread_cond_t applied;
    bool forward_due;
    struct identity identity;           /* apart from `in_doubt` */
    char caller_address[ADDRESS_MAX];   /* of a member that has called this node while it had no cluster */
    struct report reports[MEMBERS_MAX]; /* of the other members, in any order */
    struct calling_leader calling_leader;
    uint64_t reports_due_ms; /* at this time, the monitor asks each member again */
    struct repair_state repair;
    struct walrus_error failure;
    struct replica_view view;
    struct image *image; /* the stored one */
    struct leader_requests leader_requests;
    struct forwarded *inbox;
    unsigned inbox_count;
    struct {
        uint64_t hash;
        uint64_t time_ms;
    } complaints[COMPLAINTS_KEPT];
    unsigned next_complaint;
};

/* See replica_state_note(). Note COPY_LOADED and COPY_LOST under the mutex, together with the suspects. */
static inline bool replica_note(struct replica *replica, enum replica_event event)
{
    return replica_state_note(&replica->state, event);
}

static inline bool replica_is_running(const struct replica *replica)
{
    return replica->state.phase == PHASE_RUNNING;
}

/* Also true after a failure. */
static inline bool replica_is_stopping(const struct replica *replica)
{
    return replica->state.phase >= PHASE_STOPPING;
}

static inline bool replica_has_failed(const struct replica *replica)
{
    return replica->state.phase == PHASE_FAILED;
}

static inline bool replica_is_loaded(const struct replica *replica)
{
    return replica->state.copy != COPY_ABSENT;
}

static inline bool replica_is_repairing(const struct replica *replica)
{
    return replica->state.copy == COPY_REPAIRING;
}

static inline bool replica_is_blocked(const struct replica *replica)
{
    return replica->state.copy == COPY_BLOCKED;
}

static inline bool replica_in_doubt(const struct replica *replica)
{
    enum vote_state vote = replica->state.vote;
    return vote == VOTE_IN_DOUBT || vote == VOTE_CATCHING_UP;
}

static inline bool replica_leads(const struct replica *replica)
{
    return replica->leading_term != 0;
}

/* The invariants of a replica. The loop checks them whenever it has published the view. */
void replica_check_locked(const struct replica *replica);

/* For invariant_subject.describe. */
void replica_describe(void *context);

void replica_wake_loop(struct replica *replica);

/* For outbox_config.wake. */
void replica_wake_sender(void *shard);

void replica_view(struct replica *replica, struct replica_view *view);

/* The leader's id and address, and the term. The id is 0 if no leader is known. */
uint64_t replica_leader(struct replica *replica, uint64_t *term, char address[ADDRESS_MAX]);

/* Waits for a change of the view, or for `ms`. False once the replica is stopping. */
bool replica_wait(struct replica *replica, uint64_t ms);

/* The longest time to which replica_pace_ms() extends a wait. */
#define QUIET_MS_MAX 2000

/*
 * How long a thread that looks for work every `ms` should wait. A node has many replicas, so those that are sound and
 * idle look less often. The end of such a time wakes replica_wait().
 */
uint64_t replica_pace_ms(const struct replica *replica, uint64_t ms);
void replica_set_quiet(struct replica *replica, bool is_quiet);

/* Whether the shard is one of several, or their directory. */
bool replica_has_siblings(const struct replica *replica);

/* Enters PHASE_STOPPING, and wakes all threads that wait. */
void replica_begin_stop(struct replica *replica);

/* Whether the start should give up: the replica is stopping, or its owner says so. For the thread that starts it. */
bool replica_is_cancelled(struct replica *replica);

/* Never NULL. It is all zero for a node that is not asked, such as this one. */
const struct report *replica_report_locked(const struct replica *replica, uint64_t id);

/* For the loop, with each message that only a leader sends. */
void replica_note_leader(struct replica *replica, uint64_t id, const char *address);

/* Whether the roster lacks a leader that has called lately. All members of so old a roster may be gone. */
bool replica_has_unlisted_leader_locked(const struct replica *replica, uint64_t now_ms);

/*
 * The other members and an unlisted leader, or else the seeds. With `answering`, not the members whose last status call
 * failed.
 */
void replica_peer_addresses(struct replica *replica, bool answering, struct addresses *addresses);

void replica_stored_identity(struct replica *replica, struct identity *identity);
bool replica_identity_is_stored(struct replica *replica);

bool suspects_exist(const struct suspects *suspects);
bool suspects_include(const struct suspects *suspects, uint64_t segment);

/* The state includes all entries up to this index. It can be ahead of both the Raft log and the stored image. */
uint64_t replica_state_index(const struct replica *replica);

/* A reference to the stored image. NULL while the node has none that fits its files. */
struct image *replica_image(struct replica *replica);

/* The id of the walrus log that the stored image names, which is the same on all replicas. 0 without an image. */
uint64_t replica_log_id(struct replica *replica);

/* Makes `image` the stored one, and takes its reference over. NULL is allowed. */
void replica_set_image(struct replica *replica, struct image *image);

/* Takes the bytes of a forwarded chunk over. If too many are waiting, they stay with the caller. */
void replica_receive_chunk(struct replica *replica, struct buffer *bytes);

/* The oldest forwarded chunk, in place of `bytes`. False if there is none. */
bool replica_next_chunk(struct replica *replica, struct buffer *bytes);

/*
 * Whether the node was given up before it had joined. It has taken the generation of a given-up peer, and has nothing
 * of its own, so it begins again instead of stopping. For the copy of a shard, the runner does that.
 */
bool replica_has_false_start(struct replica *replica);

/* Reports that the node cannot go on, and fails all requests. */
void replica_fail(struct replica *replica, const struct walrus_error *error);

/* Likewise, for a node that is no member any more. */
void replica_leave(struct replica *replica);

/* Warns, unless the same text was printed in the last half minute. */
__attribute__((format(printf, 2, 3))) void replica_complain(struct replica *replica, const char *format, ...);

/* pthread_create() with an error for users. The thread's events name the same shard as the caller's. */
enum walrus_code replica_start_thread(pthread_t *thread, const char *name, void *(*run)(void *), void *argument,
                                      struct walrus_error *error);

#endif
