/* protocol.h - the messages between a remote client and the client port. docs/internals/network.md has the bytes. */
#ifndef WALRUS_PROTOCOL_PROTOCOL_H
#define WALRUS_PROTOCOL_PROTOCOL_H

#include "service/base/wire.h"

/* A client's first bytes inside TLS. As a length they are invalid in the text protocol. */
#define GATEWAY_MAGIC "WOPS"
#define GATEWAY_MAGIC_BYTES 4U
#define GATEWAY_VERSION 1U
#define GATEWAY_HEADER_BYTES 16U
#define GATEWAY_BODY_MAX (WALRUS_ENTRY_MAX + ((uint64_t)8 << 20))

/* A node sets it in the id of a client's session, which keeps a client from naming the local session. */
#define CLIENT_SESSION_BIT (UINT64_C(1) << 63)

/* A change with the serial s uses the slot s % GATEWAY_SLOTS, which confirms the slot's previous result. */
#define GATEWAY_SLOTS 64U

enum gateway_call {
    GATEWAY_HELLO = 1,
    GATEWAY_OPERATE = 2,
    GATEWAY_REQUEST = 3,
    GATEWAY_WATCH = 4,
    GATEWAY_UNWATCH = 5,
    GATEWAY_PING = 6,
    GATEWAY_BYE = 7,
    GATEWAY_READ_BOUNDED = 8, /* as GATEWAY_OPERATE with a read of bytes; the reply adds the bounds of the entries */
    GATEWAY_READ_PACKED = 9,  /* likewise, or with a read of entries; the reply may have GATEWAY_PACKED */
    GATEWAY_CALL_END
};

static inline bool gateway_call_has_operation(uint32_t kind)
{
    return kind == GATEWAY_OPERATE || kind == GATEWAY_READ_BOUNDED || kind == GATEWAY_READ_PACKED;
}

/* The options of GATEWAY_READ_PACKED, which stand in the place of the serial. */
#define GATEWAY_ELSE_BOUNDED 1U /* a reply that is not packed has the bounds of the entries */
#define GATEWAY_FOLLOWS_PART 2U /* the client has asked for the bytes before, and so for a frame that begins there */

/* The most that the columns of a packed reply take once they are decompressed. */
#define GATEWAY_COLUMNS_BYTES_MAX ((size_t)4 << 20)

/* What a client wants to hear of, in HELLO. */
#define GATEWAY_HEAR_CHANGES 1U /* every change other than appending, syncing and consuming */
#define GATEWAY_HEAR_APPENDS 2U
/* A sharded cluster makes no session, and answers as for a shard that is elsewhere. */
#define GATEWAY_UNLESS_SHARDED 4U
/* Every client sets these bits, so a server refuses one without them as too old. */
#define GATEWAY_IS_CURRENT (8U | 16U | 32U | 64U)

#define GATEWAY_DIRECTORY_SHARD 0U
#define GATEWAY_FIRST_SHARD 1U /* the only one of a single server, and of a cluster that is not sharded */
#define GATEWAY_SHARD_MAX 128U

/* A flag of a failed reply: this node cannot answer. The client sends the same request on a new connection. */
#define GATEWAY_RETRY 1U
/* A flag of any reply: the cluster is sharded. */
#define GATEWAY_SHARDED 2U
/* With GATEWAY_RETRY, for HELLO: the shard is not on this node. Client addresses follow the error. */
#define GATEWAY_ELSEWHERE 4U
/*
 * With GATEWAY_RETRY, for HELLO: this node does not serve the client's log, or serves an older generation of it.
 * Nothing else in the reply counts.
 */
#define GATEWAY_FOREIGN 16U
/* A flag of a reply to GATEWAY_READ_PACKED: it has frames in place of bytes, or entries without their payloads. */
#define GATEWAY_PACKED 32U

/* What a server says of the shard that it serves. 0: none, or unknown. */
struct gateway_names {
    uint64_t log;     /* only of the first shard. It survives a restore, and the founding of a cluster on the log */
    uint64_t cluster; /* the same for all shards */
    uint64_t history; /* changes whenever the log may have lost changes, and so may give an id out again */
};

/* The kinds of the messages with the request number 0, which the server sends by itself. */
enum gateway_push { GATEWAY_PUSH_TOPIC = 1, GATEWAY_PUSH_CHANGE = 2, GATEWAY_PUSH_END = 3 };

struct gateway_header {
    uint32_t body_bytes;
    uint32_t kind; /* enum gateway_call; of a reply, enum walrus_code; of a push, enum gateway_push */
    uint32_t flags;
    uint32_t number; /* chosen by the client, not 0, and repeated in the reply */
};

static inline void gateway_header_store(uint8_t *bytes, struct gateway_header header)
{
    wire_store32(bytes, header.body_bytes);
    wire_store32(bytes + 4, header.kind);
    wire_store32(bytes + 8, header.flags);
    wire_store32(bytes + 12, header.number);
}

static inline struct gateway_header gateway_header_load(const uint8_t *bytes)
{
    return (struct gateway_header){wire_load32(bytes), wire_load32(bytes + 4), wire_load32(bytes + 8),
                                   wire_load32(bytes + 12)};
}

#endif
