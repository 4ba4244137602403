/* raft_node.h - what the loop's thread works with. No other thread touches it while the loop runs. */
#ifndef WALRUS_RAFT_RAFT_NODE_H
#define WALRUS_RAFT_RAFT_NODE_H

#include "network/cluster/replica/applier.h"
#include "network/cluster/raft/commit_stalls.h"
#include "network/cluster/raft/raft_members.h"
#include "network/cluster/raft/raft_transport.h"
#include "network/cluster/replica/witness.h"

/* A snapshot is taken after so many entries at the latest, and no more are kept behind one. */
#define RAFT_ENTRIES_MAX 65536U
/* The content of a Raft snapshot: its index and its term. */
#define SNAPSHOT_BYTES 16

struct peer_silence {
    uint64_t id;
    uint64_t ms; /* counted only while this node leads */
};

/* The snapshot of this node that libraft is waiting for. */
struct own_snapshot {
    bool taking;
    uint64_t bytes_before;         /* log_bytes when it began */
    struct raft_snapshot snapshot; /* libraft's, but with the members of raft_members.h */
    /* The request, until the image is durable and it is passed on. */
    struct raft_io_snapshot_put *request;
    raft_io_snapshot_put_cb stored;
    unsigned trailing;
};

/* The newest snapshot that libraft has loaded or was given to store. See laggards.h. */
struct newest_snapshot {
    uint64_t index;
    uint64_t term;
    struct raft_members members;
};

/* An InstallSnapshot that is held back while the state is fetched. */
struct catch_up {
    bool running;
    struct raft_message message;
    char address[ADDRESS_MAX];
};

/* The refusal that a congested follower owes its leader. It is the answer to this heartbeat. */
struct owed_refusal {
    bool is_owed;
    struct raft_message message;
    char address[ADDRESS_MAX];
};

/* The last chunks of one node in the Raft log, as far as their serials are consecutive. See logged_chunks.h. */
struct logged_chunks {
    struct origin origin;
    uint64_t first_serial;
    uint64_t last_serial;
    uint64_t index; /* of the last one's entry; 0: a free place */
    uint64_t term;
};

/* See sent_entries.h. */
struct sent_entries {
    uint64_t id;
    uint64_t term;
    uint64_t index; /* of the last entry that the member was sent in this term, since its last refusal */
};

/* See patience.h. */
struct patience {
    uint64_t read_ms;   /* when libraft last read its clock */
    uint64_t lost_ms;   /* by which that clock is behind */
    uint64_t late_term; /* the last one for which a vote came too late */
    unsigned doublings; /* of a candidate's timeout */
};

/* libraft writes entries one write at a time. See raft_writes.h. */
struct raft_writes {
    enum { WRITE_NONE, WRITE_RUNNING, WRITE_ENDED /* and no append has succeeded since */ } state;
    struct raft_tracer tracer;
    struct raft_io_snapshot_put install;          /* of a leader's snapshot */
    struct raft_io_snapshot_put *install_request; /* libraft's request for that */
};

/* See votes.h. */
struct caution {
    uint64_t started_ms;
    uint64_t led_ms;      /* when this node last knew of a leader */
    uint64_t begun_index; /* at or after this run's first command */
    uint64_t own_term;    /* that it took as the only voter, above the terms of all standbys; or 0 */
};

/* leader.c has the table of legal transitions. */
enum leader_state {
    LEADER_NONE,        /* this node does not lead */
    LEADER_SETTLING,    /* it proposes chunks, but has not committed an entry of its own term yet */
    LEADER_READY,       /* it may begin a change of members or a transfer */
    LEADER_CHANGING,    /* libraft has a change of members */
    LEADER_DRAINING,    /* it holds writes until the successor has every entry */
    LEADER_TRANSFERRING /* libraft asks the successor to stand */
};

struct leadership {
    enum leader_state state;
    uint64_t term; /* 0 in LEADER_NONE */
    uint64_t since_ms;
    bool has_barrier;        /* of this term; its commit ends LEADER_SETTLING */
    uint64_t proposed_ms;    /* of the last chunk */
    uint64_t resumed_ms;     /* when it could first propose a chunk in this term; 0: not yet */
    bool has_proposed;       /* in this term */
    uint64_t announce_at_ms; /* when followers must hear of the commit of `announce_index`; 0: they need not */
    uint64_t announce_index;
    uint64_t forgetful; /* a follower that lacks entries which it has acknowledged */
    uint64_t step_down_ms;
    uint64_t laggards[MEMBERS_MAX]; /* members that catch up from a snapshot of this term; 0: a free place */
    uint64_t successor;             /* 0 outside LEADER_DRAINING */
    uint64_t drain_until_ms;
    struct commit_stalls stalls; /* from `resumed_ms` on */
    struct raft_transfer transfer;
    struct raft_change change;
    struct buffer chunk;
    bool holds_chunk; /* that chunk could not be proposed yet */
};

struct raft_node {
    struct replica *replica;
    bool has_io;
    bool has_raft;
    bool is_new; /* the Raft log is empty, and has lost nothing */
    struct witness witness;
    struct caution caution;
    uv_loop_t loop;
    struct raft_transport transport;
    struct raft_io io;
    struct raft_io unguarded; /* the functions that the guards have replaced */
    raft_io_recv_cb receive;
    raft_io_tick_cb tick;
    struct raft_fsm fsm;
    struct raft raft;

    uint64_t stored_vote;        /* in replica->term; both are as libraft's files have them */
    uint64_t append_index;       /* of the next entry on disk */
    uint64_t truncated_index;    /* of the first entry that the last truncation has replaced; 0 after an install */
    uint64_t last_term;          /* of the last entry */
    uint64_t log_bytes;          /* of all entries applied in this run */
    uint64_t log_entries;        /* likewise */
    uint32_t *entry_bytes;       /* of the last RAFT_ENTRIES_MAX of them */
    uint64_t snapshot_log_bytes; /* log_bytes at the last snapshot */
    uint64_t snapshot_ms;
    uint64_t snapshot_index;
    uint64_t renewal_index; /* that a snapshot must reach for the scrub */
    uint64_t applied_term;
    uint64_t applied_leader;
    uint64_t throttled_ms;
    uint64_t led_term;     /* of the last message from a leader */
    bool answers_old_term; /* libraft is handling entries of an earlier term */
    struct raft_writes writes;
    struct raft_members members;
    uint64_t frozen_for; /* the last recovery for which the loop has frozen */
    struct own_snapshot own_snapshot;
    struct newest_snapshot newest_snapshot;
    struct catch_up catch_up;
    struct owed_refusal owed_refusal;
    struct logged_chunks logged_chunks[MEMBERS_MAX];
    struct sent_entries sent_entries[MEMBERS_MAX];
    struct patience patience;
    struct leadership leadership;
    struct peer_silence silences[MEMBERS_MAX];
};

/* Whether the snapshot's image is durable, and libraft is now writing its own files. */
static inline bool raft_stores_own_snapshot(const struct raft_node *node)
{
    return node->own_snapshot.taking && node->own_snapshot.request == NULL;
}

/* Whether a truncation may be under way. libraft shows its end only by storing the entry that comes after it. */
static inline bool raft_truncates(const struct raft_node *node)
{
    return node->raft.last_stored < node->truncated_index;
}

/* For an invariant of libraft's state. After a failed write that state is ahead of the files, and the node stops. */
#define RAFT_INVARIANT(node, condition)                                                                                \
    ((condition) || replica_is_stopping((node)->replica) ? (void)0                                                     \
                                                         : invariant_fail(#condition, __FILE__, __LINE__, __func__))

#endif
