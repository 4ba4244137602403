/* budget_cut.h - how far a topic's head moves for the cut that a plan has given it (budget.h). */
#ifndef WALRUS_STORE_BUDGET_CUT_H
#define WALRUS_STORE_BUDGET_CUT_H

#include "store/topic/topic.h"

#pragma GCC visibility push(hidden)

/* Searches the entries before the cut for dead letters. Needs the topic's lock, and gives it up meanwhile. */
void budget_cut_examine_locked(struct walrus_topic *topic);

/* Uses the cut up. Returns the first block that stays, which is 0 if none goes. Needs the topic's lock. */
size_t budget_cut_take_locked(struct walrus_topic *topic);

#pragma GCC visibility pop

#endif
