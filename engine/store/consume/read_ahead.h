/*
 * read_ahead.h - a thread of the log that fetches what a consumer will ask for next, while the consumer waits for its
 * cursor to be durable. It starts with the first such consumer.
 *
 * It has room for one wish: a second consumer who comes meanwhile fetches by himself, as does everybody when it is not
 * through in time, or there is no thread to be had.
 */
#ifndef WALRUS_STORE_READ_AHEAD_H
#define WALRUS_STORE_READ_AHEAD_H

#include <stdatomic.h>
#include <stdbool.h>

#include <walrus/walrus.h>

#include "base/thread.h"

enum ahead_piece_state {
    PIECE_IDLE = 0, /* holds nothing */
    PIECE_ASKED,
    PIECE_UNDER_WAY, /* the thread has it: nobody else touches it */
    PIECE_READY,
};

/* Entries read ahead for one consumer, who keeps it from one call to the next: its memory is used again. Guarded by the
 * lock of his cursor, but for what the thread does while it is asked for. */
struct ahead_piece {
    _Atomic enum ahead_piece_state state; /* from asked to ready: under read_ahead.lock */
    struct walrus_topic *topic;
    struct walrus_read_limits limits;
    uint64_t first_sequence;
    struct walrus_position after; /* behind it */
    struct walrus_entries entries;
    bool awaited;   /* asked for, and not looked at since */
    uint64_t pause; /* reads until it is asked for again */
    uint64_t last_pause;
};

struct read_ahead {
    struct worker_thread worker; /* a cursor's lock may be held when its lock is taken, not the other way round */
    pthread_cond_t done;
    /* its lock */
    struct ahead_piece *asked;
};

void read_ahead_init(struct read_ahead *ahead);
void read_ahead_stop(struct read_ahead *ahead);
void read_ahead_fini(struct read_ahead *ahead);

/* Has the entries from `from` on fetched into the piece, if that can begin at once. The topic must stay until the piece
 * is dropped. */
void read_ahead_ask(struct read_ahead *ahead, struct ahead_piece *piece, struct walrus_topic *topic,
                    const struct walrus_position *from, const struct walrus_read_limits *limits);

/*
 * Hands out what was fetched, if it is what a read with these limits gets at the position, which then moves behind it.
 * The memory changes hands, nothing is copied.
 */
bool read_ahead_take(struct read_ahead *ahead, struct ahead_piece *piece, const struct walrus_read_limits *limits,
                     struct walrus_position *position, struct walrus_entries *entries);

/* Waits until the thread is not at it, and frees the piece and what it holds. NULL is allowed. */
void read_ahead_drop(struct read_ahead *ahead, struct ahead_piece *piece);

#endif
