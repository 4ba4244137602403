/*
 * api.c - several clients send fixed old versions, so the ranges are whole. Produce starts at 0, although only record
 * format 2 is accepted, because librdkafka 2.0 otherwise stops using gzip and lz4.
 */
#include "network/kafka/wire/api.h"

#include <stddef.h>

#define NEVER INT16_MAX

static const struct kafka_api apis[KAFKA_API_KEY_END] = {
    [KAFKA_PRODUCE] = {"Produce", 0, 9, 9},
    [KAFKA_FETCH] = {"Fetch", 4, 13, 12},
    [KAFKA_LIST_OFFSETS] = {"ListOffsets", 0, 7, 6},
    [KAFKA_METADATA] = {"Metadata", 0, 12, 9},
    [KAFKA_OFFSET_COMMIT] = {"OffsetCommit", 0, 8, 8},
    [KAFKA_OFFSET_FETCH] = {"OffsetFetch", 0, 8, 6},
    [KAFKA_FIND_COORDINATOR] = {"FindCoordinator", 0, 4, 3},
    [KAFKA_JOIN_GROUP] = {"JoinGroup", 0, 9, 6},
    [KAFKA_HEARTBEAT] = {"Heartbeat", 0, 4, 4},
    [KAFKA_LEAVE_GROUP] = {"LeaveGroup", 0, 4, 4},
    [KAFKA_SYNC_GROUP] = {"SyncGroup", 0, 5, 4},
    [KAFKA_DESCRIBE_GROUPS] = {"DescribeGroups", 0, 5, 5},
    [KAFKA_LIST_GROUPS] = {"ListGroups", 0, 4, 3},
    [KAFKA_SASL_HANDSHAKE] = {"SaslHandshake", 0, 1, NEVER},
    [KAFKA_API_VERSIONS] = {"ApiVersions", 0, 3, 3},
    [KAFKA_CREATE_TOPICS] = {"CreateTopics", 0, 7, 5},
    [KAFKA_DELETE_TOPICS] = {"DeleteTopics", 0, 6, 4},
    [KAFKA_DELETE_RECORDS] = {"DeleteRecords", 0, 2, 2},
    [KAFKA_INIT_PRODUCER_ID] = {"InitProducerId", 0, 4, 2},
    [KAFKA_DESCRIBE_CONFIGS] = {"DescribeConfigs", 0, 4, 4},
    [KAFKA_ALTER_CONFIGS] = {"AlterConfigs", 0, 2, 2},
    [KAFKA_DESCRIBE_LOG_DIRS] = {"DescribeLogDirs", 0, 4, 2},
    [KAFKA_SASL_AUTHENTICATE] = {"SaslAuthenticate", 0, 2, 2},
    [KAFKA_CREATE_PARTITIONS] = {"CreatePartitions", 0, 3, 2},
    [KAFKA_DELETE_GROUPS] = {"DeleteGroups", 0, 2, 2},
    [KAFKA_INCREMENTAL_ALTER_CONFIGS] = {"IncrementalAlterConfigs", 0, 1, 1},
    [KAFKA_OFFSET_DELETE] = {"OffsetDelete", 0, 0, NEVER},
    [KAFKA_DESCRIBE_CLUSTER] = {"DescribeCluster", 0, 0, 0},
};

const struct kafka_api *kafka_api_of(int key)
{
    return key >= 0 && key < KAFKA_API_KEY_END && apis[key].name != NULL ? &apis[key] : NULL;
}
