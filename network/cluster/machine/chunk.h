/*
 * chunk.h - what one Raft entry holds. docs/internals/cluster.md has the layout.
 *
 * Each run of a node is a session, and a session is one ordered stream of commands. The stream is cut into numbered
 * chunks, wherever commands begin or end. So small commands share an entry and a large one spans several.
 */
#ifndef WALRUS_MACHINE_CHUNK_H
#define WALRUS_MACHINE_CHUNK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "service/base/level.h"

#define CHUNK_VERSION 1
#define CHUNK_VERSION_RESUMING 2 /* the same layout; it needs level 5 */
#define CHUNK_HEADER_BYTES 56
#define CHUNK_PAYLOAD_MAX ((size_t)256 << 10)
#define CHUNK_BYTES_MAX (CHUNK_HEADER_BYTES + CHUNK_PAYLOAD_MAX)

/* A command is a u32 length of its body, a u32 type, and the body. */
#define COMMAND_HEADER_BYTES 8
#define COMMAND_BODY_MAX (WALRUS_ENTRY_MAX + ((uint64_t)16 << 20))

/* The numbers are stored: never change or reuse one. */
enum command_type {
    COMMAND_BARRIER = 1,   /* no body; changes nothing */
    COMMAND_MUTATION = 2,  /* an encoded mutation */
    COMMAND_EXPIRY = 3,    /* u64 policy version and an encoded mutation; skipped if that version has changed */
    COMMAND_RELEASE = 4,   /* u64 session; gives back the entries that its consumers hold */
    COMMAND_FORGET = 5,    /* u64 session; closes its consumers */
    COMMAND_LEVEL = 6,     /* u64 level; raises the cluster's level. This and the rest need level 2 on every node */
    COMMAND_DIGEST = 7,    /* no body; every node notes a digest of its state */
    COMMAND_CLIENTS = 8,   /* an encoded command for the sessions of remote clients */
    COMMAND_FENCE = 9,     /* a step of the conversion to shards; see fence.h */
    COMMAND_HOLD = 10,     /* u64 ms; each node submits no mutation for so long, or until the next such command */
    COMMAND_EXCHANGE = 11, /* two holder ids, whose cursor handles change places. It needs level 3 */
    COMMAND_RENAME = 12    /* see rename.h. It needs level 4 */
};

/* From level 2 on, a chunk whose time is this much before the cluster's sets that time back. */
#define TIME_STEP_NS UINT64_C(10000000000)

/* Who sends a stream. A later run of the same node has a higher epoch. */
struct origin {
    uint64_t node;
    uint64_t epoch;
    uint64_t session; /* random; names the run's cursor handles */
};

struct chunk {
    struct origin origin;
    uint64_t serial;  /* from 1 within the session */
    uint64_t leader;  /* set by the leader that proposes the chunk */
    uint64_t time_ns; /* likewise */
    bool resumes;     /* likewise: commands may have waited for a leader since the previous chunk */
    struct walrus_slice payload;
};

/* The length of a chunk with its padding: libraft needs a multiple of 8. */
size_t chunk_size(size_t payload_bytes);

/* Writes the header and the padding around a payload that is already in place. */
void chunk_finish(uint8_t *bytes, const struct origin *origin, uint64_t serial, size_t payload_bytes);

/* For the leader, before it proposes the chunk. */
void chunk_stamp(uint8_t *bytes, uint64_t leader, uint64_t time_ns);

/* Sets `resumes` in a chunk that has been stamped. */
void chunk_mark_resuming(uint8_t *bytes);

/* False for bytes that are malformed or of another version. */
bool chunk_decode(const uint8_t *bytes, size_t size, struct chunk *chunk);

#endif
