/* consume_names.h - keeps a topic of consume for each link of its names (name_chain.h). */
#ifndef WALRUS_TOOLS_CONSUME_NAMES_H
#define WALRUS_TOOLS_CONSUME_NAMES_H

#include "tools/consume/consume_turn.h"

/* Opens the topics after the log was opened, but not their cursors. Returns as the calls of consume_lanes.h do. */
int consume_names_open(struct consume *consume);

/* Opens the topics that have got a name or entries, and closes those that are finished. Returns likewise. */
int consume_names_follow(struct consume *consume);

/* True if the topic needs no turn: it is closed, the group has finished it, or an earlier one of its name comes first.
 */
bool consume_names_rests(const struct consume *consume, const struct consume_topic *topic);

/* True if a topic waits for an earlier one of its name, which may be in the hands of another worker. */
bool consume_names_wait(const struct consume *consume);

/* Call it after each read of the current lane that has succeeded. False if the entries have come too early. */
bool consume_names_note_turn(struct consume *consume, bool has_entries);

/* Frees the closed topics, and the names. */
void consume_names_free(struct consume *consume);

#endif
