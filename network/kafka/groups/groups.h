/* groups.h - Kafka's consumer groups, for the port's server. See docs/internals/kafka-groups.md. */
#ifndef WALRUS_KAFKA_GROUPS_H
#define WALRUS_KAFKA_GROUPS_H

#include "network/kafka/wire/request.h"

struct kafka_groups;

/* `site` must outlive the groups. In a cluster this also announces the node as a broker, until the stop. */
enum walrus_code kafka_groups_start(const struct kafka_site *site, struct kafka_groups **groups,
                                    struct walrus_error *error);

/* Frees the groups. Call it after all connections have ended, and before the service is closed. */
void kafka_groups_stop(struct kafka_groups *groups);

bool kafka_groups_serves(enum kafka_api_key key);

/* Answers a call that kafka_groups_serves(). A join or a sync waits for the other members. */
void kafka_groups_handle(struct kafka_groups *groups, struct kafka_request *request);

/* Call this if the lookup for a Metadata reply finds the topic unavailable, and before the reply is sent. */
void kafka_groups_note_missed(struct kafka_groups *groups, const char *name);

#endif
