/* errors.h - the error codes of Kafka's protocol. A code decides whether a client retries, skips or stops. */
#ifndef WALRUS_KAFKA_ERRORS_H
#define WALRUS_KAFKA_ERRORS_H

#include <stdbool.h>

#include <walrus/walrus_error.h>

#include "network/kafka/wire/api.h"

enum kafka_error {
    KAFKA_E_UNKNOWN_SERVER_ERROR = -1,
    KAFKA_E_NONE = 0,
    KAFKA_E_OFFSET_OUT_OF_RANGE = 1,
    KAFKA_E_CORRUPT_MESSAGE = 2,
    KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION = 3,
    KAFKA_E_LEADER_NOT_AVAILABLE = 5,
    KAFKA_E_NOT_LEADER_OR_FOLLOWER = 6,
    KAFKA_E_REQUEST_TIMED_OUT = 7,
    KAFKA_E_MESSAGE_TOO_LARGE = 10,
    KAFKA_E_OFFSET_METADATA_TOO_LARGE = 12,
    KAFKA_E_COORDINATOR_LOAD_IN_PROGRESS = 14,
    KAFKA_E_COORDINATOR_NOT_AVAILABLE = 15,
    KAFKA_E_NOT_COORDINATOR = 16,
    KAFKA_E_INVALID_TOPIC = 17,
    KAFKA_E_RECORD_LIST_TOO_LARGE = 18,
    KAFKA_E_NOT_ENOUGH_REPLICAS = 19,
    KAFKA_E_INVALID_REQUIRED_ACKS = 21,
    KAFKA_E_ILLEGAL_GENERATION = 22,
    KAFKA_E_INCONSISTENT_GROUP_PROTOCOL = 23,
    KAFKA_E_INVALID_GROUP_ID = 24,
    KAFKA_E_UNKNOWN_MEMBER_ID = 25,
    KAFKA_E_INVALID_SESSION_TIMEOUT = 26,
    KAFKA_E_REBALANCE_IN_PROGRESS = 27,
    KAFKA_E_INVALID_COMMIT_OFFSET_SIZE = 28,
    KAFKA_E_TOPIC_AUTHORIZATION_FAILED = 29,
    KAFKA_E_GROUP_AUTHORIZATION_FAILED = 30,
    KAFKA_E_CLUSTER_AUTHORIZATION_FAILED = 31,
    KAFKA_E_INVALID_TIMESTAMP = 32,
    KAFKA_E_UNSUPPORTED_SASL_MECHANISM = 33,
    KAFKA_E_ILLEGAL_SASL_STATE = 34,
    KAFKA_E_UNSUPPORTED_VERSION = 35,
    KAFKA_E_TOPIC_ALREADY_EXISTS = 36,
    KAFKA_E_INVALID_PARTITIONS = 37,
    KAFKA_E_INVALID_REPLICATION_FACTOR = 38,
    KAFKA_E_INVALID_REPLICA_ASSIGNMENT = 39,
    KAFKA_E_INVALID_CONFIG = 40,
    KAFKA_E_INVALID_REQUEST = 42,
    KAFKA_E_UNSUPPORTED_FOR_MESSAGE_FORMAT = 43,
    KAFKA_E_POLICY_VIOLATION = 44,
    KAFKA_E_OUT_OF_ORDER_SEQUENCE_NUMBER = 45,
    KAFKA_E_DUPLICATE_SEQUENCE_NUMBER = 46,
    KAFKA_E_INVALID_PRODUCER_EPOCH = 47,
    KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED = 53,
    KAFKA_E_SECURITY_DISABLED = 54,
    KAFKA_E_STORAGE_ERROR = 56,
    KAFKA_E_SASL_AUTHENTICATION_FAILED = 58,
    KAFKA_E_DELEGATION_TOKEN_AUTH_DISABLED = 61,
    KAFKA_E_NON_EMPTY_GROUP = 68,
    KAFKA_E_GROUP_ID_NOT_FOUND = 69,
    KAFKA_E_FETCH_SESSION_ID_NOT_FOUND = 70,
    KAFKA_E_UNSUPPORTED_COMPRESSION_TYPE = 76,
    KAFKA_E_MEMBER_ID_REQUIRED = 79,
    KAFKA_E_GROUP_MAX_SIZE_REACHED = 81,
    KAFKA_E_FENCED_INSTANCE_ID = 82,
    KAFKA_E_GROUP_SUBSCRIBED_TO_TOPIC = 86,
    KAFKA_E_INVALID_RECORD = 87,
    KAFKA_E_UNSTABLE_OFFSET_COMMIT = 88,
    KAFKA_E_UNKNOWN_TOPIC_ID = 100,
};

/* The code for the result of a call on a topic. A failure that may pass gets a code that clients retry. */
enum kafka_error kafka_error_of(enum walrus_code code);

/* Whether a result of kafka_error_of() is such a failure. */
bool kafka_error_may_pass(enum kafka_error error);

/*
 * The code to send in a reply to `key`. Clients know only some codes for each call, and stop or crash at the others.
 * docs/internals/kafka.md has the table. A batch that may have been stored keeps its timeout, and does not come here.
 */
enum kafka_error kafka_error_for(enum kafka_api_key key, enum kafka_error error);

#endif
