/*
 * machine.h - the replicated state machine: a walrus log, the sessions of nodes and clients, and the topic segments.
 *
 * The same chunks in the same order give every node the same state. One thread applies, saves and loads. Other threads
 * may call the functions that say so.
 *
 * A mutation can fail on one node alone, for damage or a full disk. The node then mends the cause and applies the same
 * mutation again. If it cannot, its state is lost: it must load a peer's image before it applies anything else.
 */
#ifndef WALRUS_MACHINE_MACHINE_H
#define WALRUS_MACHINE_MACHINE_H

#include "network/remote/protocol/sessions.h"
#include "network/cluster/machine/fence.h"
#include "network/cluster/machine/replicated.h"
#include "network/cluster/machine/segments.h"
#include "network/cluster/machine/view.h"
#include "service/core/points.h"

/* The latest run of one node. */
struct session {
    struct origin origin;
    uint64_t serial;       /* of the last chunk that was accepted */
    uint64_t commands;     /* that were applied */
    uint64_t state;        /* enum session_state */
    struct buffer partial; /* the beginning of a command that continues in the next chunk */
};

enum session_state { SESSION_ACTIVE, SESSION_RELEASED, SESSION_FORGOTTEN };

enum mend_outcome {
    MEND_AGAIN,      /* apply the mutation again */
    MEND_AGAIN_LATE, /* likewise, but its submitter has waited long enough */
    MEND_FAILED
};

struct machine {
    struct service *service;
    struct outbox *outbox;
    struct replica_rules rules;
    uint64_t first_id; /* of new names, so that the ids of shards differ */
    /* May be NULL. `attempt` counts from 0 for each mutation. It may call machine_load_log(). */
    enum mend_outcome (*mend)(void *context, const struct walrus_error *error, unsigned attempt);
    /* May be NULL. It comes before a mutation that cannot be tried again after a lack of space. */
    void (*make_room)(void *context);
    void *context;
    /* May be NULL. It grows with each command and each topic of a digest, so that long work shows progress. */
    _Atomic uint64_t *progress;
    uint64_t time_ns;    /* goes back only by a step of TIME_STEP_NS or more */
    uint64_t input_sum;  /* of all chunks since level 2 */
    uint64_t sealed_by;  /* the leader of the last chunk if that sealed a topic segment, else 0 */
    uint64_t bulk_bytes; /* of large appends since the last write-back */
    uint64_t removals;   /* of topics for good, and expiries, in this process */
    /* Any thread may read these. */
    _Atomic uint64_t applied_index;
    _Atomic uint64_t level;
    _Atomic uint64_t partial_bytes;
    _Atomic uint64_t mutation_count; /* in this process, apart from expiries; it grows after each one */
    _Atomic uint64_t policy_version; /* grows with each change that could make retention keep more */
    struct fence fence;
    struct client_sessions clients;
    pthread_mutex_t mutex; /* held to change the rest, and by other threads to read it */
    struct segments segments;
    struct digest digests[DIGESTS_KEPT]; /* the newest first; an image has none */
    struct session *sessions;
    size_t session_count;
};

/* `service` comes from replicated_create() with the same outbox. */
void machine_init(struct machine *machine, struct service *service, struct outbox *outbox);
void machine_fini(struct machine *machine);

/*
 * Applies the Raft entry at `index`, unless the state already includes it. Refusals go to the submitter. A failure
 * means that this node may differ from the others, and must load an image. WALRUS_E_VERSION: it must stop.
 */
enum walrus_code machine_apply(struct machine *machine, uint64_t index, const uint8_t *bytes, size_t size,
                               uint64_t now_ms, struct walrus_error *error);

/* The digests that may be compared with another node's, the newest first. For any thread. */
void machine_final_digests(struct machine *machine, struct digest digests[DIGESTS_KEPT]);

/* Appends a block for each open cursor handle of a session (0: of all), with the mutation that opens it again. */
void machine_save_handles(struct machine *machine, uint64_t session, struct buffer *opens);

/* Leaves the workers of released sessions out of reports. Call it when a session is released or has come back. */
void machine_mark_away(struct machine *machine);

/* Turns on what the level and the fence ask of the log. Call it when one of the three has changed. */
void machine_apply_level(struct machine *machine);

/* Appends a session without chunks. NULL without memory. Needs the mutex. */
struct session *machine_add_session_locked(struct machine *machine);

/* Drops all sessions, segments and digests. Needs the mutex. */
void machine_clear_locked(struct machine *machine);

#endif
