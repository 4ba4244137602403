/*
 * idle_space.h - gives back the space that a segment file has reserved, once the file has got no new block for a while.
 *
 * The janitor calls it. Its date is set when space is reserved, and is renewed only while some file is still waiting
 * to become idle, so an idle log does not wake up.
 */
#ifndef WALRUS_STORE_IDLE_SPACE_H
#define WALRUS_STORE_IDLE_SPACE_H

#include "store/files/segment_set.h"

/* After recovery: a crash has left what was reserved then. True: some file has such space, and now waits to be idle. */
bool idle_space_note_leftovers(struct segment_set *set);

/* Returns when to call again, or UINT64_MAX if no file waits. Both times are of the monotonic clock. */
uint64_t idle_space_give_back(struct segment_set *set, uint64_t now_ns);

#endif
