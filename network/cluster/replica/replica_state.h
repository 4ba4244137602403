/*
 * replica_state.h - the named states of a replica, and the events that change them.
 *
 * A state has three parts, because they change apart: a replica can heal its copy while it is in doubt, and stop at any
 * time. replica_state.c has a table of legal transitions for each part. Any thread may read or change a state, with or
 * without a lock. A zeroed state is that of a new replica.
 */
#ifndef WALRUS_REPLICA_REPLICA_STATE_H
#define WALRUS_REPLICA_REPLICA_STATE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum replica_phase {
    PHASE_OPENING, /* Raft has not started */
    PHASE_RUNNING,
    PHASE_STOPPING,
    PHASE_FAILED /* it stops by itself, after an error or because it was removed */
};

/* Of the state machine and its log; see heal.h. */
enum copy_state {
    COPY_ABSENT,    /* unusable until an image is loaded */
    COPY_SERVING,   /* it applies entries */
    COPY_REPAIRING, /* it replaces damaged entries, between two chunks */
    COPY_BLOCKED    /* it waits within a chunk, for a repair or for space */
};

/* How far elections may rely on the replica; see votes.h. */
enum vote_state {
    VOTE_CAUTIOUS,    /* it has started, and no file shows a loss */
    VOTE_IN_DOUBT,    /* it may have lost a vote or an entry, and takes no Raft message */
    VOTE_CATCHING_UP, /* still in doubt, but it has abstained in the highest term of its peers */
    VOTE_CLEARED,     /* its earlier votes no longer matter, because of an election or a recovery */
    VOTE_TRUSTED      /* it has everything that it can have acknowledged */
};

enum replica_event {
    PHASE_STARTED,
    PHASE_STOP_BEGAN,
    PHASE_GAVE_UP,
    COPY_LOADED,
    COPY_LOST,
    COPY_REPAIR_BEGAN,
    COPY_REPAIR_ENDED,
    COPY_STUCK,
    COPY_UNSTUCK,
    VOTE_DOUBTED,
    VOTE_TERM_KNOWN, /* it cannot vote twice in a term any more */
    VOTE_WON,        /* an election, while in doubt */
    VOTE_FOUNDED,    /* a Raft group or a generation, which its log now defines */
    VOTE_CAUGHT_UP,
    REPLICA_EVENT_COUNT
};

/* The work that a stalled disk holds up. */
enum progress_kind {
    PROGRESS_LOOP,     /* the time of the Raft loop's last turn; it writes the term, the vote and the witness itself */
    PROGRESS_RAFT_LOG, /* the first entry that is not stored yet */
    PROGRESS_APPLIER,  /* the entry that is being applied; the machine adds 1 for each step within it */
    PROGRESS_KINDS
};

/* See network/cluster/monitor/stalls.h. */
struct replica_progress {
    _Atomic uint64_t marks[PROGRESS_KINDS]; /* each changes when its work advances, and is 0 while there is none */
    atomic_bool is_stalled;
    atomic_bool gives_way; /* it is stalled, and the other voters can go on without it */
};

struct replica_state {
    _Atomic unsigned char phase; /* enum replica_phase */
    _Atomic unsigned char copy;  /* enum copy_state */
    _Atomic unsigned char vote;  /* enum vote_state */
    struct replica_progress progress;
};

/* Makes the transition, and returns true if the state has changed. An illegal one fails an invariant. */
bool replica_state_note(struct replica_state *state, enum replica_event event);

const char *replica_phase_name(enum replica_phase phase);
const char *copy_state_name(enum copy_state copy);
const char *vote_state_name(enum vote_state vote);

#endif
