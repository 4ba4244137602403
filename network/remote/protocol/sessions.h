/*
 * sessions.h - the sessions of remote clients, the revoked credentials, and the nodes' client addresses.
 *
 * This is a state machine: the same commands and changes give the same table. A cluster replicates them, and a single
 * server writes them to a session file. No command runs beside another command or a change, and the changes of one
 * session run one at a time. Any thread may call the other functions.
 */
#ifndef WALRUS_PROTOCOL_SESSIONS_H
#define WALRUS_PROTOCOL_SESSIONS_H

#include "network/remote/protocol/results.h"

#define SESSIONS_PER_CREDENTIAL 1024U
#define SESSION_EXPIRY_FACTOR 120U /* times the claim timeout */

/*
 * A token names one connection of a session, and has these bits clear. A change carries the token in mutation.session,
 * with its count on that connection in these bits. So no change is applied after one that was lost on its way.
 */
#define SESSION_COUNT_MASK ((UINT64_C(1) << 16) - 1)

/* The numbers are stored: never change or reuse one. */
enum session_verb {
    SESSION_CREATE = 1,  /* id, number: the token; text: the credential. Resumes the session if it exists */
    SESSION_RESUME = 2,  /* likewise; WALRUS_E_DELETED if it does not */
    SESSION_TOUCH = 3,   /* ids: their clients were heard from */
    SESSION_RELEASE = 4, /* id; number: its beats, or 0. Gives the claims back and ends the connection */
    SESSION_END = 5,     /* likewise, and closes the handles. Both give WALRUS_E_BUSY after a further beat */
    SESSION_REVOKE = 6,  /* text: the credential */
    SESSION_ADDRESS = 7  /* id: a node; text: its client address */
};

struct session_command {
    enum session_verb verb;
    uint64_t id;
    uint64_t number;
    const char *text;        /* may be NULL */
    struct walrus_slice ids; /* as numbers */
    uint64_t history;        /* of the sender's shard, or 0; only decoding sets it */
};

/* From level 3 on, a node appends its history to these bytes as a number. */
void session_command_encode(const struct session_command *command, struct buffer *bytes);

/* The command points into the bytes. False if they are malformed. */
bool session_command_decode(const void *bytes, size_t size, struct session_command *command);

/* How the table's owner changes its log. */
struct session_effects {
    change_applier *apply;
    /* Gives a session's claims back, and closes its cursor handles unless `keeps_handles`. */
    enum walrus_code (*let_go)(void *context, uint64_t id, bool keeps_handles, struct walrus_error *error);
    void *context;
    bool is_replica; /* a failure of this node alone is then returned, and not kept as the result */
};

struct client_sessions {
    pthread_mutex_t mutex;
    struct client_session *by_id;
    struct client_session *by_token;
    struct session_note *revoked;
    struct session_note *addresses;
    uint64_t clock_ms; /* of this process; stands still while no client could be heard */
    void (*on_revocation)(void *context);
    void *revocation_context;
};

void sessions_init(struct client_sessions *table);
void sessions_fini(struct client_sessions *table);

enum walrus_code sessions_command(struct client_sessions *table, const struct session_command *command,
                                  const struct session_effects *effects, struct walrus_error *error);

/* Whether the reply to such a change tells the client that it holds jobs. That is true only while the claims last. */
bool session_change_grants_claims(enum mutation_kind kind);

/* Applies a change unless it is a repeat or its connection has ended. sessions_recall() then has the outcome. */
enum walrus_code sessions_change(struct client_sessions *table, const struct mutation *change,
                                 const struct session_effects *effects, struct walrus_error *error);

enum recollection {
    RECALL_CUT_OFF, /* the token is not that of a session */
    RECALL_NEW,
    RECALL_KEPT,
    RECALL_CONFIRMED /* its slot has a later change */
};

/* With RECALL_KEPT, sets `*code` and appends the reply's body. Both may be NULL. */
enum recollection sessions_recall(struct client_sessions *table, uint64_t token, uint64_t serial,
                                  enum walrus_code *code, struct buffer *reply);

/* Keeps a result that was found after a crash. Takes `reply` over. */
void sessions_keep(struct client_sessions *table, uint64_t token, uint64_t serial, enum walrus_code code,
                   struct buffer *reply);

/* The bytes of the results that a credential's sessions keep, without the one that `serial` would replace. */
uint64_t sessions_kept_bytes(struct client_sessions *table, uint64_t token, uint64_t serial);

/*
 * Finds the command that ends the credential's silent session with the most bytes of results. False if all its silent
 * sessions together have less than `needed_bytes`.
 */
bool sessions_find_largest_silent(struct client_sessions *table, const char *credential, uint64_t needed_bytes,
                                  uint64_t claim_timeout_ms, struct session_command *command);

/* Makes the command that ends a session. False unless it is released and its client is silent. */
bool sessions_end_if_silent(struct client_sessions *table, uint64_t id, uint64_t claim_timeout_ms,
                            struct session_command *command);

bool sessions_has(struct client_sessions *table, uint64_t id);

/* For holders_mark_away(): true if the client was silent for too long, and has not resumed its session. */
bool sessions_is_released(void *context, uint64_t id);
bool sessions_is_revoked(struct client_sessions *table, const char *credential);

/* Each revocation calls `hear` with the table locked. NULL ends that. */
void sessions_hear_revocations(struct client_sessions *table, void (*hear)(void *context), void *context);

/* `visit` must not use the table. */
void sessions_list_addresses(struct client_sessions *table,
                             void (*visit)(uint64_t node, const char *address, void *context), void *context);

/* Likewise. */
void sessions_list_revoked(struct client_sessions *table, void (*visit)(const char *credential, void *context),
                           void *context);

/* Lets time pass for all clients. */
void sessions_tick(struct client_sessions *table, uint64_t ms);

/* Finds the command that is due for a silent client, or for one whose claims are of another history. */
bool sessions_find_due(struct client_sessions *table, uint64_t claim_timeout_ms, uint64_t history,
                       struct session_command *command);

uint64_t sessions_digest(struct client_sessions *table);
void sessions_save(struct client_sessions *table, struct buffer *to);

/* Replaces the table. False for malformed bytes, or without memory. No bytes give an empty table. */
bool sessions_load(struct client_sessions *table, struct wire_reader *from);

/* What level 3 adds to the saved table. Loading follows sessions_load(), and accepts no bytes too. */
void sessions_save_histories(struct client_sessions *table, struct buffer *to);
bool sessions_load_histories(struct client_sessions *table, struct wire_reader *from);

/* Forgets the sessions, and keeps the rest. */
void sessions_drop_all(struct client_sessions *table);

/* Forgets the results that grant claims, so that their repeats are applied. For a log that has lost its claims. */
void sessions_drop_claims(struct client_sessions *table);

#endif
