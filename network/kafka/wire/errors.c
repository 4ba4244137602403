#include "network/kafka/wire/errors.h"

enum kafka_error kafka_error_of(enum walrus_code code)
{
    switch (code) {
    case WALRUS_OK:
        return KAFKA_E_NONE;
    case WALRUS_E_NOT_FOUND:
    case WALRUS_E_DELETED:
    case WALRUS_E_NOT_TOPIC:
    case WALRUS_E_NOT_NAMESPACE:
        return KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION;
    case WALRUS_E_EXISTS:
        return KAFKA_E_TOPIC_ALREADY_EXISTS;
    case WALRUS_E_NAME_TOO_LONG:
        return KAFKA_E_INVALID_TOPIC;
    case WALRUS_E_TOO_MANY:
        return KAFKA_E_RECORD_LIST_TOO_LARGE;
    case WALRUS_E_TOO_LARGE:
        return KAFKA_E_MESSAGE_TOO_LARGE;
    case WALRUS_E_RANGE:
        return KAFKA_E_OFFSET_OUT_OF_RANGE;
    case WALRUS_E_PERMISSION:
    case WALRUS_E_READ_ONLY:
        return KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    case WALRUS_E_TIMED_OUT:
    case WALRUS_E_BUSY:
    case WALRUS_E_WOULD_BLOCK:
    case WALRUS_E_NO_MEMORY:
        return KAFKA_E_REQUEST_TIMED_OUT;
    case WALRUS_E_IO:
    case WALRUS_E_NO_SPACE:
    case WALRUS_E_REFUSED:
    case WALRUS_E_DAMAGED:
        return KAFKA_E_STORAGE_ERROR;
    case WALRUS_E_INVALID:
    case WALRUS_E_NOT_EMPTY:
        return KAFKA_E_INVALID_REQUEST;
    default:
        return KAFKA_E_UNKNOWN_SERVER_ERROR;
    }
}

bool kafka_error_may_pass(enum kafka_error error)
{
    return error == KAFKA_E_REQUEST_TIMED_OUT || error == KAFKA_E_STORAGE_ERROR;
}

/* Every client asks for the partition's leader after NOT_LEADER_OR_FOLLOWER, so it leaves a node that is cut off. */
static enum kafka_error for_produce(enum kafka_error error)
{
    return kafka_error_may_pass(error) ? KAFKA_E_NOT_LEADER_OR_FOLLOWER : error;
}

static enum kafka_error for_read(enum kafka_error error)
{
    switch (error) {
    case KAFKA_E_NONE:
    case KAFKA_E_OFFSET_OUT_OF_RANGE:
    case KAFKA_E_CORRUPT_MESSAGE:
    case KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION:
    case KAFKA_E_TOPIC_AUTHORIZATION_FAILED:
    case KAFKA_E_UNKNOWN_TOPIC_ID:
        return error;
    case KAFKA_E_INVALID_TOPIC:
        return KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION;
    default:
        return KAFKA_E_NOT_LEADER_OR_FOLLOWER;
    }
}

static enum kafka_error for_commit(enum kafka_error error)
{
    switch (error) {
    case KAFKA_E_NONE:
    case KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION:
    case KAFKA_E_TOPIC_AUTHORIZATION_FAILED:
    case KAFKA_E_REQUEST_TIMED_OUT:
        return error;
    case KAFKA_E_INVALID_TOPIC:
        return KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION;
    case KAFKA_E_STORAGE_ERROR: /* the client keeps its coordinator, so its heartbeats go on */
        return KAFKA_E_COORDINATOR_LOAD_IN_PROGRESS;
    default:
        return KAFKA_E_COORDINATOR_NOT_AVAILABLE;
    }
}

enum kafka_error kafka_error_for(enum kafka_api_key key, enum kafka_error error)
{
    switch (key) {
    case KAFKA_PRODUCE:
        return for_produce(error);
    case KAFKA_FETCH:
        return for_read(error);
    case KAFKA_LIST_OFFSETS: /* retention has overtaken the search */
        return error == KAFKA_E_OFFSET_OUT_OF_RANGE ? KAFKA_E_NOT_LEADER_OR_FOLLOWER : for_read(error);
    case KAFKA_OFFSET_COMMIT:
    case KAFKA_OFFSET_DELETE:
        return for_commit(error);
    case KAFKA_OFFSET_FETCH:
        return error == KAFKA_E_COORDINATOR_NOT_AVAILABLE ? KAFKA_E_COORDINATOR_LOAD_IN_PROGRESS : error;
    default:
        return error;
    }
}
