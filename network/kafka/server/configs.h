/* configs.h - a topic's settings under Kafka's names: DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. */
#ifndef WALRUS_KAFKA_CONFIGS_H
#define WALRUS_KAFKA_CONFIGS_H

#include "network/kafka/server/slots.h"
#include "network/kafka/server/topic_configs.h"

/* The configs that a request gives for one topic. */
struct kafka_configs {
    enum kafka_error error;
    struct walrus_error failure; /* with an error, its message says why */
    struct kafka_config_changes changes;
    char first_annotation[WALRUS_ANNOTATION_MAX + 1]; /* of partition 0, before the change */
};

/* Reads a whole array of configs, also if it refuses one. The values are checked by kafka_configs_change(). */
void kafka_configs_read(struct kafka_request *request, struct kafka_configs *configs);

/* The present configs of one partition. */
enum walrus_code kafka_configs_of(struct service_topic *partition, struct kafka_topic_configs *configs);

/* Writes the array of configs of a reply to CreateTopics. */
void kafka_configs_put(struct kafka_request *request, const struct kafka_topic_configs *configs);

/* Of a topic whose creator names no number. */
uint32_t kafka_default_partitions(const struct kafka_site *site);

/* Brings slot->batch_bytes_max up to date. A change through another node takes up to a second. */
enum walrus_code kafka_slot_read_limit(struct kafka_slot *slot, struct walrus_error *error);

kafka_handler kafka_describe_configs;
kafka_handler kafka_alter_configs;

#endif
