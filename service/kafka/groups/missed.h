/*
 * missed.h - the topics that a group's leader may have left out of its assignment, because their shard was unavailable.
 *
 * librdkafka 2.14 assigns no partition of such a topic, and does not join again when the topic is back. So the
 * coordinator starts that rebalance.
 */
#ifndef WALRUS_KAFKA_MISSED_H
#define WALRUS_KAFKA_MISSED_H

struct kafka_groups;

/* Call this if the lookup for a Metadata reply finds the topic unavailable, and before the reply is sent. */
void missed_topics_note(struct kafka_groups *groups, const char *name);

/* The thread that rebalances groups when their missed topics are back. `context` is the struct kafka_groups. */
void *missed_topics_watch(void *context);

#endif
