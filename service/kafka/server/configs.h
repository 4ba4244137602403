/* configs.h - a topic's settings under Kafka's names: DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. */
#ifndef WALRUS_KAFKA_CONFIGS_H
#define WALRUS_KAFKA_CONFIGS_H

#include "service/kafka/server/client.h"

/* For a topic that a Kafka client creates. Such clients expect to replay a week, and many never commit. */
struct walrus_topic_settings kafka_default_settings(void);

/* The configs that a request gives for one topic. */
struct kafka_configs {
    enum kafka_error error;
    struct walrus_error failure; /* with an error, its message says why */
    int64_t retention_ms;
    int64_t retention_bytes;
    struct walrus_sync_policy sync;
    bool has_sync;
};

/* Reads a whole array of configs, also if it refuses one. */
void kafka_configs_read(struct kafka_reader *in, bool has_operations, struct kafka_configs *configs);

/* Changes the settings that the configs name. */
void kafka_configs_apply(const struct kafka_configs *configs, struct walrus_topic_settings *settings);

kafka_handler kafka_describe_configs;
kafka_handler kafka_alter_configs;

#endif
