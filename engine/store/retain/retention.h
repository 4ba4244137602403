/*
 * retention.h - which blocks of a topic no policy keeps, and when somebody should look.
 *
 * Whole blocks go, the oldest first, but never the tail block and never what readers do not see yet. An age limit frees
 * everything in time. A block then takes entries only for retention_grace_ns(), and a tail block whose newest entry has
 * expired gets an empty block after it. So does one that is consumed, if the disk needs the room. A block that was filled under another rule can span more time. Only there does
 * the head move within a block, once in each such period.
 *
 * What may have made a block free notes the topic with the janitor, which looks (retention_decide) and moves the head
 * up (head.h):
 *   consumed  a cursor has passed a block durably, was deleted, or a block was added behind what all have passed
 *   bytes     the topic has grown past the point that its last look worked out (topic->due_offset)
 *   age       the time has come that its last look worked out, or there is an entry where there was none
 *   total     a plan for a budget has given the topic a cut (budget.h)
 * and for all of them a new block, new settings, and the opening of the log. Nothing is looked at for no reason.
 */
#ifndef WALRUS_STORE_RETENTION_H
#define WALRUS_STORE_RETENTION_H

#include "store/retain/head.h"
#include "store/topic/retention_notes.h"
#include "store/topic/topic.h"

/*
 * Whether the topic has blocks that go now; then *move says where it is to begin. From here until retention_done() no
 * cursor may be set to an entry before that. False with a code in *move: something is to be tried again. Needs
 * trim_lock. What undo has kept since `horizon_ns` or longer goes too. `hold` is from partition_hold().
 */
bool retention_decide(struct walrus_topic *topic, uint64_t now_ns, uint64_t horizon_ns, uint64_t hold,
                      struct head_move *move);

/* The sequence at which retention and undo would have the topic begin. Frees nothing. */
uint64_t retention_first_kept(struct walrus_topic *topic, uint64_t now_ns, uint64_t horizon_ns);

/*
 * Whether consuming from `sequence` on works towards the next blocks that retention can free. It is false far ahead of
 * the oldest block, because another group or an unfinished job then keeps that block and all later ones.
 */
bool retention_frees_next(struct walrus_topic *topic, uint64_t sequence);

/*
 * Puts an empty block after each last block that is consumed, so that the next look can free it. Returns whether there
 * was one. The caller holds no lock of a topic.
 */
bool retention_close_finished(struct walrus_log *log);

/* Sets expired_by_open in the topics that follow the log's retention. Call it before the janitor starts. */
void retention_measure_open(struct walrus_log *log);

/* Brings the marks of undo up to date. Blocks that are newly found consumed count as consumed at `since_ns`. */
void retention_account(struct walrus_topic *topic, uint64_t since_ns);

/* After the move, if there was one: *look_ns is when to look again for the sake of time alone (UINT64_MAX: never). One
 * that failed is the caller's to try again later. Needs trim_lock. */
void retention_done(struct walrus_topic *topic, bool failed, uint64_t *look_ns);

/* The time at which a block counts as consumed: the clock's, or that of a replica's cluster. */
uint64_t retention_clock_ns(const struct walrus_log *log);

#endif
