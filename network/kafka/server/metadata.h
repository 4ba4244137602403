/* metadata.h - Metadata and DescribeCluster. */
#ifndef WALRUS_KAFKA_METADATA_H
#define WALRUS_KAFKA_METADATA_H

#include "network/kafka/server/client.h"
#include "network/kafka/server/leaders.h"

/* The leaders that Metadata would name. False, with a message in the log, if this node reaches no majority. */
bool kafka_find_leaders(struct kafka_request *request, struct kafka_leaders *leaders);

kafka_handler kafka_metadata;
kafka_handler kafka_describe_cluster;

#endif
