/* peer_message.h - the messages between nodes, apart from libraft's own. docs/internals/cluster.md has the layout. */
#ifndef WALRUS_REPLICA_PEER_MESSAGE_H
#define WALRUS_REPLICA_PEER_MESSAGE_H

#include "network/cluster/replica/roster.h"

#define PEER_MESSAGE_MAX 512 /* of a greeting or a call */
#define PEER_READ_MAX ((size_t)1 << 20)

/* What follows the greeting. The numbers of this enum and the next are sent. */
enum peer_purpose { PURPOSE_RAFT = 1, PURPOSE_FORWARD, PURPOSE_CALLS, PURPOSE_CLIENT };

enum peer_operation {
    CALL_STATUS = 1, /* replies with JSON */
    CALL_IMAGE,      /* least index; replies with the stored image, and holds it for this connection */
    CALL_READ,       /* segment file, offset, size; replies with the bytes */
    CALL_CHECKSUM,   /* likewise; replies with a number */
    CALL_CONFIRM,    /* fails if the image is not held any more */
    CALL_JOIN,       /* adds the caller; this and the next two need the leader */
    CALL_REMOVE,     /* node id, and how many voters must remain */
    CALL_TRANSFER,   /* node id. A node of level 1 knows the calls up to here */
    CALL_MOVE,       /* node id and address; needs the leader */
    CALL_POSITION,   /* replies with five numbers; see current.c */
    CALL_SUSPECT,    /* segment file; says that the caller got damaged entries from it */
    CALL_SCRUB,      /* begins a scrub; replies with the count of scrubs at its end */
    CALL_NODE,       /* four numbers for the node as a whole: see network/cluster/shards/node_calls.h */
    CALL_RECOVERY,   /* four numbers and a generation: see network/cluster/recovery/recovery_calls.h */
    CALL_SUM         /* topic id, first and next sequence; replies with a number: see entry_sums.h */
};

struct greeting {
    uint64_t shard_id;
    uint64_t purpose;
    uint64_t group_id; /* 0 from a node that has no data yet */
    uint64_t from_id;
    uint64_t to_id; /* 0: any member */
    char address[ADDRESS_MAX];
    uint64_t generation_id;
};

struct peer_call {
    uint64_t operation;
    uint64_t arguments[4];        /* the last one only of CALL_NODE and CALL_RECOVERY */
    char address[ADDRESS_MAX];    /* only of CALL_MOVE */
    struct generation generation; /* only of CALL_RECOVERY */
};

void greeting_encode(const struct greeting *greeting, struct buffer *to);
enum walrus_code greeting_decode(const struct buffer *bytes, struct greeting *greeting, struct walrus_error *error);

void peer_call_encode(const struct peer_call *call, struct buffer *to);
enum walrus_code peer_call_decode(const struct buffer *bytes, struct peer_call *call, struct walrus_error *error);

/* A reply is a code and an errno, followed by the result or by the message of a failure. */
void peer_reply_begin(struct buffer *to);
void peer_reply_failure(const struct walrus_error *error, struct buffer *to);

/* Returns the peer's code. `result` points into `bytes`. */
enum walrus_code peer_reply_decode(const struct buffer *bytes, struct walrus_slice *result, struct walrus_error *error);

#endif
