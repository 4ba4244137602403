/* brokers.h - the nodes of a cluster that serve Kafka clients, as they have announced themselves in the log. */
#ifndef WALRUS_KAFKA_BROKERS_H
#define WALRUS_KAFKA_BROKERS_H

#include "network/kafka/wire/request.h"

/* service_broker_announce() for site->self. */
enum walrus_code kafka_brokers_announce(const struct kafka_site *site, uint32_t lease_ms, uint64_t *epoch,
                                        struct walrus_error *error);

/* Fills up to KAFKA_BROKERS_MAX live brokers in the order of their ids, and returns how many. */
size_t kafka_brokers_list(struct service *service, struct kafka_broker *brokers);

size_t kafka_brokers_count(struct service *service);

/* False if no live broker is the coordinator. */
bool kafka_brokers_coordinator(struct service *service, struct kafka_broker *coordinator);

#endif
