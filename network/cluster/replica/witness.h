/*
 * witness.h - a small file that describes the Raft log, so that a start can tell whether the log is still that one.
 *
 * The node overwrites it before it tells anyone of a new entry, term or vote, and does not sync it. So it is exact
 * after a kill, and a lower bound after a power cut. For the loop's thread.
 *
 * It also tells a copy of the directory from the original, without the times that chown and touch change:
 * - It names its own inode and birth time, which a new file does not have.
 * - It has a seal: disk space that is reserved beyond its end. A tool that overwrites a file in place also truncates
 *   it, which frees that space. A defragmentation leaves the seal in place.
 * - Each start makes a new witness and empties the old one, which a copy made of hard links still has.
 */
#ifndef WALRUS_REPLICA_WITNESS_H
#define WALRUS_REPLICA_WITNESS_H

#include "network/cluster/replica/node_files.h"

/* If the Raft log has an entry at `index`, it is a chunk with this stamp. No two chunks have the same. */
struct landmark {
    uint64_t index; /* 0: none */
    uint64_t stamp_ns;
};

enum { LANDMARK_FIRST, LANDMARK_LAST, LANDMARKS }; /* of the chunks since the last snapshot */

struct raft_position {
    uint64_t last_index;
    uint64_t term;
    uint64_t vote;
    /* The rest is zero in a witness of version 0.2.2. */
    uint64_t group_id;
    uint64_t node_id;
    uint64_t log_id;         /* of the walrus log, or 0 */
    uint64_t snapshot_limit; /* every snapshot has a lower index */
    uint64_t is_final;       /* the node has stopped, so it has acknowledged nothing after `last_index` */
    struct landmark landmarks[LANDMARKS];
};

struct witness {
    int fd; /* -1: closed */
    struct raft_position stored;
    struct landmark landmarks[LANDMARKS]; /* for the next position */
    bool renews_landmarks;                /* the next chunk is the first since a snapshot */
    bool is_current;                      /* it has followed a running Raft log */
    bool is_sealed;
    uint64_t inode;
    uint64_t birth_ns;
};

enum witness_state {
    WITNESS_SOUND,
    WITNESS_COPIED, /* the position is valid, but may be old */
    WITNESS_LOST    /* the position is zero */
};

enum witness_state witness_read(const struct node_files *files, struct raft_position *stored);

/* Replaces the file by a new one with witness->stored, durably. */
enum walrus_code witness_create(struct witness *witness, const struct node_files *files, struct walrus_error *error);

/* Writes only if the position has changed. Syncs if the earlier one is about to become false. */
void witness_note(struct witness *witness, struct raft_position stored);

/* Makes the position final. */
void witness_close(struct witness *witness);

#endif
