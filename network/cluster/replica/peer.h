/* peer.h - a connection from this node to another one. */
#ifndef WALRUS_REPLICA_PEER_H
#define WALRUS_REPLICA_PEER_H

#include <errno.h>

#include "network/cluster/replica/peer_message.h"
#include "network/cluster/replica/replica.h"

/* How long a peer may take to accept a connection, or to take bytes from one. */
#define PEER_TIMEOUT_MS 3000

/* The errno of a refused greeting, if --recover has replaced the caller's directory by the peer's. */
#define PEER_REPLACED EOWNERDEAD
/* The same if the peer has left the caller's Raft group with --recover, and that group is not a directory. */
#define PEER_REFOUNDED EREMCHG

struct peer {
    struct link link;
    char address[ADDRESS_MAX];
    uint64_t group_id; /* as the peer said */
    struct buffer reply;
    uint8_t head[4];      /* of the frame that peer_try_receive() is reading */
    size_t arrived_bytes; /* of that frame, with its head */
};

/* Connects and greets. `id` may be 0 for any member. Call peer_close() in any case. */
enum walrus_code peer_dial(struct replica *replica, const char *address, uint64_t id, enum peer_purpose purpose,
                           struct peer *peer, struct walrus_error *error);
void peer_close(struct peer *peer);

/* As peer_dial() for calls, but each step may take only `timeout_ms`. */
enum walrus_code peer_dial_briefly(struct replica *replica, const char *address, uint64_t id, uint32_t timeout_ms,
                                   struct peer *peer, struct walrus_error *error);

/* `result` is valid until the next call. */
enum walrus_code peer_call(struct peer *peer, const struct peer_call *call, uint64_t timeout_ms,
                           struct walrus_slice *result, struct walrus_error *error);

/* The two halves of peer_call(), to ask several peers at once. */
enum walrus_code peer_send(struct peer *peer, const struct peer_call *call, uint64_t timeout_ms,
                           struct walrus_error *error);
enum walrus_code peer_receive(struct peer *peer, uint64_t timeout_ms, struct walrus_slice *result,
                              struct walrus_error *error);

/* Like peer_receive(), but takes only what has arrived. Returns true, with `*code` set, once the call has ended. */
bool peer_try_receive(struct peer *peer, enum walrus_code *code, struct walrus_slice *result);

/*
 * Makes a call that needs the leader, starting at the member at `address`. WALRUS_E_WOULD_BLOCK if there is no leader
 * or it is busy with another change; the call may then be repeated.
 */
enum walrus_code peer_call_leader(struct replica *replica, const char *address, const struct peer_call *call,
                                  struct walrus_error *error);

/* Whether a failure may pass by itself, unlike a refusal. */
bool peer_may_recover(enum walrus_code code);

/*
 * Whether a failed call allows the conclusion that the peer is lost. A peer that refuses the key or the version is
 * alive. A connection that just closes may be a proxy's. A lack of memory or descriptors on this node shows nothing.
 */
bool peer_is_silent(const struct walrus_error *error);

/* Whether a failed call has left open what the peer has: it is not silent, and has not said that it lacks the group. */
bool peer_may_hide_group(const struct walrus_error *error);

/*
 * Whether to repeat a call before its failure is judged, with `attempt` counting from 0. An older version may reset
 * the connection before its refusal has been read. Waits a moment if it returns true.
 */
bool peer_deserves_retry(const struct walrus_error *error, unsigned attempt);

#endif
