/* topic_admin.h - CreateTopics, DeleteTopics, CreatePartitions and DeleteRecords. */
#ifndef WALRUS_KAFKA_TOPIC_ADMIN_H
#define WALRUS_KAFKA_TOPIC_ADMIN_H

#include "network/kafka/server/configs.h"
#include "network/kafka/wire/topics.h"

/* Kafka keeps its own state in topics of these names. An empty one would tell their readers that there is none. */
bool kafka_topic_is_internal(const char *name);

/* Checks the user's rights, and creates a file for one partition or a directory for several. `configs` may be NULL. */
enum kafka_error kafka_topic_create(const struct kafka_request *request, const char *name, uint32_t partitions,
                                    struct kafka_topic_configs *configs, struct walrus_error *failure);

kafka_handler kafka_create_topics;
kafka_handler kafka_delete_topics;
kafka_handler kafka_create_partitions;
kafka_handler kafka_delete_records;

#endif
