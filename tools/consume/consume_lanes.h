/*
 * consume_lanes.h - opens and closes the topics of consume and their cursors. Each call that returns an int returns an
 * exit code, having printed the reason, or CONSUME_ALONE.
 */
#ifndef WALRUS_TOOLS_CONSUME_LANES_H
#define WALRUS_TOOLS_CONSUME_LANES_H

#include "tools/consume/consume_turn.h"

/* In place of an exit code: with --follow, close the log and look again. Others could not append meanwhile. */
#define CONSUME_ALONE (-1)

/* CLI_OK if the error came from a deleted topic that a follower outlives. */
int consume_fail(struct consume *consume, const struct walrus_error *error);

/* Reports the entries of the current lane that were removed before the group consumed them. */
void consume_note_missed(struct consume *consume);

/* With a cursor in each partition, retention keeps for the group what it has not reached yet. */
int consume_open_lanes(struct consume *consume, struct consume_topic *topic);

/* Makes it the lane's turn, and opens its cursor if that is still to do. */
int consume_enter_lane(struct consume *consume, struct consume_topic *topic, uint32_t index);

/* Returns `status` unless a close fails. */
int consume_close_lanes(struct consume *consume, struct consume_topic *topic, bool has_run, int status);

#endif
