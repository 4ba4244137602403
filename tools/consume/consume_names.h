/* consume_names.h - keeps the list of topics of consume, which changes when a followed name is rotated (rotation.h). */
#ifndef WALRUS_TOOLS_CONSUME_NAMES_H
#define WALRUS_TOOLS_CONSUME_NAMES_H

#include "tools/consume/consume_turn.h"

/* Inserts a closed topic at `link`. NULL if memory runs out. */
struct consume_topic *consume_names_add(struct consume *consume, struct consume_topic **link, const char *name);

/* Frees the closed topic at `link`. */
void consume_names_remove(struct consume *consume, struct consume_topic **link);

/* Opens the topics that have taken a name, and closes those that are finished. Returns as consume_open_topic() does. */
int consume_names_follow(struct consume *consume);

/* Call it after each read of the current lane that has succeeded. */
void consume_names_note_turn(struct consume *consume, bool has_entries);

#endif
