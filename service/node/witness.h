/*
 * witness.h - a small file that says how far the Raft log reached, so that a start can tell that it has become shorter.
 *
 * The node overwrites it before it tells anyone of a new entry, term or vote, and does not sync it. So it is exact
 * after a kill, and a lower bound after a power cut. It also names its own inode and birth time, which tell a restored
 * copy of the directory from the original. For the loop's thread.
 */
#ifndef WALRUS_NODE_WITNESS_H
#define WALRUS_NODE_WITNESS_H

#include "service/node/node_files.h"

struct testimony {
    uint64_t last_index;
    uint64_t term;
    uint64_t vote;
};

struct witness {
    int fd; /* -1: closed */
    struct testimony said;
    uint64_t inode;
    uint64_t birth_ns;
};

enum witness_state {
    WITNESS_SOUND,
    WITNESS_COPIED, /* the testimony is valid, but may be old */
    WITNESS_LOST    /* the testimony is zero */
};

enum witness_state witness_read(const struct node_files *files, struct testimony *said);

/* Replaces the file by a new one with witness->said, durably. */
enum walrus_code witness_create(struct witness *witness, const struct node_files *files, struct walrus_error *error);

/* Writes only if the testimony has changed. A lower index is synced, because the log will be shortened. */
void witness_note(struct witness *witness, struct testimony said);

void witness_close(struct witness *witness);

#endif
