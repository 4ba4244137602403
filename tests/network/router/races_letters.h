/* races_letters.h - the couriers of shard 1, for the races of dead letters and of results. */
#ifndef WALRUS_TESTS_RACES_LETTERS_H
#define WALRUS_TESTS_RACES_LETTERS_H

#include "races.h"

#define HOUR_MS 3600000U

/* The answer for a courier that asks whether its shard was restored or recovered. */
extern bool is_set_back;

/* In each of these, the node is a new leader. */
void lead(struct lagging_node *node, unsigned rounds);
void forward_all(struct lagging_node *node);
void forward_without_last_trim(struct lagging_node *node);

/* Creates the topic "jobs" on shard 1. Later names go to shard 2. */
void create_private_jobs(void);

#endif
