/* metadata.h - Metadata and DescribeCluster. */
#ifndef WALRUS_KAFKA_METADATA_H
#define WALRUS_KAFKA_METADATA_H

#include "service/kafka/server/client.h"

kafka_handler kafka_metadata;
kafka_handler kafka_describe_cluster;

#endif
