/*
 * machine.h - the replicated state machine: a walrus log, the sessions of the nodes, and the topic segments.
 *
 * The same chunks in the same order give every node the same state. One thread applies, saves and loads. Other threads
 * may call the functions that say so.
 */
#ifndef WALRUS_REPLICA_MACHINE_H
#define WALRUS_REPLICA_MACHINE_H

#include "service/replica/replica.h"
#include "service/replica/segments.h"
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

struct machine {
    struct service *service;
    struct outbox *outbox;
    struct replica_rules rules;
    uint64_t time_ns;    /* never goes back */
    uint64_t sealed_by;  /* the leader of the last chunk if that sealed a topic segment, else 0 */
    uint64_t bulk_bytes; /* of large appends since the last write-back */
    /* Any thread may read these. */
    _Atomic uint64_t applied_index;
    _Atomic uint64_t partial_bytes;
    _Atomic uint64_t policy_version; /* grows with each change that could make retention keep more */
    pthread_mutex_t mutex;           /* held to change the rest, and by other threads to read it */
    struct segments segments;
    struct session *sessions;
    size_t session_count;
};

/* `service` comes from replica_create() with the same outbox. */
void machine_init(struct machine *machine, struct service *service, struct outbox *outbox);
void machine_fini(struct machine *machine);

/*
 * Applies the Raft entry at `index`, unless the state already includes it. Refusals go to the submitter. A failure
 * means that this node may differ from the others, and must stop.
 */
enum walrus_code machine_apply(struct machine *machine, uint64_t index, const uint8_t *bytes, size_t size,
                               uint64_t now_ms, struct walrus_error *error);

/* Appends a block for each open cursor handle of a session (0: of all), with the mutation that opens it again. */
void machine_save_handles(struct machine *machine, uint64_t session, struct buffer *opens);

/* Appends a session without chunks. NULL without memory. Needs the mutex. */
struct session *machine_add_session_locked(struct machine *machine);

/* Drops all sessions and segments. Needs the mutex. */
void machine_clear_locked(struct machine *machine);

#endif
