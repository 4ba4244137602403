#include "service/kafka/wire/errors.h"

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
