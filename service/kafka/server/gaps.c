#include "service/kafka/server/gaps.h"

#include "service/base/clock.h"

#define EXCUSE_MS 30000
#define FIRST_MS 5000 /* the producer may have repeated its first batch at another node */
#define HASH_PRIME UINT64_C(0x100000001b3)

static bool may_pass(enum kafka_error error)
{
    return error == KAFKA_E_REQUEST_TIMED_OUT || error == KAFKA_E_STORAGE_ERROR ||
           error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION || error == KAFKA_E_CORRUPT_MESSAGE;
}

struct kafka_stream_place kafka_gaps_place(struct walrus_slice topic, int32_t partition, struct walrus_slice records)
{
    struct kafka_stream_place place = {0};
    uint64_t hash = 0;
    if (!kafka_batch_peek_producer(records, &hash, &place.number))
        return place;
    hash = (hash * HASH_PRIME ^ (uint32_t)partition) * HASH_PRIME;
    for (size_t i = 0; i < topic.length; i++)
        hash = (hash ^ ((const uint8_t *)topic.data)[i]) * HASH_PRIME;
    place.stream = hash != 0 ? hash : 1;
    return place;
}

bool kafka_gaps_is_early(struct kafka_gaps *gaps, struct kafka_stream_place place)
{
    if (gaps->first_count > 0 && monotonic_ms() >= gaps->first_end_ms)
        gaps->first_count = 0;
    for (size_t i = 0; i < gaps->first_count; i++) {
        if (gaps->firsts[i] != place.stream)
            continue;
        if (place.number == 0)
            gaps->firsts[i] = gaps->firsts[--gaps->first_count];
        return place.number != 0;
    }
    return false;
}

bool kafka_gaps_note(struct kafka_gaps *gaps, struct kafka_stream_place place, enum kafka_error error)
{
    if (place.stream == 0 || place.number != 0 || !may_pass(error))
        return true;
    if (gaps->first_count == KAFKA_GAPS_MAX)
        return false;
    gaps->firsts[gaps->first_count++] = place.stream;
    gaps->first_end_ms = monotonic_ms() + FIRST_MS;
    return true;
}

enum kafka_error kafka_gaps_excuse(struct kafka_gaps *gaps, enum kafka_error error)
{
    if (may_pass(error))
        gaps->excuse_end_ms = monotonic_ms() + EXCUSE_MS;
    bool follows_gap = error == KAFKA_E_OUT_OF_ORDER_SEQUENCE_NUMBER && monotonic_ms() < gaps->excuse_end_ms;
    return follows_gap ? KAFKA_E_NOT_ENOUGH_REPLICAS : error;
}
