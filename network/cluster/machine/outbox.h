/*
 * outbox.h - this node's stream of commands, from submission until they are applied here.
 *
 * A chunk is kept until the state machine reports it. It is sent again only if it may be lost, never because it takes
 * long. The state machine accepts only the next serial of a session, so a chunk may be sent any number of times, to any
 * leader, and is applied once.
 *
 * Thread-safe. It does no I/O and reads no clock. Waiters are completed with no lock held.
 */
#ifndef WALRUS_MACHINE_OUTBOX_H
#define WALRUS_MACHINE_OUTBOX_H

#include "network/cluster/machine/chunk.h"
#include "service/core/mutation.h"
#include "service/base/wire.h"

struct outbox;
struct proposal;

struct outbox_config {
    struct origin origin;
    uint64_t timeout_ms;         /* a waiter fails after the stream has made no progress for so long */
    void (*wake)(void *context); /* outbox_next() may have something; may be NULL */
    void *context;
};

/* NULL without memory. */
struct outbox *outbox_create(const struct outbox_config *config);
void outbox_destroy(struct outbox *outbox);
const struct origin *outbox_origin(const struct outbox *outbox);

/* Gives a session that has not begun an epoch above `epoch`, and sends its chunks again. */
void outbox_pass_epoch(struct outbox *outbox, uint64_t epoch);

/* A command under construction. Fill `size` bytes at proposal_body(), then pass it to outbox_add(). NULL: no memory. */
struct proposal *proposal_create(enum command_type type, size_t size);
uint8_t *proposal_body(struct proposal *proposal);

/*
 * Takes the command over. `waiter`, which may be NULL, gets its result and is completed once. A command that times out
 * before any of it was sent is dropped, unless `must_apply`.
 */
void outbox_add(struct outbox *outbox, struct proposal *proposal, struct mutation *waiter, bool must_apply,
                uint64_t now_ms);

/*
 * Replaces `chunk` by the next one to send to the leader of `term`. False if there is none, or no memory for it. A new
 * term starts again at the oldest chunk.
 */
bool outbox_next(struct outbox *outbox, uint64_t term, struct buffer *chunk);

/* What was sent may be lost: start again at the oldest chunk. */
void outbox_rewind(struct outbox *outbox);

/* The session's next command is about to be applied. Returns its waiter, which the caller completes, or NULL. */
struct mutation *outbox_claim(struct outbox *outbox);

/*
 * The state machine has passed this chunk and so many commands. Commands that were not claimed came in with a copy from
 * a peer. Their results are lost, so their waiters fail.
 */
void outbox_passed(struct outbox *outbox, uint64_t serial, uint64_t commands, uint64_t now_ms);

/* Fails the waiters that have timed out. */
void outbox_expire(struct outbox *outbox, uint64_t now_ms);

/* True from a timeout until the next progress, and after outbox_stop(): this node's copy may be out of date. */
bool outbox_is_stalled(struct outbox *outbox);

/* Likewise, but false after outbox_stop(), which says nothing about the majority. */
bool outbox_has_timed_out(struct outbox *outbox);

/* For a read that has timed out outside the outbox. */
void outbox_stall(struct outbox *outbox);

/* Counts the calls of outbox_stall(). Unlike the state, progress does not reset it. */
uint64_t outbox_stall_count(struct outbox *outbox);

/* Asks those who submit mutations to wait until that time. It is 0 at first, and the outbox does not enforce it. */
void outbox_hold(struct outbox *outbox, uint64_t until_ms);
uint64_t outbox_held_until_ms(struct outbox *outbox);

/* Whether a command of this session was applied. */
bool outbox_has_begun(struct outbox *outbox);

/* The bytes of the commands that are not applied yet. */
uint64_t outbox_pending_bytes(struct outbox *outbox);

/* Fails all waiters, and those of every later command. */
void outbox_stop(struct outbox *outbox);

#endif
